#include "daemon/routes/spellings.hpp"

#include <algorithm>
#include <array>

#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

constexpr std::size_t most_readings = 16;  // limits the time that a worker spends matching them to routes

std::string with_replaced(std::string_view path, std::string_view text, char by) {
  std::string out;
  for (auto at = path.find(text); at != path.npos; at = path.find(text)) {
    out.append(path.substr(0, at)) += by;
    path.remove_prefix(at + text.size());
  }
  return out.append(path);
}

std::string without_empty_segments(std::string_view path) {
  std::string out(path);
  out.erase(std::ranges::unique(out, [](char a, char b) { return a == '/' && b == '/'; }).begin(), out.end());
  return out;
}

// Removes the escaped white space around each segment.
std::string without_blanks(std::string_view path) {
  const auto is_blank = [](std::string_view text) {
    return text == "%20" || (text.size() == 3 && text >= "%09" && text <= "%0D");
  };
  std::string out;
  for (; !path.empty(); path.remove_prefix(std::min(path.find('/', 1), path.size()))) {
    auto segment = path.substr(1, path.find('/', 1) - 1);
    while (is_blank(segment.substr(0, 3))) segment.remove_prefix(3);
    while (segment.size() >= 3 && is_blank(segment.substr(segment.size() - 3))) segment.remove_suffix(3);
    out.append("/").append(segment);
  }
  return out;
}

// The transformations that a server may apply to a path before routing it. It may apply any subset of them,
// in this order.
constexpr std::array<std::string (*)(std::string_view), 6> server_steps{
    without_parameters,
    [](std::string_view path) { return with_replaced(path, "%2F", '/'); },
    [](std::string_view path) { return with_replaced(path, "%5C", '/'); },
    [](std::string_view path) { return without_parameters(with_replaced(path, "%3B", ';')); },
    without_blanks,
    without_empty_segments};

// Like segments_of(), but keeps empty segments and ".".
std::vector<std::string> trimmed_segments(std::string_view path) {
  constexpr std::string_view blanks = " \t\n\v\f\r";
  auto segments = split(without_parameters(path), '/');
  for (std::string& segment : segments) {
    segment.erase(segment.find_last_not_of(blanks) + 1);
    segment.erase(0, segment.find_first_not_of(blanks));
  }
  return segments;
}

// Trims Unicode whitespace, as some servers do when they decode a name as UTF-8 or Latin-1.
std::string_view trimmed_name(std::string_view name) {
  static constexpr auto blanks = std::to_array<std::string_view>(
      {"\u0085", "\u00a0", "\u1680", "\u2000", "\u2001", "\u2002", "\u2003", "\u2004",
       "\u2005", "\u2006", "\u2007", "\u2008", "\u2009", "\u200a", "\u2028", "\u2029",
       "\u202f", "\u205f", "\u3000", "\ufeff", "\x85",   "\xa0"});
  while (!name.empty() && ((name.front() | name.back()) & 0x80) != 0) {
    const auto blank = std::ranges::find_if(
        blanks, [name](std::string_view each) { return name.starts_with(each) || name.ends_with(each); });
    if (blank == blanks.end()) break;
    name = http::trim(name.substr(name.starts_with(*blank) ? blank->size() : 0, name.size() - blank->size()));
  }
  return name;
}

}  // namespace

std::string normal_path(std::string_view path) {
  constexpr std::string_view structural = "%/\\;?", digits = "0123456789ABCDEF";
  std::string out;
  for (std::size_t i = 0; i < path.size(); ++i) {
    if (path[i] != '%' || i + 2 >= path.size() || !http::all_of(path.substr(i + 1, 2), http::hex_byte)) {
      out += path[i];
      continue;
    }
    const auto high = static_cast<std::size_t>(http::hex_value(path[++i]));
    const auto low = static_cast<std::size_t>(http::hex_value(path[++i]));
    const auto byte = static_cast<char>(16 * high + low);
    if (http::is(byte, http::target_byte) && structural.find(byte) == structural.npos)
      out += byte;
    else
      out += {'%', digits[high], digits[low]};
  }
  return out;
}

bool is_plain_path(std::string_view path) noexcept {
  char before = 0;
  for (const char c : path) {
    if (c == '%' || c == ';' || c == '\\' || (before == '/' && (c == '/' || c == '.'))) return false;
    before = c;
  }
  return true;
}

Result<std::vector<std::string>, std::string> readings_of(std::string_view path) {
  // These paths are rejected because servers resolve them in too many ways to list. Browsers and HTTP
  // libraries rarely send them.
  if (!http::percent_decode(path)) return std::string("has a % that is not followed by two hex digits");
  if (path.find("%00") != path.npos) return std::string("has a NUL");
  if (path.find('\\') != path.npos) return std::string("has a backslash");
  // A leading "//" can be read as the start of a host name (RFC 3986 4.2).
  if (path.starts_with("//")) return std::string("begins with two slashes");
  for (const std::string& segment : trimmed_segments(decoded_path(path)))
    if (segment == "." || segment == "..") return "has the segment " + quote(segment);
  std::vector<std::string> readings{normal_path(path)};
  for (const auto step : server_steps) {
    for (std::size_t i = 0, count = readings.size(); i < count; ++i)
      if (auto reading = step(readings[i]); std::ranges::find(readings, reading) == readings.end())
        readings.push_back(std::move(reading));
    if (readings.size() > most_readings)
      return "can be read in more than " + std::to_string(most_readings) + " ways";
  }
  return readings;
}

std::string decoded_path(std::string_view path) {
  std::string out;
  const auto ends_with_escape = [&out] {
    return out.size() >= 3 && out[out.size() - 3] == '%' &&
           http::all_of(std::string_view(out).substr(out.size() - 2), http::hex_byte);
  };
  for (const char c : path) {
    out += c;
    while (ends_with_escape()) {
      const int byte = 16 * http::hex_value(out[out.size() - 2]) + http::hex_value(out.back());
      out.replace(out.size() - 3, 3, 1, static_cast<char>(byte));
    }
    out.back() = out.back() == '\\' ? '/' : http::lower(out.back());
  }
  return out;
}

std::string without_parameters(std::string_view path) {
  std::string out;
  bool in_parameter = false;
  for (const char c : path) {
    in_parameter = c == ';' || (in_parameter && c != '/');
    if (!in_parameter) out += c;
  }
  return out;
}

std::vector<std::string> segments_of(std::string_view path) {
  auto segments = trimmed_segments(path);
  std::erase_if(segments, [](const std::string& segment) { return segment.empty() || segment == "."; });
  return segments;
}

bool has_parent_segment(std::string_view target) {
  const auto path = path_of(target);
  return !is_plain_path(path) && std::ranges::count(trimmed_segments(decoded_path(path)), "..") > 0;
}

std::optional<std::string_view> target_after_script_name(const http::Field& field, std::string_view target) {
  if (!http::equals_ignore_case(field.name, "script_name")) return std::nullopt;
  const auto at = target.find(field.value);
  return at == target.npos ? std::nullopt : std::optional(target.substr(at + field.value.size()));
}

bool resembles(std::string_view name, std::string_view wanted) noexcept {
  const auto fold_character = [](char c) {
    return http::is_letter_or_digit(c) || (c & 0x80) != 0 ? http::lower(c) : '_';
  };
  const auto begins_with_wanted = [&](std::string_view text) {
    return std::ranges::equal(text.substr(0, wanted.size()), wanted, {}, fold_character, fold_character) &&
           (text.size() == wanted.size() || text[wanted.size()] == '[' || text[wanted.size()] == ']');
  };
  name = http::trim(name.substr(0, name.find('\0')));
  if (begins_with_wanted(name)) return true;
  name = trimmed_name(name);
  return begins_with_wanted(name) ||
         begins_with_wanted(name.substr(std::min(name.find_first_not_of("[]"), name.size())));
}

}  // namespace ringside::routes

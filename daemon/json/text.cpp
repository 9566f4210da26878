#include "daemon/json/text.hpp"

#include <algorithm>
#include <boost/locale/utf.hpp>
#include <cassert>
#include <charconv>
#include <nlohmann/json.hpp>

#include "daemon/base/hex.hpp"
#include "proto/http/message.hpp"

namespace ringside::json {
namespace {

constexpr std::string_view spaces = " \t\r\n";

// Returns the text after the opening bracket of an object or array, without leading whitespace. Returns
// nullopt if `json` doesn't begin with `bracket`. `json` must be valid or empty.
std::optional<std::string_view> inside_of(std::string_view json, char bracket) {
  const std::size_t at = json.find_first_not_of(spaces);
  if (at == json.npos || json[at] != bracket) return std::nullopt;
  return json.substr(json.find_first_not_of(spaces, at + 1));
}

// Removes a name or a value, and the separator after it, from the front of a text returned by inside_of().
// That text is valid JSON and includes the closing bracket, so the scans below need no bounds checks.
std::string_view take_value(std::string_view& rest) {
  std::size_t at = 0, depth = 0;
  do {
    const char c = rest[at++];
    if (c == '"') {
      while (rest[at++] != '"')
        if (rest[at - 1] == '\\') ++at;
    } else if (c == '{' || c == '[') {
      ++depth;
    } else if (c == '}' || c == ']') {
      --depth;
    } else if (depth == 0) {
      at = rest.find_first_of(",]} \t\r\n", at);
    }
  } while (depth > 0);
  const auto value = rest.substr(0, at);
  rest.remove_prefix(rest.find_first_not_of(",: \t\r\n", at));
  return value;
}

std::string_view without_spaces(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(spaces), text.size()));
  return text.substr(0, text.find_last_not_of(spaces) + 1);
}

// Returns the position of the comma or bracket that ends an array's element, or npos. The text may be invalid.
std::size_t end_of_element(std::string_view text) {
  std::ptrdiff_t depth = 0;
  bool is_in_string = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '"')
      is_in_string = !is_in_string;
    else if (is_in_string)
      at += c == '\\';
    else if (depth == 0 && (c == ',' || c == ']'))
      return at;
    else
      depth += (c == '{' || c == '[') - (c == '}' || c == ']');
  }
  return text.npos;
}

constexpr std::size_t escape_bytes = 6;  // \uXXXX
constexpr unsigned high_surrogate = 0xd800, low_surrogate = 0xdc00;

// Returns high_surrogate or low_surrogate if the text begins with an escaped high or low surrogate, and some
// other value otherwise.
unsigned surrogate_at(std::string_view text) {
  unsigned unit = 0;
  if (text.size() >= escape_bytes && text.starts_with("\\u"))
    std::from_chars(&text[2], &text[2] + 4, unit, 16);
  return unit & 0xfc00;
}

}  // namespace

std::optional<std::string> without_lone_surrogates(std::string_view json) {
  std::optional<std::string> repaired;
  for (auto at = json.find('\\'); at != json.npos; at = json.find('\\', at + 2)) {
    const unsigned half = surrogate_at(json.substr(at));
    if (half == high_surrogate && surrogate_at(json.substr(at + escape_bytes)) == low_surrogate)
      at += escape_bytes;
    else if (half == high_surrogate || half == low_surrogate)
      (repaired ? *repaired : repaired.emplace(json)).replace(at, escape_bytes, "\\ufffd");
  }
  return repaired;
}

// Rejects byte order marks and NULs up front, because nlohmann/json would skip the mark and ignore everything
// after a NUL.
bool is_valid(std::string_view json) {
  if (json.starts_with('\xef') || json.find('\0') != json.npos) return false;
  const auto repaired = without_lone_surrogates(json);
  return nlohmann::ordered_json::accept(repaired ? std::string_view(*repaired) : json);
}

std::string in_ascii(std::string_view json) {
  namespace utf = boost::locale::utf;
  std::string ascii;
  for (auto at = json.begin(); at != json.end();) {
    const utf::code_point point = utf::utf_traits<char>::decode(at, json.end());
    if (point <= '~') {
      ascii += static_cast<char>(point);
      continue;
    }
    std::u16string units;
    utf::utf_traits<char16_t>::encode(point, std::back_inserter(units));
    for (const char16_t unit : units) append_hex(ascii.append("\\u"), unit, 4);
  }
  return ascii;
}

std::optional<Members> members_of(std::string_view json) {
  return is_valid(json) ? members_of_validated(json) : std::nullopt;
}

std::optional<Members> members_of_validated(std::string_view json) {
  assert(json.empty() || is_valid(json));
  auto rest = inside_of(json, '{');
  if (!rest) return std::nullopt;
  Members members;
  while (!rest->starts_with('}')) {
    auto name = string_of(take_value(*rest));
    members.emplace_back(std::move(*name), take_value(*rest));
  }
  return members;
}

std::optional<std::vector<std::string_view>> elements_of(std::string_view json) {
  return is_valid(json) ? elements_of_validated(json) : std::nullopt;
}

std::optional<std::vector<std::string_view>> elements_of_validated(std::string_view json) {
  auto rest = inside_of(json, '[');
  if (!rest) return std::nullopt;
  std::vector<std::string_view> elements;
  while (!rest->starts_with(']')) elements.push_back(take_value(*rest));
  return elements;
}

std::optional<std::string_view> ArrayReader::next() {
  const bool is_first = !std::exchange(has_begun_, true);
  if (is_first) rest_ = without_spaces(rest_);
  if (!is_first && rest_ == "]") return std::string_view();
  if (!rest_.starts_with(is_first ? '[' : ',')) return std::nullopt;
  const std::size_t size = end_of_element(rest_.substr(1));
  if (size == rest_.npos) return std::nullopt;
  const std::string_view element = without_spaces(rest_.substr(1, size));
  rest_.remove_prefix(1 + size);
  const bool is_empty_array = is_first && element.empty() && rest_ == "]";
  return is_empty_array || is_valid(element) ? std::optional(element) : std::nullopt;
}

std::string_view member(const Members& members, std::string_view name) {
  const auto found = std::find_if(members.rbegin(), members.rend(), [name](const auto& each) {
    return http::equals_ignore_case(each.first, name);
  });
  return found == members.rend() ? std::string_view() : found->second;
}

std::optional<std::string> string_of(std::string_view json) {
  if (!json.starts_with('"')) return std::nullopt;
  if (json.size() >= 2 && json.find('\\') == json.npos) return std::string(json.substr(1, json.size() - 2));
  const auto repaired = without_lone_surrogates(json);
  auto text = nlohmann::ordered_json::parse(repaired ? std::string_view(*repaired) : json, nullptr, false);
  if (!text.is_string()) return std::nullopt;
  return std::move(text.get_ref<std::string&>());
}

std::string quoted(std::string_view text) {
  return nlohmann::ordered_json(text).dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace ringside::json

#include "daemon/base/text.hpp"

#include <algorithm>
#include <charconv>

namespace ringside {
namespace {

constexpr std::string_view digits = "0123456789";
constexpr std::string_view base64_digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

struct Unit {
  std::string_view name;
  std::int64_t factor;
};
// Units are in descending order, so that the largest unit that divides a value is found first.
constexpr std::array<Unit, 3> whole_time_units{{{"h", 3'600'000}, {"m", 60'000}, {"s", 1000}}};
constexpr std::array<Unit, 4> sizes{
    {{"TiB", std::int64_t{1} << 40}, {"GiB", std::int64_t{1} << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}};

// Multiplies a decimal such as "1.25" by `factor`. nullopt: malformed, or the product is not an exact int64.
std::optional<std::int64_t> multiply_decimal(std::string_view number, std::int64_t factor) {
  const auto dot = number.find('.');
  const auto whole = parse_integer(number.substr(0, dot));
  std::int64_t value = 0;
  if (!whole || __builtin_mul_overflow(*whole, factor, &value)) return std::nullopt;
  if (dot == std::string_view::npos) return value;
  const auto fraction = number.substr(dot + 1);
  const auto parts = parse_integer(fraction);
  if (!parts || fraction.find_first_not_of(digits) != std::string_view::npos) return std::nullopt;
  std::int64_t numerator = 0, denominator = 1;
  if (__builtin_mul_overflow(*parts, factor, &numerator)) return std::nullopt;
  for (std::size_t i = 0; i < fraction.size(); ++i)
    if (__builtin_mul_overflow(denominator, 10, &denominator)) return std::nullopt;
  if (numerator % denominator != 0 || __builtin_add_overflow(value, numerator / denominator, &value))
    return std::nullopt;
  return value;
}

// Formats thousandths as a decimal: 1500 gives "1.5".
std::string format_thousandths(std::int64_t thousandths) {
  std::string fraction = "." + std::to_string(1000 + thousandths % 1000).substr(1);
  fraction.erase(fraction.find_last_not_of('0') + 1);
  return std::to_string(thousandths / 1000) + (fraction == "." ? "" : fraction);
}

}  // namespace

Result<std::int64_t, std::string> parse_integer(std::string_view text) {
  std::int64_t value = 0;
  const auto [end, ec] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (text.empty() || ec == std::errc::invalid_argument || end != text.data() + text.size())
    return quote(text) + " is not a whole number";
  if (ec == std::errc::result_out_of_range) return std::string(text) + " is too large for a number";
  return value;
}

std::string print_duration(Millis duration) {
  const std::int64_t ms = duration.count();
  if (ms == 0) return "0s";
  for (const auto& [name, factor] : whole_time_units)
    if (ms % factor == 0) return std::to_string(ms / factor) + std::string(name);
  return ms < 1000 ? std::to_string(ms) + "ms" : format_thousandths(ms) + "s";
}

std::string print_measured(std::chrono::nanoseconds duration) {
  const auto micros = std::chrono::round<std::chrono::microseconds>(duration).count();
  return micros < 1'000'000 ? format_thousandths(micros) + "ms" : format_thousandths(micros / 1000) + "s";
}

Result<std::int64_t, std::string> parse_size(std::string_view text) {
  const auto unit_at = text.find_first_not_of("0123456789.");
  const auto unit = unit_at == std::string_view::npos ? std::string_view{} : text.substr(unit_at);
  const auto* found = std::ranges::find(sizes, unit, &Unit::name);
  if (unit_at == 0 || text.empty() || (!unit.empty() && unit != "B" && found == sizes.end()))
    return quote(text) + " is not a size, e.g. 64KiB, 10MiB, 64GiB or 1000 (bytes)";
  const auto value = multiply_decimal(text.substr(0, unit_at), found == sizes.end() ? 1 : found->factor);
  if (!value) return quote(text) + " is not a whole number of bytes that fits in 63 bits";
  return *value;
}

std::string print_size(std::int64_t bytes) {
  for (const auto& [name, factor] : sizes)
    if (bytes != 0 && bytes % factor == 0) return std::to_string(bytes / factor) + std::string(name);
  return std::to_string(bytes) + "B";
}

// Optimal string alignment distance. Three rows of the table are kept, since a swap looks back two rows.
std::size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> before_last(b.size() + 1), last(b.size() + 1), row(b.size() + 1);
  for (std::size_t j = 0; j <= b.size(); ++j) row[j] = j;
  for (std::size_t i = 1; i <= a.size(); ++i) {
    std::swap(before_last, last);
    std::swap(last, row);
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const std::size_t replaced = last[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1);
      row[j] = std::min({last[j] + 1, row[j - 1] + 1, replaced});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
        row[j] = std::min(row[j], before_last[j - 2] + 1);
    }
  }
  return row[b.size()];
}

std::string closest(std::string_view word, std::span<const std::string> candidates) {
  std::size_t best_distance = std::max<std::size_t>(1, word.size() / 3) + 1;
  std::string best;
  for (const auto& candidate : candidates) {
    const auto distance = edit_distance(word, candidate);
    if (distance >= best_distance) continue;
    best_distance = distance;
    best = candidate;
  }
  return best;
}

std::vector<std::string> split(std::string_view text, char separator) {
  std::vector<std::string> parts;
  for (std::string_view rest = text; !rest.empty();) parts.emplace_back(take_until(rest, separator));
  if (text.ends_with(separator)) parts.emplace_back();
  return parts;
}

std::vector<std::string> wrap(std::string_view text, std::size_t width) {
  std::vector<std::string> lines;
  for (const auto& word : split(text, ' ')) {
    if (lines.empty() || lines.back().size() + 1 + word.size() > width)
      lines.push_back(word);
    else
      lines.back() += " " + word;
  }
  return lines;
}

TimeText rfc3339_text(WallTime time) noexcept {
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date{day};
  const std::chrono::hh_mm_ss clock{time - day};
  TimeText text{};
  std::size_t at = 0;
  const auto put = [&](auto number, std::size_t width, char behind) {
    auto left = static_cast<std::uint64_t>(number);
    for (std::size_t i = at + width; i-- > at; left /= 10) text[i] = static_cast<char>('0' + left % 10);
    at += width;
    text[at++] = behind;
  };
  put(int{date.year()}, 4, '-');
  put(unsigned{date.month()}, 2, '-');
  put(unsigned{date.day()}, 2, 'T');
  put(clock.hours().count(), 2, ':');
  put(clock.minutes().count(), 2, ':');
  put(clock.seconds().count(), 2, '.');
  put(clock.subseconds().count(), 3, 'Z');
  return text;
}

std::string rfc3339(WallTime time) {
  const auto text = rfc3339_text(time);
  return {text.begin(), text.end()};
}

std::optional<WallTime> parse_rfc3339(std::string_view text) {
  using namespace std::chrono;
  bool is_valid = true;
  const auto number = [&](std::size_t digits) {
    int value = 0;
    const auto end = text.data() + std::min(digits, text.size());
    const auto parsed = std::from_chars(text.data(), end, value);
    is_valid =
        is_valid && text.size() >= digits && text[0] != '-' && parsed.ec == std::errc{} && parsed.ptr == end;
    text.remove_prefix(std::min(digits, text.size()));
    return value;
  };
  const auto skip = [&](std::string_view one_of) {
    const char found = text.empty() ? '\0' : text.front();
    is_valid = is_valid && one_of.find(found) != one_of.npos;
    text.remove_prefix(std::min<std::size_t>(1, text.size()));
    return found;
  };
  const year y(number(4));
  skip("-");
  const month m(static_cast<unsigned>(number(2)));
  skip("-");
  const year_month_day date(y, m, day(static_cast<unsigned>(number(2))));
  skip("Tt ");
  const int hour = number(2);
  skip(":");
  const int minute = number(2);
  skip(":");
  const int second = number(2);
  int millis = 0;
  if (text.starts_with('.')) {
    const auto digits = std::min(text.find_first_not_of("0123456789", 1), text.size()) - 1;
    for (std::size_t i = 1; i <= 3; ++i) millis = 10 * millis + (i <= digits ? text[i] - '0' : 0);
    is_valid = is_valid && digits > 0;
    text.remove_prefix(1 + digits);
  }
  minutes offset{};
  if (const char sign = skip("Zz+-"); sign == '+' || sign == '-') {
    const int hours_off = number(2);
    skip(":");
    const int minutes_off = number(2);
    is_valid = is_valid && hours_off < 24 && minutes_off < 60;
    offset = (sign == '-' ? -1 : 1) * (hours(hours_off) + minutes(minutes_off));
  }
  if (!is_valid || !text.empty() || !date.ok() || hour > 23 || minute > 59 || second > 60)
    return std::nullopt;
  return WallTime(sys_days(date)) + hours(hour) + minutes(minute) + seconds(second) + Millis(millis) - offset;
}

std::optional<std::string> decode_base64(std::string_view text) {
  const std::size_t length = text.find_last_not_of('=') + 1;
  const std::size_t padding = text.size() - length;
  if (length % 4 == 1 || padding > 2 || (padding > 0 && text.size() % 4 != 0)) return std::nullopt;
  std::string out;
  std::uint32_t bits = 0;
  int unwritten = 0;
  for (const char c : text.substr(0, length)) {
    const auto digit = base64_digits.find(c);
    if (digit == std::string_view::npos) return std::nullopt;
    bits = bits << 6 | static_cast<std::uint32_t>(digit);
    unwritten += 6;
    if (unwritten < 8) continue;
    unwritten -= 8;
    out += static_cast<char>(bits >> unwritten & 0xff);
  }
  return out;
}

std::string encode_base64(std::string_view bytes) {
  std::string out;
  std::uint32_t bits = 0;
  int unwritten = 0;
  for (const char c : bytes) {
    bits = bits << 8 | static_cast<unsigned char>(c);
    for (unwritten += 8; unwritten >= 6; unwritten -= 6) out += base64_digits[bits >> (unwritten - 6) & 0x3f];
  }
  if (unwritten > 0) out += base64_digits[bits << (6 - unwritten) & 0x3f];
  return out;
}

std::string encode_padded_base64(std::string_view bytes) {
  std::string out = encode_base64(bytes);
  out.append((4 - out.size() % 4) % 4, '=');
  return out;
}

}  // namespace ringside

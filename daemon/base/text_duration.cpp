// Parses durations (see text.hpp), using only integer arithmetic.
#include <algorithm>
#include <array>
#include <optional>

#include "daemon/base/text.hpp"

namespace ringside {
namespace {

// 128 bits, so that an 18-digit number of years can be converted to nanoseconds without overflow.
__extension__ using Nanos = __int128;

constexpr Nanos nanos_ms = 1'000'000, nanos_s = 1000 * nanos_ms, nanos_m = 60 * nanos_s,
                nanos_h = 60 * nanos_m, nanos_d = 24 * nanos_h;
// Each part of a duration is clamped to this, so that no sum overflows. It is a day more than duration_max,
// because a negative Python timedelta adds its hours to its days: "-2 days, 23:00:00" is only -25 hours.
constexpr Nanos nanos_cap = duration_max.count() * nanos_ms + nanos_d;

struct TimeUnit {
  std::string_view name;
  Nanos nanos;
};
// "ms" comes before "m", because the first match is taken.
constexpr std::array<TimeUnit, 12> time_units{{
    {"ms", nanos_ms},
    {"s", nanos_s},
    {"m", nanos_m},
    {"h", nanos_h},
    {"d", nanos_d},
    {"w", 7 * nanos_d},
    {"y", 365 * nanos_d},
    {"ns", 1},
    {"us", 1000},
    {"\xc2\xb5s", 1000},  // the micro sign in UTF-8
    {"\xb5s", 1000},      // the micro sign in Latin-1, in which many servers write headers
    {"\xce\xbcs", 1000},  // the Greek letter mu
}};

// A number with the value digits * 10^exponent.
struct Decimal {
  std::int64_t digits = 0;
  std::int64_t exponent = 0;
};

std::string_view take_digits(std::string_view& text) {
  const auto found = text.substr(0, text.find_first_not_of("0123456789"));
  text.remove_prefix(found.size());
  return found;
}

// Takes "12", "1.5" or ".5" from the front. Digits after the 18th significant one are read as zeros.
std::optional<Decimal> take_decimal(std::string_view& text) {
  const auto whole = take_digits(text);
  const auto fraction = take_prefix(text, ".") ? take_digits(text) : std::string_view();
  if (whole.empty() && fraction.empty()) return std::nullopt;
  Decimal number{.exponent = -std::ssize(fraction)};
  for (const auto part : {whole, fraction}) {
    for (const char digit : part) {
      if (number.digits < 100'000'000'000'000'000)
        number.digits = 10 * number.digits + (digit - '0');
      else
        ++number.exponent;
    }
  }
  return number;
}

// Takes "e-05" from the front; 0 if there is no exponent. Allows three digits, the most that a double needs.
std::optional<std::int64_t> take_exponent(std::string_view& text) {
  if (!take_prefix(text, "e") && !take_prefix(text, "E")) return 0;
  const bool negative = !take_prefix(text, "+") && take_prefix(text, "-");
  const auto written = take_digits(text);
  if (written.empty() || written.size() > 3) return std::nullopt;
  return *parse_integer(written) * (negative ? -1 : 1);
}

// Returns `number` times `unit`, rounded up to a nanosecond and at most nanos_cap.
Nanos nanos_of(Decimal number, Nanos unit) {
  Nanos product = number.digits * unit;
  for (; number.exponent < 0 && product > 1; ++number.exponent) product = (product + 9) / 10;
  for (; number.exponent > 0 && product < nanos_cap; --number.exponent) product *= 10;
  return std::min(product, nanos_cap);
}

// Parses numbers with units and without a sign: "1h30m", "1e-05s".
std::optional<Nanos> read_terms(std::string_view text) {
  if (text == "0") return 0;
  Nanos sum = 0;
  do {
    auto number = take_decimal(text);
    const auto exponent = take_exponent(text);
    const auto* unit = std::ranges::find_if(
        time_units, [&text](const TimeUnit& each) { return take_prefix(text, each.name); });
    if (!number || !exponent || unit == time_units.end()) return std::nullopt;
    number->exponent += *exponent;
    sum += nanos_of(*number, unit->nanos);
  } while (!text.empty());
  return sum;
}

// Parses hours, minutes and seconds: "2:03:04.500000".
std::optional<Nanos> read_clock(std::string_view text) {
  Nanos sum = 0;
  for (const Nanos unit : {nanos_h, nanos_m, nanos_s}) {
    if (unit != nanos_h && !take_prefix(text, ":")) return std::nullopt;
    const auto number = take_decimal(text);
    if (!number || (unit != nanos_s && number->exponent < 0)) return std::nullopt;
    const Nanos part = nanos_of(*number, unit);
    if (unit != nanos_h && part >= 60 * unit) return std::nullopt;
    sum += part;
  }
  return text.empty() ? std::optional(sum) : std::nullopt;
}

// Parses a Python timedelta such as "1 day, 2:03:04", and returns its absolute value. The caller has removed
// the sign, which applies only to the days: "-1 day, 23:00:00" is one hour ago.
std::optional<Nanos> read_days_and_clock(std::string_view text, bool negative) {
  const auto days = take_decimal(text);
  if (!days || !(take_prefix(text, " day, ") || take_prefix(text, " days, "))) return std::nullopt;
  const auto clock = read_clock(text);
  if (!clock || *clock >= nanos_d) return std::nullopt;
  return nanos_of(*days, nanos_d) + (negative ? -*clock : *clock);
}

// Parses an ISO 8601 duration after its leading P: "1DT2H", "T0.5S". Each part may have its own sign, which
// is how Java writes negative durations. Months and years have no fixed length, so they must be zero.
std::optional<Nanos> read_iso_period(std::string_view text) {
  if (text.empty() || text.ends_with('T')) return std::nullopt;
  Nanos sum = 0;
  std::optional<Nanos> clamped_part;  // the first clamped part; a part of opposite sign must not cancel it
  const auto take_part = [&](std::string_view letter, Nanos unit) {
    std::string_view rest = text;
    const int sign = take_prefix(rest, "-") ? -1 : 1;
    const auto number = take_decimal(rest);
    if (!number || !take_prefix(rest, letter)) return;
    if (unit == 0 && number->digits != 0) return;
    const Nanos part = nanos_of(*number, unit);
    if (!clamped_part && part == nanos_cap) clamped_part = sign * part;
    sum += sign * part;
    text = rest;
  };
  take_part("Y", 0);
  take_part("M", 0);
  take_part("W", 7 * nanos_d);
  take_part("D", nanos_d);
  if (take_prefix(text, "T")) {
    take_part("H", nanos_h);
    take_part("M", nanos_m);
    take_part("S", nanos_s);
  }
  return text.empty() ? std::optional(clamped_part.value_or(sum)) : std::nullopt;
}

// Parses a duration with an optional sign. A huge value is clamped, but still exceeds duration_max.
Result<Millis, std::string> read_duration(std::string_view text) {
  std::string_view rest = text;
  const bool negative = !take_prefix(rest, "+") && take_prefix(rest, "-");
  const bool is_iso = take_prefix(rest, "P");
  const auto nanos = is_iso                        ? read_iso_period(rest)
                     : rest.find(',') != rest.npos ? read_days_and_clock(rest, negative)
                     : rest.find(':') != rest.npos ? read_clock(rest)
                                                   : read_terms(rest);
  if (!nanos) {
    if (is_iso) return quote(text) + " is not a duration, e.g. PT15M or P30D; write months and years as days";
    if (take_decimal(rest) && rest.empty())
      return quote(text) + " needs a unit, e.g. " + std::string(text) + "ms or " + std::string(text) + "s";
    return quote(text) + " is not a duration, e.g. 200ms, 1.5s, 5m or 1h";
  }
  const bool has_negative_parts = is_iso && *nanos < 0;
  const Millis length(static_cast<std::int64_t>(
      (std::min(has_negative_parts ? -*nanos : *nanos, nanos_cap) + nanos_ms - 1) / nanos_ms));
  // "-0.0s" is a time in the past that was rounded. It must not become zero, which often means "no limit".
  return negative != has_negative_parts ? -std::max(length, Millis(1)) : length;
}

}  // namespace

Result<Millis, std::string> parse_duration(std::string_view text) {
  auto duration = read_duration(text);
  if (duration && *duration < Millis::zero()) return quote(text) + " is negative";
  if (duration && *duration > duration_max) return quote(text) + " is longer than 200 years";
  return duration;
}

Result<Millis, std::string> parse_time_left(std::string_view text) {
  auto duration = read_duration(text);
  if (!duration) return duration;
  return std::clamp(*duration, -duration_max, duration_max);
}

}  // namespace ringside

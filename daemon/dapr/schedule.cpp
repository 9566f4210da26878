#include "daemon/dapr/schedule.hpp"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>
#include <utility>

#include "daemon/base/text.hpp"

namespace ringside::dapr {
namespace {

using std::chrono::nanoseconds;

constexpr nanoseconds longest_duration = std::chrono::hours(24 * 365 * 100);
constexpr int months_max = 12 * 100;

// Consumes a decimal number. Returns its whole part and its fraction in billionths (nine digits are used).
std::optional<std::pair<std::int64_t, std::int64_t>> take_number(std::string_view& text) {
  std::int64_t whole = 0, fraction = 0, unit = 1'000'000'000;
  const auto end = text.data() + text.size();
  const auto read = std::from_chars(text.data(), end, whole);
  const bool has_whole = read.ptr != text.data();
  if (has_whole && (read.ec != std::errc() || whole < 0 || text.front() == '-')) return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(read.ptr - text.data()));
  if (text.empty() || (text.front() != '.' && text.front() != ','))
    return has_whole ? std::optional(std::pair(whole, fraction)) : std::nullopt;
  text.remove_prefix(1);
  const std::size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
  if (digits == 0 && !has_whole) return std::nullopt;
  for (const char c : text.substr(0, digits)) fraction += (c - '0') * (unit /= 10);
  text.remove_prefix(digits);
  return std::pair(whole, fraction);
}

// Adds `number` times `unit` to `sum`. Returns false if the sum would exceed `longest_duration`.
bool add_units(nanoseconds& sum, std::pair<std::int64_t, std::int64_t> number, nanoseconds unit) {
  if (number.first > longest_duration / unit) return false;
  // number.second is in billionths. Units of a second or more are divided first, to avoid a 64-bit overflow.
  const nanoseconds fraction = unit >= std::chrono::seconds(1)
                                   ? nanoseconds(number.second) * (unit / std::chrono::seconds(1))
                                   : nanoseconds(number.second * unit.count() / 1'000'000'000);
  sum += number.first * unit + fraction;
  return sum <= longest_duration;
}

// Parses an ISO 8601 duration, such as P1Y2M3W4DT5H6M7.5S.
std::optional<Step> parse_iso_duration(std::string_view text) {
  text.remove_prefix(1);
  Step step;
  nanoseconds sum{};
  std::string_view units = "YMWD";  // the units that may still follow
  bool in_time = false, has_any_unit = false;
  while (!text.empty()) {
    if (!in_time && text.front() == 'T') {
      in_time = true;
      units = "HMS";
      text.remove_prefix(1);
      if (text.empty()) return std::nullopt;
      continue;
    }
    const auto number = take_number(text);
    const auto place = text.empty() ? units.npos : units.find(text.front());
    if (!number || place == units.npos) return std::nullopt;
    const char unit = text.front();
    units.remove_prefix(place + 1);
    text.remove_prefix(1);
    has_any_unit = true;
    if (!in_time && (unit == 'Y' || unit == 'M')) {
      if (number->second != 0 || number->first > months_max) return std::nullopt;
      step.months += static_cast<int>(number->first) * (unit == 'Y' ? 12 : 1);
      if (step.months > months_max) return std::nullopt;
      continue;
    }
    const nanoseconds length = unit == 'W'   ? nanoseconds(std::chrono::days(7))
                               : unit == 'D' ? nanoseconds(std::chrono::days(1))
                               : unit == 'H' ? nanoseconds(std::chrono::hours(1))
                               : unit == 'M' ? nanoseconds(std::chrono::minutes(1))
                                             : nanoseconds(std::chrono::seconds(1));
    if (!add_units(sum, *number, length)) return std::nullopt;
  }
  step.time = std::chrono::ceil<Millis>(sum);
  return has_any_unit ? std::optional(step) : std::nullopt;
}

struct Period {
  Step step;
  int calls = 0;
};

// Parses a period, with a number of calls (R3/PT1S) or without one.
Result<Period, std::string> parse_period(std::string_view text) {
  Period period;
  if (text.starts_with('R')) {
    const auto slash = text.find('/');
    const auto number = text.substr(1, slash == text.npos ? text.npos : slash - 1);
    const auto read = std::from_chars(number.data(), number.data() + number.size(), period.calls);
    if (slash == text.npos || read.ec != std::errc() || read.ptr != number.data() + number.size() ||
        period.calls < 1)
      return quote(text) + " is not a period such as R3/PT1S (three calls, one second apart)";
    text.remove_prefix(slash + 1);
  }
  // Accepts an optional "@every " prefix, because daprd prints periods that way.
  take_prefix(text, "@every ");
  auto step = parse_step(text);
  if (!step) return std::move(step).error();
  period.step = *step;
  if (period.calls > 1 && period.step.is_zero()) return std::string("a period of 0 cannot be repeated");
  return period;
}

// Parses a timestamp, or a duration relative to `start`. Never returns the epoch, because an alarm would take
// that to mean "never".
Result<WallTime, std::string> parse_time(std::string_view text, WallTime start) {
  if (const auto time = parse_rfc3339(text)) return std::max(*time, WallTime(Millis(1)));
  if (text.starts_with('-') && parse_step(text.substr(1))) return start;  // a negative duration counts as 0
  auto step = parse_step(text);
  if (!step) return std::move(step).error();
  return start + *step;
}

}  // namespace

WallTime operator+(WallTime time, const Step& step) {
  if (step.months != 0) {
    const auto day = std::chrono::floor<std::chrono::days>(time);
    std::chrono::year_month_day date(day);
    date += std::chrono::months(step.months);
    if (!date.ok()) date = date.year() / date.month() / std::chrono::last;
    time = std::chrono::sys_days(date) + (time - day);
  }
  return time + step.time;
}

Result<Step, std::string> parse_step(std::string_view text) {
  if (text.starts_with('P')) {
    if (const auto step = parse_iso_duration(text)) return *step;
  } else if (const auto time = parse_duration(text); !text.empty() && time && *time <= longest_duration) {
    return Step{0, *time};
  }
  return quote(text) + " is not a duration such as 1.5s or PT1S, or is longer than 100 years";
}

bool Schedule::advance(WallTime now) {
  if (calls_left == 1 || period.is_zero()) return false;
  if (calls_left > 0) --calls_left;
  due = due + period;
  if (due < now && period.months == 0) due += (now - due) / period.time * period.time;
  while (due + period < now) due = due + period;
  return ends == WallTime{} || due < ends;
}

Result<Schedule, std::string> make_schedule(const Times& times, Begins begins, WallTime now) {
  Schedule schedule{.due = now};
  if (!times.period.empty()) {
    const auto period = parse_period(times.period);
    if (!period) return "the period " + period.error();
    schedule.period = period->step;
    schedule.calls_left = period->calls;
  }
  if (schedule.period.is_zero()) schedule.calls_left = 1;
  if (!times.due_time.empty()) {
    const auto due = parse_time(times.due_time, now);
    if (!due) return "the due time " + due.error();
    schedule.due = *due;
  } else if (begins == Begins::after_a_period) {
    if (schedule.period.is_zero()) return std::string("a reminder needs a due time or a period");
    schedule.due = now + schedule.period;
  }
  if (!times.ttl.empty()) {
    const auto ends = parse_time(times.ttl, times.due_time.empty() ? now : schedule.due);
    if (!ends) return "the ttl " + ends.error();
    schedule.ends = *ends;
    if (schedule.ends <= std::max(schedule.due, now))
      return std::string("the ttl expires before the first call");
  }
  return schedule;
}

}  // namespace ringside::dapr

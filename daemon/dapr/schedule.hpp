// The schedule of an actor's timer or reminder. Times are strings in the formats of Dapr's SDKs:
//
//   1.5s  0h0m2s500ms0μs   durations of Go
//   PT1S  P1DT2H  P1M      durations of ISO 8601
//   R3/PT1S                the same, for a period: three calls in all
//   2025-01-02T03:04:05Z   a time of RFC 3339, for the first call or the end
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"

namespace ringside::dapr {

// A calendar interval. The months are added first, then the time.
struct Step {
  int months = 0;
  Millis time{};
  [[nodiscard]] bool is_zero() const { return months == 0 && time == Millis::zero(); }
  friend bool operator==(const Step&, const Step&) = default;
};
[[nodiscard]] WallTime operator+(WallTime, const Step&);

// Parses a duration of Go or ISO 8601. The error is a one-sentence message.
[[nodiscard]] Result<Step, std::string> parse_step(std::string_view);

// The time settings of a timer or reminder, as the strings that were registered; empty: unspecified.
struct Times {
  std::string due_time{}, period{}, ttl{};
  friend bool operator==(const Times&, const Times&) = default;
};

struct Schedule {
  WallTime due{};      // time of the next call
  Step period{};       // interval between calls; zero: the call is not repeated
  int calls_left = 0;  // remaining calls, including the next one; 0: no limit
  WallTime ends{};     // no call is made at or after this time; the epoch: no end

  // Advances to the next call; false: there is none. Missed calls are merged into one.
  [[nodiscard]] bool advance(WallTime now);
  friend bool operator==(const Schedule&, const Schedule&) = default;
};

// Begins says when the first call is if there is no due time: now (timers) or after one period (reminders).
// A ttl duration counts from the due time if one is given, else from now. An error is a one-sentence message.
enum class Begins : unsigned char { now, after_a_period };
[[nodiscard]] Result<Schedule, std::string> make_schedule(const Times&, Begins, WallTime now);

}  // namespace ringside::dapr

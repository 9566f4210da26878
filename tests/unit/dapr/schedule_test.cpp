// When timers and reminders are due, from the texts that SDKs write.
#include "daemon/dapr/schedule.hpp"

#include <catch2/catch.hpp>

namespace ringside::dapr_schedule_test {

using namespace std::chrono_literals;
using dapr::Begins;
using dapr::make_schedule;
using dapr::Schedule;
using dapr::Step;

namespace {

constexpr WallTime now{1'735'787'045'000ms};  // 2025-01-02T03:04:05Z

std::vector<Millis> calls(Schedule schedule, int most) {
  std::vector<Millis> times{schedule.due - now};
  while (std::ssize(times) < most && schedule.advance(schedule.due)) times.push_back(schedule.due - now);
  return times;
}

}  // namespace

TEST_CASE("durations of Go and of ISO 8601 are understood") {
  const std::vector<std::pair<const char*, Step>> good{
      {"1s", {0, 1s}},
      {"1.5s", {0, 1500ms}},
      {".25s", {0, 250ms}},
      {"0", {}},
      {"1h2m3s4ms", {0, 3'723'004ms}},
      {"0h0m2s500ms0\u03bcs", {0, 2500ms}},  // Python, with the Greek letter
      {"0h0m1s0ms0\u00b5s", {0, 1s}},        // with the micro sign
      {"1us", {0, 1ms}},                     // never too early
      {"PT1S", {0, 1s}},
      {"PT0.5S", {0, 500ms}},
      {"P1DT2H", {0, 26h}},
      {"P2W", {0, 336h}},
      {"P1Y2M", {14, 0s}},
      {"P1M", {1, 0s}},
      {"PT1M", {0, 1min}},
  };
  for (const auto& [text, step] : good) {
    CAPTURE(text);
    const auto parsed = dapr::parse_step(text);
    REQUIRE(parsed.has_value());
    CHECK(*parsed == step);
  }
  for (const char* text : {"", "soon", "1", "-1s", "1s2", "1x", "P", "PT", "P1S", "PT1M1H", "P1.5M", "s",
                           "99999999999999999999h", "900000000h", "P200Y"}) {
    CAPTURE(text);
    CHECK_FALSE(dapr::parse_step(text).has_value());
  }
}

TEST_CASE("a step of months follows the calendar") {
  const WallTime january{std::chrono::sys_days(std::chrono::year(2025) / 1 / 31)};
  CHECK(january + Step{1, 1h} == std::chrono::sys_days(std::chrono::year(2025) / 2 / 28) + 1h);
}

TEST_CASE("due time, period and TTL determine the call times of a schedule") {
  struct Row {
    dapr::Times times;
    Begins begins;
    std::vector<Millis> calls;  // at most four
  };
  const std::vector<Row> rows{
      {{}, Begins::now, {0s}},
      {{.due_time = "2s"}, Begins::now, {2s}},
      {{.due_time = "-1h59m59s"}, Begins::now, {0s}},
      {{.period = "1s"}, Begins::now, {0s, 1s, 2s, 3s}},
      {{.period = "1s"}, Begins::after_a_period, {1s, 2s, 3s, 4s}},
      {{.due_time = "5s", .period = "1s"}, Begins::after_a_period, {5s, 6s, 7s, 8s}},
      {{.period = "R3/PT1S"}, Begins::now, {0s, 1s, 2s}},
      {{.due_time = "1s", .period = "R1/PT1S"}, Begins::now, {1s}},
      {{.due_time = "0s", .period = "0s"}, Begins::now, {0s}},
      {{.period = "@every 1s"}, Begins::now, {0s, 1s, 2s, 3s}},
      {{.due_time = "0s", .period = "1s", .ttl = "2500ms"}, Begins::now, {0s, 1s, 2s}},
      {{.due_time = "10s", .period = "3s", .ttl = "5s"}, Begins::now, {10s, 13s}},
      {{.due_time = "2025-01-02T03:04:15Z", .period = "1h", .ttl = "2025-01-02T04:00:00Z"},
       Begins::now,
       {10s}},
  };
  for (const auto& [times, begins, wanted] : rows) {
    CAPTURE(times.due_time, times.period, times.ttl);
    const auto schedule = make_schedule(times, begins, now);
    REQUIRE(schedule.has_value());
    CHECK(calls(*schedule, 4) == wanted);
  }
}

TEST_CASE("an invalid schedule is refused with a reason") {
  const std::vector<std::pair<dapr::Times, std::string>> rows{
      {{.due_time = "soon"}, "due time"},
      {{.period = "often"}, "period"},
      {{.period = "R0/PT1S"}, "R3/PT1S"},
      {{.period = "R3"}, "R3/PT1S"},
      {{.period = "R3/PT0S"}, "cannot be repeated"},
      {{.due_time = "0s", .ttl = "x"}, "ttl"},
      {{.due_time = "5s", .ttl = "2025-01-02T03:04:06Z"}, "before the first call"},
      {{.due_time = "2020-01-01T00:00:00Z", .ttl = "1h"}, "before the first call"},
      {{}, "needs a due time or a period"},
  };
  for (const auto& [times, why] : rows) {
    CAPTURE(why);
    const auto schedule = make_schedule(times, Begins::after_a_period, now);
    REQUIRE_FALSE(schedule.has_value());
    CHECK(schedule.error().find(why) != std::string::npos);
  }
}

TEST_CASE("missed calls are merged into one, and the period stays aligned") {
  Schedule schedule = *make_schedule({.due_time = "1s", .period = "10s"}, Begins::now, now);
  REQUIRE(schedule.advance(now + 57s));
  CHECK(schedule.due == now + 51s);
  REQUIRE(schedule.advance(now + 57s));
  CHECK(schedule.due == now + 61s);
}

}  // namespace ringside::dapr_schedule_test

// Which alarms are sent, and when: one scenario for each case.
#include "daemon/state/alarms.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"

namespace ringside::alarms_test {

using namespace std::chrono_literals;
using state::Alarm;
using state::Alarms;
using End = Alarms::End;

namespace {

constexpr WallTime now{1'000'000ms};

}  // namespace

TEST_CASE("alarms are sent in the order of their time, and none before it") {
  Alarms alarms(10);
  alarms.add("b", now + 2s);
  alarms.add("a", now + 1s);
  CHECK_FALSE(alarms.next(now));
  CHECK(alarms.wake_at() == now + 1s);
  CHECK(alarms.next(now + 2s) == Alarm{"a", now + 1s});
  CHECK(alarms.next(now + 2s) == Alarm{"b", now + 2s});
  CHECK_FALSE(alarms.next(now + 2s));
  alarms.ended("a", End::over, now + 2s);
  alarms.ended("b", End::over, now + 2s);
  CHECK(alarms.size() == 0);
}

TEST_CASE("the number of alarms in flight is limited") {
  Alarms alarms(2);
  for (const char* key : {"a", "b", "c"}) alarms.add(key, now);
  REQUIRE((alarms.next(now) && alarms.next(now)));
  CHECK_FALSE(alarms.next(now));
  CHECK(alarms.wake_at() == now + limits::alarm_slow_time);
  alarms.ended("a", End::over, now);
  CHECK(alarms.wake_at() == now);
  CHECK(alarms.next(now) == Alarm{"c", now});
}

TEST_CASE("a slow alarm frees its slot for the next one, and the number of slow alarms is limited") {
  Alarms alarms(1);
  for (std::size_t i = 0; i < limits::alarms_slow + 2; ++i) alarms.add(std::to_string(i), now);
  for (std::size_t i = 0; i <= limits::alarms_slow; ++i) {
    const WallTime at = now + static_cast<int>(i) * limits::alarm_slow_time;
    REQUIRE_FALSE(alarms.next(at - 1ms));
    REQUIRE(alarms.next(at));
    REQUIRE(alarms.slow() == i);
  }
  CHECK(alarms.wake_at() == WallTime::max());
  alarms.ended("0", End::over, now + 24h);
  CHECK(alarms.next(now + 24h));
}

TEST_CASE("a failed alarm is retried after 1, 2, 4 ... 300 seconds") {
  Alarms alarms(1);
  alarms.add("a", now);
  WallTime at = now;
  for (const auto pause : {1s, 2s, 4s, 8s, 16s, 32s, 64s, 128s, 256s, 300s, 300s}) {
    REQUIRE(alarms.next(at) == Alarm{"a", now});
    alarms.ended("a", End::failed, at);
    alarms.add("a", now);  // the store still has it
    CHECK(alarms.wake_at() == at + pause);
    at += pause;
  }
}

TEST_CASE("a new alarm time for a key replaces the former one") {
  Alarms alarms(1);
  SECTION("before it is due") {
    alarms.add("a", now);
    alarms.add("a", now + 5s);
    CHECK(alarms.wake_at() == now + 5s);
  }
  SECTION("after it has failed, which resets the backoff") {
    alarms.add("a", now);
    for (const auto at : {now, now + 1s}) {
      REQUIRE(alarms.next(at));
      alarms.ended("a", End::failed, at);
    }
    alarms.add("a", now + 5s);
    REQUIRE(alarms.next(now + 5s) == Alarm{"a", now + 5s});
    alarms.ended("a", End::failed, now + 5s);
    CHECK(alarms.wake_at() == now + 6s);
  }
  SECTION("while it is in flight: the app's response has set the next one") {
    alarms.add("a", now);
    REQUIRE(alarms.next(now));
    alarms.add("a", now + 5s);
    CHECK_FALSE(alarms.next(now + 5s));
    alarms.ended("a", End::over, now + 1s);
    CHECK(alarms.next(now + 5s) == Alarm{"a", now + 5s});
  }
}

}  // namespace ringside::alarms_test

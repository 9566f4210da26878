#include "daemon/forward/breaker.hpp"

#include <catch2/catch.hpp>

namespace breaker_test {

using namespace ringside;
using namespace ringside::forward;
using namespace std::chrono_literals;

namespace {
using Verdict = Breaker::Verdict;
const Instant start_of_time{1000s};
const BreakerPolicy policy{.failures = 3, .open = 1s, .detour = 2s, .hold = 30s};
}  // namespace

TEST_CASE("a breaker opens after the configured number of consecutive failures, and reports it once") {
  Breaker breaker;
  for (int i = 0; i < 2; ++i) {
    CHECK(breaker.ask(start_of_time, policy, false) == Verdict::send);
    CHECK_FALSE(breaker.fail(start_of_time, policy));
    CHECK_FALSE(breaker.open());
  }
  CHECK(breaker.fail(start_of_time, policy));
  CHECK(breaker.open());
  CHECK(breaker.ask(start_of_time, policy, false) == Verdict::hold);
  CHECK_FALSE(breaker.fail(start_of_time, policy));
}

TEST_CASE("an open breaker lets one request through in each pause") {
  Breaker breaker;
  for (int i = 0; i < 3; ++i) (void)breaker.fail(start_of_time, policy);
  CHECK(breaker.probe_at() == start_of_time + 1s);
  CHECK(breaker.ask(start_of_time + 999ms, policy, false) == Verdict::hold);
  CHECK(breaker.ask(start_of_time + 1s, policy, false) == Verdict::send);
  CHECK(breaker.ask(start_of_time + 1s, policy, false) == Verdict::hold);
  CHECK_FALSE(breaker.fail(start_of_time + 1001ms, policy));  // the probe has failed
  CHECK(breaker.ask(start_of_time + 1999ms, policy, false) == Verdict::hold);
  CHECK(breaker.ask(start_of_time + 2s, policy, false) == Verdict::send);
  CHECK(breaker.ask(start_of_time + 60s, policy, false) ==
        Verdict::send);  // the last probe has no result yet
}

TEST_CASE("an open breaker holds requests until the hold time is over, and refuses them afterwards") {
  Breaker breaker;
  for (int i = 0; i < 3; ++i) (void)breaker.fail(start_of_time + i * 5s, policy);
  CHECK(breaker.ask(start_of_time + 29s, policy, false) == Verdict::send);  // a probe
  CHECK(breaker.ask(start_of_time + 29'999ms, policy, false) == Verdict::hold);
  CHECK(breaker.ask(start_of_time + 30s, policy, false) == Verdict::send);
  CHECK(breaker.ask(start_of_time + 30s, policy, false) == Verdict::refuse);
}

TEST_CASE("a breaker is stale some time after its last request") {
  const BreakerPolicy forgetful{.failures = 1, .idle = 30s};
  Breaker breaker;
  (void)breaker.fail(start_of_time, forgetful);
  CHECK(breaker.stale_at(forgetful) == start_of_time + 30s);
  CHECK(breaker.ask(start_of_time + 10ms, forgetful, false) == Verdict::refuse);
  CHECK(breaker.stale_at(forgetful) == start_of_time + 30s + 10ms);
}

TEST_CASE("an open breaker detours requests through another member, if there is one, after a delay") {
  Breaker breaker;
  for (int i = 0; i < 3; ++i) (void)breaker.fail(start_of_time + i * 400ms, policy);
  CHECK(breaker.ask(start_of_time + 1700ms, policy, true) == Verdict::hold);
  CHECK(breaker.ask(start_of_time + 2s, policy, true) == Verdict::send);  // a probe
  CHECK(breaker.ask(start_of_time + 2s, policy, true) == Verdict::detour);
  CHECK(breaker.ask(start_of_time + 2s, policy, false) == Verdict::hold);
  CHECK(breaker.ask(start_of_time + 31s, policy, true) == Verdict::send);
  CHECK(breaker.ask(start_of_time + 31s, policy, true) == Verdict::detour);
  CHECK(breaker.ask(start_of_time + 31s, policy, false) == Verdict::refuse);
}

TEST_CASE("failures of requests that were in flight when a breaker opened do not keep it open longer") {
  Breaker breaker;
  for (int i = 0; i < 3; ++i) (void)breaker.fail(start_of_time, policy);
  for (int i = 0; i < 100; ++i) (void)breaker.fail(start_of_time + 900ms, policy);
  CHECK(breaker.ask(start_of_time + 1s, policy, false) == Verdict::send);
}

TEST_CASE("a breaker that is switched off never opens") {
  Breaker breaker;
  for (int i = 0; i < 1000; ++i) CHECK_FALSE(breaker.fail(start_of_time, {.failures = 0}));
  CHECK(breaker.ask(start_of_time, {.failures = 0}, false) == Verdict::send);
}

}  // namespace breaker_test

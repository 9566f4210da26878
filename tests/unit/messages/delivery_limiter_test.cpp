#include "daemon/messages/model/delivery_limiter.hpp"

#include <catch2/catch.hpp>

#include "daemon/messages/limits.hpp"

namespace ringside::delivery_limiter_test {
namespace {

using namespace std::chrono_literals;
using Kind = messages::DeliveryLimiter::Kind;
using Entry = messages::DeliveryLimiter::Entry;

constexpr Instant start{1h};

struct Limiter {
  bool begins(Entry& entry, Instant now = start) { return limiter.enter(entry, now) == now; }

  Entry a, b, isolated_retry{{}, Kind::first_isolated, 3s}, strict{{}, Kind::last_isolated, 30s};
  messages::DeliveryLimiter limiter;  // ends before its entries
};

}  // namespace

TEST_CASE("the wait of a delivery for a running one follows from the kinds of both") {
  using enum Kind;
  constexpr auto max_wait = 30s;
  const Instant now = start + 1ms;
  for (const auto& [first, second, opens] : std::vector<std::tuple<Kind, Kind, Instant>>{
           {usual, usual, now},
           {usual, first_isolated, start + max_wait},
           {usual, last_isolated, start + max_wait},
           {first_isolated, usual, start + 2s},
           {first_isolated, first_isolated, start + 2s},
           {first_isolated, second_isolated, never},
           {second_isolated, usual, start + 2s},
           {second_isolated, first_isolated, never},
           {last_isolated, usual, never},
           {last_isolated, first_isolated, never},
       })
    for (const bool leaves : {false, true}) {
      CAPTURE(first, second, leaves);
      Entry running{{}, first, 2s}, next{{}, second, max_wait};
      messages::DeliveryLimiter limiter;
      REQUIRE(limiter.enter(running, start) == start);
      REQUIRE(limiter.enter(next, now) == opens);
      CHECK(limiter.has_waiting() == (opens != now));
      if (opens == now || (opens == never && !leaves)) continue;
      if (leaves) limiter.leave(running);
      const Instant then = leaves ? now : opens;
      CHECK(limiter.enter(next, then) == then);
      CHECK((next.began == then && !limiter.has_waiting()));
    }
}

TEST_CASE_METHOD(Limiter, "an urgent delivery only waits for a last isolated retry") {
  a.is_urgent = b.is_urgent = true;
  REQUIRE(begins(isolated_retry));
  CHECK(begins(a));
  for (Entry* each : {&isolated_retry, &a}) limiter.leave(*each);
  REQUIRE(begins(strict));
  CHECK_FALSE(begins(b));
}

TEST_CASE_METHOD(Limiter, "no delivery overtakes a waiting trial until that gives up") {
  REQUIRE((begins(a) && !begins(isolated_retry)));
  CHECK(limiter.enter(b, start) == never);
  limiter.leave(isolated_retry);
  CHECK(begins(b));
  CHECK_FALSE(limiter.has_waiting());
}

TEST_CASE_METHOD(Limiter, "trials and other deliveries alternate") {
  REQUIRE((begins(a) && !begins(isolated_retry) && !begins(strict) && !begins(b)));
  limiter.leave(a);
  REQUIRE((!begins(strict) && begins(isolated_retry) && !begins(b)));
  limiter.leave(isolated_retry);
  REQUIRE((!begins(strict) && begins(b) && !begins(a)));
  limiter.leave(b);
  CHECK((!begins(a) && begins(strict)));
}

TEST_CASE_METHOD(Limiter, "a trial that waits for a long one delays no other delivery") {
  REQUIRE((begins(isolated_retry) && !begins(strict)));
  CHECK((begins(a, start + isolated_retry.max_wait) && !begins(strict, start + 1h)));
}

TEST_CASE_METHOD(Limiter, "only a trial pauses after the end of the app") {
  limiter.app_has_ended(start);
  REQUIRE(begins(a));
  limiter.leave(a);
  REQUIRE(limiter.enter(isolated_retry, start) == start + limits::isolated_retry_pause);
  CHECK(begins(isolated_retry, start + limits::isolated_retry_pause));
}

}  // namespace ringside::delivery_limiter_test

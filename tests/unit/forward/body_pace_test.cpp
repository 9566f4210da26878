#include "daemon/forward/body_pace.hpp"

#include <catch2/catch.hpp>

namespace ringside::body_pace_test {

using namespace std::chrono_literals;

constexpr Instant zero{};

forward::BodyPace started() {
  forward::BodyPace pace;
  pace.start(zero);
  return pace;
}

TEST_CASE("the time in which the app holds a body up does not count against its client") {
  auto pace = started();
  pace.arrived(zero + 500ms, 100);
  pace.delayed_until(zero + 30s);
  pace.delayed_until(zero + 60s);
  CHECK(pace.pause(zero + 60s + 1ms) == 1ms);
  CHECK(pace.stalled_at() == zero + 60s + limits::stall_time - 500ms);
  CHECK_FALSE(pace.is_too_slow(zero + 79s, 20s));
  CHECK(pace.is_too_slow(zero + 80s, 20s));
}

TEST_CASE("a body that trickles stalls, although the app takes each piece") {
  auto pace = started();
  for (Instant now = zero; now < zero + 30s; now += 1s) {
    pace.arrived(now, 1);
    pace.delayed_until(now);
  }
  CHECK(pace.stalled_at() == zero + limits::stall_time);
  CHECK(pace.is_too_slow(zero + 30s, 20s));
}

TEST_CASE("early bytes of a body count for its mean rate, but do not delay a stall") {
  auto pace = started();
  pace.arrived(zero + 1s, 100 * limits::stall_bytes);
  CHECK(pace.stalled_at() == zero + 1s + limits::stall_time);
  CHECK_FALSE(pace.is_too_slow(zero + 30s, 20s));
}

}  // namespace ringside::body_pace_test

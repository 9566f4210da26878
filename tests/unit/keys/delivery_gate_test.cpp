#include "daemon/keys/delivery_gate.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"

namespace ringside::delivery_gate_test {
namespace {

using namespace std::chrono_literals;
using Kind = keys::DeliveryGate::Kind;
using Entry = keys::DeliveryGate::Entry;

constexpr Instant start{1h};

struct Gate {
  bool begins(Entry& entry, Instant now = start) { return gate.enter(entry, now) == now; }

  Entry a, b, trial{{}, Kind::first_trial, 3s}, strict{{}, Kind::last_trial, 30s};
  keys::DeliveryGate gate;  // ends before its entries
};

}  // namespace

TEST_CASE("the wait of a delivery for a running one follows from the kinds of both") {
  using enum Kind;
  constexpr auto patience = 30s;
  const Instant now = start + 1ms;
  for (const auto& [first, second, opens] : std::vector<std::tuple<Kind, Kind, Instant>>{
           {usual, usual, now},
           {usual, first_trial, start + patience},
           {usual, last_trial, start + patience},
           {first_trial, usual, start + 2s},
           {first_trial, first_trial, start + 2s},
           {first_trial, second_trial, never},
           {second_trial, usual, start + 2s},
           {second_trial, first_trial, never},
           {last_trial, usual, never},
           {last_trial, first_trial, never},
       })
    for (const bool leaves : {false, true}) {
      CAPTURE(first, second, leaves);
      Entry running{{}, first, 2s}, next{{}, second, patience};
      keys::DeliveryGate gate;
      REQUIRE(gate.enter(running, start) == start);
      REQUIRE(gate.enter(next, now) == opens);
      CHECK(gate.has_waiting() == (opens != now));
      if (opens == now || (opens == never && !leaves)) continue;
      if (leaves) gate.leave(running);
      const Instant then = leaves ? now : opens;
      CHECK(gate.enter(next, then) == then);
      CHECK((next.began == then && !gate.has_waiting()));
    }
}

TEST_CASE_METHOD(Gate, "no delivery overtakes a waiting trial until that gives up") {
  REQUIRE((begins(a) && !begins(trial)));
  CHECK(gate.enter(b, start) == never);
  gate.leave(trial);
  CHECK(begins(b));
  CHECK_FALSE(gate.has_waiting());
}

TEST_CASE_METHOD(Gate, "trials and other deliveries alternate") {
  REQUIRE((begins(a) && !begins(trial) && !begins(strict) && !begins(b)));
  gate.leave(a);
  REQUIRE((!begins(strict) && begins(trial) && !begins(b)));
  gate.leave(trial);
  REQUIRE((!begins(strict) && begins(b) && !begins(a)));
  gate.leave(b);
  CHECK((!begins(a) && begins(strict)));
}

TEST_CASE_METHOD(Gate, "a trial that waits for a long one delays no other delivery") {
  REQUIRE((begins(trial) && !begins(strict)));
  CHECK((begins(a, start + trial.patience) && !begins(strict, start + 1h)));
}

TEST_CASE_METHOD(Gate, "only a trial pauses after the end of the app") {
  gate.app_has_ended(start);
  REQUIRE(begins(a));
  gate.leave(a);
  REQUIRE(gate.enter(trial, start) == start + limits::trial_pause);
  CHECK(begins(trial, start + limits::trial_pause));
}

}  // namespace ringside::delivery_gate_test

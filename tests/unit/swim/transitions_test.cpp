// The timed status transitions of a member (spec C.6).
#include "daemon/swim/transitions.hpp"

#include <catch2/catch.hpp>

namespace transitions_test {

using namespace ringside;
using namespace ringside::swim;
using namespace std::chrono_literals;
using ringpop::Status;

namespace {

const Instant start{};

Settings plain() {
  Settings config;
  config.lifeguard = plain_swim;
  return config;
}

}  // namespace

TEST_CASE("suspect, faulty and tombstone each have their own timeout; alive and leave have none") {
  const Settings config = plain();
  struct Case {
    Status status;
    std::optional<Millis> time;
  };
  for (const Case& c : {Case{Status::alive, std::nullopt}, Case{Status::suspect, config.suspect_timeout},
                        Case{Status::faulty, config.reap.faulty}, Case{Status::leave, std::nullopt},
                        Case{Status::tombstone, config.reap.tombstone}}) {
    Transitions transitions(config);
    transitions.on_status(start, "a:1", c.status, 1, {});
    CHECK(transitions.next_deadline() == (c.time ? start + *c.time : never));
    if (!c.time) continue;
    CHECK(!transitions.pop_due(start + *c.time - 1ms));
    const auto due = transitions.pop_due(start + *c.time);
    REQUIRE(due);
    CHECK(due->from == c.status);
    CHECK(transitions.next_deadline() == never);
  }
}

TEST_CASE("a repeated change does not restart the timer, a higher incarnation does, and alive stops it") {
  Transitions transitions(plain());
  transitions.on_status(start, "a:1", Status::suspect, 1, {});
  transitions.on_status(start + 2s, "a:1", Status::suspect, 1, {});
  CHECK(transitions.next_deadline() == start + 5s);
  transitions.on_status(start + 2s, "a:1", Status::suspect, 2, {});
  CHECK(transitions.next_deadline() == start + 7s);
  CHECK(transitions.pop_due(start + 7s)->incarnation == 2);

  transitions.on_status(start, "a:1", Status::suspect, 3, {});
  transitions.on_status(start, "b:1", Status::suspect, 1, {});
  transitions.on_status(start, "a:1", Status::alive, 4, {});
  CHECK(transitions.size() == 1);
  CHECK(transitions.pop_due(start + 5s)->address == "b:1");
  CHECK(!transitions.pop_due(start + 5s));
}

}  // namespace transitions_test

// Requests that are not routed by key alone: for a named member, for this node, or of a session.
#include <catch2/catch.hpp>

#include "tests/unit/forward/routing_support.hpp"

namespace destinations_test {

using namespace ringside;
using namespace ringside::forward;
using namespace std::chrono_literals;
using namespace ringside::test;

TEST_CASE("a request for a named member goes only to that member, regardless of the ring") {
  const auto ring = ring_of({"a", "c"}, 1), moved = ring_of({"a", "b"}, 2);
  const Subject named{"", 0, false, start_of_time + 5s, false, {"b", "b:1"}};
  const auto at_b = [](int number) { return Step(SendToPeer{{"b", "b:1"}, number}); };
  SECTION("an unexecuted request is retried for one second in total") {
    Routing routing({}, named, "a:1");
    CHECK(routing.start(start_of_time, cluster_of(*ring, "")) == at_b(1));
    CHECK(routing.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*ring, "")) ==
          Step(Wait{start_of_time + 250ms}));
    CHECK(routing.on_wake(start_of_time + 250ms, cluster_of(*ring, "")) == at_b(2));
    CHECK(routing.on_failure(start_of_time + 300ms, Outcome::not_executed, true, cluster_of(*moved, "")) ==
          at_b(3));
    CHECK(routing.on_failure(start_of_time + 1s, Outcome::not_executed, true, cluster_of(*moved, "")) ==
          Step(GiveUp{Failure::unreachable, false}));
    CHECK_FALSE(routing.rerouted());
  }
  SECTION("a ring change during the wait does not reroute the request") {
    Routing routing({}, named, "a:1");
    (void)routing.start(start_of_time, cluster_of(*ring, ""));
    (void)routing.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*ring, ""));
    CHECK(routing.on_wake(start_of_time + 100ms, cluster_of(*moved, "")) ==
          Step(Wait{start_of_time + 250ms}));
  }
  SECTION("a request that may have run is not repeated") {
    Routing routing({}, named, "a:1");
    (void)routing.start(start_of_time, cluster_of(*ring, ""));
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, "")) ==
          Step(GiveUp{Failure::maybe_executed, true}));
  }
  SECTION("a recent owner of the empty key does not serve the request") {
    PastRings past;
    past.note(start_of_time, ring_of({"a"}, 1));
    Routing routing({}, named, "a:1", nullptr, nullptr, &past);
    (void)routing.start(start_of_time, cluster_of(*ring, ""));
    CHECK_FALSE(routing.owned_lately(start_of_time, cluster_of(*ring, "")));
    CHECK(routing.on_failure(start_of_time + 1s, Outcome::ring_differs, true, cluster_of(*ring, "")) ==
          Step(Wait{start_of_time + 1250ms}));
  }
}

TEST_CASE("a local-only request for another member's key is refused, and the owner is named") {
  const auto ring = ring_of({"a", "b"}, 1), moved = ring_of({"b"}, 2);
  const auto wanted = [](std::string_view key) {
    return Subject{key, 0, true, start_of_time + 5s, false, {}, Place::local_only};
  };
  const auto ours = key_of(*ring, "a"), theirs = key_of(*ring, "b");
  Routing refused({}, wanted(theirs), "a:1");
  CHECK(refused.start(start_of_time, cluster_of(*ring, theirs)) == Step(GiveUp{Failure::kept_here, false}));
  CHECK(refused.owner() == "b");
  Routing kept({}, wanted(ours), "a:1");
  CHECK(kept.start(start_of_time, cluster_of(*ring, ours)) == Step(SendToApp{1}));
  CHECK(kept.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*moved, ours)) ==
        Step(GiveUp{Failure::kept_here, false}));
}

TEST_CASE("a prefer-local request goes to this node's app, and to the owner if it was not executed there") {
  const auto ring = ring_of({"a", "b"}, 1), moved = ring_of({"a", "b", "c"}, 2);
  const auto key = key_of(*ring, "b");
  Routing routing({}, {key, 0, false, start_of_time + 5s, false, {}, Place::prefer_local}, "a:1");
  CHECK(routing.start(start_of_time, cluster_of(*ring, key)) == Step(SendToApp{1}));
  CHECK(routing.preferred());
  CHECK(routing.owner() == "b");
  CHECK(routing.is_ours(cluster_of(*ring, key)));
  CHECK_FALSE(routing.is_ours(cluster_of(*moved, key)));
  SECTION("not executed") {
    CHECK(routing.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*ring, key)) ==
          Step(SendToPeer{{"b", "b:1"}, 2}));
    CHECK_FALSE(routing.preferred());
  }
  SECTION("perhaps executed") {
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key)) ==
          Step(GiveUp{Failure::maybe_executed, true}));
  }
  SECTION("a request for this node's own key is not marked as preferred") {
    const auto ours = key_of(*ring, "a");
    Routing own({}, {ours, 0, false, start_of_time + 5s, false, {}, Place::prefer_local}, "a:1");
    CHECK(own.start(start_of_time, cluster_of(*ring, ours)) == Step(SendToApp{1}));
    CHECK_FALSE(own.preferred());
  }
}

TEST_CASE("a session request stays with its member while that member serves it, then is routed by key") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto ours = key_of(*ring, "a");
  Subject of_session = subject(ours, 0, true);
  of_session.named = {"c", "c:1"};  // it has left the ring, and still serves its sessions
  of_session.sticky = true;
  Routing routing({}, of_session, "a:1");
  CHECK(routing.start(start_of_time, cluster_of(*ring, ours)) == Step(SendToPeer{{"c", "c:1"}, 1}));
  CHECK(routing.sticks());
  SECTION("the member refuses the request") {
    CHECK(routing.on_failure(start_of_time, Outcome::ring_differs, true, cluster_of(*ring, ours)) ==
          Step(SendToApp{2}));
  }
  SECTION("the member is unreachable for one second") {
    Instant now = start_of_time;
    Step next = routing.on_failure(now, Outcome::not_executed, true, cluster_of(*ring, ours));
    for (int attempt = 2; const auto* wait = std::get_if<Wait>(&next); ++attempt) {
      now = wait->until;
      next = routing.on_wake(now, cluster_of(*ring, ours));
      if (next == Step(SendToPeer{{"c", "c:1"}, attempt}))
        next = routing.on_failure(now, Outcome::not_executed, true, cluster_of(*ring, ours));
    }
    CHECK(now == start_of_time + 1s);
    CHECK(std::holds_alternative<SendToApp>(next));
  }
  SECTION("a lost connection does not move the request to another member") {
    const auto next =
        routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, ours));
    CHECK(next == Step(SendToPeer{{"c", "c:1"}, 2}));
    return;
  }
  CHECK_FALSE(routing.sticks());
}

}  // namespace destinations_test

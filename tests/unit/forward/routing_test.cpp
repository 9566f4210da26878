// The forwarding rules as scenarios: each step is an input, each expectation the action that must follow.
#include "daemon/forward/routing.hpp"

#include <catch2/catch.hpp>
#include <set>

#include "daemon/base/rng.hpp"
#include "tests/unit/forward/routing_support.hpp"

namespace routing_test {

using namespace ringside;
using namespace ringside::forward;
using namespace std::chrono_literals;
using namespace ringside::test;

TEST_CASE("a request for this node's key goes to this node's app") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "a");
  Routing routing({}, subject(key), "a:1");
  CHECK(routing.start(start_of_time, cluster_of(*ring, key)) == Step(SendToApp{1}));
}

TEST_CASE("a request for another node's key goes to that node's ringside") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Routing routing({}, subject(key), "a:1");
  CHECK(routing.start(start_of_time, cluster_of(*ring, key)) == Step(SendToPeer{{"b", "b:1"}, 1}));
}

TEST_CASE(
    "a sticky request waits for an unreachable member as long as that member is alive, at any address") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "a");
  auto of_session = subject(key);
  of_session.named = {"b", "b:1"};
  of_session.sticky = true;
  Routing routing({}, of_session, "a:1");
  const Cluster alive = cluster_of(*ring, key, {.host_address = "b:1"});
  (void)routing.start(start_of_time, alive);
  REQUIRE(
      std::holds_alternative<Wait>(routing.on_failure(start_of_time, Outcome::not_executed, true, alive)));
  const Instant later = start_of_time + Policy{}.ring_wait + 1ms;
  const std::string address = GENERATE("b:1", "moved:1", "");
  CHECK(routing.on_wake(later, cluster_of(*ring, key, {.host_address = address})) ==
        (address.empty() ? Step(SendToApp{2}) : Step(SendToPeer{{"b", address}, 2})));
}

TEST_CASE("a request that comes back from its key's former owner has waited") {
  const auto before = ring_of({"b"}, 1), after = ring_of({"c"}, 2);
  Routing routing({}, subject("k"), "a:1");
  (void)routing.start(start_of_time, cluster_of(*before, "k"));
  (void)routing.on_failure(start_of_time, Outcome::declined, true, cluster_of(*before, "k"));
  CHECK_FALSE(routing.has_waited());
  const Outcome outcome = GENERATE(Outcome::ring_differs, Outcome::not_executed, Outcome::declined);
  (void)routing.on_failure(start_of_time, outcome, true, cluster_of(*after, "k"));
  CHECK(routing.has_waited());
}

TEST_CASE("each new owner gets the full time to learn of its key") {
  const std::string next = GENERATE("c", "b");  // another member, or the same one after a restart
  const auto before = ring_of({"b"}, 1), empty = ring_of({}, 2), after = ring_of({next}, 3);
  auto patient = subject("k");
  patient.deadline = start_of_time + 30s;
  Routing routing({}, patient, "a:1");
  (void)routing.start(start_of_time, cluster_of(*before, "k"));
  REQUIRE(routing.on_failure(start_of_time, Outcome::ring_differs, true, cluster_of(*before, "k")) ==
          Step(Wait{start_of_time + 250ms}));
  REQUIRE(std::holds_alternative<Wait>(
      routing.on_wake(start_of_time + 1ms, cluster_of(*empty, "k", {.owner_until = start_of_time + 20s}))));
  const Instant later = start_of_time + 5s;
  REQUIRE(routing.on_wake(later, cluster_of(*after, "k")) == Step(SendToPeer{{next, next + ":1"}, 2}));
  CHECK(routing.on_failure(later, Outcome::ring_differs, true, cluster_of(*after, "k")) ==
        Step(Wait{later + 250ms}));
}

TEST_CASE("an owner that restarts unnoticed gets the full time to join") {
  const auto ring = ring_of({"b"}, 1);
  auto patient = subject("k");
  patient.deadline = start_of_time + 30s;
  Routing routing({}, patient, "a:1");
  Instant now = start_of_time;
  (void)routing.start(now, cluster_of(*ring, "k"));
  for (int attempt = 1; attempt <= 10; ++attempt) {
    const Outcome outcome = attempt == 1 || attempt == 10 ? Outcome::ring_differs : Outcome::not_executed;
    REQUIRE(routing.on_failure(now, outcome, true, cluster_of(*ring, "k")) == Step(Wait{now + 250ms}));
    now += 250ms;
    REQUIRE(routing.on_wake(now, cluster_of(*ring, "k")) == Step(SendToPeer{{"b", "b:1"}, attempt + 1}));
  }
}

TEST_CASE("an empty ring has no owner") {
  const auto ring = ring_of({}, 1);
  Routing routing({}, subject("k"), "a:1");
  CHECK(routing.start(start_of_time, cluster_of(*ring, "k")) == Step(GiveUp{Failure::no_owner, false}));
}

TEST_CASE("at the hop limit a node serves its own keys and refuses the others'") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto ours = key_of(*ring, "a"), theirs = key_of(*ring, "b");
  CHECK(Routing({}, subject(ours, 2), "a:1").start(start_of_time, cluster_of(*ring, ours)) ==
        Step(SendToApp{1}));
  CHECK(Routing({}, subject(theirs, 1), "a:1").start(start_of_time, cluster_of(*ring, theirs)) ==
        Step(SendToPeer{{"b", "b:1"}, 1}));
  CHECK(Routing({}, subject(theirs, 2), "a:1").start(start_of_time, cluster_of(*ring, theirs)) ==
        Step(GiveUp{Failure::not_owner, false}));
}

TEST_CASE("an unexecuted request is rerouted when the ring has changed") {
  const auto before = ring_of({"a", "b", "c"}, 1);
  const auto after = ring_of({"a", "c"}, 2);
  const auto key = key_of(*before, "b");
  Routing routing({}, subject(key), "a:1");
  (void)routing.start(start_of_time, cluster_of(*before, key));
  const auto next =
      routing.on_failure(start_of_time + 1ms, Outcome::not_executed, true, cluster_of(*after, key));
  const auto& owner = after->server(*after->owner(key));
  CHECK(next == (owner.name == "a" ? Step(SendToApp{2}) : Step(SendToPeer{{owner.name, owner.address}, 2})));
  CHECK(routing.rerouted());
}

TEST_CASE("an unexecuted request waits for the next owner, and retries the old one meanwhile") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Routing routing({}, subject(key), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  Instant now = start_of_time + 100ms;
  for (int attempt = 2; attempt <= 12; ++attempt) {
    CHECK(routing.on_failure(now, Outcome::not_executed, true, cluster_of(*ring, key)) ==
          Step(Wait{now + 250ms}));
    const auto same_owner = ring_of({"a", "b"}, static_cast<std::uint64_t>(attempt));
    CHECK(routing.on_wake(now + 100ms, cluster_of(*same_owner, key)) == Step(Wait{now + 250ms}));
    now += 250ms;
    CHECK(routing.on_wake(now, cluster_of(*ring, key)) == Step(SendToPeer{{"b", "b:1"}, attempt}));
  }
  (void)routing.on_failure(now, Outcome::not_executed, true, cluster_of(*ring, key));
  CHECK(routing.on_wake(now + 10ms, cluster_of(*ring_of({"a"}, 20), key)) == Step(SendToApp{13}));
  CHECK(routing.rerouted());
}

TEST_CASE("a request that is not sent to an unresponsive owner uses up no attempt") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Routing routing({}, subject(key), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  for (Instant now = start_of_time; now < start_of_time + 2s; now += 250ms) {
    CHECK(routing.on_failure(now, Outcome::not_sent, true, cluster_of(*ring, key)) ==
          Step(Wait{now + 250ms}));
    CHECK(routing.attempts() == 0);
    CHECK(routing.on_wake(now + 250ms, cluster_of(*ring, key)) == Step(SendToPeer{{"b", "b:1"}, 1}));
  }
}

TEST_CASE("a wait for an owner ends shortly before the deadline, and reports the cause") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  for (const auto& [limit, end] : {std::pair{5000ms, 4900ms}, {500ms, 450ms}}) {
    Routing routing({}, {key, 0, false, start_of_time + limit}, "a:1");
    (void)routing.start(start_of_time, cluster_of(*ring, key));
    CHECK(routing.on_failure(start_of_time + end - 10ms, Outcome::not_executed, true,
                             cluster_of(*ring, key)) == Step(Wait{start_of_time + end}));
    Routing late = routing;  // the machine was busy
    CHECK(late.on_wake(start_of_time + limit, cluster_of(*ring, key)) ==
          Step(GiveUp{Failure::unreachable, false}));
    CHECK(routing.on_wake(start_of_time + end, cluster_of(*ring, key)) ==
          Step(GiveUp{Failure::unreachable, false}));
  }
}

TEST_CASE("without an owner a request waits for the first one, as long as one is expected") {
  const auto empty = ring_of({}, 1), ring = ring_of({"a", "b"}, 2);
  const auto key = key_of(*ring, "b");
  const Cluster nobody = cluster_of(*empty, key, {.owner_until = start_of_time + 2s});
  const Cluster strange = cluster_of(*ring, key, {.joined = false, .owner_until = start_of_time + 2s});
  for (const auto& [cluster, why] : {std::pair{nobody, Failure::no_owner}, {strange, Failure::not_joined}}) {
    Routing routing({}, subject(key), "a:1");
    CHECK(routing.start(start_of_time, cluster) == Step(Wait{start_of_time + 2s}));
    CHECK(routing.on_wake(start_of_time + 1s, cluster) == Step(Wait{start_of_time + 2s}));
    Routing in_vain = routing;
    CHECK(in_vain.on_wake(start_of_time + 2s, cluster) == Step(GiveUp{why, false}));
    CHECK(routing.on_wake(start_of_time + 1s, cluster_of(*ring, key)) == Step(SendToPeer{{"b", "b:1"}, 1}));
    CHECK_FALSE(routing.rerouted());
  }
}

TEST_CASE("a node serves unowned keys with its own app when all members are leaving") {
  const auto ring = ring_of({"a", "b"}, 1), empty = ring_of({}, 2);
  const auto key = key_of(*ring, "b");
  Routing routing({}, subject(key), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  const Cluster last = cluster_of(*empty, key, {.may_stand_in = true});
  CHECK(routing.on_failure(start_of_time, Outcome::not_executed, true, last) == Step(SendToApp{2}));
}

TEST_CASE("a wait ends at once when the owner comes back at another address") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Routing routing({}, subject(key), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  (void)routing.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*ring, key));
  const auto moved = ring::build({{"a", "a:1"}, {"b", "b:9"}}, 100, 2);
  CHECK(routing.on_wake(start_of_time + 10ms, cluster_of(*moved, key)) == Step(SendToPeer{{"b", "b:9"}, 2}));
}

TEST_CASE("a request that may have run is repeated only if it is repeatable, up to the retry limit") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  SECTION("not repeatable") {
    Routing routing({}, subject(key), "a:1");
    (void)routing.start(start_of_time, cluster_of(*ring, key));
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key)) ==
          Step(GiveUp{Failure::maybe_executed, true}));
  }
  SECTION("repeatable") {
    Policy policy;
    policy.retries = 1;
    Routing routing(policy, subject(key, 0, true), "a:1");
    (void)routing.start(start_of_time, cluster_of(*ring, key));
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key)) ==
          Step(SendToPeer{{"b", "b:1"}, 2}));
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key)) ==
          Step(GiveUp{Failure::maybe_executed, true}));
  }
  SECTION("repeatable, but the body is no longer buffered") {
    Routing routing({}, subject(key, 0, true), "a:1");
    (void)routing.start(start_of_time, cluster_of(*ring, key));
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, false, cluster_of(*ring, key)) ==
          Step(GiveUp{Failure::maybe_executed, true}));
  }
}

TEST_CASE("the backoff before a repeat doubles each time, up to its maximum") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  const SendToPeer again{{"b", "b:1"}, 0};
  Policy policy;
  policy.retries = 4;
  policy.backoff = 25ms;
  policy.backoff_max = 100ms;
  Routing routing(policy, subject(key, 0, true), "a:1");
  Instant now = start_of_time;
  (void)routing.start(now, cluster_of(*ring, key));
  int attempt = 1;
  for (const Millis pause : {25ms, 50ms, 100ms, 100ms}) {
    CHECK(routing.on_failure(now, Outcome::maybe_executed, true, cluster_of(*ring, key)) ==
          Step(Wait{now + pause}));
    CHECK(routing.on_wake(now + pause - 1ms, cluster_of(*ring_of({"a", "b"}, 2), key)) ==
          Step(Wait{now + pause}));
    now += pause;
    CHECK(routing.on_wake(now, cluster_of(*ring, key)) == Step(SendToPeer{again.to, ++attempt}));
  }
  CHECK(routing.on_failure(now, Outcome::maybe_executed, true, cluster_of(*ring, key)) ==
        Step(GiveUp{Failure::maybe_executed, true}));
}

TEST_CASE("a GET survives the loss of two owners in a row with two retries") {
  const auto all = ring_of({"a", "b", "c"}, 1);
  const auto without_b = ring_of({"a", "c"}, 2), without_both = ring_of({"a"}, 3);
  std::string key = "k";
  while (all->server(*all->owner(key)).name != "b" || without_b->server(*without_b->owner(key)).name != "c")
    key += 'k';
  Policy policy;
  policy.backoff = 25ms;
  Routing routing(policy, subject(key, 0, true), "a:1");
  (void)routing.start(start_of_time, cluster_of(*all, key));
  (void)routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*all, key));
  CHECK(routing.on_wake(start_of_time + 5ms, cluster_of(*without_b, key)) ==
        Step(SendToPeer{{"c", "c:1"}, 2}));
  (void)routing.on_failure(start_of_time + 9ms, Outcome::maybe_executed, true, cluster_of(*without_b, key));
  CHECK(routing.on_wake(start_of_time + 12ms, cluster_of(*without_both, key)) == Step(SendToApp{3}));
}

TEST_CASE("a backoff ends early when the key moves, and never outlasts the deadline") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Policy policy;
  policy.backoff = 1s;
  Routing moved(policy, subject(key, 0, true), "a:1");
  (void)moved.start(start_of_time, cluster_of(*ring, key));
  (void)moved.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key));
  CHECK(moved.on_wake(start_of_time + 1ms, cluster_of(*ring_of({"a"}, 2), key)) == Step(SendToApp{2}));

  Routing late(policy, {key, 0, true, start_of_time + 300ms}, "a:1");
  (void)late.start(start_of_time, cluster_of(*ring, key));
  CHECK(late.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key)) ==
        Step(Wait{start_of_time + 300ms}));
  CHECK(late.on_wake(start_of_time + 300ms, cluster_of(*ring, key)) ==
        Step(GiveUp{Failure::timed_out, true}));
}

TEST_CASE("jitter shortens a backoff by up to half, so that retries are spread out") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Policy policy;
  policy.backoff = 20ms;
  Rng rng(1);
  std::set<Instant> ends;
  for (int i = 0; i < 200; ++i) {
    Routing routing(policy, subject(key, 0, true), "a:1", nullptr, &rng);
    (void)routing.start(start_of_time, cluster_of(*ring, key));
    const auto end = std::get<Wait>(routing.on_failure(start_of_time, Outcome::maybe_executed, true,
                                                       cluster_of(*ring, key)))
                         .until;
    CHECK(end >= start_of_time + 10ms);
    CHECK(end <= start_of_time + 20ms);
    ends.insert(end);
  }
  CHECK(ends.size() > 150);
}

TEST_CASE("a renewed routing keeps no state of the previous request") {
  const auto ring = ring_of({"a", "b"}, 1), moved = ring_of({"b"}, 2);
  const auto key = key_of(*ring, "a");
  Routing routing({}, subject(key, 0, true), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  (void)routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*moved, key));
  (void)routing.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*moved, key));
  REQUIRE((routing.executed_maybe() && routing.rerouted()));
  routing.renew({}, subject(key, 2), "a:1");
  CHECK_FALSE((routing.executed_maybe() || routing.rerouted()));
  CHECK(routing.owner().empty());
  CHECK(routing.start(start_of_time, cluster_of(*ring, key)) == Step(SendToApp{1}));
  CHECK(routing.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*ring, key)) ==
        Step(Wait{start_of_time + 250ms}));
  routing.renew({}, subject(key), "a:2");  // this node has moved, and the ring does not know it yet
  CHECK(std::holds_alternative<SendToPeer>(routing.start(start_of_time, cluster_of(*ring, key))));
}

TEST_CASE("repeats at this node's app stay within the budget, unless the app is unavailable") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "a");
  const Cluster up = cluster_of(*ring, key), away = cluster_of(*ring, key, {.app_unavailable = true});
  Policy policy;
  policy.backoff = 20ms;
  RetryBudget budget(0);
  for (std::uint64_t i = 0; i < RetryBudget::always + 5; ++i) {
    const bool within = i < RetryBudget::always;
    Routing routing(policy, subject(key, 0, true), "a:1", &budget);
    (void)routing.start(start_of_time, up);
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, up) ==
          Step(Wait{start_of_time + 20ms}));
    const auto next = routing.on_wake(start_of_time + 20ms, up);
    CHECK(next == (within ? Step(SendToApp{2}) : Step(Wait{start_of_time + 40ms})));
    CHECK(routing.repeats_left() == policy.retries - (within ? 1 : 0));
    if (within) continue;
    const bool gone = i % 2 == 0;  // the first repeats have found the app unavailable
    CHECK(routing.on_wake(start_of_time + 40ms, gone ? away : up) ==
          (gone ? Step(SendToApp{2}) : Step(GiveUp{Failure::maybe_executed, true})));
  }
}

TEST_CASE("a request lost at another member is repeated regardless of the retry budget") {
  const auto ring = ring_of({"a", "b"}, 1), moved = ring_of({"a"}, 2);
  const auto key = key_of(*ring, "b");
  RetryBudget budget(0);
  while (budget.take(start_of_time)) {
  }
  for (const bool dead : {true, false}) {
    Routing routing({}, subject(key, 0, true), "a:1", &budget);
    (void)routing.start(start_of_time, cluster_of(*ring, key));
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true,
                             cluster_of(dead ? *moved : *ring, key)) ==
          (dead ? Step(SendToApp{2}) : Step(SendToPeer{{"b", "b:1"}, 2})));
  }
}

TEST_CASE("a request that an app hung on is repeated once, at the next owner, whatever the settings") {
  const auto ring = ring_of({"a", "b"}, 1), moved = ring_of({"b"}, 2);
  const auto key = key_of(*ring, "a");
  Policy policy;
  policy.retries = 5;
  Routing routing(policy, subject(key, 0, true), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  CHECK(routing.may_repeat(true));
  CHECK_FALSE(routing.may_repeat(false));
  CHECK(routing.on_failure(start_of_time, Outcome::app_hangs, true, cluster_of(*moved, key)) ==
        Step(SendToPeer{{"b", "b:1"}, 2}));
  CHECK(routing.repeats_left() == 0);  // the count is forwarded with the request
  CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*moved, key)) ==
        Step(GiveUp{Failure::maybe_executed, true}));
}

TEST_CASE("a recent owner serves a key only while its app is available") {
  const auto before = ring_of({"a", "b"}, 1), now = ring_of({"b"}, 2);
  const auto key = key_of(*before, "a");
  PastRings past;
  past.note(start_of_time, before);
  for (const bool away : {false, true}) {
    Routing routing({}, subject(key, 2), "a:1", nullptr, nullptr, &past);
    CHECK(routing.start(start_of_time, cluster_of(*now, key, {.app_unavailable = away})) ==
          (away ? Step(GiveUp{Failure::not_owner, false}) : Step(SendToApp{1})));
  }
}

TEST_CASE("a request that cannot be repeated does not use the retry budget") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  RetryBudget budget(0);
  for (const bool repeatable : {false, true}) {
    Policy policy;
    policy.retries = repeatable ? 0 : 1;
    Routing routing(policy, subject(key, 0, repeatable), "a:1", &budget);
    (void)routing.start(start_of_time, cluster_of(*ring, key));
    (void)routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key));
  }
  std::uint64_t left = 0;
  while (budget.take(start_of_time)) ++left;
  CHECK(left == RetryBudget::always);
}

TEST_CASE("a later routing failure reports that an earlier attempt may have been executed") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Routing routing({}, subject(key, 0, true), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  (void)routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key));
  (void)routing.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*ring, key));
  CHECK(routing.on_wake(start_of_time + 4900ms, cluster_of(*ring, key)) ==
        Step(GiveUp{Failure::unreachable, true}));
}

TEST_CASE(
    "whatever happens, a routing ends, stays within its bounds and never repeats an unrepeatable request") {
  for (std::uint64_t seed = 1; seed <= 2000; ++seed) {
    INFO("seed " << seed);
    Rng rng(seed);
    Policy policy;
    policy.retries = static_cast<int>(rng.below(3));
    policy.max_hops = static_cast<int>(1 + rng.below(2));
    policy.backoff = Millis(rng.below(2) * 40);
    const bool repeatable = rng.chance(1, 2);
    std::uint64_t version = 1;
    auto ring = ring_of({"a", "b", "c"}, version);
    Instant now = start_of_time;
    Routing routing(policy, {"some key", static_cast<int>(rng.below(3)), repeatable, now + 5s}, "a:1");
    Step action = routing.start(now, cluster_of(*ring, "some key"));
    int may_have_run = 0, steps = 0;
    while (!std::holds_alternative<GiveUp>(action)) {
      REQUIRE(++steps < 100);
      now += Millis(rng.below(400));
      if (rng.chance(1, 3))
        ring = rng.chance(1, 2) ? ring_of({"a", "c"}, ++version) : ring_of({"a", "b", "c"}, ++version);
      if (std::holds_alternative<Wait>(action)) {
        REQUIRE(std::get<Wait>(action).until <= start_of_time + 5s);
        action = routing.on_wake(now, cluster_of(*ring, "some key"));
        continue;
      }
      if (rng.chance(1, 8)) break;                              // it worked
      const auto outcome = static_cast<Outcome>(rng.below(4));  // an app that hangs has a test of its own
      if (outcome == Outcome::maybe_executed) ++may_have_run;
      action = routing.on_failure(now, outcome, rng.chance(3, 4), cluster_of(*ring, "some key"));
      REQUIRE((repeatable || may_have_run == 0 || std::holds_alternative<GiveUp>(action)));
    }
    REQUIRE(may_have_run <= (repeatable ? policy.retries + 1 : 1));
    if (const auto* end = std::get_if<GiveUp>(&action)) REQUIRE(end->executed_maybe == (may_have_run > 0));
  }
}

TEST_CASE("an owner whose ring differed is asked again every quarter of a second, for a second in all") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Routing routing({}, subject(key), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  const SendToPeer again{{"b", "b:1"}, 0};
  Instant now = start_of_time;
  for (int attempt = 2; attempt <= 4; ++attempt) {
    CHECK(routing.on_failure(now, Outcome::ring_differs, true, cluster_of(*ring, key)) ==
          Step(Wait{now + 250ms}));
    CHECK(routing.on_wake(now + 100ms, cluster_of(*ring, key)) == Step(Wait{now + 250ms}));
    now += 250ms;
    CHECK(routing.on_wake(now, cluster_of(*ring, key)) == Step(SendToPeer{again.to, attempt}));
  }
  CHECK(routing.on_failure(now, Outcome::ring_differs, true, cluster_of(*ring, key)) ==
        Step(Wait{start_of_time + 1s}));
  CHECK(routing.on_wake(start_of_time + 1s, cluster_of(*ring, key)) ==
        Step(GiveUp{Failure::unreachable, false}));
  CHECK_FALSE(routing.rerouted());
}

TEST_CASE("an intermediate node returns a ring mismatch to the entry, unless its own ring has changed") {
  const auto ring = ring_of({"a", "b", "c"}, 1);
  const auto key = key_of(*ring, "b");
  Routing middle({}, subject(key, 1), "a:1");
  (void)middle.start(start_of_time, cluster_of(*ring, key));
  SECTION("this node's ring is unchanged") {
    CHECK(middle.on_failure(start_of_time, Outcome::ring_differs, true, cluster_of(*ring, key)) ==
          Step(GiveUp{Failure::not_owner, false}));
  }
  SECTION("the body is no longer buffered here, but may be at the entry") {
    CHECK(middle.on_failure(start_of_time, Outcome::ring_differs, false,
                            cluster_of(*ring_of({"a"}, 2), key)) == Step(GiveUp{Failure::not_owner, false}));
  }
  SECTION("this node's ring has changed") {
    CHECK(middle.on_failure(start_of_time, Outcome::ring_differs, true,
                            cluster_of(*ring_of({"a"}, 2), key)) == Step(SendToApp{2}));
  }
  SECTION("an earlier attempt may have run: the entry could not repeat it, so this node waits") {
    auto read = subject(key, 1, true);
    Routing repeated({}, read, "a:1");
    (void)repeated.start(start_of_time, cluster_of(*ring, key));
    CHECK(repeated.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*ring, key)) ==
          Step(SendToPeer{{"b", "b:1"}, 2}));
    CHECK(repeated.on_failure(start_of_time, Outcome::ring_differs, true, cluster_of(*ring, key)) ==
          Step(Wait{start_of_time + 250ms}));
    CHECK(repeated.on_wake(start_of_time + 250ms, cluster_of(*ring, key)) ==
          Step(SendToPeer{{"b", "b:1"}, 3}));
  }
}

TEST_CASE("a recent owner serves a key at the hop limit, or when the new owner refuses the request") {
  const auto before = ring_of({"a", "b"}, 1), now = ring_of({"b"}, 2);
  const auto key = key_of(*before, "a");
  PastRings past;
  past.note(start_of_time, before);
  const auto routing = [&](int hops) {
    return Routing({}, subject(key, hops), "a:1", nullptr, nullptr, &past);
  };
  SECTION("at the hop limit") {
    auto late = subject(key, 2);
    late.deadline = start_of_time + 20s;
    CHECK(
        Routing({}, late, "a:1", nullptr, nullptr, &past).start(start_of_time + 9s, cluster_of(*now, key)) ==
        Step(SendToApp{1}));
    CHECK(
        Routing({}, late, "a:1", nullptr, nullptr, &past).start(start_of_time + 10s, cluster_of(*now, key)) ==
        Step(GiveUp{Failure::not_owner, false}));
  }
  SECTION("never while another member holds the key; the hop to that member may exceed the limit by one") {
    Cluster held = cluster_of(*now, key);
    held.is_holder = true;
    CHECK(routing(2).start(start_of_time, held) == Step(SendToPeer{{"b", "b:1"}, 1}));
    CHECK(routing(3).start(start_of_time, held) == Step(GiveUp{Failure::not_owner, false}));
  }
  SECTION("at an intermediate node, only after the owner has refused the request") {
    auto middle = routing(1);
    CHECK(middle.start(start_of_time, cluster_of(*now, key)) == Step(SendToPeer{{"b", "b:1"}, 1}));
    SECTION("a ring mismatch lets the recent owner serve the request") {
      CHECK(middle.on_failure(start_of_time, Outcome::ring_differs, true, cluster_of(*now, key)) ==
            Step(SendToApp{2}));
    }
    SECTION("an unreachable owner is waited for, because it may have died") {
      CHECK(std::holds_alternative<Wait>(
          middle.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*now, key))));
    }
    SECTION("a request whose body is no longer buffered is refused") {
      CHECK(middle.on_failure(start_of_time, Outcome::ring_differs, false, cluster_of(*now, key)) ==
            Step(GiveUp{Failure::not_owner, false}));
    }
    SECTION("a newer ring reroutes the request") {
      CHECK(middle.on_failure(start_of_time, Outcome::ring_differs, true,
                              cluster_of(*ring_of({"c"}, 3), key)) == Step(SendToPeer{{"c", "c:1"}, 2}));
    }
  }
  SECTION("at the entry, after the wait for the rings to agree") {
    auto entry = routing(0);
    (void)entry.start(start_of_time, cluster_of(*now, key));
    CHECK(entry.on_failure(start_of_time, Outcome::ring_differs, true, cluster_of(*now, key)) ==
          Step(Wait{start_of_time + 250ms}));
    (void)entry.on_wake(start_of_time + 250ms, cluster_of(*now, key));
    CHECK(entry.on_failure(start_of_time + 1s, Outcome::ring_differs, true, cluster_of(*now, key)) ==
          Step(SendToApp{3}));
  }
  SECTION("a request at a recent owner may still be rerouted by a newer ring") {
    auto served = routing(2);
    (void)served.start(start_of_time, cluster_of(*now, key));
    CHECK(served.is_ours(cluster_of(*now, key)));
    CHECK_FALSE(served.is_ours(cluster_of(*ring_of({"b"}, 3), key)));
  }
}

TEST_CASE(
    "a pinned request stays at this node's app, whatever the ring says, and is repeated by the same rule") {
  const auto empty = ring_of({}, 1), moved = ring_of({"b"}, 2);
  for (const bool repeatable : {false, true}) {
    Routing routing({}, {"", 0, repeatable, start_of_time + 5s, true}, "a:1");
    CHECK(routing.start(start_of_time, cluster_of(*empty, "")) == Step(SendToApp{1}));
    for (int attempt = 2; repeatable && attempt <= Policy{}.retries + 1; ++attempt)
      CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*moved, "")) ==
            Step(SendToApp{attempt}));
    CHECK(routing.on_failure(start_of_time, Outcome::maybe_executed, true, cluster_of(*moved, "")) ==
          Step(GiveUp{Failure::maybe_executed, true}));
  }
  Routing refused({}, {"", 0, true, start_of_time + 5s, true}, "a:1");
  (void)refused.start(start_of_time, cluster_of(*empty, ""));
  CHECK(refused.on_failure(start_of_time, Outcome::not_executed, true, cluster_of(*empty, "")) ==
        Step(GiveUp{Failure::unreachable, false}));
}

TEST_CASE("a request that waits after a ring mismatch is rerouted when this node's ring changes") {
  const auto ring = ring_of({"a", "b"}, 1);
  const auto key = key_of(*ring, "b");
  Routing routing({}, subject(key), "a:1");
  (void)routing.start(start_of_time, cluster_of(*ring, key));
  (void)routing.on_failure(start_of_time, Outcome::ring_differs, true, cluster_of(*ring, key));
  CHECK(routing.on_wake(start_of_time + 10ms, cluster_of(*ring_of({"a"}, 2), key)) == Step(SendToApp{2}));
}

}  // namespace routing_test

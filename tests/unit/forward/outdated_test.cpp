// A read that has lost a conflict in its shared turn (Outcome::outdated).
#include <catch2/catch.hpp>

#include "daemon/forward/request.hpp"
#include "daemon/forward/retry_budget.hpp"
#include "tests/unit/forward/routing_support.hpp"

namespace outdated_test {

using namespace ringside;
using namespace ringside::test;

TEST_CASE("an outdated read runs again at once and without the retry budget, but only as often as others") {
  const auto ring = ring_of({"a"}, 1);
  const Facts facts{start_of_time, cluster_of(*ring, "k"), true};
  Policy policy;
  policy.retries = 2;
  RetryBudget empty(0);
  while (empty.take(facts.now)) {
  }
  Routing routing(policy, subject("k", 0, true), "a:1", &empty);
  REQUIRE(routing.start(facts.now, facts.cluster) == Step(SendToApp{1}));
  const auto fail = [&] { return routing.on_failure(facts.now, Outcome::outdated, true, facts.cluster); };
  CHECK(fail() == Step(SendToApp{2}));
  CHECK(fail() == Step(SendToApp{3}));
  CHECK(fail() == Step(GiveUp{Failure::maybe_executed, true}));
}

TEST_CASE("an outdated read counts as executed") {
  const auto ring = ring_of({"a"}, 1);
  const Cluster cluster = cluster_of(*ring, "k");
  const auto after = [&](Duration time, bool repeatable, bool replayable) {
    Routing routing({}, subject("k", 0, repeatable), "a:1");
    (void)routing.start(start_of_time, cluster);
    return routing.on_failure(start_of_time + time, Outcome::outdated, replayable, cluster);
  };
  CHECK(after(0s, false, true) == Step(GiveUp{Failure::maybe_executed, true}));
  CHECK(after(0s, true, false) == Step(GiveUp{Failure::maybe_executed, true}));
  CHECK(after(5s, true, true) == Step(GiveUp{Failure::timed_out, true}));
}

TEST_CASE("an outdated read does not run again after its client has left") {
  const auto ring = ring_of({"a"}, 1);
  const Facts facts{start_of_time, cluster_of(*ring, "k"), true};
  Request request("a:1", nullptr, nullptr, nullptr);
  request.renew({}, subject("k", 0, true), "a:1", {.limited = true});
  (void)request.start(facts);
  request.client_left(start_of_time + 30s);
  CHECK(request.failed(facts, Outcome::outdated) == Action(GiveUp{Failure::maybe_executed, true}));
}

}  // namespace outdated_test

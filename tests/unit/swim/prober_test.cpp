// The failure detector: verdicts and pace (spec E.1, E.3), the order of probes (E.2), members that have left.
#include "daemon/swim/prober.hpp"

#include <catch2/catch.hpp>
#include <map>
#include <set>

namespace prober_test {

using namespace ringside;
using swim::Prober;
using swim::Rotation;
using namespace std::chrono_literals;
using Says = swim::HelperReport;
using Outcome = Prober::Outcome;

TEST_CASE("one successful helper means reachable, else a failed ping unreachable; errors are inconclusive") {
  struct Case {
    std::vector<Says> answers;
    Outcome outcome;
  };
  for (const Case& c : {Case{{Says::reachable}, Outcome::reachable},
                        Case{{Says::unreachable, Says::nothing, Says::reachable}, Outcome::reachable},
                        Case{{Says::unreachable, Says::unreachable, Says::unreachable}, Outcome::unreachable},
                        Case{{Says::nothing, Says::unreachable, Says::nothing}, Outcome::unreachable},
                        Case{{Says::nothing, Says::nothing, Says::nothing}, Outcome::inconclusive},
                        Case{{Says::nothing}, Outcome::inconclusive}}) {
    Prober prober(200ms);
    prober.start(Instant{});
    const auto probe = prober.begin(Instant{}, {"a:1", 5}, never);
    CHECK(prober.pinging(probe));
    prober.on_helpers_asked(Instant{}, c.answers.size(), never);
    CHECK(prober.asking(probe));
    for (std::size_t i = 0; i + 1 < c.answers.size(); ++i)
      CHECK(!prober.on_helper(Instant{}, "h:1", c.answers[i]));
    CHECK(prober.on_helper(Instant{}, "h:1", c.answers.back()) == c.outcome);
    prober.end(Instant{}, true);
    CHECK(!prober.asking(probe));
  }
}

TEST_CASE("a probe without helpers does not inherit the helpers' results of the previous probe") {
  const Instant now{};
  Prober prober(200ms);
  prober.begin(now, {"a:1", 1}, now + 1s);
  prober.on_helpers_asked(now, 2, now + 1s);
  prober.on_helper(now, "b:1", swim::HelperReport::unreachable);
  prober.on_helper(now, "c:1", swim::HelperReport::nothing);
  prober.end(now, false);
  prober.begin(now, {"b:1", 1}, now + 1s);
  CHECK(prober.witnesses().empty());
  CHECK(prober.silent_helpers() == 0);
}

TEST_CASE("a successful helper ends the wait for the other helpers") {
  Prober prober(200ms);
  prober.start(Instant{});
  prober.begin(Instant{}, {"a:1", 5}, never);
  prober.on_helpers_asked(Instant{}, 3, never);
  CHECK(!prober.on_helper(Instant{}, "h:1", Says::nothing));
  CHECK(prober.on_helper(Instant{}, "h:1", Says::reachable) == Outcome::reachable);
}

TEST_CASE("when a helper does not reach the target either, the others have as much time again") {
  Prober prober(200ms);
  prober.start(Instant{});
  prober.begin(Instant{}, {"a:1", 5}, never);
  prober.on_helpers_asked(Instant{}, 3, never);
  CHECK(!prober.on_helper(Instant{} + 1s, "h:1", Says::nothing));
  CHECK(prober.next_deadline() == never);
  CHECK(!prober.on_helper(Instant{} + 2s, "h:2", Says::unreachable));
  CHECK(prober.next_deadline() == Instant{} + 4s);
  CHECK_FALSE(prober.overdue(Instant{} + 3s));
  CHECK(prober.overdue(Instant{} + 4s));
  prober.stop_waiting();
  CHECK(prober.silent_helpers() == 2);
  CHECK(prober.witnesses() == std::vector<std::string>{"h:2"});
}

TEST_CASE("on a quick network periods follow each other 200 ms after the last one's end") {
  Prober prober(200ms);
  Instant now{};
  prober.start(now);
  for (int i = 0; i < 50; ++i) {
    REQUIRE(prober.next_deadline() == now);
    prober.begin(now, {"a:1", 5}, never);
    CHECK(prober.next_deadline() == never);
    now += 1ms;
    prober.end(now, true);
    now = prober.next_deadline();
    CHECK(now == Instant{} + 201ms * (i + 1));
  }
}

namespace {

// Runs consecutive periods of given lengths.
struct Periods {
  Periods() { prober.start(now); }
  Duration delay_after(Duration took, bool reached = true) {
    prober.begin(now, {"a:1", 5}, never);
    now += took;
    prober.end(now, reached);
    const Duration delay = prober.next_deadline() - now;
    now = prober.next_deadline();
    return delay;
  }
  Prober prober{200ms};
  Instant now{};
};

}  // namespace

TEST_CASE("the usual time is the median of the periods so far, and unknown before there are three") {
  Periods periods;
  const auto usual_after = [&](Duration took) {
    periods.delay_after(took);
    return periods.prober.usual_time();
  };
  CHECK(periods.prober.usual_time() == 200ms);
  CHECK(usual_after(2ms) == 200ms);
  CHECK(usual_after(4ms) == 200ms);
  CHECK(usual_after(900ms) == 4ms);
  CHECK(usual_after(6ms) == 5ms);
  for (int i = 0; i < 6; ++i) usual_after(100ms);
  CHECK(usual_after(100ms) == 100ms);  // of the last ten
}

TEST_CASE("on a slow network the delay becomes twice the median period, and comes back") {
  Periods periods;
  Duration delay{};
  for (int i = 0; i < 12; ++i) delay = periods.delay_after(1500ms);
  CHECK(delay == 3s);
  for (int i = 0; i < 12; ++i) delay = periods.delay_after(1ms);
  CHECK(delay == 200ms);
}

TEST_CASE("members that are gone do not slow down the probes of the others") {
  Periods periods;
  for (int i = 0; i < 20; ++i) periods.delay_after(1ms);
  for (int i = 0; i < 20; ++i) CHECK(periods.delay_after(5s, false) == 200ms);
  CHECK(periods.prober.last_time() == 5s);
  CHECK(periods.prober.usual_time() == 1ms);
}

namespace {

const auto anybody = [](const std::string&) { return true; };

}  // namespace

TEST_CASE("each round probes every member once, and no two rounds have the same order") {
  Rng rng(3);
  Rotation rotation;
  for (int i = 0; i < 20; ++i) rotation.add("m" + std::to_string(i), rng);
  std::set<std::vector<std::string>> orders;
  for (int round = 0; round < 20; ++round) {
    std::vector<std::string> order;
    for (int i = 0; i < 20; ++i) order.push_back(*rotation.next(rng, anybody));
    CHECK(std::set<std::string>(order.begin(), order.end()).size() == 20);
    orders.insert(order);
  }
  CHECK(orders.size() == 20);
}

TEST_CASE("adding and removing members does not skip the turn of another member") {
  for (std::uint64_t seed = 0; seed < 50; ++seed) {
    INFO("seed " << seed);
    Rng rng(seed);
    Rotation rotation;
    std::map<std::string, int> turns;
    for (int i = 0; i < 10; ++i) rotation.add("m" + std::to_string(i), rng);
    for (int i = 0; i < 4; ++i) ++turns[*rotation.next(rng, anybody)];
    for (int i = 0; i < 5; ++i) rotation.add("late" + std::to_string(i), rng);
    rotation.remove("m7");
    while (true) {  // to the end of the round: the first member with a second turn begins the next
      const std::string who = *rotation.next(rng, anybody);
      if (++turns[who] == 2) break;
    }
    for (int i = 0; i < 10; ++i) {
      if (i != 7) CHECK(turns["m" + std::to_string(i)] >= 1);
    }
  }
}

TEST_CASE("a new member is probed in the current round with the probability of its random position") {
  int in_this_round = 0;
  for (std::uint64_t seed = 0; seed < 400; ++seed) {
    Rng rng(seed);
    Rotation rotation;
    for (int i = 0; i < 9; ++i) rotation.add("m" + std::to_string(i), rng);
    for (int i = 0; i < 5; ++i) rotation.next(rng, anybody);
    rotation.add("late", rng);
    for (int i = 0; i < 4; ++i) in_this_round += *rotation.next(rng, anybody) == "late" ? 1 : 0;
  }
  CHECK(in_this_round > 400 * 3 / 10);  // 4 of 10 places at least, seen within the 4 next turns: about 0.4
  CHECK(in_this_round < 400 * 5 / 10);
}

TEST_CASE("next() checks every member once and returns null if none is wanted") {
  Rng rng(1);
  Rotation rotation;
  CHECK(rotation.next(rng, anybody) == nullptr);
  for (int i = 0; i < 6; ++i) rotation.add("m" + std::to_string(i), rng);
  rotation.next(rng, anybody);
  std::set<std::string> looked_at;
  CHECK(rotation.next(rng, [&](const std::string& who) {
    looked_at.insert(who);
    return false;
  }) == nullptr);
  CHECK(looked_at.size() == 6);
}

}  // namespace prober_test

// Applicants share a table. The tests play gossip and the clock, and decide how the statements interleave.
#include "daemon/ownership/admission.hpp"

#include <algorithm>
#include <catch2/catch.hpp>
#include <deque>

#include "daemon/base/rng.hpp"

namespace ringside::admission_test {
namespace {

using namespace ownership;
using namespace std::chrono_literals;

// A member's letter is its name, its address and its id.
struct World {
  struct Applicant {
    Admission admission;
    GossipView gossip_view;
    std::optional<LeaseArbiter::Round> round{};  // it has written its row, and hasn't read the others yet
  };

  Applicant& start(const std::string& name, const std::string& reaches = "", bool is_one_host = false) {
    Applicant& one = applicants.emplace_back(Admission(name, is_one_host), GossipView{{"shop", name, name}});
    for (const char other : reaches)
      if (other != name[0]) one.gossip_view.peers[{other}] = {};
    one.admission.on_gossip(one.gossip_view);
    return one;
  }

  void add_lease(const std::string& name, const std::string& address, const std::string& cluster = "shop") {
    rows.push_back({{cluster, name, address, MemberRecord::Role::owner}, "lease of " + name});
  }

  // Runs the applicant's next statement, if one is due.
  void step(Applicant& one) {
    if (one.round) {
      for (const Presence& row : one.round->removes) std::erase(rows, row);
      one.admission.end_round(now, *one.round, Renewal::calm, rows);
      one.round.reset();
    } else if (one.admission.next_round() <= now) {
      one.round = one.admission.begin_round(now);
      std::erase_if(rows, [&](const Presence& row) { return row.id == one.round->own.id; });
      rows.push_back(one.round->own);
    }
  }

  void pass(Duration time) {
    for (const Instant end = now + time; now < end; now += 50ms) {
      for (Presence& row : rows) row.beat += row.name == renewing;
      for (Applicant& one : applicants) step(one);
    }
  }

  [[nodiscard]] std::string admitted() const {
    std::string names;
    for (const Applicant& one : applicants)
      if (one.admission.verdict().is_admitted) names += one.gossip_view.self.name;
    return names;
  }

  Instant now = Instant() + 1h;
  std::deque<Applicant> applicants;
  std::vector<Presence> rows;
  std::string renewing;  // the member whose lease is being renewed
};

}  // namespace

TEST_CASE("the first member of a cluster is admitted after one round") {
  World world;
  world.add_lease("x", "x", "another cluster");
  world.start("a");
  world.pass(100ms);
  CHECK(world.admitted() == "a");
}

TEST_CASE("however their statements interleave, exactly one side of the applicants is admitted") {
  const std::vector<std::string> sides{"ad", "b", "ce"};
  for (std::uint64_t seed = 0; seed < 300; ++seed) {
    World world;
    for (const std::string& side : sides)
      for (const char name : side) world.start({name}, side);
    Rng rng(seed);
    for (int step = 0; step < 200; ++step, world.now += 10ms) world.step(world.applicants[rng.below(5)]);
    world.pass(5s);
    CAPTURE(seed, world.admitted());
    REQUIRE(std::ranges::count(sides, world.admitted()) == 1);
  }
}

TEST_CASE("when claims collide, the applicants that reach more members are admitted") {
  World world;
  world.start("a", "ab");
  world.start("b", "ab");
  world.start("z");
  world.pass(5s);
  CHECK(world.admitted() == "ab");
}

TEST_CASE("an applicant waits for a running member that it can't reach, and joins once it can") {
  World world;
  world.add_lease("x", "x");
  world.renewing = "x";
  auto& one = world.start("a");
  world.pass(1min);
  const Admission::Verdict& verdict = one.admission.verdict();
  REQUIRE(verdict.waits_for);
  CHECK((verdict.waits_for->name == "x" && verdict.is_alive && !verdict.is_admitted));
  CHECK(verdict.to_contact == AddressBook{{"x", "x"}});

  one.gossip_view.peers["x"] = {};
  one.admission.on_gossip(one.gossip_view);
  world.pass(150ms);
  CHECK(world.admitted() == "a");
}

TEST_CASE("an applicant that a running member has refused can only join, and holds nobody up") {
  World world;
  world.add_lease("x", "x");
  world.renewing = "x";
  auto& refused = world.start("z");  // its id would outrank the next applicant's
  world.pass(100ms);
  refused.admission.on_refusal("x");
  world.pass(2s);
  world.renewing = "";
  world.pass(1min);
  CHECK(world.admitted() == "");
  REQUIRE(refused.admission.verdict().refused_by);
  CHECK(refused.admission.verdict().refused_by->name == "x");

  world.start("a");
  world.pass(100ms);
  CHECK(world.admitted() == "a");
  refused.gossip_view.peers["a"] = {};  // it has the same key
  refused.admission.on_gossip(refused.gossip_view);
  world.pass(150ms);
  CHECK(world.admitted() == "za");
}

TEST_CASE("a refusal at a stale row's address doesn't keep an applicant from starting the cluster") {
  World world;
  world.add_lease("x", "x");
  auto& one = world.start("a");
  world.pass(100ms);
  one.admission.on_refusal("x");
  world.pass(5s);
  CHECK(world.admitted() == "a");
}

TEST_CASE("an applicant waits for a member that owns no keys, because it may get an app at any time") {
  World world;
  world.add_lease("x", "x");
  world.rows[0].role = MemberRecord::Role::idle;
  world.renewing = "x";
  world.start("a");
  world.pass(1min);
  CHECK(world.admitted() == "");
}

TEST_CASE(
    "a peer with a running member's address but another name or process doesn't stand for that member") {
  World world;
  world.add_lease("x", "loopback");
  world.renewing = "x";
  auto& one = world.start("a");
  one.gossip_view.peers["loopback"] =
      GENERATE(GossipView::Peer{.name = "b"}, GossipView::Peer{.name = "x", .process = "another"});
  one.admission.on_gossip(one.gossip_view);
  world.pass(1min);
  CHECK(world.admitted() == "");
}

TEST_CASE("a stale row holds an applicant up for one lease, which an outage of the store restarts") {
  World world;
  world.add_lease("x", "x");
  auto& one = world.start("a");
  world.pass(2s);
  world.now += 1min;
  one.round.reset();
  one.admission.on_failure();
  world.pass(2900ms);
  CHECK(world.admitted() == "");
  world.pass(1s);
  CHECK(world.admitted() == "a");
  CHECK(world.rows.size() == 1);
}

TEST_CASE("a row with the applicant's own address is only known to be stale if the store is for one host") {
  const bool is_one_host = GENERATE(true, false);
  World world;
  world.add_lease("x", "a");
  world.start("a", "", is_one_host);
  world.pass(1s);
  CHECK(world.admitted() == (is_one_host ? "a" : ""));
}

TEST_CASE("reaching an applicant doesn't count as reaching the member that had its address") {
  World world;
  world.add_lease("x", "b");
  world.renewing = "x";
  world.start("a", "ab");
  world.start("b", "ab");
  world.pass(1min);
  CHECK(world.admitted() == "");
}

}  // namespace ringside::admission_test

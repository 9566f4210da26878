// Both sides of a handover. A member's name and its address are the same letter.
#include "daemon/ownership/takeover.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/ownership/releases.hpp"
#include "tests/unit/keys/table_node.hpp"

namespace ringside::takeover_test {
namespace {

using namespace keys;
using namespace std::chrono_literals;
using Names = std::vector<std::string>;
using table_node::Node;

// The member a, whose first round has ended.
struct Owner {
  explicit Owner(std::string_view ring) {
    for (const char name : std::string_view("bcd")) cluster.peers[{name}] = {{name}};
    change(ring);
    for (const auto& [address, peer] : cluster.peers) report(address);
    REQUIRE(core.awaited().former.empty());
  }

  std::string change(std::string_view ring) {
    std::vector<ring::Server> servers;
    for (const char name : ring) servers.push_back({{name}, {name}});
    cluster.layout = {ring::build(servers, 100, 1), Names(ring.size())};
    return update();
  }
  std::string update() {
    core.on_cluster(now, cluster);
    return actions();
  }
  std::string report(const std::string& from, Names in_use = {}, Names others = {}) {
    core.on_report(now, calls.at(from), ownership::HeldAnswer{cluster.layout.digest(), {}, in_use, others});
    return actions();
  }
  std::string release(const std::string& from, std::optional<ownership::ReleaseAnswer> answer) {
    core.on_releases(now, calls.at(from), answer);
    return actions();
  }
  std::string wait() {
    core.on_time(now = core.next_deadline());
    return actions();
  }
  [[nodiscard]] Names reported() const {
    return {core.awaited().reported.begin(), core.awaited().reported.end()};
  }

  std::string actions() {
    std::string text;
    for (const auto& action : core.take_actions())
      text += (text.empty() ? "" : ", ") +
              std::visit([this](const auto& each) { return this->take(each); }, action);
    return text;
  }
  std::string take(const ownership::Takeover::AskForReport& ask) {
    return "ask " + (calls[ask.call.to] = ask.call).to;
  }
  std::string take(const ownership::Takeover::AskForReleases& ask) {
    return "watch " + (calls[ask.call.to] = ask.call).to;
  }
  static std::string take(const ownership::Takeover::Await& await) {
    return await.key + " at " + await.former_owner;
  }
  static std::string take(const ownership::Release& each) {
    return (each.needs_fence ? "fence " : "take ") + each.key;
  }
  static std::string take(const ownership::Takeover::Claims&) { return "end"; }
  static std::string take(const ownership::Takeover::Overdue& member) { return "overdue " + member.name; }

  ownership::Takeover::Cluster cluster{.self = "a", .max_wait = 30s};
  Instant now{1h};
  ownership::Takeover core;
  std::map<std::string, ownership::Takeover::Call> calls;
};

}  // namespace

TEST_CASE("a new owner asks only the former one, and takes each key with its release") {
  Owner a("abc");
  CHECK(a.change("ac") == "ask b");
  CHECK(a.report("b", {"x", "y"}) == "x at b, y at b, watch b, end");
  CHECK(a.release("b", {{{{"y"}}, true}}) == "take y, watch b");
  for (int i = 0; i < 10; ++i, a.now += 20s) CHECK(a.release("b", {{{}, true}}) == "watch b");
  CHECK(a.release("b", {{{{"x"}}, false}}) == "take x, watch b");
  CHECK(a.release("b", ownership::ReleaseAnswer()).empty());
  CHECK(a.core.next_deadline() == never);
}

TEST_CASE("the keys of a member that was alone wait for those that find it, however late") {
  Owner a("abc");
  a.core = {};
  a.cluster.peers.clear();
  CHECK(a.change("a") == "end");
  a.now += GENERATE(1s, 3600s);
  a.cluster.peers["b"] = {"b"};
  CHECK(a.change("ab") == "ask b");
  CHECK_FALSE(a.core.awaited().former.back().ring->find_address("a"));
}

TEST_CASE("a member of another ring is asked for its turns, and no other key waits") {
  Owner a("abc");
  const ownership::Layout before = a.cluster.layout;
  a.cluster.peers["e"] = {"e"};
  CHECK(a.change("abce") == "ask e");
  CHECK(a.core.awaited().former == std::vector{before});
  CHECK(a.report("e", {"x"}, {"b"}) == "x at e, watch e, end");
}

TEST_CASE("those that a new member names are asked once a former owner names that member") {
  Owner a("abc");
  a.cluster.peers["e"] = {"e"};
  CHECK(a.change("ace") == "ask b, ask e");
  CHECK(a.report("e", {}, {"d"}).empty());
  CHECK(a.report("b", {}, {"e"}) == "ask d");
}

TEST_CASE("a member that refutes a suspicion asks those that would have taken its keys") {
  Owner a("abc");
  ++a.cluster.refutations;
  CHECK(a.update() == "ask b, ask c");
  CHECK(a.report("b", {"x"}) == "x at b, watch b");
  CHECK(a.report("c") == "end");
  CHECK(a.update().empty());
}

TEST_CASE("after a split it also asks the members of which it hears only later") {
  Owner a("abc");
  a.cluster.peers.clear();
  a.change("a");
  ++a.cluster.refutations;
  CHECK(a.update() == "end");
  a.cluster.peers["b"] = {"b"};
  CHECK(a.change("ab") == "ask b");
}

TEST_CASE("a holder awaits a learned key that its owner uses, and an older answer does not release it") {
  Owner a("abc");
  a.core.on_in_use(a.now += 1min, "b", "x");
  CHECK(a.actions() == "x at b, watch b");
  const ownership::Takeover::Call older = a.calls.at("b");
  a.core.on_in_use(a.now, "b", "y");
  a.core.on_releases(a.now, older, {{{{"x"}}, false}});
  CHECK(a.actions() == "y at b, watch b");
  CHECK(a.release("b", {{{{"x"}, {"y"}}, false}}) == "take x, take y, watch b");
}

TEST_CASE("a report that fails, is late or has another layout counts for nothing") {
  Owner a("abc");
  a.change("ac");
  const ownership::Takeover::Call first = a.calls.at("b");
  a.core.on_report(a.now, first,
                   GENERATE(std::optional<ownership::HeldAnswer>(), ownership::HeldAnswer{1, {}}));
  CHECK(a.wait() == "ask b");
  a.core.on_report(a.now, first, ownership::HeldAnswer{a.cluster.layout.digest(), {}});
  CHECK(a.actions().empty());
  CHECK(a.report("b", {"x"}) == "x at b, watch b, end");
  CHECK(a.release("b", std::nullopt).empty());
  CHECK(a.wait() == "watch b");
}

TEST_CASE("a question that fails is asked through other members in turn") {
  Owner a("abc");
  a.change("ac");
  for (const std::string via : {"c", "", "d"}) {
    a.core.on_report(a.now, a.calls.at("b"), std::nullopt);
    a.wait();
    CHECK(a.calls.at("b").via == via);
  }
  CHECK(a.report("b", {"x"}) == "x at b, watch b, end");
  CHECK(a.calls.at("b").via == "d");
}

TEST_CASE("the first relay is a member that has answered") {
  Owner a("abcd");
  ++a.cluster.refutations;
  REQUIRE(a.update() == "ask b, ask c, ask d");
  a.report("d");
  for (const std::string silent : {"b", "c"}) a.core.on_report(a.now, a.calls.at(silent), std::nullopt);
  CHECK(a.wait() == "ask b, ask c");
  CHECK(a.calls.at("b").via == "d");
  CHECK(a.calls.at("c").via == "d");
}

// The broken link itself causes the suspicions, if no other member passes pings on.
TEST_CASE("a question is asked through another member although each refutation drops it before it fails") {
  Owner a("abc");
  a.cluster.has_pins = true;  // so each round asks b
  a.change("ac");
  const auto refute = [&a] {
    a.now += 2s;
    ++a.cluster.refutations;
    a.calls.clear();
    a.update();
    return a.calls.at("b");
  };
  const ownership::Takeover::Call first = a.calls.at("b"), second = refute();
  a.core.on_report(a.now, first, std::nullopt);
  CHECK(a.wait() == "ask b");
  CHECK(a.calls.at("b").via == "c");
  a.core.on_report(a.now, second, std::nullopt);  // it says nothing about the way through c
  CHECK(a.actions().empty());
  CHECK(refute().via == "c");
  a.report("b");
  CHECK(refute().via == "c");

  a.report("b");
  a.change("abc");
  CHECK(a.calls.at("b").via.empty());
}

TEST_CASE("in an empty ring the first member that has not reported stands in for the later ones") {
  Owner c("abc");
  c.cluster.self = "cc";
  CHECK(c.change("") == "ask b, ask c, ask d");
  for (const std::string first : {"b", "c"}) {
    CHECK(c.core.awaited().stand_in_address == first);
    c.report(first);
  }
  CHECK(c.core.awaited().stand_in_address.empty());
}

TEST_CASE("a slow member delays only its own keys, and those of members that name it") {
  Owner a("bc");
  CHECK(a.change("abc") == "ask b, ask c");
  CHECK(a.report("b", {}, {"d"}) == "ask d");
  CHECK(a.reported().empty());
  CHECK(a.report("d", {}, {"b"}).empty());
  CHECK(a.reported() == Names{"b", "d"});
  CHECK(a.report("c") == "end");
}

TEST_CASE(
    "a report names the members that are awaited, and the owners of layouts that the asker has missed") {
  Owner a("ab");
  const std::uint32_t since = a.cluster.layout.digest();
  a.change("abc");
  const std::uint32_t between = a.cluster.layout.digest();
  a.change("abcd");
  CHECK(a.core.others_for("d", between).empty());
  CHECK(a.core.others_for("d", since) == Names{"b", "c"});
  a.change("acd");
  a.report("b", {"x"});
  const std::uint32_t last = a.cluster.layout.digest();
  a.change("cd");
  CHECK(a.core.others_for("d", last) == Names{"b"});
}

TEST_CASE("a member that is asked only for keys that stay delays no other key") {
  Owner a("ab");
  a.now += 2 * a.cluster.max_wait;
  a.cluster.has_pins = true;
  const std::uint32_t since = a.cluster.layout.digest();
  CHECK(a.change("ac") == "ask b, ask c, ask d");
  CHECK(a.core.others_for("c", since) == Names{"b"});
  const Names named = GENERATE(Names(), Names{"d"});
  a.report("b", {}, named);
  CHECK(a.reported() == (named.empty() ? Names{"b"} : Names()));
  CHECK(a.core.others_for("c", since) == named);
}

TEST_CASE("a member that has lost keys before their report names their former owner") {
  Owner a("abc");
  a.now += 2 * a.cluster.max_wait;  // after its own join it would name all members
  a.change("ac");
  const std::uint32_t since = a.cluster.layout.digest();
  a.change("c");
  a.report("b");
  CHECK(a.core.others_for("c", since) == Names{"b"});
}

TEST_CASE("a member that has joined together with the asker names all others") {
  const Owner a("abcd");
  CHECK(a.core.others_for("d", Owner("abc").cluster.layout.digest()) == Names{"b", "c"});
}

TEST_CASE("a key of two members is fenced if either has not released it") {
  Owner a("bc");
  a.change("a");
  for (const char* member : {"b", "c"}) a.report(member, {"x"});
  CHECK(a.release("b", ownership::ReleaseAnswer()) == "x at c");
  CHECK(a.release("c", {{{{"x"}}, false}}) == "fence x, watch c");
}

TEST_CASE("the keys of a member that dies, restarts or stays silent are fenced") {
  Owner a("abc");
  a.change("ac");
  a.report("b", {"x"});
  SECTION("dies") {
    a.cluster.peers.erase("b");
    CHECK(a.update() == "fence x");
  }
  SECTION("restarts") {
    CHECK(a.release("b", ownership::ReleaseAnswer()) == "fence x");
  }
  SECTION("stays silent") {
    CHECK(a.core.next_deadline() == a.now + 30s);
    CHECK(a.wait() == "overdue b, fence x, ask b");
    CHECK(a.core.has_overdue());
    a.report("b");
  }
  CHECK_FALSE(a.core.has_overdue());
}

TEST_CASE("a member that drains is asked in place of a former owner that is gone") {
  Owner a("ab");
  a.now += 2 * a.cluster.max_wait;
  a.cluster.peers.at("c").has_left = true;
  a.cluster.peers.erase("b");
  CHECK(a.change("a") == "ask c");
}

TEST_CASE(
    "all are asked in place of a former owner that is gone, if a turn may be older than the known layouts") {
  Owner a("ab");
  SECTION("this member has just joined") {}
  SECTION("turns have no deadline") {
    a.now += 2 * a.cluster.max_wait;
    a.cluster.has_longer_turns = true;
  }
  SECTION("the ring has changed often") {
    a.now += 2 * a.cluster.max_wait;
    for (std::size_t i = 0; i < limits::past_rings; ++i) {
      a.change("b");
      a.change("ab");
      a.report("b");
    }
  }
  a.cluster.peers.erase("b");
  CHECK(a.change("a") == "ask c, ask d");
}

TEST_CASE("a change of actor types begins a round") {
  Owner a("ab");
  a.cluster.layout.actor_types = {"T", ""};
  CHECK(a.update() == "ask b, ask c, ask d");
}

TEST_CASE("a release is repeated until its owner has received it, or the key is reported again") {
  ownership::Releases releases;
  releases.on_reported("a", Names{"x", "y"});
  releases.on_reported("b", Names{"x"});
  releases.on_released({"x", true});
  releases.on_received("b", Names{"x"});
  CHECK(releases.answer_to("b") == ownership::ReleaseAnswer());
  const ownership::ReleaseAnswer answer{{{"x", true}}, true};
  CHECK(releases.answer_to("a") == answer);
  CHECK(ownership::read_release_answer(to_text(answer)) == answer);
  releases.on_reported("a", Names{"x"});
  CHECK(releases.answer_to("a") == ownership::ReleaseAnswer{{}, true});
  for (const char* key : {"x", "y"}) {
    CHECK(releases.has_keys_in_use());
    releases.on_released({key});
  }
  CHECK_FALSE(releases.has_keys_in_use());
}

// --- the table

TEST_CASE("guests run beside the last turn, and are refused when it is stored") {
  Node node;
  REQUIRE(node.begin(1, "k", {.transaction_id = 1}) == Begun::waits);
  node.read();
  REQUIRE(node.events() == "1 runs");
  node.begin(2, "k", {.is_handoff = true});
  node.begin(3, "k", {.takes_turn = false, .is_handoff = true});
  node.begin(4, "k", {.callers = "0000000000000001", .is_handoff = true});
  node.read();
  REQUIRE(node.events() == "3 runs, 4 runs");
  for (const std::uint64_t id : {3U, 4U}) node.unchanged(id);
  node.change(1, "last");
  CHECK(node.begin(5, "k", {.takes_turn = false, .is_handoff = true}) == Begun::waits);
  CHECK_FALSE(node.table.has_releases());
  node.write(node.take());
  CHECK(node.events() == "1 stored, 2 moved, 5 moved");
  CHECK(node.table.take_releases() == std::vector<ownership::Release>{{"k"}});
  CHECK(node.begin(6, "k", {.takes_turn = false, .is_handoff = true}) == Begun::moved);
}

TEST_CASE("a long poll changes nothing after the release") {
  Node node;
  node.begin(1, "k", {});
  node.read();
  node.begin(2, "k", {.takes_turn = false, .reads_only = true, .is_handoff = true});
  node.read();
  node.unchanged(1);
  REQUIRE(node.table.has_releases());
  CHECK(node.change(2, "late") == Committed::changed);
}

TEST_CASE("a guest that awaits the release does not fail with the store of the former owner") {
  Node node;
  REQUIRE(node.begin(1, "k", {.transaction_id = 1}) == Begun::waits);
  node.read();
  node.table.reads_failed(node.now);
  CHECK(node.table.has_caller("k", "0000000000000001"));
  CHECK_FALSE(node.table.has_caller("k", "0000000000000002"));
  CHECK(node.begin(2, "k", {.takes_turn = false, .is_handoff = true}) == Begun::store_unavailable);
  CHECK(node.begin(3, "k", {.takes_turn = false, .is_handoff = true, .awaits_release = true}) ==
        Begun::waits);
  node.unchanged(1);
  CHECK(node.events() == "1 runs, 3 moved");
}

TEST_CASE("a key is not passed on until its fence is stored") {
  Node node;
  node.table.await_release("k", "former");
  node.table.take_over({"k", true}, node.now);
  CHECK(node.table.is_in_use("k"));
  node.table.hand_over(*node.table.find("k"), node.now.steady);
  node.read();
  CHECK_FALSE(node.table.has_releases());
  node.write(node.take());
  CHECK(node.table.has_releases());
}

TEST_CASE("a write that keeps failing is fenced off by the new owner") {
  Node former, next({}, 2);
  former.put(1, "k", "late");
  former.table.hand_over(*former.table.find("k"), former.now.steady);
  for (int i = 0; i < 2; ++i, former.now.steady += 2s) {
    CHECK_FALSE(former.table.has_releases());
    former.take();
    former.table.write_failed(former.now);
  }
  if (const int reports = GENERATE(0, 1, 2); reports == 0) {
    next.begin(1, "k", {.needs_fence = true});
  } else {
    for (int i = 0; i < reports; ++i) {
      next.table.await_release("k", "former");
      next.table.take_over(i == 0 ? former.table.take_releases().at(0) : ownership::Release{"k"}, next.now);
    }
  }
  next.read();
  next.table.end("k", AccessId{1}, next.now);
  next.write(next.take());
  CHECK_FALSE(next.reach_store(former.take()).at(0).stored);
  CHECK(next.table.size(Table::List::resident) == 0);
}

}  // namespace ringside::takeover_test

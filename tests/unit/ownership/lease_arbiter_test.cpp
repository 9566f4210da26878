// Several witnesses share a table. The test plays gossip and the clock.
#include "daemon/ownership/lease_arbiter.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

namespace ringside::lease_arbiter_test {
namespace {

using namespace ownership;

using namespace std::chrono_literals;
using Status = GossipView::Status;
using Addresses = std::vector<std::string>;

// A member's letter is its name, its address and its id.
struct World {
  struct Member {
    LeaseArbiter arbiter;
    GossipView gossip_view;
    bool runs = true, has_store = true;
  };

  explicit World(const std::string& names) {
    start(names);
    pass(10s);
  }

  // These members know only each other.
  void start(const std::string& names) {
    for (const char name : names) {
      const std::string text(1, name);
      members.emplace(
          name, Member{LeaseArbiter(text), {{"shop", text, text, MemberRecord::Role::owner, 0, true}, true}});
    }
    tell(names, names, Status::heard);
  }

  void tell(const std::string& hearers, const std::string& about, Status status) {
    for (const char name : hearers) {
      GossipView& gossip_view = at(name).gossip_view;
      for (const char other : about)
        if (other != name)
          gossip_view.peers[{other}] = {status, status <= Status::suspect && is_owner(other)};
      gossip_view.self.ring = is_owner(name) ? 1 << (name - 'a') : 0;
      for (const auto& [address, peer] : gossip_view.peers)
        if (peer.should_have_row) gossip_view.self.ring |= 1 << (address[0] - 'a');
      at(name).arbiter.on_gossip(now, gossip_view);
    }
  }

  void make_gateway(char name) {
    at(name).gossip_view.self.role = MemberRecord::Role::idle;
    for (const auto& [other, member] : members) tell({other}, {name}, Status::heard);
  }

  // Each of these gives up on all other members.
  void give_up_all(const std::string& names) {
    for (const auto& [other, member] : members) tell(names, {other}, Status::absent);
  }

  void split(const std::string& left, const std::string& right, Status status = Status::absent) {
    tell(left, right, status);
    tell(right, left, status);
  }

  void run_round(LeaseArbiter& arbiter) {
    const auto round = arbiter.begin_round(now);
    ++rounds;
    reads += round.reads;
    const bool has_row =
        std::erase_if(rows, [&](const auto& row) { return row.id == round.own.id; }) > 0 || round.inserts;
    const auto others = std::ranges::any_of(rows, &Presence::doubts) ? Renewal::in_doubt : Renewal::calm;
    if (has_row) rows.push_back(round.own);
    for (const auto& row : round.removes) std::erase(rows, row);
    arbiter.end_round(now, round, has_row ? others : Renewal::removed, round.reads ? rows : decltype(rows)());
  }

  void pass(Duration time) {
    for (const Instant end = now + time; now < end; now += 50ms)
      for (auto& [name, member] : members) {
        if (!member.runs) continue;
        member.arbiter.on_gossip(now, member.gossip_view);
        if (!member.has_store)
          member.arbiter.on_failure(true);
        else if (member.arbiter.next_round() <= now)
          run_round(member.arbiter);
      }
  }

  // Lets time pass while both serve the same key.
  void pass_as_rivals(Duration time, char one, char other) {
    for (const Instant end = now + time; now < end; pass(50ms))
      REQUIRE_FALSE(((confirms(one) && trusts(other)) || (confirms(other) && trusts(one))));
  }

  // Lets time pass, during which none of these members may give way.
  void pass_serving(Duration time, const std::string& names) {
    for (const Instant end = now + time; now < end; pass(50ms))
      for (const char name : names) REQUIRE(verdict(name).outvoted_by == "");
  }

  bool is_owner(char name) { return at(name).gossip_view.self.role == MemberRecord::Role::owner; }
  Member& at(char name) { return members.at(name); }
  bool trusts(char name) { return now < at(name).arbiter.permit().trusts_until; }
  bool confirms(char name) { return now < at(name).arbiter.permit().confirms_until; }
  std::int64_t epoch(char name) { return at(name).arbiter.permit().epoch; }
  LeaseArbiter::Verdict verdict(char name) { return at(name).arbiter.verdict(now); }
  std::string serving() {
    std::string names;
    for (const auto& [name, member] : members)
      if (member.runs && !verdict(name).gives_way() && !verdict(name).awaits_lease) names += name;
    return names;
  }

  Instant now = Instant() + 1h;
  std::map<char, Member> members;
  std::vector<Presence> rows;
  int rounds = 0, reads = 0;
};

}  // namespace

TEST_CASE("a calm member renews its lease once a second, and reads no other row") {
  World world("abc");
  const auto epoch = world.epoch('a');
  world.rounds = world.reads = 0;
  world.tell("ab", "c", Status::gone);
  world.pass(10s);
  CHECK(world.rounds == 30);
  CHECK(world.reads == 0);
  CHECK((world.trusts('a') && world.confirms('a') && world.epoch('a') == epoch));
}

TEST_CASE("a join voids the cache only of a member that has just started") {
  const bool is_young = GENERATE(true, false);
  World world("");
  world.start("a");
  world.pass(is_young ? 2s : 20s);
  const auto epoch = world.epoch('a');
  world.start("b");
  world.split("a", "b", Status::heard);
  world.pass(5s);
  CHECK(world.trusts('a'));
  CHECK((world.epoch('a') > epoch) == is_young);
}

TEST_CASE("keys that are taken without a report are in doubt until it comes") {
  World world("ab");
  world.at('a').gossip_view.lacks_report = true;
  world.tell("a", "b", Status::heard);
  world.pass_as_rivals(20s, 'a', 'b');
  CHECK(world.confirms('a'));
  world.at('a').gossip_view.lacks_report = false;
  world.pass(5s);
  CHECK((world.trusts('a') && world.trusts('b')));
}

TEST_CASE("a proof of death does not count against the next process at that address") {
  World world("ab");
  const auto epoch = world.epoch('b');
  world.at('a').arbiter.on_proof_of_death("b");
  world.tell("a", "b", Status::absent);
  world.tell("a", "b", Status::heard);
  world.pass(5s);
  CHECK(world.epoch('b') == epoch);
}

TEST_CASE("a member without a lease trusts its cache only while it suspects nobody") {
  World world("abc");
  world.at('a').has_store = false;
  world.pass(10s);
  CHECK(world.trusts('a'));
  world.tell("a", "c", Status::suspect);
  CHECK_FALSE(world.trusts('a'));
}

TEST_CASE("a late renewal costs only the cache") {
  World world("abc");
  const auto epoch = world.epoch('a');
  world.at('a').runs = false;
  world.tell("bc", "a", Status::suspect);
  world.pass(20s);
  CHECK_FALSE((world.trusts('a') || world.confirms('a')));
  world.at('a').runs = true;
  world.tell("bc", "a", Status::heard);
  world.pass(50ms);
  CHECK((world.trusts('a') && world.confirms('a') && world.epoch('a') > epoch));
  CHECK(world.serving() == "abc");
}

TEST_CASE("the keys of a silent member change only after its lease, and its own changes wait when it wakes") {
  World world("abc");
  const auto epoch = world.epoch('b');
  world.at('a').runs = false;
  world.tell("bc", "a", Status::absent);
  world.pass_as_rivals(3200ms, 'a', 'b');
  CHECK((world.confirms('b') && world.trusts('b') && world.epoch('b') == epoch));
  world.at('a').runs = true;
  world.pass_as_rivals(10s, 'a', 'b');
  CHECK((world.confirms('a') && world.confirms('b')));
}

TEST_CASE("proof of death ends the wait for a lease, unless the member has shown that it lives") {
  World world("ab");
  const bool lives = GENERATE(false, true);
  world.at('a').runs = lives;
  world.tell("b", "a", Status::absent);
  CHECK(world.at('b').arbiter.take_probes() == Addresses{"a"});
  world.pass(2s);
  world.at('b').arbiter.on_proof_of_death("a");
  CHECK(world.confirms('b') == !lives);
  world.pass(50ms);
  CHECK(world.rows.size() == (lives ? 2 : 1));
}

TEST_CASE("a new process does not wait for an earlier one at its address") {
  World world("a");
  world.rows.front().id = "earlier";
  world.members.clear();
  world.start("a");
  world.pass(100ms);
  CHECK((world.confirms('a') && world.rows.size() == 1));
}

TEST_CASE("of two running processes with the same name and address, exactly one keeps serving") {
  const std::string running = GENERATE("a", "b"), newcomer = running == "a" ? "b" : "a";
  World world("");
  for (const std::string& id : {running, newcomer}) {
    world.start(id);
    MemberRecord& self = world.at(id[0]).gossip_view.self;
    self.name = self.address = "twin";
    self.ring = 1;
    world.pass(10s);
  }
  for (int i = 0; i < 600; ++i, world.pass(50ms)) REQUIRE(world.serving() == "a");
  world.at('a').runs = false;
  world.pass(15s);
  CHECK((world.serving() == "b" && world.confirms('b')));
}

TEST_CASE("of hosts whose members have the same addresses, exactly one keeps serving") {
  const bool has_same_names = GENERATE(true, false);
  const auto hosts = GENERATE(Addresses{"ab", "cd"}, Addresses{"bc", "ad"}, Addresses{"def", "abc"},
                              Addresses{"cd", "ab", "ef"}, Addresses{"ab", "cde"});
  CAPTURE(has_same_names, hosts);
  World world("");
  for (const std::string& host : hosts) {
    for (const char name : host) world.start({name});
    for (std::size_t i = 0; i < host.size(); ++i) {
      GossipView& view = world.at(host[i]).gossip_view;
      const auto name_of = [&](std::size_t at) {
        return has_same_names ? "web" + std::to_string(at) : host.substr(at, 1);
      };
      view.self.name = name_of(i);
      view.self.address = std::to_string(i);
      view.self.ring = has_same_names ? std::ssize(host) : host[0];
      view.peers.clear();
      for (std::size_t other = 0; other < host.size(); ++other)
        if (other != i)
          view.peers[std::to_string(other)] = {Status::heard, true, name_of(other), host.substr(other, 1)};
      world.at(host[i]).arbiter.on_gossip(world.now, view);
    }
    world.pass(20s);
  }
  const std::string winner = world.serving();
  REQUIRE(std::ranges::count(hosts, winner) == 1);
  for (int i = 0; i < 600; ++i, world.pass(50ms)) REQUIRE(world.serving() == winner);
  for (const char name : winner) world.at(name).runs = false;
  world.pass(20s);
  REQUIRE(std::ranges::count(hosts, world.serving()) == 1);
  CHECK(world.confirms(world.serving()[0]));
}

TEST_CASE(
    "a doubt begins with the suspicion, and ends when the rings are equal and the earlier turns are over") {
  World world("abc");
  const auto epoch = world.epoch('a');
  world.tell("bc", "a", Status::suspect);
  world.pass(5s);
  world.tell("bc", "a", Status::absent);
  CHECK(world.confirms('b'));
  world.at('c').gossip_view.self.is_settled = false;
  world.pass_as_rivals(10s, 'a', 'b');
  world.tell("bc", "a", Status::heard);
  world.pass_as_rivals(10s, 'a', 'c');
  world.at('c').gossip_view.self.is_settled = true;
  world.pass(4s);
  CHECK((world.trusts('a') && world.trusts('b') && world.epoch('a') > epoch));
}

TEST_CASE("a member that refutes its death at once still loses its cache") {
  World world("ab");
  world.at('b').gossip_view.self.is_settled = false;
  world.tell("b", "a", Status::absent);
  world.tell("b", "a", Status::heard);
  world.pass_as_rivals(6s, 'a', 'b');
  CHECK(world.confirms('b'));
}

TEST_CASE("the largest side goes on, or that with the lowest name, until the split ends or that side dies") {
  using Sides = std::pair<std::string, std::string>;
  const auto [winners, losers] = GENERATE(Sides{"bcd", "a"}, Sides{"ad", "bc"});
  World world("abcd");
  world.split(winners, losers);
  world.pass_as_rivals(10s, winners[0], losers[0]);
  CHECK(world.serving() == winners);
  CHECK(world.verdict(losers[0]).outvoted_by == winners.substr(0, 1));
  SECTION("it ends") {
    world.split(winners, losers, Status::heard);
    CHECK(world.serving() == "abcd");
  }
  SECTION("it dies") {
    for (const char name : winners) world.at(name).runs = false;
    world.pass(8s);
    CHECK(world.serving() == losers);
    CHECK(world.trusts(losers[0]));
  }
}

TEST_CASE("isolated members are no side, although they still have the same ring") {
  using Sides = std::pair<std::string, std::string>;
  const auto [isolated, connected] = GENERATE(Sides{"ab", "cd"}, Sides{"abc", "de"}, Sides{"abcdefg", "hi"});
  const auto gap = GENERATE(0s, 3s);  // between the moments at which they notice it
  World world(isolated + connected);
  world.tell(connected, isolated, Status::absent);
  world.pass_serving(10s, connected);
  for (const char name : isolated) {
    world.give_up_all({name});
    world.pass_serving(gap, connected);
  }
  world.pass_serving(5s, connected);
  CHECK(world.serving() == connected);
}

TEST_CASE("two small sides do not add up while they still have the same ring") {
  World world("abcdefg");
  world.tell("efg", "abcd", Status::absent);
  world.pass_serving(10s, "efg");
  world.tell("abcd", "efg", Status::absent);
  world.split("ab", "cd");
  world.pass_serving(5s, "efg");
  CHECK(world.serving() == "efg");
}

TEST_CASE("isolated members are no side, even if each gives up on the other one last") {
  World world("abcd");
  const bool suspects = GENERATE(false, true);
  if (suspects) world.split("a", "b", Status::suspect);
  for (const char name : {'a', 'b'}) world.at(name).gossip_view.is_unanswered = !suspects;
  world.split("ab", "cd");
  world.pass_serving(10s, "cd");
  world.split("a", "b");
  CHECK(world.serving() == "cd");
}

TEST_CASE("the winners of a split lose as soon as they notice that they no longer reach each other") {
  World world("abcde");
  world.split("abc", "de");
  world.pass(5s);
  REQUIRE(world.serving() == "abc");
  for (const char name : {'a', 'b', 'c'}) world.at(name).gossip_view.is_unanswered = true;
  world.pass(3s);
  world.pass_serving(5s, "de");
}

TEST_CASE("an owner that reaches a gateway wins against one that reaches nobody") {
  World world("abcd");
  for (const char name : {'c', 'd'}) world.make_gateway(name);
  world.at('a').gossip_view.is_unanswered = world.at('d').gossip_view.is_unanswered = true;
  world.tell("bc", "ad", Status::absent);
  world.pass_serving(5s, "bc");
  world.tell("ad", "bc", Status::absent);  // a and the gateway d have not given up on each other yet
  world.pass_serving(5s, "bc");
  world.split("a", "d");
  world.pass_serving(5s, "bc");
  CHECK(world.serving() == "bc");
}

TEST_CASE("if every member is isolated, the one with the lowest name goes on") {
  World world("abc");
  world.give_up_all("abc");
  world.pass_serving(10s, "a");
  CHECK(world.serving() == "a");
}

TEST_CASE("a member that restarts does not count twice while its earlier row lasts") {
  World world("abcd");
  world.make_gateway('b');
  world.split("ab", "cd");
  world.pass(5s);
  Presence restarted = *world.at('a').arbiter.own_row();
  restarted.id = "restarted";
  world.members.erase('a');
  for (int i = 0; i < 20; ++i, ++restarted.beat) {
    std::erase_if(world.rows, [](const auto& row) { return row.id == "restarted"; });
    world.rows.push_back(restarted);
    world.pass_serving(250ms, "cd");
  }
}

TEST_CASE("an outvoted side stays out while the winners lose a member") {
  World world("abcdef");
  world.split("ab", "cdef");
  world.pass(5s);
  world.at('f').runs = false;
  for (int i = 0; i < 200; ++i, world.pass(50ms)) REQUIRE(world.serving() == "cde");
}

TEST_CASE("in a lasting split a member reads five rows a second, and still notices the end in time") {
  const std::string winners = "abcdefghijklmn", losers = "opqrstuvwxyz";
  World world(winners + losers);
  world.split(winners, losers);
  world.pass_as_rivals(15s, 'a', 'z');
  world.reads = 0;
  world.pass_as_rivals(10s, 'a', 'z');
  CHECK(world.reads == 2 * 26);
  CHECK(world.serving() == winners);
  SECTION("it ends") {
    world.split(winners, losers, Status::heard);
    world.pass(5s);
    CHECK(world.serving() == winners + losers);
  }
  SECTION("the larger side dies") {
    for (const char name : winners) world.at(name).runs = false;
    world.pass(15s);
    CHECK(world.serving() == losers);
  }
  CHECK(world.trusts('z'));
}

TEST_CASE("in a new doubt a member of a large cluster reads fewer than a hundred rows a second") {
  World world("ab");
  for (int i = 0; i < 300; ++i) {
    const std::string name = std::to_string(i);
    world.rows.push_back({{"shop", name, name, MemberRecord::Role::idle}, name});
  }
  const auto pass_renewing = [&world](int seconds) {
    for (; seconds > 0; --seconds) {
      for (Presence& row : world.rows) row.beat += row.role == MemberRecord::Role::idle;
      world.pass_as_rivals(1s, 'a', 'b');
    }
  };
  world.split("a", "b");
  pass_renewing(2);
  world.reads = 0;
  pass_renewing(8);
  CHECK(world.reads * 300 < 2 * 8 * 100);
  CHECK((world.serving() == "a" && world.confirms('a')));
}

TEST_CASE("members without keys have no vote, and their silence delays no change") {
  World world("abc");
  for (const char name : {'a', 'b'}) world.at(name).gossip_view.self.role = MemberRecord::Role::idle;
  world.pass(50ms);
  world.split("ab", "c");
  world.pass(50ms);
  CHECK(world.confirms('c'));
  world.pass(10s);
  CHECK(world.serving() == "c");
}

TEST_CASE("a member that starts during a split finds the other side in the store") {
  World world("bc");
  world.start("a");
  for (int i = 0; i < 100; ++i) {
    REQUIRE(world.serving() == "bc");
    world.pass_as_rivals(100ms, 'a', 'b');
  }
}

TEST_CASE("a member that has started without an older one doubts, even if it hears that one a moment later") {
  World world("a");
  world.start("b");
  world.pass(100ms);
  world.split("a", "b", Status::heard);
  world.at('a').gossip_view.self.is_settled = false;  // a turn of a key that b has taken
  world.pass(50ms);
  for (int i = 0; i < 200; ++i, world.pass(50ms)) REQUIRE_FALSE(world.trusts('b'));
}

TEST_CASE("a member that has not joined needs no lease for its writes") {
  LeaseArbiter arbiter("a");
  CHECK(arbiter.permit().confirms_until == never);
  arbiter.on_gossip(Instant(), {.has_joined = true});
  CHECK(arbiter.permit().confirms_until == Instant());
}

TEST_CASE("a member without helpers accuses those whose leases have ended, and later all that have rows") {
  World world("abc");
  world.at('a').gossip_view.peers["ringpop"] = {};
  world.at('b').runs = false;
  world.at('a').arbiter.on_inconclusive(world.now);
  world.pass(2s);
  CHECK(world.at('a').arbiter.take_accused().empty());
  world.pass(2s);
  CHECK(world.at('a').arbiter.take_accused() == Addresses{"b"});
  world.at('a').gossip_view.isolated_since = world.now - 4s;
  world.pass(1s);
  CHECK(world.at('a').arbiter.take_accused() == Addresses{"b", "c"});
}

TEST_CASE("a member gives way only while it alone lacks the store") {
  World world("ab");
  const auto pass_asking = [&](int seconds) {
    for (; seconds > 0; --seconds) {
      world.pass(1s);
      if (world.at('b').arbiter.vouches(world.now)) world.at('a').arbiter.on_peer_has_store(world.now);
    }
  };
  world.at('a').has_store = world.at('b').has_store = false;
  pass_asking(30);
  CHECK((world.serving() == "ab" && world.trusts('a')));
  world.at('b').has_store = true;
  pass_asking(4);
  CHECK(world.serving() == "ab");
  pass_asking(4);
  CHECK((world.serving() == "b" && !world.trusts('a')));
  if (GENERATE(false, true)) {  // the member is paused for longer than it remembers the answer
    world.at('a').runs = false;
    world.pass(30s);
    CHECK(world.verdict('a').lacks_store);
    world.at('a').runs = true;
    world.pass(1s);
    CHECK(world.serving() == "b");
  }
  world.at('a').has_store = true;
  pass_asking(4);
  CHECK((world.serving() == "ab" && world.confirms('a')));
}

TEST_CASE("another process's applicant row stays until it expires, whatever is at its address") {
  const std::string address = GENERATE("a", "x");  // the member's own, or one that refuses connections
  World world("");
  world.rows.push_back({{"shop", "a", "a"}, "a-applicant", 1});
  world.rows.push_back({{"shop", "b", address}, "b-applicant", 1});
  world.rows[0].application = Application::admitted;
  world.rows[1].application = Application::waits;
  const auto has_row = [&](const std::string& id) {
    return std::ranges::count(world.rows, id, &Presence::id) > 0;
  };
  world.start("a");
  world.pass(100ms);
  world.at('a').arbiter.on_proof_of_death("x");
  world.pass(2s);
  CHECK_FALSE(has_row("a-applicant"));
  CHECK(has_row("b-applicant"));
  CHECK(world.serving() == "a");
  world.pass(10s);
  CHECK_FALSE(has_row("b-applicant"));
}

}  // namespace ringside::lease_arbiter_test

// New members known only by gossip: in the list at once, in the ring after a ping has reached them.
#include <functional>

#include "daemon/base/limits.hpp"
#include "daemon/swim/newcomers.hpp"
#include "daemon/swim/ring_input.hpp"
#include "node_support.hpp"

namespace unverified_test {

using namespace ringside;
using namespace ringside::swim;

namespace {

const std::string other = "10.0.0.2:7601";
const std::string newcomer = "10.0.0.7:7601";

Config verifying(const std::string& name = "") {
  Config config = quiet();
  config.verify_newcomers = true;
  config.name = name;
  return config;
}

// A node among two others.
struct Among : Bench {
  explicit Among(Config config = verifying()) : Bench(std::move(config)) {
    join_cluster({other, "10.0.0.3:7601"});
  }
  [[nodiscard]] std::set<std::string> in_ring() const {
    std::set<std::string> addresses;
    const auto rows = node.members();
    for (const ring::Server& server : ring_servers(rows)) addresses.insert(server.address);
    return addresses;
  }
  // Runs the next deadline. Addresses for which `dead` is true refuse; all others respond. Returns a
  // ping to `stop_at` without answering it. `most` records the most pings of one deadline.
  std::optional<Send> step(const std::function<bool(const std::string&)>& dead,
                           const std::string& stop_at = "") {
    tick();
    const std::vector<Send> sends = out.sends;
    most = std::max(most, this->sends<ringpop::Ping>().size());
    for (const Send& send : sends)
      if (send.to == stop_at && std::holds_alternative<ringpop::Ping>(send.body)) return send;
    answer_all(sends, dead);
    return std::nullopt;
  }
  [[nodiscard]] bool owns_keys(const std::string& address) const { return in_ring().contains(address); }
  std::size_t most = 0;
  std::string behind_broken_link;  // only other members reach this address
  bool cannot_dial = false;        // pings fail, and ping-reqs use the connections of others

 private:
  void answer_all(std::vector<Send> sends, const std::function<bool(const std::string&)>& dead) {
    while (!sends.empty()) {
      std::vector<Send> more;
      for (const Send& send : sends) {
        const auto* asked = std::get_if<ringpop::PingReq>(&send.body);
        if (send.to == behind_broken_link || (cannot_dial && asked == nullptr))
          fail(send, Errc::timed_out);
        else if (dead(send.to))
          fail(send, Errc::refused);
        else if (asked != nullptr)
          answer(send, ringpop::PingReqResponse{{}, !dead(asked->target), asked->target, false});
        else
          answer(send, ringpop::PingResponse{{}, node.checksum(), send.to, 1});
        more.insert(more.end(), out.sends.begin(), out.sends.end());
      }
      sends = std::move(more);
    }
  }
};

}  // namespace

TEST_CASE("a newcomer is pinged at once, and ever more rarely when it does not answer") {
  UnverifiedMembers unverified(2);
  const Instant start{};
  CHECK(unverified.next_deadline() == never);
  unverified.add(start, "a");
  unverified.add(start, "a");
  CHECK(unverified.next_deadline() == start);
  CHECK(unverified.take_due_ping(start) == "a");
  CHECK(!unverified.take_due_ping(start));
  Instant now = start;
  for (const Duration pause : {1s, 2s, 4s, 8s, 16s, 30s, 30s}) {
    unverified.on_ping_failed(now, "a");
    unverified.on_ping_failed(now, "a");  // once is enough
    CHECK(unverified.next_deadline() == now + pause);
    CHECK(!unverified.take_due_ping(now));
    now += pause;
    CHECK(unverified.take_due_ping(now) == "a");
  }
  CHECK(unverified.remove(now, "a"));
  CHECK(!unverified.remove(now, "a"));
  CHECK(unverified.size() == 0);
  CHECK(unverified.next_deadline() == never);
}

TEST_CASE("concurrent pings of new members are limited, and a waiting one is due when a slot is free") {
  UnverifiedMembers unverified(2);
  const Instant start{};
  for (const char* address : {"a", "b", "c"}) unverified.add(start, address);
  CHECK(unverified.take_due_ping(start) == "a");
  CHECK(unverified.take_due_ping(start) == "b");
  CHECK(!unverified.take_due_ping(start));
  CHECK(unverified.next_deadline() == never);
  CHECK(unverified.remove(start + 5s, "b"));
  CHECK(unverified.next_deadline() == start + 5s);
  CHECK(unverified.take_due_ping(start + 5s) == "c");
  CHECK(unverified.remove(start + 6s, "c"));
  unverified.on_ping_failed(start + 6s, "a");
  CHECK(unverified.next_deadline() == start + 7s);
}

TEST_CASE("a member known by gossip is in the list at once, and in the ring after it has answered a ping") {
  Among bench;
  Among trusting{quiet()};
  const Change change = say(newcomer, Status::alive, today_ms);
  trusting.ping({change});
  CHECK(trusting.owns_keys(newcomer));
  bench.ping({change});
  CHECK(bench.notices<RingInputChanged>().empty());
  CHECK(bench.status(newcomer) == Status::alive);
  CHECK(bench.row(newcomer)->unverified);
  CHECK(bench.node.unverified_count() == 1);
  CHECK(!bench.owns_keys(newcomer));
  CHECK(bench.node.checksum() == trusting.node.checksum());

  bench.tick();
  const auto pings = bench.sends<ringpop::Ping>();
  const auto ping = std::ranges::find(pings, newcomer, &Send::to);
  REQUIRE(ping != pings.end());
  bench.answer(*ping, ringpop::PingResponse{{}, bench.node.checksum(), newcomer, today_ms});
  CHECK(bench.notices<RingInputChanged>().size() == 1);
  CHECK(!bench.row(newcomer)->unverified);
  CHECK(bench.owns_keys(newcomer));
  CHECK(bench.node.checksum() == trusting.node.checksum());
}

TEST_CASE("a failed verification ping accuses nobody, and a response to a later ping verifies the member") {
  Among bench;
  bench.ping({say(newcomer, Status::alive, today_ms)});
  bench.fail(bench.next_ping(newcomer));
  CHECK(bench.notices<ProbeFailed>().empty());
  CHECK(bench.status(newcomer) == Status::alive);
  CHECK(!bench.owns_keys(newcomer));
  const Send again = bench.next_ping(newcomer);
  // Ringpop's "not ready" rejection proves that the member is alive.
  bench.answer(again, ringpop::Rejection{"ringpop.not-ready", "node is not ready"});
  CHECK(bench.owns_keys(newcomer));
}

TEST_CASE("the answer of another member at an address does not count") {
  Among bench;
  bench.ping({say(newcomer, Status::alive, today_ms)});
  // Covers the verification ping and the probe of the rotation, whose helpers get the same result.
  for (int i = 0; i < 1000 && bench.status(newcomer) != Status::suspect; ++i) {
    bench.tick();
    for (std::vector<Send> sends = bench.out.sends; !sends.empty();) {
      const Send send = sends.back();
      sends.pop_back();
      if (std::holds_alternative<ringpop::PingReq>(send.body))
        bench.answer(send, ringpop::PingReqResponse{{}, false, newcomer, false});
      else
        bench.answer(
            send, ringpop::PingResponse{{}, bench.node.checksum(), send.to == newcomer ? other : send.to, 1});
      sends.insert(sends.end(), bench.out.sends.begin(), bench.out.sends.end());
      CHECK_FALSE(bench.owns_keys(newcomer));
    }
  }
  CHECK(bench.status(newcomer) == Status::suspect);
  CHECK(bench.status(other) == Status::alive);
}

TEST_CASE("a helper has not reached its target if another member answers") {
  Among bench;
  const auto verdict = [&](const std::string& source) {
    bench.node.on_request(bench.now, ReplyId{++bench.last_reply},
                          ringpop::PingReq{"10.0.0.99:7601", 1, other, 0, {}}, bench.fresh());
    bench.answer(bench.sends<ringpop::Ping>().at(0),
                 ringpop::PingResponse{{}, bench.node.checksum(), source, 1});
    REQUIRE(bench.out.replies.size() == 1);
    return std::get<ringpop::PingReqResponse>(bench.out.replies[0].body).ping_status;
  };
  CHECK(verdict(other));
  CHECK(verdict(""));  // of a peer that does not say who it is
  CHECK_FALSE(verdict("10.0.0.3:7601"));
}

TEST_CASE("invented members never get into the ring") {
  Among bench;
  const auto before = bench.in_ring();
  std::vector<Change> fakes;
  for (int i = 0; i < 60; ++i)
    fakes.push_back(say("10.9.0." + std::to_string(i) + ":9", Status::alive, today_ms));
  bench.ping(fakes);
  const auto dead = [](const std::string& address) { return address.starts_with("10.9."); };
  // The whole list of a full sync, as the answer to our ping.
  std::vector<Change> list = fakes;
  for (int i = 60; i < 200; ++i)
    list.push_back(say("10.9.0." + std::to_string(i) + ":9", Status::alive, today_ms));
  std::optional<Send> ping;
  while (!ping) ping = bench.step(dead, other);
  bench.answer(*ping, ringpop::PingResponse{list, 1, other, 1});
  CHECK(bench.node.member_count() == 203);
  for (const Instant end = bench.now.steady + 60s; bench.now.steady < end;) {
    bench.step(dead);
    REQUIRE(bench.in_ring() == before);
  }
  CHECK(bench.most > 1);
  CHECK(bench.most <= limits::newcomer_pings + 1);
}

// A young member, which asks others for their lists.
struct Young : Bench {
  Young() : Bench(catching_up()) { join_cluster({other, "10.0.0.3:7601"}); }
  static Config catching_up() {
    Config config = verifying();
    config.catch_up = true;
    return config;
  }
  // The next member that it asks answers with this list.
  void list(std::vector<Change> changes) {
    while (sends<ringpop::Join>().empty()) {
      tick();
      pings += sends<ringpop::Ping>().size();
    }
    const Send ask = sends<ringpop::Join>().at(0);
    CHECK(ask.to != asked);
    asked = ask.to;
    answer(ask, ringpop::JoinResponse{"ringside", ask.to, std::move(changes), 0});
  }
  std::string asked;
  std::size_t pings = 0;
};

Change flagged(Change change) {
  change.unverified = true;
  return change;
}

TEST_CASE("a seed's list verifies its members; other members need two lists") {
  Young bench;
  CHECK(bench.node.unverified_count() == 0);
  const std::string heard = "10.0.0.8:7601";
  bench.ping({say(heard, Status::alive, today_ms)});
  CHECK(bench.row(heard)->unverified);
  std::vector<Change> list{say(heard, Status::alive, today_ms)};
  for (int i = 100; i < 110; ++i)
    list.push_back(say("10.0.0." + std::to_string(i) + ":7601", Status::alive, today_ms));
  bench.list(list);
  for (const Change& change : list) CHECK(bench.row(change.address)->unverified);
  bench.pings = 0;
  bench.list(list);
  for (const Change& change : list) CHECK(!bench.row(change.address)->unverified);
  CHECK(!bench.notices<RingInputChanged>().empty());
  CHECK(bench.pings <= 2);  // those of the rotation: the second list came before the newcomers were pinged
}

TEST_CASE("lists do not vouch for members that their sender knows by gossip only") {
  Young bench;
  const std::string fake = "10.9.0.1:9";
  const std::string heard = "10.9.0.2:9";
  bench.ping({say(heard, Status::alive, today_ms)});
  const std::vector<Change> list{flagged(say(fake, Status::alive, today_ms)),
                                 flagged(say(heard, Status::alive, today_ms)),
                                 say(newcomer, Status::alive, today_ms)};
  bench.list(list);
  bench.list(list);
  CHECK(bench.row(fake)->unverified);
  CHECK(bench.row(heard)->unverified);
  CHECK(!bench.row(newcomer)->unverified);

  const auto ours = bench.ask(ringpop::Join{"ringside", "10.0.0.9:7601", today_ms});
  for (const Change& change : std::get<ringpop::JoinResponse>(ours).membership)
    CHECK(change.unverified == bench.row(change.address)->unverified);
}

TEST_CASE("a new member behind a broken link owns keys if two others reach it") {
  const bool has_one_helper = GENERATE(true, false);
  Among bench;
  bench.behind_broken_link = newcomer;
  bench.ping({say(newcomer, Status::alive, today_ms)});
  for (int i = 0; i < 30; ++i)
    bench.step([&](const std::string& address) { return has_one_helper && address == other; });
  CHECK(bench.owns_keys(newcomer) == !has_one_helper);
}

TEST_CASE("a member that reaches the others only through helpers leaves the ring until a ping works") {
  Among bench;
  const auto ring_after_probes = [&bench] {
    for (int i = 0; i < 50; ++i) bench.step([](const std::string&) { return false; });
    return bench.in_ring().size();
  };
  bench.cannot_dial = true;
  CHECK(ring_after_probes() == 2);
  CHECK(bench.node.cannot_call());
  bench.cannot_dial = false;
  bench.behind_broken_link = other;
  CHECK(ring_after_probes() == 3);
}

TEST_CASE("a draining member behind a broken link is not silent while others reach it") {
  const bool is_dead = GENERATE(true, false);
  Config config = verifying();
  config.left_member_max_wait = 5s;
  Among bench(config);
  bench.behind_broken_link = other;
  bench.ping({say(other, Status::leave, today_ms + 1)});
  for (int i = 0; i < 500 && !bench.row(other)->silent; ++i)
    bench.step([&](const std::string& address) { return is_dead && address == other; });
  CHECK(bench.row(other)->silent == is_dead);
}

// A member that returned at another address announces both in one message: the old is dead, the new alive.
struct MovedOn : Among {
  MovedOn() {
    ping({say(old, Status::alive, today_ms, named)});
    while (!owns_keys(old)) step([](const std::string&) { return false; });
  }
  [[nodiscard]] Change old_is_dead() const { return say(old, Status::faulty, today_ms, named); }
  [[nodiscard]] Change new_lives() const { return say(newcomer, Status::alive, today_ms + 1, named); }
  // Returns the address that owns the keys of the name; empty: none.
  [[nodiscard]] std::string owner() const {
    const auto rows = node.members();
    for (const ring::Server& server : ring_servers(rows))
      if (server.name == "c") return server.address;
    return "";
  }
  const std::string old = "10.0.0.6:7601";
  const ringpop::Labels named{{"__identity", "c"}};
};

TEST_CASE("a dead member keeps its place until its successor has answered, so no key moves in between") {
  MovedOn bench;
  const auto told = GENERATE(as<std::string>{}, "the dead first", "the newcomer first", "in two messages");
  CAPTURE(told);
  if (told == "the dead first") bench.ping({bench.old_is_dead(), bench.new_lives()});
  if (told == "the newcomer first") bench.ping({bench.new_lives(), bench.old_is_dead()});
  if (told == "in two messages") {
    bench.ping({bench.new_lives()});
    bench.ping({bench.old_is_dead()});
  }
  CHECK(bench.status(bench.old) == Status::faulty);
  CHECK(bench.owner() == bench.old);
  const Send ping = bench.next_ping(newcomer);
  CHECK(bench.owner() == bench.old);
  SECTION("the successor responds") {
    bench.answer(ping, ringpop::PingResponse{{}, 1, newcomer, 1});
    CHECK(bench.notices<RingInputChanged>().size() >= 1);
    CHECK(bench.owner() == newcomer);
    CHECK(!bench.row(bench.old)->holds_place);
  }
  SECTION("the successor does not respond, so the place is not held now or later") {
    bench.fail(ping);
    CHECK(bench.notices<RingInputChanged>().size() == 1);
    CHECK(bench.owner().empty());
    bench.ping({say(bench.old, Status::alive, today_ms + 2, bench.named)});
    CHECK(bench.owner() == bench.old);
    bench.ping({say(bench.old, Status::faulty, today_ms + 2, bench.named)});
    CHECK(bench.notices<RingInputChanged>().size() == 1);
    CHECK(bench.owner().empty());
  }
  SECTION("the successor has another name, so the place is not held") {
    bench.ping({say(newcomer, Status::alive, today_ms + 3, {{"__identity", "z"}})});
    bench.answer(ping, ringpop::PingResponse{{}, 1, newcomer, 1});
    CHECK(bench.owner().empty());
    CHECK(!bench.row(bench.old)->holds_place);
  }
  SECTION("a new status of the old member releases the place") {
    bench.ping({say(bench.old, Status::leave, today_ms, bench.named)});
    CHECK(bench.status(bench.old) == Status::leave);
    CHECK(bench.notices<RingInputChanged>().size() == 1);
    CHECK(bench.owner().empty());
  }
}

TEST_CASE("an unverified member is no helper, and causes no name conflict") {
  Among bench(verifying("a"));
  bench.ping({say(newcomer, Status::alive, today_ms + 1000, {{"__identity", "a"}})});
  CHECK(bench.notices<NameConflict>().empty());
  CHECK(bench.node.yielded_to().empty());
  // It does not answer, so that it stays unverified; then a probe of another fails.
  const auto dead = [](const std::string& address) { return address == newcomer; };
  for (int probes = 0; probes < 10;) {
    const auto probe = bench.step(dead, other);
    if (!probe) continue;
    ++probes;
    bench.fail(*probe);
    const auto asked = bench.sends<ringpop::PingReq>();
    CHECK(!asked.empty());
    for (const Send& send : asked) {
      CHECK(send.to != newcomer);
      bench.answer(send, ringpop::PingReqResponse{{}, true, other, false});
    }
  }
  CHECK(bench.notices<NameConflict>().empty());
}

}  // namespace unverified_test

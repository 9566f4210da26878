// The holder of a key with `stay: true`, as a table records it.
#include "daemon/keys/stay.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/keys/table.hpp"

namespace ringside::stay_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;
using Names = std::vector<std::string>;
using Verdicts = std::vector<Stay::Verdict>;
using enum Stay::Verdict;

constexpr Instant start{1h};

struct Node {
  explicit Node(Settings settings = {}) : table(settings, status, 1) {}

  bool enter(std::string_view key, Instant now, StayUse use = StayUse::request) {
    bool has_entered = false;
    table.use_stay(key, now, [&](Stay& stay) { has_entered = stay.enter(use, now); });
    return has_entered;
  }
  void leave(std::string_view key, Instant now, StayUse use = StayUse::request) {
    table.use_stay(key, now, [&](Stay& stay) { stay.leave(use, now); });
  }
  void serve(std::string_view key, Instant now) {
    enter(key, now);
    leave(key, now);
  }
  void learn(std::string_view key, std::string_view member, Instant now) {
    table.use_stay(key, now, [&](Stay& stay) { stay.learn(member, now); });
  }
  [[nodiscard]] Holder peek(std::string_view name, Instant now) const {
    const Key* const key = table.find(name);
    return key != nullptr && key->stay ? key->stay->holder(now) : Holder();
  }
  // A request of the stay passes this node.
  Holder find(std::string_view key, Instant now) {
    table.use_stay(key, now, [&](Stay& stay) { stay.touch(now); });
    return peek(key, now);
  }
  Names held_here(Instant now) {
    Names names;
    table.scan(Table::List::resident, size(), [&](const Key& key) {
      if (key.stay->holder(now).here) names.push_back(key.name);
    });
    return names;
  }
  // One round of claims. Returns a verdict for each claimed key.
  Verdicts take_claims(const std::vector<HeldBy>& claims, Instant now, const Names& silent = {}) {
    const ClaimRound round{++rounds, silent};
    Verdicts verdicts;
    for (const HeldBy& claim : claims)
      for (const std::string& key : claim.keys)
        table.use_stay(key, now, [&](Stay& stay) { verdicts.push_back(stay.claim(claim, round, now)); });
    table.scan(Table::List::resident, size(), [&](const Key& key) {
      table.use_stay(key.name, now, [&](Stay& stay) { stay.end_round(round); });
    });
    return verdicts;
  }
  void fire_timers(Instant now) {
    while (table.next_due(Lane::memory) <= now)
      if (table.fire(Lane::memory, {now, {}})) FAIL("the end of a stay is not a request for the app");
  }
  // A request of the key's owner ends without a change. Returns whether it has read the row.
  bool reads_row(std::string_view key) {
    const Access access{.id = {++accesses}, .tenure = 7};
    Seen seen;
    const bool reads = table.begin(key, access, {start, {}}, seen) == Begun::waits;
    std::vector<std::string_view> keys;
    table.read(std::vector<Loaded>(table.take_reads(keys, start)), {start, {}});
    REQUIRE(table.commit(key, access.id, nullptr, {start, {}}) == Committed::stored);
    return reads;
  }
  [[nodiscard]] std::size_t size() const { return table.size(Table::List::resident); }

  StoreStatus status;
  Table table;
  std::uint64_t rounds = 0, accesses = 0;
};

}  // namespace

TEST_CASE("a key is held while a request is open, and for a while after it") {
  Node node;
  node.enter("room", start);
  node.enter("room", start);
  node.leave("room", start + 1h);
  CHECK(node.find("room", start + 2h).here);
  node.leave("room", start + 3h);
  const Instant idle = start + 3h + limits::stay_idle;
  SECTION("the hold expires after the idle time") {
    CHECK(node.held_here(idle - 1ms) == Names{"room"});
    CHECK(node.held_here(idle).empty());
    CHECK_FALSE(node.find("room", idle).here);
  }
  SECTION("a lookup restarts the idle time") {
    CHECK(node.find("room", idle - 1ms).here);
    CHECK(node.find("room", idle + 1s).here);
  }
  SECTION("the key can be released earlier") {
    node.table.use_stay("room", start + 3h, &Stay::forget);
    CHECK_FALSE(node.find("room", start + 3h).here);
    CHECK(node.table.next_due(Lane::memory) == never);
  }
}

TEST_CASE("a slice is listed for as long as one of its keys has a stay") {
  Node node;
  std::string neighbour;
  for (int i = 0; slice_of(neighbour) != slice_of("room"); ++i) neighbour = std::to_string(i);
  const auto only = [](std::string_view key) {
    return Slices().set(static_cast<std::size_t>(slice_of(key)));
  };
  const auto lists = [&](const Slices& slices) { return node.table.slices_with_stays() == slices; };
  node.enter("room", start, StayUse::visit);
  CHECK(lists({}));
  node.serve("room", start);
  node.serve(neighbour, start + 1s);
  node.learn("hall", "b", start + 1s);
  CHECK(lists(only("room") | only("hall")));
  node.table.use_stay("hall", start + 1s, &Stay::forget);
  node.fire_timers(start + limits::stay_idle);
  CHECK(lists(only("room")));
  node.fire_timers(start + 1s + limits::stay_idle);
  CHECK(lists({}));
}

TEST_CASE("a visit neither begins a stay nor restarts its idle time") {
  Node node;
  CHECK_FALSE(node.enter("room", start, StayUse::visit));
  CHECK(node.table.find("room") == nullptr);
  node.serve("room", start);
  const Instant idle = start + limits::stay_idle;
  CHECK(node.peek("room", idle - 1ms).here);
  REQUIRE(node.enter("room", idle - 1ms, StayUse::visit));
  node.fire_timers(idle);
  CHECK(node.peek("room", idle).here);
  node.leave("room", idle, StayUse::visit);
  CHECK_FALSE(node.peek("room", idle).here);
  CHECK_FALSE(node.enter("room", idle, StayUse::visit));
}

TEST_CASE("a holder that was learned from a response is forgotten when it is not used") {
  Node node;
  node.learn("room", "b", start);
  CHECK(node.find("room", start + limits::stay_idle - 1ms).member == "b");
  node.learn("room", "c", start + limits::stay_idle);
  CHECK(node.find("room", start + limits::stay_idle).member == "c");
  CHECK(node.find("room", start + 3 * limits::stay_idle).member.empty());
}

TEST_CASE("the holders that members report are valid until the next query") {
  Node node;
  node.serve("mine", start);
  CHECK(node.take_claims({{"b", {"mine", "red"}}, {"c", {"blue", "red"}}}, start) ==
        Verdicts{loses, wins, wins, loses});
  CHECK(node.find("mine", start).here);
  node.fire_timers(start + 24h);
  CHECK(node.find("red", start + 24h).member == "b");
  CHECK(node.find("blue", start + 24h).member == "c");
  CHECK(node.take_claims({{"b", {"blue"}}}, start + 24h) == Verdicts{wins});
  CHECK(node.find("red", start + 24h).member.empty());
  CHECK(node.find("blue", start + 24h).member == "b");
  node.enter("blue", start + 24h);  // b died
  CHECK(node.find("blue", start + 24h).here);
}

TEST_CASE("the owner loses a key to a member that outranks it, although a request is still open") {
  Node node;
  node.enter("room", start);
  CHECK(node.take_claims({{"b", {"room"}, true}}, start) == Verdicts{displaces_this_node});
  CHECK(node.find("room", start).member == "b");
  node.take_claims({}, start, {"b"});  // b does not answer
  CHECK(node.find("room", start).member == "b");
  SECTION("and the member says that it holds nothing") {
    node.take_claims({}, start);
  }
  SECTION("and the member refuses a request") {
    node.table.use_stay("room", start, &Stay::forget);
  }
  CHECK(node.find("room", start).member.empty());
  node.leave("room", start);
  CHECK_FALSE(node.find("room", start).here);
}

TEST_CASE("a machine that has just booted does not take other members' keys for its own") {
  Node node;
  const Instant uptime{5s};
  CHECK(node.take_claims({{"b", {"red"}}}, uptime) == Verdicts{wins});
  CHECK(node.find("red", uptime).member == "b");
}

TEST_CASE("a key that is given up is not held, although a request is still open") {
  Node node;
  node.enter("room", start);
  node.table.use_stay("room", start, &Stay::give_up);
  CHECK_FALSE(node.find("room", start).here);
  node.leave("room", start);
  CHECK(node.held_here(start).empty());
  node.enter("room", start);
  CHECK(node.find("room", start).here);
}

TEST_CASE("the timer removes a stay that has ended, and is set again for one that was used meanwhile") {
  Node node;
  node.serve("room", start);
  CHECK(node.table.next_due(Lane::memory) == start + limits::stay_idle);
  CHECK(node.find("room", start + 1s).here);
  node.fire_timers(start + limits::stay_idle);
  CHECK(node.peek("room", start + limits::stay_idle).here);
  CHECK(node.table.next_due(Lane::memory) == start + 1s + limits::stay_idle);
  node.fire_timers(start + 1s + limits::stay_idle);
  CHECK(node.table.find("room") == nullptr);
  CHECK(node.table.next_due(Lane::memory) == never);
}

TEST_CASE("expired held keys do not accumulate in memory") {
  Node node;
  for (int i = 0; i < 100'000; ++i) {
    const Instant now = start + i * 1s;
    node.serve(std::to_string(i), now);
    node.fire_timers(now);
  }
  CHECK(node.size() == std::size_t{limits::stay_idle / 1s});
}

TEST_CASE("the eviction of a row keeps the key's stay") {
  Node node({.memory = 0});
  node.serve("room", start);
  REQUIRE(node.reads_row("room"));
  CHECK(node.table.counts() == Table::Counts{});
  CHECK(node.peek("room", start).here);
  CHECK(node.reads_row("room"));
  node.fire_timers(start + limits::stay_idle);
  CHECK(node.table.find("room") == nullptr);
}

TEST_CASE("the end of a stay keeps the key's cached row") {
  Node node;
  node.serve("room", start);
  REQUIRE(node.reads_row("room"));
  node.fire_timers(start + limits::stay_idle);
  CHECK(node.size() == 0);
  CHECK_FALSE(node.reads_row("room"));
}

TEST_CASE("a row that was read before or during a stay at another member is read again") {
  Node node;
  REQUIRE(node.reads_row("room"));
  node.take_claims({{"b", {"room"}}}, start);
  if (GENERATE(false, true)) CHECK(node.reads_row("room"));
  node.take_claims({}, start);
  CHECK(node.reads_row("room"));
  CHECK_FALSE(node.reads_row("room"));
}

}  // namespace ringside::stay_test

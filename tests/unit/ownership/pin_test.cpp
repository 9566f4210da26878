// The holder of a key that stays, as a table records it.
#include "daemon/ownership/pin.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/keys/table.hpp"

namespace ringside::pin_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;
using Names = std::vector<std::string>;
using Verdicts = std::vector<ownership::Pin::Verdict>;
using enum ownership::Pin::Verdict;

constexpr Instant start{1h};

struct Node {
  explicit Node(Settings settings = {}) : table(settings, status, 1) {}

  void enter(std::string_view key, Instant now, ownership::PinUse use = ownership::PinUse::request) {
    table.use_pin(key, now, [&](ownership::Pin& pin) { pin.enter(use, now); });
  }
  void leave(std::string_view key, Instant now, std::optional<Millis> idle = limits::pin_idle) {
    table.use_pin(key, now, [&](ownership::Pin& pin) { pin.leave(idle, now); });
  }
  void serve(std::string_view key, Instant now) {
    enter(key, now);
    leave(key, now);
  }
  void hint(std::string_view key, std::string_view member, Instant now) {
    table.use_pin(key, now, [&](ownership::Pin& pin) { pin.hint(member, now); });
  }
  void forget(std::string_view key, std::string_view member, Instant now) {
    table.use_pin(key, now, [&](ownership::Pin& pin) { pin.forget(member, now); });
  }
  ownership::Holder peek(std::string_view key, Instant now) {
    return table.pins().holder(key, ownership::PinUse::visit, now);
  }
  // A request of the stay passes this node.
  ownership::Holder find(std::string_view key, Instant now) {
    return table.pins().holder(key, ownership::PinUse::request, now);
  }
  void scan(Instant now, const ownership::Pins::Visit& visit) {
    for (std::string cursor; table.pins().scan(cursor, 2, now, visit);) {
    }
  }
  Names held_here(Instant now) {
    Names names;
    scan(start, [&](const std::string& key, const ownership::Pin& pin) {
      if (pin.holder(now).here) names.push_back(key);
    });
    return names;
  }
  // One round of claims, which begins and ends at `now`. Returns a verdict for each claimed key.
  Verdicts take_claims(const std::vector<ownership::HeldBy>& claims, Instant now, const Names& silent = {}) {
    const ownership::ClaimRound round{now, silent};
    Verdicts verdicts;
    for (const ownership::HeldBy& claim : claims)
      for (const std::string& key : claim.keys)
        table.use_pin(key, now,
                      [&](ownership::Pin& pin) { verdicts.push_back(pin.claim(claim, round, now)); });
    scan(now, [&](const std::string&, ownership::Pin& pin) { pin.end_round(round); });
    return verdicts;
  }
  void fire_timers(Instant now) {
    while (table.next_due(Lane::memory) <= now)
      if (table.fire(Lane::memory, {now, {}})) FAIL("the end of a stay is not a request for the app");
  }
  // A request of the key's owner ends without a change. Returns whether it has read the row.
  bool reads_row(std::string_view key) {
    const Access access{.id = {++accesses}, .ownership = 7};
    StateSnapshot snapshot;
    const bool reads = table.begin(key, access, {start, {}}, snapshot) == Begun::waits;
    std::vector<WantedRow> keys;
    table.read(std::vector<Loaded>(table.take_reads(keys, start)), {start, {}});
    REQUIRE(table.commit(key, access.id, nullptr, {start, {}}) == Committed::stored);
    return reads;
  }
  std::size_t size() {
    std::size_t records = 0;
    scan(start, [&](const std::string&, ownership::Pin&) { ++records; });
    return records;
  }

  StoreStatus status;
  Table table;
  std::uint64_t accesses = 0;
};

}  // namespace

TEST_CASE("a key is held while a request is open, and for a while after it") {
  Node node;
  node.enter("room", start);
  node.enter("room", start);
  node.leave("room", start + 1h);
  CHECK(node.find("room", start + 2h).here);
  node.leave("room", start + 3h);
  const Instant idle = start + 3h + limits::pin_idle;
  SECTION("the hold expires after the idle time") {
    CHECK(node.held_here(idle - 1ms) == Names{"room"});
    CHECK(node.held_here(idle).empty());
    CHECK_FALSE(node.find("room", idle).here);
  }
  SECTION("a refused request neither ends the stay nor restarts the idle time") {
    CHECK(node.find("room", idle - 2s).here);
    if (GENERATE(false, true))
      node.table.use_pin("room", idle - 2s, [&](ownership::Pin& pin) { pin.await(idle - 1s); });
    node.enter("room", idle - 2s);
    node.leave("room", idle - 2s, std::nullopt);
    CHECK(node.find("room", idle - 1ms).here);
    CHECK_FALSE(node.find("room", idle).here);
  }
  SECTION("the key can be released earlier") {
    node.table.use_pin("room", start + 3h, &ownership::Pin::give_up);
    CHECK_FALSE(node.find("room", start + 3h).here);
    CHECK(node.table.next_due(Lane::memory) == never);
  }
}

TEST_CASE("a slice is listed for as long as one of its keys has a stay") {
  Node node;
  std::string neighbour;
  for (int i = 0; ring::slice_of(neighbour) != ring::slice_of("room"); ++i) neighbour = std::to_string(i);
  const auto only = [](std::string_view key) {
    return ring::Slices().set(static_cast<std::size_t>(ring::slice_of(key)));
  };
  const auto lists = [&](const ring::Slices& slices) { return node.table.pins().slices() == slices; };
  node.enter("room", start, ownership::PinUse::visit);
  node.leave("room", start, std::nullopt);
  CHECK(lists({}));
  node.serve("room", start);
  node.serve(neighbour, start + 1s);
  node.hint("hall", "b", start + 1s);
  CHECK(lists(only("room") | only("hall")));
  node.forget("hall", "b", start + 1s);
  node.fire_timers(start + limits::pin_idle);
  CHECK(lists(only("room")));
  node.fire_timers(start + 1s + limits::pin_idle);
  CHECK(lists({}));
}

TEST_CASE("a visit neither begins a stay nor restarts its idle time") {
  Node node;
  node.enter("room", start, ownership::PinUse::visit);
  CHECK_FALSE(node.peek("room", start).here);
  node.leave("room", start, std::nullopt);
  CHECK(node.size() == 0);
  node.serve("room", start);
  const Instant idle = start + limits::pin_idle;
  CHECK(node.peek("room", idle - 1ms).here);
  node.enter("room", idle - 1ms, ownership::PinUse::visit);
  node.fire_timers(idle);
  CHECK(node.peek("room", idle).here);
  node.leave("room", idle, std::nullopt);
  CHECK_FALSE(node.peek("room", idle).here);
  node.enter("room", idle, ownership::PinUse::visit);
  CHECK_FALSE(node.peek("room", idle).here);
}

TEST_CASE("a holder that was learned from a response is forgotten when it is not used") {
  Node node;
  node.hint("room", "b", start);
  CHECK(node.find("room", start + limits::pin_idle - 1ms).member == "b");
  node.hint("room", "c", start + limits::pin_idle);
  CHECK(node.find("room", start + limits::pin_idle).member == "c");
  CHECK(node.find("room", start + 3 * limits::pin_idle).member.empty());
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
  node.take_claims({}, start + 1s, {"b"});  // b does not answer
  CHECK(node.find("room", start).member == "b");
  SECTION("and the member says that it holds nothing") {
    node.take_claims({}, start + 2s);
  }
  SECTION("and the member refuses a request") {
    node.forget("room", "b", start + 2s);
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
  node.table.use_pin("room", start, &ownership::Pin::give_up);
  CHECK_FALSE(node.find("room", start).here);
  node.leave("room", start);
  CHECK(node.held_here(start).empty());
  node.enter("room", start);
  CHECK(node.find("room", start).here);
}

TEST_CASE("the timer removes a stay that has ended, and is set again for one that was used meanwhile") {
  Node node;
  node.serve("room", start);
  CHECK(node.table.next_due(Lane::memory) == start + limits::pin_idle);
  node.serve("room", start + 1s);
  node.fire_timers(start + limits::pin_idle);
  CHECK(node.peek("room", start + limits::pin_idle).here);
  CHECK(node.table.next_due(Lane::memory) == start + 1s + limits::pin_idle);
  node.fire_timers(start + 1s + limits::pin_idle);
  CHECK(node.size() == 0);
  CHECK(node.table.next_due(Lane::memory) == never);
}

TEST_CASE("expired held keys do not accumulate in memory") {
  Node node;
  for (int i = 0; i < 100'000; ++i) {
    const Instant now = start + i * 1s;
    node.serve(std::to_string(i), now);
    node.fire_timers(now);
  }
  CHECK(node.size() == std::size_t{limits::pin_idle / 1s});
}

TEST_CASE("the eviction of a row keeps the key's stay") {
  Node node({.memory = 0});
  node.serve("room", start);
  REQUIRE(node.reads_row("room"));
  CHECK(node.table.counts() == Table::Counts{.held = 1, .placed = 1});
  CHECK(node.peek("room", start).here);
  CHECK(node.reads_row("room"));
  node.fire_timers(start + limits::pin_idle);
  CHECK(node.table.find("room") == nullptr);
  CHECK(node.size() == 0);
}

TEST_CASE("the end of a stay keeps the key's cached row") {
  Node node;
  node.serve("room", start);
  REQUIRE(node.reads_row("room"));
  node.fire_timers(start + limits::pin_idle);
  CHECK(node.size() == 0);
  CHECK_FALSE(node.reads_row("room"));
}

TEST_CASE("a row that was read before or during a stay at another member is read again") {
  Node node;
  REQUIRE(node.reads_row("room"));
  node.take_claims({{"b", {"room"}}}, start);
  if (GENERATE(false, true)) CHECK(node.reads_row("room"));
  node.take_claims({}, start + 2s);
  CHECK(node.reads_row("room"));
  CHECK_FALSE(node.reads_row("room"));
}

TEST_CASE("a stay lasts for the longest idle time of its requests") {
  Node node;
  node.enter("room", start);
  CHECK(node.peek("room", start + 1h).here);
  node.leave("room", start, 0s);
  CHECK(node.size() == 0);
  for (int i = 0; i < 3; ++i) node.enter("room", start);
  for (const Millis idle : {1s, 9s, 0s}) node.leave("room", start, idle);
  CHECK(node.peek("room", start + 9s - 1ms).here);
  CHECK_FALSE(node.peek("room", start + 9s).here);
}

TEST_CASE("a request for a learned key prolongs its stay, and begins none") {
  Node node;
  node.serve("known", start);
  for (const char* key : {"known", "unknown"}) {
    node.enter(key, start + 1s, ownership::PinUse::learned);
    node.leave(key, start + 1s);
  }
  CHECK(node.held_here(start + limits::pin_idle) == Names{"known"});
  CHECK(node.size() == 1);
}

// Each letter is one event at the key's owner, 0.3 s after the one before. `b` is the other member.
//   g  grant     s  a grant is sent     a, r, u  a grant is accepted, refused, or ends without an answer
//   x  a grant cannot be sent     p  the app refuses a grant's request     y  b answers the question with yes
//   l  b announces the key     h  a response of c gives a hint     c  c claims the key in a round
//   q  a question is sent, or a round begins     n  b answers the question with no     e  the round ends
TEST_CASE("a registration ends only by an answer to a question that is newer than the registration") {
  const auto [events, holder, is_grant] = GENERATE(table<std::string, std::string, bool>({
      {"g", "b", true},       {"gsa", "b", false},     {"gsu", "b", true},      {"gqsrn", "", false},
      {"gqssrn", "b", false}, {"gqssrnrn", "", false}, {"gqssrna", "b", false}, {"gqssarn", "b", false},
      {"gqssurn", "b", true}, {"lqn", "", false},      {"qln", "b", false},     {"lqln", "b", false},
      {"lqe", "", false},     {"qle", "b", false},     {"gsqe", "b", true},     {"gsuqe", "b", true},
      {"gsuqqe", "", false},  {"gsuqn", "b", true},    {"gsuqqn", "", false},   {"gssua", "b", true},
      {"gsusa", "b", false},  {"gsx", "", false},      {"gssxx", "", false},    {"gssxa", "b", false},
      {"gssax", "b", false},  {"gsusx", "b", true},    {"gssxu", "b", true},    {"lh", "b", false},
      {"hl", "b", false},     {"hqn", "c", false},     {"lqce", "c", false},    {"qlce", "b", false},
      {"gsqce", "b", true},   {"gsp", "b", true},      {"gspqn", "", false},    {"gsqpn", "b", true},
      {"gspqy", "b", false},  {"gsqpy", "b", true},    {"gsuqy", "b", true},    {"gspsx", "b", true},
      {"gssupqn", "", false}, {"gspsa", "b", false},
  }));
  CAPTURE(events);
  Node node;
  Instant now = start, asked{};
  for (const char event : events)
    node.table.use_pin("room", now += 300ms, [&](ownership::Pin& pin) {
      using enum ownership::Pin::GrantEnd;
      switch (event) {
        case 'g': return pin.grant("b", 1, now);
        case 's': REQUIRE(pin.begin_grant("b")); return;
        case 'a': return pin.end_grant("b", accepted, now);
        case 'p': return pin.end_grant("b", provisional, now);
        case 'y': return pin.confirm("b", asked);
        case 'r': return pin.end_grant("b", refused, now);
        case 'x': return pin.end_grant("b", not_sent, now);
        case 'u': return pin.end_grant("b", unknown, now);
        case 'l': return pin.record("b", now);
        case 'h': return pin.hint("c", now);
        case 'c': return static_cast<void>(pin.claim({"c", {}}, {asked, {}}, now));
        case 'n': return pin.forget("b", asked);
        case 'e': return pin.end_round({asked, {}});
        default: asked = now;
      }
    });
  CHECK(node.peek("room", now).member == holder);
  CHECK(node.size() == (holder.empty() ? 0 : 1));
  node.table.use_pin("room", now, [&, expected = is_grant](ownership::Pin& pin) {
    CHECK_FALSE(pin.begin_grant("c"));
    CHECK(pin.begin_grant("b") == expected);
  });
}

TEST_CASE("each entry of the directory is due for a check once a period, and no hint or held key") {
  Node node;
  node.take_claims({{"b", {"blue"}}, {"c", {"red"}}}, start);
  node.hint("hinted", "b", start);
  node.enter("held", start);
  const auto unchecked = [&](Instant now) {
    node.fire_timers(now);
    ownership::Pins::ByMember all;
    node.table.pins().take_unchecked(all);
    return all;
  };
  const Instant due = start + limits::holder_check_period;
  CHECK(unchecked(due - 1ms).empty());
  CHECK(unchecked(due) == ownership::Pins::ByMember{{"b", {"blue"}}, {"c", {"red"}}});
  CHECK(unchecked(due).empty());
  node.forget("red", "c", due);
  CHECK(unchecked(due + limits::holder_check_period) == ownership::Pins::ByMember{{"b", {"blue"}}});
}

TEST_CASE(
    "held keys and entries count towards the limit by their length, and hints have a limit of their own") {
  Node node;
  const ownership::Pins::Counts& counts = node.table.pins().counts();
  const std::string longer(limits::placed_key_bytes + 1, 'k');
  node.serve(std::string(limits::placed_key_bytes, 'k'), start);
  node.take_claims({{"b", {longer}}}, start);
  for (std::size_t i = 0; i < 2 * limits::holder_hints; ++i) node.hint(std::to_string(i), "b", start);
  CHECK(std::tuple(counts.held, counts.placed, counts.hints) == std::tuple(1U, 3U, limits::holder_hints));
  CHECK(node.size() == 2 + limits::holder_hints);
  node.forget(longer, "b", start);
  node.fire_timers(start + limits::pin_idle);
  CHECK(counts.held + counts.placed + counts.hints == 0);
}

TEST_CASE("a stay is provisional until a request is accepted, and otherwise ends with its requests") {
  Node node;
  node.enter("room", start);
  node.enter("room", start);
  node.leave("room", start, std::nullopt);
  CHECK(node.peek("room", start + 1h).is_provisional);
  const bool accepts = GENERATE(false, true);
  if (accepts) node.table.use_pin("room", start, &ownership::Pin::accept);
  CHECK(node.peek("room", start).is_provisional == !accepts);
  node.leave("room", start, accepts ? std::optional<Millis>(1s) : std::nullopt);
  CHECK(node.size() == (accepts ? 1 : 0));
}

TEST_CASE("a grant is checked soon and counts apart, until it is confirmed") {
  Node node;
  node.table.use_pin("room", start, [](ownership::Pin& pin) { pin.grant("b", 1, start); });
  CHECK(node.table.counts() == Table::Counts{.placed = 1, .granted = 1});
  CHECK(node.table.next_due(Lane::memory) == start + limits::grant_check_period);
  node.table.use_pin("room", start, [](ownership::Pin& pin) { pin.confirm("b", start); });
  CHECK(node.table.counts() == Table::Counts{.placed = 1});
  CHECK(node.table.next_due(Lane::memory) == start + limits::holder_check_period);
}

}  // namespace ringside::pin_test

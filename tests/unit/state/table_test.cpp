// state::Table without I/O: turns, changes that are not stored yet, refused changes, an unavailable store.
#include "daemon/state/table.hpp"

#include <catch2/catch.hpp>
#include <map>
#include <optional>

#include "daemon/state/row.hpp"

namespace ringside::table_test {
namespace {

using namespace std::chrono_literals;
using namespace state;

// A table, its clock, and a store that holds what it was given.
struct Node {
  explicit Node(Table::Settings settings = {}) : table(settings, 1) {}

  Begun begin(std::uint64_t id, std::string_view key = "k", Access access = {}) {
    access.id = {id};
    if (access.tenure == 0) access.tenure = tenure;
    const Begun begun = table.begin(key, access, now, seen);
    if (begun == Begun::runs) saw[id] = seen.version;
    return begun;
  }
  Answered change(std::uint64_t id, const std::string& value, std::string_view key = "k") {
    const Change change{std::make_shared<const Value>(Value{value}), {}, saw.at(id)};
    return table.answer(key, {id}, &change, now);
  }
  Answered unchanged(std::uint64_t id, std::string_view key = "k") {
    return table.answer(key, {id}, nullptr, now);
  }
  std::vector<Row> take_reads() {
    std::vector<Row> rows;
    for (const auto key : table.take_reads(now.steady)) rows.push_back(store[std::string(key)]);
    return rows;
  }
  void read() { table.read(take_reads(), now); }
  std::vector<Write> take() { return table.take_writes(now.steady); }
  void write(const std::vector<Write>& writes) { table.written(reach_store(writes), now); }
  std::vector<Written> reach_store(const std::vector<Write>& writes) {
    std::vector<Written> results;
    for (const auto& each : writes) {
      Row& row = store[std::string(each.key)];
      if (const auto found = obstacles.find(std::string(each.key)); found != obstacles.end()) {
        results.push_back({false, row, found->second, "why"});
        continue;
      }
      const bool takes = row.version == each.was;
      if (takes) row = each.row;
      results.push_back({takes, takes ? Row{} : row});
    }
    return results;
  }
  // A request reads the key from the store, and changes it.
  void put(std::uint64_t id, const std::string& key, const std::string& value) {
    REQUIRE(begin(id, key) == Begun::waits);
    read();
    REQUIRE(events() == std::to_string(id) + " runs");
    REQUIRE(change(id, value, key) == Answered::waits);
  }
  void retry() {
    REQUIRE(table.retry_at() != never);
    now.steady = table.retry_at();
    write(take());
  }
  void others_write(const std::string& value, const std::string& key = "k") {
    Row& row = store[key];
    row = {row.version.next(rng), std::make_shared<const Value>(Value{value}), {}};
  }
  // What the events since the last call say, as "1 runs, 2 stored".
  std::string events() {
    std::string text;
    for (const auto& event : table.take_events()) {
      if (!text.empty()) text += ", ";
      if (const auto* runs = std::get_if<Runs>(&event)) {
        text += std::to_string(runs->id.value) + " runs";
        seen = runs->seen;
        saw[runs->id.value] = seen.version;
      } else if (const auto* refused = std::get_if<Refused>(&event)) {
        text += std::to_string(refused->id.value) + " refused";
      } else {
        const auto& settled = std::get<Settled>(event);
        constexpr std::array fates{" stored", " void", " unsure", " late", " dropped"};
        text += std::to_string(settled.id.value) + fates[static_cast<std::size_t>(settled.fate)];
        if (!settled.cause.empty()) text += " (" + settled.cause + ")";
      }
    }
    return text;
  }
  [[nodiscard]] std::string value() const { return seen.value ? seen.value->bytes : "-"; }

  Table table;
  std::map<std::string, Row> store;
  std::map<std::string, Obstacle> obstacles;
  Now now{Instant(1h), WallTime(1'000'000ms)};
  std::int64_t tenure = 7;
  Rng rng{9};
  Seen seen;
  std::map<std::uint64_t, Version> saw;  // by request
};

}  // namespace

TEST_CASE("versions count up, are unique, and can be printed and parsed") {
  Rng rng(1);
  const Version first = Version{}.next(rng), second = first.next(rng);
  CHECK(second.count() == 2);
  CHECK(to_string(Version{}) == "0");
  CHECK(to_string(second).starts_with("2-"));
  CHECK(parse_version(to_string(second)) == second);
  CHECK(Version{}.next(rng) != first);
  for (const auto* const text : {"", "1", "1-", "1-12345", "1-1234567", "0-123456", "-1-123456", "x-123456",
                                 "1-12345g", "99999999999999999999-123456"})
    CHECK_FALSE(parse_version(text));
}

TEST_CASE("the first request reads the row, the next ones have it from memory") {
  Node node;
  node.others_write("a");
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.value() == "a");
  CHECK(node.unchanged(1) == Answered::stored);
  CHECK(node.begin(2) == Begun::runs);
  CHECK(node.value() == "a");
  CHECK(node.unchanged(2) == Answered::stored);
  CHECK_FALSE(node.table.has_reads());
}

TEST_CASE("requests for one key take turns, and each sees the change of the previous one") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  REQUIRE(node.begin(2) == Begun::waits);
  REQUIRE(node.begin(3) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.value() == "-");
  CHECK(node.change(1, "a") == Answered::waits);
  CHECK(node.events() == "2 runs");
  CHECK(node.value() == "a");
  CHECK(node.change(2, "b") == Answered::waits);
  CHECK(node.events() == "3 runs");
  CHECK(node.value() == "b");
  // It has changed nothing, but it has seen what is not stored yet.
  CHECK(node.unchanged(3) == Answered::waits);
  const auto writes = node.take();
  REQUIRE(writes.size() == 1);
  node.write(writes);
  CHECK(node.events() == "1 stored, 2 stored, 3 stored");
  CHECK(node.store["k"].value->bytes == "b");
  CHECK(node.store["k"].version.count() == 2);
}

TEST_CASE("a change that conflicts with another member's is refused, with all changes built on it") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Answered::waits);
  const auto writes = node.take();
  REQUIRE(node.begin(2) == Begun::runs);
  REQUIRE(node.begin(3) == Begun::waits);
  node.others_write("theirs");
  node.write(writes);
  CHECK(node.events() == "1 void");
  CHECK(node.change(2, "b") == Answered::changed);  // was built on "a"
  CHECK(node.events() == "3 runs");
  CHECK(node.value() == "theirs");
  CHECK(node.change(3, "c") == Answered::waits);
  node.write(node.take());
  CHECK(node.events() == "3 stored");
  CHECK(node.store["k"].value->bytes == "c");
}

TEST_CASE("reads are served from memory while the store is unavailable, and other requests are refused") {
  Node node;
  node.others_write("a");
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.unchanged(1) == Answered::stored);

  constexpr Access reader{.id = {}, .reads_only = true, .tenure = 8}, writer{.id = {}, .tenure = 8};
  REQUIRE(node.begin(2, "k", writer) == Begun::waits);
  REQUIRE(node.begin(3, "k", reader) == Begun::waits);
  CHECK(node.take_reads().size() == 1);
  node.table.read_failed(node.now);
  CHECK(node.events() == "2 refused, 3 runs");
  CHECK(node.value() == "a");
  CHECK(node.seen.unchecked);
  CHECK(node.unchanged(3) == Answered::stored);
  CHECK(node.begin(4, "k", writer) == Begun::store_away);
  CHECK(node.begin(5, "other", reader) == Begun::store_away);
  node.table.reads_work();
  REQUIRE(node.begin(6, "k", writer) == Begun::waits);

  // A store that does not respond counts as unavailable, too.
  CHECK(node.take_reads().size() == 1);
  node.now.steady += 2s;
  CHECK(node.begin(7, "k", writer) == Begun::store_away);
  REQUIRE(node.begin(8, "k", reader) == Begun::waits);  // its turn comes after that of 6
  node.table.read_failed(node.now);
  CHECK(node.events() == "6 refused, 8 runs");
}

TEST_CASE("new requests for a key are refused at once while its change cannot be stored") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Answered::waits);
  CHECK(node.take().size() == 1);
  node.table.write_failed(node.now);
  CHECK(node.begin(2) == Begun::store_away);
  // It would see "a", and its answer would have to wait for the store.
  CHECK(node.begin(3, "k", {.id = {}, .reads_only = true}) == Begun::store_away);
  node.write(node.take());
  CHECK(node.events() == "1 stored");
  CHECK(node.begin(4) == Begun::runs);
}

TEST_CASE("the last changes of a former owner are read before requests run") {
  Node node;
  node.table.set_in_use_elsewhere({"k"}, true, node.now);
  REQUIRE(node.begin(1) == Begun::waits);
  CHECK(node.table.in_use([](auto) { return true; }).empty());
  node.read();
  CHECK(node.events().empty());
  node.others_write("theirs");
  node.table.set_in_use_elsewhere({}, true, node.now);
  CHECK(node.events().empty());
  CHECK(node.table.in_use([](auto) { return true; }).size() == 1);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.value() == "theirs");
}

TEST_CASE("a read that began before the former owner finished is not valid for later requests") {
  Node node;
  node.table.set_in_use_elsewhere({"k"}, true, node.now);
  REQUIRE(node.begin(1) == Begun::waits);
  const auto rows = node.take_reads();
  node.others_write("theirs");
  node.table.set_in_use_elsewhere({}, true, node.now);
  node.table.read(rows, node.now);
  CHECK(node.events().empty());
  CHECK(node.begin(2, "k", {.id = {}, .takes_turn = false}) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs, 2 runs");
  CHECK(node.value() == "theirs");
}

TEST_CASE("requests that take no turn do not count towards the queue limit") {
  Node node({.queue = 1});
  CHECK(node.begin(1, "k", {.id = {}, .takes_turn = false}) == Begun::waits);
  CHECK(node.begin(2) == Begun::waits);
  CHECK(node.begin(3) == Begun::queue_full);
}

TEST_CASE("a row that was read before a change was stored does not replace the change") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  REQUIRE(node.begin(2, "k", {.id = {}, .tenure = 8}) == Begun::waits);
  const auto rows = node.take_reads();
  CHECK(node.change(1, "a") == Answered::waits);
  node.write(node.take());
  CHECK(node.events() == "1 stored");
  node.table.read(rows, node.now);
  CHECK(node.events() == "2 runs");
  CHECK(node.value() == "a");
  CHECK(node.unchanged(2) == Answered::stored);
}

TEST_CASE(
    "a change that the store may have is not shown to a new owner's request, once another member has "
    "replaced it") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Answered::waits);
  const auto results = node.reach_store(node.take());
  node.others_write("theirs");
  REQUIRE(node.begin(2, "k", {.id = {}, .tenure = 8}) == Begun::waits);
  node.read();
  CHECK(node.events().empty());
  node.table.written(results, node.now);
  CHECK(node.events() == "1 stored, 2 runs");
  CHECK(node.value() == "theirs");
}

TEST_CASE("a response does not wait for a version that the store has forgotten") {
  Node node;
  node.others_write("a");
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  node.store.clear();
  REQUIRE(node.begin(2, "k", {.id = {}, .takes_turn = false, .tenure = 8}) == Begun::waits);
  node.read();
  CHECK(node.events() == "2 runs");
  CHECK(node.unchanged(1) == Answered::stored);
}

TEST_CASE("a change whose reply was lost is confirmed when the next write finds it in the store") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Answered::waits);
  CHECK(node.reach_store(node.take()).front().stored);
  node.table.write_failed(node.now);
  CHECK(node.events().empty());
  node.write(node.take());
  CHECK(node.events() == "1 stored");
  CHECK(node.table.unstored() == 0);
}

TEST_CASE("a response stops waiting for a failing store, and the change is still stored later") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Answered::waits);
  for (int i = 0; i < 11; ++i) {
    CHECK(node.events().empty());
    CHECK(node.take().size() == 1);
    node.table.write_failed(node.now);
    node.now.steady += 100ms;
  }
  CHECK(node.take().size() == 1);
  node.table.write_failed(node.now);
  CHECK(node.events() == "1 late");
  node.write(node.take());
  CHECK(node.events().empty());
  CHECK(node.store["k"].value->bytes == "a");
}

TEST_CASE("a call that outlasts its caller keeps the turn") {
  Node node;
  REQUIRE(node.begin(1, "k", {.ticket = 0xabc}) == Begun::waits);
  node.read();
  REQUIRE(node.events() == "1 runs");
  REQUIRE(node.begin(2, "k", {.ticket = GENERATE(0xabcU, 0xdefU), .callers = "0000000000000abc"}) ==
          Begun::runs);
  REQUIRE(node.begin(3) == Begun::waits);
  REQUIRE(node.unchanged(1) == Answered::stored);
  CHECK(node.events().empty());
  REQUIRE(node.unchanged(2) == Answered::stored);
  CHECK(node.events() == "3 runs");
}

TEST_CASE("a call that comes back to a key does not wait for the request that has made it") {
  Node node;
  REQUIRE(node.begin(1, "k", {.ticket = 0xabc}) == Begun::waits);
  node.read();
  REQUIRE(node.events() == "1 runs");
  CHECK(node.begin(2) == Begun::waits);
  CHECK(node.begin(3, "k", {.callers = "0000000000000abd"}) == Begun::waits);
  REQUIRE(node.begin(4, "k", {.callers = "0000000000000001 0000000000000abc"}) == Begun::runs);
  // A call of /v1/state has no ticket that a client could guess.
  REQUIRE(node.begin(5, "k", {.takes_turn = false}) == Begun::runs);
  CHECK(node.begin(6, "k", {.callers = "0000000000000000"}) == Begun::waits);
  CHECK(node.change(4, "by the call") == Answered::waits);
  CHECK(node.change(1, "by its caller") == Answered::changed);  // it has not seen that
  CHECK(node.events() == "2 runs");
}

TEST_CASE("an alarm is part of the row: a response sets it, and deleting the value clears it") {
  Node node;
  const auto change = [&](std::uint64_t id, Change with) {
    REQUIRE(node.begin(id) != Begun::store_away);
    if (node.table.has_reads()) {
      node.read();
      CHECK(node.events() == std::to_string(id) + " runs");
    }
    CHECK(node.table.answer("k", {id}, &with, node.now) == Answered::waits);
    node.write(node.take());
    CHECK(node.events() == std::to_string(id) + " stored");
    return node.store["k"];
  };
  const auto value = std::make_shared<const Value>(Value{"x"});
  const WallTime due = node.now.wall + 30s;
  Row row = change(1, {.value = {}, .alarm = due});
  CHECK((row.value == nullptr && row.alarm == due));
  CHECK(row.expires == node.now.wall);  // it can be forgotten once the alarm is over
  row = change(2, {.value = value});
  CHECK((row.value == value && row.alarm == due));
  row = change(3, {.value = {}, .alarm = due + 1s});
  CHECK((row.value == value && row.alarm == due + 1s && row.expires == WallTime{}));
  row = change(4, {.value = nullptr});
  CHECK((row.value == nullptr && row.alarm == WallTime{}));
  row = change(5, {.value = nullptr, .alarm = due});
  CHECK(row.alarm == due);
  CHECK(node.begin(6) == Begun::runs);
  CHECK(node.seen.alarm == due);
}

namespace {

// The key has no value. Its requests with an id are numbered from 1, and those that erase it from 100.
struct ErasingNode : Node {
  static KeptAnswerPtr answer_of(std::uint64_t name) {
    return std::make_shared<const KeptAnswer>(KeptAnswer{{name, 1}, "Alice"});
  }
  ErasingNode() {
    REQUIRE(begin(99, "k", {.takes_turn = false}) == Begun::waits);  // a long poll keeps the key in use
    read();
    (void)events();
  }
  Begun request(std::uint64_t id, std::uint64_t name) { return begin(id, "k", {.repeat = {name, 1}}); }
  void look_up(KeptAnswerPtr found) {
    REQUIRE(table.take_lookups(now.steady).size() == 1);
    table.looked_up(std::vector{std::move(found)}, now);
    (void)events();
  }
  void run_first(std::uint64_t id) {
    REQUIRE(request(id, id) == Begun::waits);
    look_up(nullptr);
  }
  void respond(std::uint64_t id) {
    const Change change{.answer = answer_of(id)};
    REQUIRE(table.answer("k", {id}, &change, now) == Answered::waits);
  }
  void erase(std::uint64_t id = 100) {
    REQUIRE(begin(id, "k", {.takes_turn = false}) == Begun::runs);
    const Change change{.value = ValuePtr(), .erases = true};
    REQUIRE(table.answer("k", {id}, &change, now) == Answered::waits);
  }
};

}  // namespace

TEST_CASE("erasure covers unstored responses and those of running requests, but no later ones") {
  ErasingNode node;
  node.run_first(1);
  node.respond(1);
  node.run_first(2);
  node.erase();
  node.respond(2);
  node.run_first(3);
  node.respond(3);
  (void)node.take();
  node.table.write_failed(node.now);
  auto writes = node.take();
  CHECK(writes.at(0).erases);
  REQUIRE(writes[0].answers.size() == 3);
  CHECK(writes[0].answers[0]->response == erased_response);
  CHECK(writes[0].answers[1]->response == erased_response);
  CHECK(writes[0].answers[2]->response == "Alice");
  node.write(writes);
  node.run_first(4);
  node.respond(4);
  CHECK_FALSE(node.take().at(0).erases);
}

TEST_CASE("a repeat does not get a response that was read before an erasure was stored") {
  ErasingNode node;
  REQUIRE(node.request(1, 7) == Begun::waits);
  SECTION("the repeat already has the response") {
    node.look_up(node.answer_of(7));
    node.erase();
    CHECK(node.unchanged(1) == Answered::changed);
  }
  SECTION("the erasure is not stored yet") {
    node.erase();
    node.look_up(node.answer_of(7));
    CHECK(node.seen.answer->response == erased_response);
  }
  SECTION("the erasure overtakes the lookup") {
    REQUIRE(node.table.take_lookups(node.now.steady).size() == 1);
    node.erase();
    node.write(node.take());
    node.table.looked_up(std::vector{node.answer_of(7)}, node.now);
    CHECK(node.events() == "100 stored, 1 runs");
    CHECK(node.seen.answer->response == erased_response);
    REQUIRE(node.request(2, 8) == Begun::waits);
    node.look_up(node.answer_of(8));
    CHECK(node.seen.answer->response == "Alice");
  }
}

TEST_CASE("responses in memory are dropped after a change by another member, which may be an erasure") {
  ErasingNode node;
  node.run_first(1);
  REQUIRE(node.request(2, 2) == Begun::waits);
  REQUIRE(node.table.take_lookups(node.now.steady).size() == 1);  // response 1 is kept for this lookup
  node.respond(1);
  node.write(node.take());
  node.table.looked_up(std::vector<KeptAnswerPtr>{nullptr}, node.now);
  node.others_write("");
  ++node.tenure;
  REQUIRE(node.request(3, 1) == Begun::waits);
  (void)node.events();
  node.read();
  CHECK(node.events().empty());
  node.look_up(erased(*node.answer_of(1)));
  CHECK(node.seen.answer->response == erased_response);
}

TEST_CASE("an erasure that the store has refused leaves the stored responses unchanged") {
  ErasingNode node;
  node.erase();
  node.others_write("a");
  node.write(node.take());
  CHECK(node.events() == "100 void");
  REQUIRE(node.request(1, 7) == Begun::waits);
  node.read();
  node.look_up(node.answer_of(7));
  CHECK(node.seen.answer->response == "Alice");
}

TEST_CASE("a repeated request gets the first response, from memory or from the store") {
  Node node;
  const Access named{.repeat = {1, 2}};
  const auto answer = std::make_shared<const KeptAnswer>(KeptAnswer{{1, 2}, "done"});
  const auto look_up = [&](KeptAnswerPtr found) {
    REQUIRE(node.table.take_lookups(node.now.steady) == std::vector<RepeatId>{{1, 2}});
    node.table.looked_up(std::vector{std::move(found)}, node.now);
  };
  REQUIRE(node.begin(1, "k", named) == Begun::waits);
  CHECK_FALSE(node.table.has_lookups());  // the row comes first
  node.read();
  REQUIRE(node.begin(2, "k", named) == Begun::waits);
  REQUIRE(node.table.take_lookups(node.now.steady) == std::vector<RepeatId>{{1, 2}, {1, 2}});
  node.table.looked_up(std::vector<KeptAnswerPtr>{nullptr, nullptr}, node.now);
  CHECK(node.events() == "1 runs");
  CHECK_FALSE(node.seen.answer);
  const Change change{.answer = answer};
  CHECK(node.table.answer("k", {1}, &change, node.now) == Answered::waits);
  CHECK(node.events() == "2 runs");
  CHECK(node.seen.answer == answer);
  CHECK(node.unchanged(2) == Answered::waits);  // no client gets it before it is stored
  const auto writes = node.take();
  CHECK(writes.at(0).answers == std::vector{answer});
  node.write(writes);
  CHECK(node.events() == "1 stored, 2 stored");

  REQUIRE(node.begin(3, "k", named) == Begun::waits);
  look_up(answer);
  CHECK(node.events() == "3 runs");
  CHECK(node.seen.answer == answer);
  CHECK(node.unchanged(3) == Answered::stored);
}

TEST_CASE("a stored response is looked up again after another member has changed the key") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  REQUIRE(node.begin(2, "k", {.repeat = {1, 2}}) == Begun::waits);
  (void)node.table.take_lookups(node.now.steady);
  node.table.looked_up(std::vector<KeptAnswerPtr>{nullptr}, node.now);
  CHECK(node.events() == "1 runs");  // the other one waits for its turn
  node.others_write("theirs");
  CHECK(node.change(1, "mine") == Answered::waits);
  CHECK(node.events() == "2 runs");
  node.write(node.take());
  CHECK(node.events() == "1 void");
  CHECK(node.unchanged(2) == Answered::changed);

  REQUIRE(node.begin(3) == Begun::waits);
  REQUIRE(node.begin(4, "k", {.repeat = {1, 2}}) == Begun::waits);
  node.read();
  (void)node.table.take_lookups(node.now.steady);
  node.table.looked_up(std::vector<KeptAnswerPtr>{nullptr}, node.now);
  node.others_write("more");
  node.tenure = 8;  // so the next request reads the row anew
  REQUIRE(node.begin(5) == Begun::waits);
  node.read();
  CHECK(node.table.take_lookups(node.now.steady) == std::vector<RepeatId>{{1, 2}});
}

TEST_CASE("a response without a change is stored beside this member's changes, and conflicts with none") {
  Node node({.concurrency = 0});
  const auto keep = [&](std::uint64_t id) {
    const Change change{.answer = std::make_shared<const KeptAnswer>(KeptAnswer{{1, id}, "done"})};
    return node.table.answer("k", {id}, &change, node.now);
  };
  for (const std::uint64_t id : {1U, 2U, 3U})
    REQUIRE(node.begin(id, "k", {.repeat = {1, id}}) == Begun::waits);
  for (const std::uint64_t id : {4U, 5U}) REQUIRE(node.begin(id) == Begun::waits);
  node.read();
  node.table.looked_up(std::vector<KeptAnswerPtr>(node.table.take_lookups(node.now.steady).size()), node.now);
  REQUIRE(node.events() == "4 runs, 5 runs, 1 runs, 2 runs, 3 runs");
  CHECK(keep(1) == Answered::waits);
  CHECK(node.change(4, "a") == Answered::waits);
  CHECK(node.change(5, "b") == Answered::changed);
  CHECK(keep(2) == Answered::waits);
  node.write(node.take());
  CHECK(node.events() == "1 stored, 4 stored, 2 stored");

  node.others_write("theirs");  // perhaps with the response to the same request
  node.tenure = 8;
  REQUIRE(node.begin(6) == Begun::waits);
  node.read();
  CHECK(keep(3) == Answered::changed);
}

TEST_CASE("requests that need a stored response are refused at once while lookups fail") {
  Node node;
  REQUIRE(node.begin(1, "k", {.repeat = {1, 1}}) == Begun::waits);
  node.read();
  REQUIRE(node.table.take_lookups(node.now.steady).size() == 1);
  SECTION("the store fails") {
    node.table.lookups_failed(node.now);
    CHECK(node.events() == "1 refused");
  }
  SECTION("the store is silent") {
    node.now.steady += 2s;
    node.table.end("k", {1}, node.now);
  }
  CHECK(node.begin(2, "k", {.repeat = {1, 2}}) == Begun::store_away);
  CHECK(node.begin(3, "k", {.reads_only = true}) == Begun::runs);
}

TEST_CASE(
    "a rejected change is dropped with what was built on it, and its key goes on from the stored value") {
  Node node;
  node.others_write("good");
  node.put(1, "k", "bad");
  node.put(2, "other", "a");
  REQUIRE(node.begin(3) == Begun::runs);
  REQUIRE(node.unchanged(3) == Answered::waits);
  REQUIRE(node.begin(4) == Begun::runs);
  node.obstacles["k"] = Obstacle::rejected;
  node.write(node.take());
  CHECK(node.events() == "1 dropped (why), 3 dropped (why), 2 stored");
  CHECK(node.change(4, "built on bad") == Answered::changed);
  CHECK(node.table.unstored() == 0);
  CHECK_FALSE(node.table.cannot_write(node.now.steady));
  node.obstacles.clear();
  node.put(5, "k", "better");
  CHECK(node.value() == "good");
  node.write(node.take());
  CHECK(node.events() == "5 stored");
}

TEST_CASE("a locked row is tried again apart from the others, and is stored when the lock ends") {
  Node node;
  node.obstacles["k"] = Obstacle::locked;
  node.put(1, "k", "a");
  node.write(node.take());
  CHECK(node.events().empty());
  CHECK_FALSE(node.table.has_writes());
  CHECK(node.table.unstored() == 1);
  node.put(2, "other", "a");
  node.retry();
  CHECK(node.events().empty());
  const auto others = node.take();
  CHECK(others.size() == 1);
  node.write(others);
  CHECK(node.events() == "2 stored");
  node.obstacles.clear();
  node.retry();
  CHECK(node.events() == "1 stored");
  CHECK(node.table.retry_at() == never);
}

TEST_CASE("a change of a row that stays locked is dropped") {
  Node node;
  node.obstacles["k"] = Obstacle::locked;
  node.put(1, "k", "a");
  node.write(node.take());
  for (int i = 0; i < 10; ++i) node.retry();
  CHECK(node.events().empty());
  node.retry();
  CHECK(node.events() == "1 dropped (why)");
  CHECK(node.table.unstored() == 0);
  node.put(2, "k", "b");
  CHECK(node.value() == "-");
  node.write(node.take());
  CHECK(node.events().empty());  // the new change has its own timeout
}

TEST_CASE("a change whose reply was lost outlasts a lock, and only its key is refused meanwhile") {
  Node node;
  node.put(1, "k", "a");
  CHECK(node.take().size() == 1);
  node.table.write_failed(node.now);
  node.obstacles["k"] = Obstacle::locked;
  node.write(node.take());
  for (int i = 0; i < 20; ++i) node.retry();
  CHECK(node.events() == "1 late (why)");
  CHECK(node.begin(2) == Begun::store_away);
  CHECK(node.table.lock_cause("k") == "why");
  node.put(3, "other", "a");
  node.write(node.take());
  CHECK(node.events() == "3 stored");
  node.obstacles.clear();
  node.retry();
  CHECK(node.store["k"].value->bytes == "a");
  CHECK(node.table.lock_cause("k").empty());
  CHECK(node.begin(4) == Begun::runs);
}

TEST_CASE("a failure of the store is not blamed on an earlier lock") {
  Node node;
  node.obstacles["k"] = Obstacle::locked;
  node.put(1, "k", "a");
  node.write(node.take());
  REQUIRE(node.table.lock_cause("k") == "why");
  node.now.steady = node.table.retry_at();
  REQUIRE(node.take().size() == 1);
  node.table.write_failed(node.now);
  CHECK(node.begin(2) == Begun::store_away);
  CHECK(node.table.lock_cause("k").empty());
}

TEST_CASE("a rejection after a lost reply does not report the change as dropped") {
  const bool has_arrived = GENERATE(false, true);
  Node node;
  node.put(1, "k", "a");
  const auto lost = node.take();
  if (has_arrived) node.reach_store(lost);
  node.table.write_failed(node.now);
  node.obstacles["k"] = Obstacle::rejected;
  node.write(node.take());
  CHECK(node.events() == (has_arrived ? "1 stored" : "1 late (why)"));
  CHECK(node.table.unstored() == 0);
}

TEST_CASE("a batch is limited in bytes, responses included, and takes the oldest changes") {
  Node node({.batch_bytes = 10'000});
  node.put(1, "d", std::string(20'000, 'x'));
  node.put(2, "c", std::string(4000, 'x'));
  node.put(3, "b", std::string(4000, 'x'));
  node.put(4, "a", "x");
  REQUIRE(node.begin(5, "a") == Begun::runs);
  const Change answer{.answer =
                          std::make_shared<const KeptAnswer>(KeptAnswer{{1, 1}, std::string(4000, 'x')})};
  REQUIRE(node.table.answer("a", {5}, &answer, node.now) == Answered::waits);
  for (const std::string stored : {"1 stored", "3 stored, 2 stored", "4 stored, 5 stored"}) {
    node.write(node.take());
    CHECK(node.events() == stored);
  }
}

TEST_CASE("a response behind a full batch stops waiting for a failing store") {
  Node node({.batch_bytes = 1});
  node.put(1, "a", "x");
  node.put(2, "b", "x");
  CHECK(node.take().size() == 1);
  node.now.steady += 3s;
  node.table.write_failed(node.now);
  CHECK(node.events() == "2 late, 1 late");
}

}  // namespace ringside::table_test

// keys::Table without I/O: turns, changes that are not stored yet, refused changes, an unavailable store, scans.
#include "daemon/keys/table.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "tests/unit/keys/table_node.hpp"

namespace ringside::table_test {

using namespace table_node;

TEST_CASE("versions count up, are unique, and can be printed") {
  Rng rng(1);
  const Version first = Version{}.next(rng), second = first.next(rng);
  CHECK(second.count() == 2);
  CHECK(to_string(Version{}) == "0");
  CHECK(to_string(second).starts_with("2-"));
  CHECK(Version{}.next(rng) != first);
}

TEST_CASE("the first request reads the row, the next ones have it from memory") {
  Node node;
  node.others_write("a");
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.value() == "a");
  CHECK(node.unchanged(1) == Committed::stored);
  CHECK(node.begin(2) == Begun::runs);
  CHECK(node.value() == "a");
  CHECK(node.unchanged(2) == Committed::stored);
  CHECK(node.table.servers_with_reads() == 0);
}

TEST_CASE("requests for one key take turns, and each sees the change of the previous one") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  REQUIRE(node.begin(2) == Begun::waits);
  REQUIRE(node.begin(3) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.value() == "-");
  CHECK(node.change(1, "a") == Committed::waits);
  CHECK(node.events() == "2 runs");
  CHECK(node.value() == "a");
  CHECK(node.change(2, "b") == Committed::waits);
  CHECK(node.events() == "3 runs");
  CHECK(node.value() == "b");
  // It has changed nothing, but it has seen what is not stored yet.
  CHECK(node.unchanged(3) == Committed::waits);
  const auto writes = node.take();
  REQUIRE(writes.size() == 1);
  node.write(writes);
  CHECK(node.events() == "1 stored, 2 stored, 3 stored");
  CHECK(node.store["k"].value->bytes() == "b");
  CHECK(node.store["k"].version.count() == 2);
}

TEST_CASE("a change that conflicts with another member's is refused, with all changes built on it") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Committed::waits);
  const auto writes = node.take();
  REQUIRE(node.begin(2) == Begun::runs);
  REQUIRE(node.begin(3) == Begun::waits);
  node.others_write("theirs");
  node.write(writes);
  CHECK(node.events() == "1 void");
  CHECK(node.change(2, "b") == Committed::changed);  // was built on "a"
  CHECK(node.events() == "3 runs");
  CHECK(node.value() == "theirs");
  CHECK(node.change(3, "c") == Committed::waits);
  node.write(node.take());
  CHECK(node.events() == "3 stored");
  CHECK(node.store["k"].value->bytes() == "c");
}

TEST_CASE("reads are served from memory while the store is unavailable, and other requests are refused") {
  Node node;
  node.others_write("a");
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.unchanged(1) == Committed::stored);

  const Access reader{.id = {}, .reads_only = true, .ownership = 8}, writer{.id = {}, .ownership = 8};
  REQUIRE(node.begin(2, "k", writer) == Begun::waits);
  REQUIRE(node.begin(3, "k", reader) == Begun::waits);
  CHECK(node.take_reads().size() == 1);
  node.status.servers[0].is_down = true;
  node.table.reads_failed(node.now);
  CHECK(node.events() == "2 refused, 3 runs");
  CHECK(node.value() == "a");
  CHECK(node.snapshot.unchecked);
  CHECK(node.unchanged(3) == Committed::stored);
  CHECK(node.begin(4, "k", writer) == Begun::store_unavailable);
  CHECK(node.begin(5, "other", reader) == Begun::store_unavailable);
  node.status.servers[0].read_failed = false;
  REQUIRE(node.begin(6, "k", writer) == Begun::waits);

  // A store that does not respond counts as unavailable, too.
  CHECK(node.take_reads().size() == 1);
  node.now.steady += 2s;
  CHECK(node.begin(7, "k", writer) == Begun::store_unavailable);
  REQUIRE(node.begin(8, "k", reader) == Begun::waits);  // its turn comes after that of 6
  node.table.reads_failed(node.now);
  CHECK(node.events() == "6 refused, 8 runs");
}

TEST_CASE("new requests for a key are refused at once while its change cannot be stored") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Committed::waits);
  CHECK(node.take().size() == 1);
  node.table.write_failed(node.now);
  CHECK(node.begin(2) == Begun::store_unavailable);
  // It would see "a", and its answer would have to wait for the store.
  CHECK(node.begin(3, "k", {.id = {}, .reads_only = true}) == Begun::store_unavailable);
  node.write(node.take());
  CHECK(node.events() == "1 stored");
  CHECK(node.begin(4) == Begun::runs);
}

TEST_CASE("the last changes of a former owner are read before requests run") {
  Node node;
  node.table.await_release("k", "former");
  REQUIRE(node.begin(1) == Begun::waits);
  CHECK(node.in_use().empty());
  node.read();
  CHECK(node.events().empty());
  node.others_write("theirs");
  node.table.take_over({"k"}, node.now);
  CHECK(node.events().empty());
  CHECK(node.in_use().size() == 1);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.value() == "theirs");
}

TEST_CASE("a read that began before the former owner finished is not valid for later requests") {
  Node node;
  node.table.await_release("k", "former");
  REQUIRE(node.begin(1) == Begun::waits);
  const auto rows = node.take_reads();
  node.others_write("theirs");
  node.table.take_over({"k"}, node.now);
  node.table.read(rows, node.now);
  CHECK(node.events().empty());
  CHECK(node.begin(2, "k", {.id = {}, .takes_turn = false}) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs, 2 runs");
  CHECK(node.value() == "theirs");
}

TEST_CASE("a new owner waits for a read that has the turn, but not for a long poll") {
  const bool takes_turn = GENERATE(false, true);
  Node node;
  REQUIRE(node.begin(1, "k", {.takes_turn = takes_turn, .reads_only = true}) == Begun::waits);
  node.read();
  REQUIRE(node.events() == "1 runs");
  CHECK(node.in_use().size() == (takes_turn ? 1 : 0));
}

TEST_CASE("a failed read also refuses the requests that are queued behind its batch") {
  Node node;
  REQUIRE(node.begin(1, "a", {.repeat = {1, 1}}) == Begun::waits);
  node.read();
  REQUIRE(node.begin(2, "b") == Begun::waits);
  REQUIRE(node.take_reads().size() == 1);
  REQUIRE(node.begin(3, "c") == Begun::waits);
  node.table.reads_failed(node.now);
  CHECK(node.events() == "2 refused, 1 refused, 3 refused");
  CHECK(node.table.size(Table::List::in_use) == 0);
}

TEST_CASE("requests that take no turn do not count towards the queue limit") {
  Node node({.queue = 1});
  CHECK(node.begin(1, "k", {.id = {}, .takes_turn = false}) == Begun::waits);
  CHECK(node.begin(2) == Begun::waits);
  CHECK(node.begin(3) == Begun::queue_full);
}

TEST_CASE("each kind of traffic has its own places in the queue") {
  Node node({.queue = 1});
  std::uint64_t id = 0;
  for (const Traffic traffic : {Traffic::delivery, Traffic::event}) {
    for (int count = 0; count < 1024; ++count)
      REQUIRE(node.begin(++id, "k", {.traffic = traffic}) == Begun::waits);
    CHECK(node.begin(++id, "k", {.traffic = traffic}) == Begun::queue_full);
  }
  CHECK(node.begin(++id) == Begun::waits);
  CHECK(node.begin(++id) == Begun::queue_full);
}

TEST_CASE("a row that was read before a change was stored does not replace the change") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  REQUIRE(node.begin(2, "k", {.id = {}, .ownership = 8}) == Begun::waits);
  const auto rows = node.take_reads();
  CHECK(node.change(1, "a") == Committed::waits);
  node.write(node.take());
  CHECK(node.events() == "1 stored");
  node.table.read(rows, node.now);
  CHECK(node.events() == "2 runs");
  CHECK(node.value() == "a");
  CHECK(node.unchanged(2) == Committed::stored);
}

TEST_CASE(
    "a change that the store may have is not shown to a new owner's request, once another member has "
    "replaced it") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Committed::waits);
  const auto results = node.reach_store(node.take());
  node.others_write("theirs");
  REQUIRE(node.begin(2, "k", {.id = {}, .ownership = 8}) == Begun::waits);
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
  REQUIRE(node.begin(2, "k", {.id = {}, .takes_turn = false, .ownership = 8}) == Begun::waits);
  node.read();
  CHECK(node.events() == "2 runs");
  CHECK(node.unchanged(1) == Committed::stored);
}

TEST_CASE("a held response that saw a version that the store has lost is released by the next write") {
  Node node;
  for (int i = 0; i < 5; ++i) node.others_write("old");
  const Row backup = node.store["k"];
  for (int i = 0; i < 5; ++i) node.others_write("lost");
  REQUIRE(node.begin(1, "k", {.id = {}, .takes_turn = false, .reads_only = true}) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  node.store["k"] = backup;
  REQUIRE(node.begin(2, "k", {.id = {}, .ownership = 8}) == Begun::waits);
  node.read();
  CHECK(node.events() == "2 runs");
  CHECK(node.value() == "old");
  CHECK(node.change(2, "new") == Committed::waits);
  REQUIRE(node.unchanged(1) == Committed::waits);  // it saw version 10
  node.write(node.take());
  CHECK(node.store["k"].version.count() == 6);
  CHECK(node.events() == "2 stored, 1 stored");
}

TEST_CASE("a change whose reply was lost is confirmed when the next write finds it in the store") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Committed::waits);
  CHECK(node.reach_store(node.take()).front().stored);
  node.table.write_failed(node.now);
  CHECK(node.events().empty());
  node.write(node.take());
  CHECK(node.events() == "1 stored");
  CHECK(node.table.counts().unstored == 0);
}

TEST_CASE("a response stops waiting for a failing store, and the change is still stored later") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  CHECK(node.change(1, "a") == Committed::waits);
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
  CHECK(node.store["k"].value->bytes() == "a");
}

TEST_CASE("a call that outlasts its caller keeps the turn") {
  Node node;
  REQUIRE(node.begin(1, "k", {.transaction_id = 0xabc}) == Begun::waits);
  node.read();
  REQUIRE(node.events() == "1 runs");
  REQUIRE(node.begin(2, "k", {.transaction_id = GENERATE(0xabcU, 0xdefU), .callers = "0000000000000abc"}) ==
          Begun::runs);
  REQUIRE(node.begin(3) == Begun::waits);
  REQUIRE(node.unchanged(1) == Committed::stored);
  CHECK(node.events().empty());
  REQUIRE(node.unchanged(2) == Committed::stored);
  CHECK(node.events() == "3 runs");
}

TEST_CASE("a call that comes back to a key does not wait for the request that has made it") {
  Node node;
  REQUIRE(node.begin(1, "k", {.transaction_id = 0xabc}) == Begun::waits);
  node.read();
  REQUIRE(node.events() == "1 runs");
  CHECK(node.begin(2) == Begun::waits);
  CHECK(node.begin(3, "k", {.callers = "0000000000000abd"}) == Begun::waits);
  REQUIRE(node.begin(4, "k", {.callers = "0000000000000001 0000000000000abc"}) == Begun::runs);
  // A call of /v1/state has no ticket that a client could guess.
  REQUIRE(node.begin(5, "k", {.takes_turn = false}) == Begun::runs);
  CHECK(node.begin(6, "k", {.callers = "0000000000000000"}) == Begun::waits);
  CHECK(node.change(4, "by the call") == Committed::waits);
  CHECK(node.change(1, "by its caller") == Committed::changed);  // it has not seen that
  CHECK(node.events() == "2 runs");
}

TEST_CASE("an alarm is part of the row: a response sets it, and deleting the value clears it") {
  Node node;
  const auto change = [&](std::uint64_t id, Change with) {
    REQUIRE(node.begin(id) != Begun::store_unavailable);
    if (node.table.servers_with_reads() != 0) {
      node.read();
      CHECK(node.events() == std::to_string(id) + " runs");
    }
    CHECK(node.table.commit("k", {id}, &with, node.now) == Committed::waits);
    node.write(node.take());
    CHECK(node.events() == std::to_string(id) + " stored");
    return node.store["k"];
  };
  const auto value = Value::make("x");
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
  CHECK(node.snapshot.alarm == due);
}

TEST_CASE("a scan in parts visits each record that remains in the list") {
  constexpr auto list = Table::List::in_use;
  Node node({.stored = false});
  std::uint64_t id = 0;
  for (const auto* key : {"a", "b", "c", "d", "e"}) REQUIRE(node.begin(++id, key) == Begun::runs);
  REQUIRE(node.table.size(list) == 5);
  CHECK(node.scan(Table::List::resident, 5).empty());
  CHECK(node.scan(list, 2) == "ab");
  SECTION("a record is added") {
    REQUIRE(node.begin(6, "f") == Begun::runs);
    CHECK(node.scan(list, 3) == "cde");
  }
  SECTION("a visited record is removed") {
    node.table.end("a", {1}, node.now);
    CHECK(node.scan(list, 3) == "cde");
  }
  SECTION("the next record is removed") {
    node.table.end("c", {3}, node.now);
    CHECK(node.scan(list, 3) == "dea");
  }
}

TEST_CASE("a scan may remove the record that it visits") {
  Node node;
  for (const auto* key : {"a", "b", "c"})
    node.table.attach(node.table.record(key), std::make_unique<IdleAttachment>());
  CHECK(node.table.size(Table::List::in_use) == 0);
  std::string visited;
  node.table.scan(Table::List::resident, 4, [&](Key& key) {
    visited += key.name;
    node.table.detach(key, *key.attached<IdleAttachment>());
  });
  CHECK(visited == "abc");
  CHECK(node.table.size(Table::List::resident) == 0);
  CHECK(node.table.find("b") == nullptr);
}

TEST_CASE("served keys are listed from the most recent, and an incomplete list says so") {
  using Names = std::vector<std::string>;
  Node node({.stored = GENERATE(false, true), .memory = 2000});
  for (const auto* key : {"a", "b", "c", "a"}) node.table.note_served(key);
  REQUIRE(node.begin(1, "only forwarded") != Begun::store_unavailable);
  Names names;
  SECTION("all fit") {
    CHECK(node.table.list_served(names, 3));  // other keys take none of these bytes
    CHECK(names == Names{"a", "c", "b"});
  }
  SECTION("a key that is in use comes first") {
    REQUIRE(node.begin(2, "b") != Begun::store_unavailable);
    CHECK(node.table.list_served(names, 100));
    CHECK(names == Names{"b", "a", "c"});
  }
  SECTION("the list is too long") {
    node.table.note_served(std::string(50, 'x'));
    node.table.note_served("d");
    CHECK_FALSE(node.table.list_served(names, 40));
    CHECK(names == Names{"d"});
  }
  SECTION("some have been evicted") {
    for (int i = 0; i < 10; ++i) node.table.note_served(std::to_string(i));
    CHECK_FALSE(node.table.list_served(names, 100));
    CHECK(names.at(0) == "9");
    CHECK(std::ranges::count(names, "b") == 0);
  }
}

}  // namespace ringside::table_test

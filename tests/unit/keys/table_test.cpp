// keys::Table without I/O: turns, changes that are not stored yet, refused changes, an unavailable store.
#include "daemon/keys/table.hpp"

#include <algorithm>
#include <catch2/catch.hpp>
#include <map>
#include <optional>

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

  constexpr Access reader{.id = {}, .reads_only = true, .tenure = 8}, writer{.id = {}, .tenure = 8};
  REQUIRE(node.begin(2, "k", writer) == Begun::waits);
  REQUIRE(node.begin(3, "k", reader) == Begun::waits);
  CHECK(node.take_reads().size() == 1);
  node.status.servers[0].is_down = true;
  node.table.reads_failed(node.now);
  CHECK(node.events() == "2 refused, 3 runs");
  CHECK(node.value() == "a");
  CHECK(node.seen.unchecked);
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

TEST_CASE("a row that was read before a change was stored does not replace the change") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  CHECK(node.events() == "1 runs");
  REQUIRE(node.begin(2, "k", {.id = {}, .tenure = 8}) == Begun::waits);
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
  CHECK(node.unchanged(1) == Committed::stored);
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
  REQUIRE(node.begin(1, "k", {.ticket = 0xabc}) == Begun::waits);
  node.read();
  REQUIRE(node.events() == "1 runs");
  REQUIRE(node.begin(2, "k", {.ticket = GENERATE(0xabcU, 0xdefU), .callers = "0000000000000abc"}) ==
          Begun::runs);
  REQUIRE(node.begin(3) == Begun::waits);
  REQUIRE(node.unchanged(1) == Committed::stored);
  CHECK(node.events().empty());
  REQUIRE(node.unchanged(2) == Committed::stored);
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
  CHECK(node.seen.alarm == due);
}

namespace {

// The key has no value. Its requests with an id are numbered from 1, and those that erase it from 100.
struct ErasingNode : Node {
  static StoredResponsePtr answer_of(std::uint64_t name) {
    return std::make_shared<const StoredResponse>(StoredResponse{{name, 1}, "Alice"});
  }
  ErasingNode() {
    REQUIRE(begin(99, "k", {.takes_turn = false}) == Begun::waits);  // a long poll keeps the key in use
    read();
    (void)events();
  }
  Begun request(std::uint64_t id, std::uint64_t name) { return begin(id, "k", {.repeat = {name, 1}}); }
  void look_up(StoredResponsePtr found) {
    REQUIRE(take_lookups().size() == 1);
    table.looked_up(std::vector{std::move(found)}, now);
    (void)events();
  }
  void run_first(std::uint64_t id) {
    REQUIRE(request(id, id) == Begun::waits);
    look_up(nullptr);
  }
  void respond(std::uint64_t id) {
    const Change change{.response = answer_of(id)};
    REQUIRE(table.commit("k", {id}, &change, now) == Committed::waits);
  }
  void erase(std::uint64_t id = 100) {
    REQUIRE(begin(id, "k", {.takes_turn = false}) == Begun::runs);
    const Change change{.value = ValuePtr(), .erases = true};
    REQUIRE(table.commit("k", {id}, &change, now) == Committed::waits);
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
    CHECK(node.unchanged(1) == Committed::changed);
  }
  SECTION("the erasure is not stored yet") {
    node.erase();
    node.look_up(node.answer_of(7));
    CHECK(node.seen.response->response == erased_response);
  }
  SECTION("the erasure overtakes the lookup") {
    REQUIRE(node.take_lookups().size() == 1);
    node.erase();
    node.write(node.take());
    node.table.looked_up(std::vector{node.answer_of(7)}, node.now);
    CHECK(node.events() == "100 stored, 1 runs");
    CHECK(node.seen.response->response == erased_response);
    REQUIRE(node.request(2, 8) == Begun::waits);
    node.look_up(node.answer_of(8));
    CHECK(node.seen.response->response == "Alice");
  }
}

TEST_CASE("responses in memory are dropped after a change by another member, which may be an erasure") {
  ErasingNode node;
  node.run_first(1);
  REQUIRE(node.request(2, 2) == Begun::waits);
  REQUIRE(node.take_lookups().size() == 1);  // response 1 is kept for this lookup
  node.respond(1);
  node.write(node.take());
  node.table.looked_up(std::vector<StoredResponsePtr>{nullptr}, node.now);
  node.others_write("");
  ++node.tenure;
  REQUIRE(node.request(3, 1) == Begun::waits);
  (void)node.events();
  node.read();
  CHECK(node.events().empty());
  node.look_up(erased(*node.answer_of(1)));
  CHECK(node.seen.response->response == erased_response);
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
  CHECK(node.seen.response->response == "Alice");
}

TEST_CASE("a repeated request gets the first response, from memory or from the store") {
  Node node;
  const Access named{.repeat = {1, 2}};
  const auto answer = std::make_shared<const StoredResponse>(StoredResponse{{1, 2}, "done"});
  const auto look_up = [&](StoredResponsePtr found) {
    REQUIRE(node.take_lookups() == std::vector<RepeatId>{{1, 2}});
    node.table.looked_up(std::vector{std::move(found)}, node.now);
  };
  REQUIRE(node.begin(1, "k", named) == Begun::waits);
  CHECK(node.take_lookups().empty());  // the row comes first
  node.read();
  REQUIRE(node.begin(2, "k", named) == Begun::waits);
  REQUIRE(node.take_lookups() == std::vector<RepeatId>{{1, 2}, {1, 2}});
  node.table.looked_up(std::vector<StoredResponsePtr>{nullptr, nullptr}, node.now);
  CHECK(node.events() == "1 runs");
  CHECK_FALSE(node.seen.response);
  const Change change{.response = answer};
  CHECK(node.table.commit("k", {1}, &change, node.now) == Committed::waits);
  CHECK(node.events() == "2 runs");
  CHECK(node.seen.response == answer);
  CHECK(node.unchanged(2) == Committed::waits);  // no client gets it before it is stored
  const auto writes = node.take();
  CHECK(writes.at(0).answers == std::vector{answer});
  node.write(writes);
  CHECK(node.events() == "1 stored, 2 stored");

  REQUIRE(node.begin(3, "k", named) == Begun::waits);
  look_up(answer);
  CHECK(node.events() == "3 runs");
  CHECK(node.seen.response == answer);
  CHECK(node.unchanged(3) == Committed::stored);
}

TEST_CASE("a stored response is looked up again after another member has changed the key") {
  Node node;
  REQUIRE(node.begin(1) == Begun::waits);
  node.read();
  REQUIRE(node.begin(2, "k", {.repeat = {1, 2}}) == Begun::waits);
  (void)node.take_lookups();
  node.table.looked_up(std::vector<StoredResponsePtr>{nullptr}, node.now);
  CHECK(node.events() == "1 runs");  // the other one waits for its turn
  node.others_write("theirs");
  CHECK(node.change(1, "mine") == Committed::waits);
  CHECK(node.events() == "2 runs");
  node.write(node.take());
  CHECK(node.events() == "1 void");
  CHECK(node.unchanged(2) == Committed::changed);

  REQUIRE(node.begin(3) == Begun::waits);
  REQUIRE(node.begin(4, "k", {.repeat = {1, 2}}) == Begun::waits);
  node.read();
  (void)node.take_lookups();
  node.table.looked_up(std::vector<StoredResponsePtr>{nullptr}, node.now);
  node.others_write("more");
  node.tenure = 8;  // so the next request reads the row anew
  REQUIRE(node.begin(5) == Begun::waits);
  node.read();
  CHECK(node.take_lookups() == std::vector<RepeatId>{{1, 2}});
}

TEST_CASE("a response without a change is stored beside this member's changes, and conflicts with none") {
  Node node({.concurrency = 0});
  const auto keep = [&](std::uint64_t id) {
    const Change change{.response = std::make_shared<const StoredResponse>(StoredResponse{{1, id}, "done"})};
    return node.table.commit("k", {id}, &change, node.now);
  };
  for (const std::uint64_t id : {1U, 2U, 3U})
    REQUIRE(node.begin(id, "k", {.repeat = {1, id}}) == Begun::waits);
  for (const std::uint64_t id : {4U, 5U}) REQUIRE(node.begin(id) == Begun::waits);
  node.read();
  node.table.looked_up(std::vector<StoredResponsePtr>(node.take_lookups().size()), node.now);
  REQUIRE(node.events() == "4 runs, 5 runs, 1 runs, 2 runs, 3 runs");
  CHECK(keep(1) == Committed::waits);
  CHECK(node.change(4, "a") == Committed::waits);
  CHECK(node.change(5, "b") == Committed::changed);
  CHECK(keep(2) == Committed::waits);
  node.write(node.take());
  CHECK(node.events() == "1 stored, 4 stored, 2 stored");

  node.others_write("theirs");  // perhaps with the response to the same request
  node.tenure = 8;
  REQUIRE(node.begin(6) == Begun::waits);
  node.read();
  CHECK(keep(3) == Committed::changed);
}

TEST_CASE("requests that need a stored response are refused at once while lookups fail") {
  Node node;
  REQUIRE(node.begin(1, "k", {.repeat = {1, 1}}) == Begun::waits);
  node.read();
  REQUIRE(node.take_lookups().size() == 1);
  SECTION("the store fails") {
    node.table.reads_failed(node.now);
    CHECK(node.events() == "1 refused");
  }
  SECTION("the store is silent") {
    node.now.steady += 2s;
    node.table.end("k", {1}, node.now);
  }
  CHECK(node.begin(2, "k", {.repeat = {1, 2}}) == Begun::store_unavailable);
  CHECK(node.begin(3, "k", {.reads_only = true}) == Begun::runs);
}

TEST_CASE(
    "a rejected change is dropped with what was built on it, and its key goes on from the stored value") {
  Node node;
  node.others_write("good");
  node.put(1, "k", "bad");
  node.put(2, "other", "a");
  REQUIRE(node.begin(3) == Begun::runs);
  REQUIRE(node.unchanged(3) == Committed::waits);
  REQUIRE(node.begin(4) == Begun::runs);
  node.obstacles["k"] = Obstacle::rejected;
  node.write(node.take());
  CHECK(node.events() == "1 dropped (why), 3 dropped (why), 2 stored");
  CHECK(node.change(4, "built on bad") == Committed::changed);
  CHECK(node.table.counts().unstored == 0);
  CHECK_FALSE(node.status.cannot_write(node.now.steady));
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
  CHECK(node.table.servers_with_writes() == 0);
  CHECK(node.table.counts().unstored == 1);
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
  CHECK(node.status.servers[0].retry_at.load() == never);
}

TEST_CASE("after a slow retry of locked rows, the other rows are written first") {
  Node node;
  node.status.batch_bytes = 1;
  for (const std::uint64_t id : {1U, 2U}) {
    node.obstacles[std::to_string(id)] = Obstacle::locked;
    node.put(id, std::to_string(id), "v");
    node.write(node.take());
  }
  node.put(3, "free", "v");
  node.now.steady = node.status.servers[0].retry_at.load();
  Batch retry = node.status.next_batch(node.now.steady);
  REQUIRE(node.table.take_writes(retry, node.now.steady) == 1);
  node.now.steady += 2 * node.status.lock_pause;
  node.write(retry.writes);
  node.status.end_batch(retry, node.now.steady);
  node.write(node.take());
  CHECK(node.events() == "3 stored");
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
  CHECK(node.table.counts().unstored == 0);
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
  CHECK(node.begin(2) == Begun::store_unavailable);
  CHECK(node.table.lock_cause("k") == "why");
  node.put(3, "other", "a");
  node.write(node.take());
  CHECK(node.events() == "3 stored");
  node.obstacles.clear();
  node.retry();
  CHECK(node.store["k"].value->bytes() == "a");
  CHECK(node.table.lock_cause("k").empty());
  CHECK(node.begin(4) == Begun::runs);
}

TEST_CASE("a failure of the store is not blamed on an earlier lock") {
  Node node;
  node.obstacles["k"] = Obstacle::locked;
  node.put(1, "k", "a");
  node.write(node.take());
  REQUIRE(node.table.lock_cause("k") == "why");
  node.now.steady = node.status.servers[0].retry_at.load();
  REQUIRE(node.take().size() == 1);
  node.table.write_failed(node.now);
  CHECK(node.begin(2) == Begun::store_unavailable);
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
  CHECK(node.table.counts().unstored == 0);
}

TEST_CASE("a batch is limited in bytes, responses included, and takes the oldest changes") {
  Node node;
  node.status.batch_bytes = 10'000;
  node.put(1, "d", std::string(20'000, 'x'));
  node.put(2, "c", std::string(4000, 'x'));
  node.put(3, "b", std::string(4000, 'x'));
  node.put(4, "a", "x");
  REQUIRE(node.begin(5, "a") == Begun::runs);
  const Change answer{
      .response = std::make_shared<const StoredResponse>(StoredResponse{{1, 1}, std::string(4000, 'x')})};
  REQUIRE(node.table.commit("a", {5}, &answer, node.now) == Committed::waits);
  for (const std::string stored : {"1 stored", "2 stored, 3 stored", "4 stored, 5 stored"}) {
    node.write(node.take());
    CHECK(node.events() == stored);
  }
}

TEST_CASE("a response behind a full batch stops waiting for a failing store") {
  Node node;
  node.status.batch_bytes = 1;
  node.put(1, "a", "x");
  node.put(2, "b", "x");
  CHECK(node.take().size() == 1);
  node.now.steady += 3s;
  node.table.write_failed(node.now);
  CHECK(node.events() == "2 late, 1 late");
}

namespace {

// Two tables with one StoreStatus, like the shards of a node. Each has changed two keys.
struct Shards {
  Shards() {
    first.put(1, "a", std::string(4000, 'x'));
    first.put(2, "b", std::string(4000, 'x'));
    second.put(3, "c", std::string(4000, 'x'));
    second.put(4, "d", std::string(4000, 'x'));
  }
  // Fills the next batch, and returns its keys with a bar between the tables.
  std::string take() {
    batch = first.status.next_batch(first.now.steady);
    of_first = first.table.take_writes(batch, first.now.steady);
    const std::size_t of_second = second.table.take_writes(batch, second.now.steady);
    REQUIRE(of_first + of_second == batch.writes.size());
    std::string keys;
    for (const Write& each : batch.writes) keys += each.key;
    return keys.insert(of_first, "|");
  }
  void write() {
    const auto middle = batch.writes.begin() + static_cast<std::ptrdiff_t>(of_first);
    if (middle != batch.writes.begin()) first.write({batch.writes.begin(), middle});
    if (middle != batch.writes.end()) second.write({middle, batch.writes.end()});
  }

  Node first, second{first.status};
  Batch batch;
  std::size_t of_first = 0;
};

}  // namespace

TEST_CASE("two tables share a batch and its byte limit, and each gets the results of its part") {
  Shards shards;
  shards.first.status.batch_bytes = 14'000;
  shards.second.others_write("theirs", "c");
  CHECK(shards.take() == "ab|c");
  shards.write();
  CHECK(shards.first.events() == "1 stored, 2 stored");
  CHECK(shards.second.events() == "3 void");
  CHECK(shards.take() == "|d");
  shards.write();
  CHECK(shards.second.events() == "4 stored");
}

TEST_CASE("a failing store affects a table that has no part in the batch") {
  Shards shards;
  shards.first.status.batch_bytes = 1;
  REQUIRE(shards.take() == "a|");
  for (Node* node : {&shards.first, &shards.second}) {
    node->now.steady += 3s;
    node->table.write_failed(node->now);
  }
  CHECK(shards.first.events() == "2 late, 1 late");
  CHECK(shards.second.events() == "3 late, 4 late");
  CHECK(shards.second.begin(5, "e") == Begun::store_unavailable);
  REQUIRE(shards.take() == "b|");
  shards.write();
  CHECK(shards.second.begin(6, "e") == Begun::waits);
}

TEST_CASE("the locked rows of two tables are retried together, and apart from other rows") {
  Shards shards;
  auto &first = shards.first, &second = shards.second;
  first.obstacles["a"] = second.obstacles["d"] = Obstacle::locked;
  REQUIRE(shards.take() == "ab|cd");
  shards.write();
  CHECK(first.events() == "2 stored");
  CHECK(second.events() == "3 stored");
  CHECK(shards.take() == "|");
  first.put(5, "e", "x");
  first.obstacles.clear();
  second.obstacles.clear();
  first.now.steady = second.now.steady = first.status.servers[0].retry_at;
  CHECK(shards.take() == "a|d");
  shards.write();
  CHECK(first.events() == "1 stored");
  CHECK(second.events() == "4 stored");
  CHECK(first.status.servers[0].retry_at.load() == never);
  CHECK(shards.take() == "e|");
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
    node.table.attach(key, [](Key&, TimerQueue&) { return std::make_unique<IdleAttachment>(); });
  CHECK(node.table.size(Table::List::in_use) == 0);
  std::string visited;
  node.table.scan(Table::List::resident, 4, [&](Key& key) {
    visited += key.name;
    node.table.detach(key);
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

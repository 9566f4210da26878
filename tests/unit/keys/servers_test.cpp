// keys::Table with a store of several servers, and with reads that take too long.
#include "tests/unit/keys/table_node.hpp"

namespace ringside::servers_test {
namespace {

using namespace table_node;

constexpr ServerSet first = 1 << 1, second = 1 << 2;

// The key "a" lies on server 1, and "b" on server 2.
struct TwoServers : Node {
  TwoServers() {
    move("a", 1);
    move("b", 2);
  }
};

}  // namespace

TEST_CASE_METHOD(TwoServers, "each server gets the reads, lookups and writes of its own keys") {
  REQUIRE(begin(1, "a", {.repeat = {1, 1}}) == Begun::waits);
  REQUIRE(begin(2, "b") == Begun::waits);
  CHECK(table.servers_with_reads() == (first | second));
  CHECK(take_reads(0).empty());
  const auto of_a = take_reads(1);
  read(2);
  CHECK(events() == "2 runs");
  table.read(of_a, now, 1);

  CHECK(table.servers_with_reads() == first);
  std::vector<WantedResponse> wanted;
  REQUIRE(table.take_lookups(wanted, now.steady, 1) == 1);
  CHECK(wanted[0].key == "a");
  table.looked_up(std::vector<StoredResponsePtr>(1), now, 1);
  REQUIRE(events() == "1 runs");

  REQUIRE((change(1, "x", "a") == Committed::waits && change(2, "y", "b") == Committed::waits));
  CHECK(table.servers_with_writes() == (first | second));
  CHECK(table.counts().unstored == 2);
  const auto to_first = take(1);
  write(take(2), 2);
  CHECK(events() == "2 stored");
  write(to_first, 1);
  CHECK(events() == "1 stored");
}

TEST_CASE_METHOD(TwoServers, "failed or late reads of a server harm only its keys") {
  REQUIRE((begin(1, "a") == Begun::waits && begin(2, "b") == Begun::waits));
  REQUIRE(take_reads(1).size() == 1);
  now.steady += status.timeout + 1ms;
  (table.*GENERATE(&Table::reads_failed, &Table::reads_are_late))(now, 1);
  CHECK(events() == "1 refused");
  read(2);
  CHECK(events() == "2 runs");
  CHECK(begin(3, "a") == Begun::store_unavailable);
  CHECK(begin(4, "elsewhere") == Begun::waits);
}

TEST_CASE_METHOD(TwoServers, "failed writes of a server harm only its keys") {
  put(1, "a", "x");
  put(2, "b", "y");
  REQUIRE(take(1).size() == 1);
  now.steady += status.timeout + 1ms;
  table.write_failed(now, 1);
  CHECK(events() == "1 late");
  write(take(2), 2);
  CHECK(events() == "2 stored");
  CHECK(begin(3, "a") == Begun::store_unavailable);
  CHECK(begin(4, "b") == Begun::runs);
}

TEST_CASE_METHOD(TwoServers, "a locked row is retried by its server only") {
  obstacles["a"] = Obstacle::locked;
  put(1, "a", "x");
  write(take(1), 1);
  obstacles.clear();
  CHECK(status.servers[2].retry_at.load() == never);
  now.steady = status.servers[1].retry_at;
  CHECK(take(2).empty());
  write(take(1), 1);
  CHECK(events() == "1 stored");
}

TEST_CASE_METHOD(TwoServers,
                 "a key that moves has only one read in flight, and the next one goes to its new server") {
  ownership = 0;  // each request needs a read
  REQUIRE(begin(1, "a", {.takes_turn = false}) == Begun::waits);
  const auto in_flight = take_reads(1);
  move("a", 2);
  REQUIRE(begin(2, "a", {.takes_turn = false}) == Begun::waits);
  CHECK(table.servers_with_reads() == first);
  table.read(in_flight, now, 1);
  CHECK(events() == "1 runs");
  read(1);
  CHECK(events() == "2 runs");

  REQUIRE(begin(3, "a", {.takes_turn = false}) == Begun::waits);
  CHECK(table.servers_with_reads() == second);
}

TEST_CASE_METHOD(TwoServers,
                 "a key that moves has only one write in flight, and the next one goes to its new server") {
  put(1, "a", "x");
  move("a", 2);
  CHECK(table.servers_with_writes() == first);
  const auto in_flight = take(1);
  REQUIRE((begin(2, "a") == Begun::runs && change(2, "y", "a") == Committed::waits));
  CHECK(table.servers_with_writes() == 0);

  const bool fails = GENERATE(false, true);
  if (fails)
    table.write_failed(now, 1);
  else
    write(in_flight, 1);
  CHECK(table.servers_with_writes() == second);
  while (table.servers_with_writes() == second) write(take(2), 2);
  CHECK(events() == "1 stored, 2 stored");
  CHECK(store["a"].value->bytes() == "y");
}

// --- late reads

TEST_CASE("a pause of the process does not count towards the time of a read") {
  using namespace std::chrono_literals;
  keys::StoreStatus store;
  const Instant paused = Instant() + 1h, resumed = paused + 5s;
  store.note_awake(paused);
  store.servers[0].reading_since = paused;
  CHECK_FALSE(store.cannot_read(resumed));
  for (Instant time = resumed; time <= resumed + 1s; time += 250ms) {
    store.note_awake(time);
    CHECK_FALSE(store.cannot_read(time));
  }
  CHECK(store.cannot_read(resumed + 1100ms));
}

TEST_CASE("late reads refuse the requests of the batch and those behind it, and the reads still complete") {
  Node node;
  node.others_write("x", "a");
  REQUIRE(node.begin(1, "a") == Begun::waits);
  const auto in_flight = node.take_reads();
  REQUIRE((node.begin(2, "a") == Begun::waits && node.begin(3, "b") == Begun::waits));
  node.table.reads_are_late(node.now);
  CHECK(node.events() == "1 refused, 2 refused, 3 refused");
  node.table.reads_are_late(node.now);
  node.table.read(in_flight, node.now);
  node.read();
  CHECK(node.events().empty());
  CHECK(node.in_use().empty());
  CHECK(node.begin(4, "a") == Begun::runs);
  CHECK(node.value() == "x");
}

TEST_CASE("a row in memory replaces no read at a server that answers its checks") {
  Node node;
  node.put_stored(1, "k", "outdated");
  node.others_write("current");
  ++node.ownership;
  const Access reader{.takes_turn = false, .reads_only = true};
  REQUIRE(node.begin(2, "k", reader) == Begun::waits);
  const auto in_flight = node.take_reads();
  SECTION("the read is late") {
    node.now.steady += 2s;
    node.table.reads_are_late(node.now);
    CHECK(node.events().empty());
    CHECK(node.begin(3, "k", reader) == Begun::waits);
    node.table.read(in_flight, node.now);
    node.read();
    CHECK(node.events() == "2 runs, 3 runs");
    CHECK(node.value() == "current");
  }
  SECTION("the read fails") {
    node.table.reads_failed(node.now);
    CHECK(node.events() == "2 refused");
  }
}

TEST_CASE("if the server is down, a late read gives a reader the cached row, unless it needs a lookup") {
  Node node;
  node.status.servers[0].is_down = true;
  node.put_stored(1, "k", "x");
  ++node.ownership;
  REQUIRE(node.begin(2, "k", {.reads_only = true}) == Begun::waits);
  REQUIRE(node.begin(3, "k", {.takes_turn = false, .reads_only = true, .repeat = {3, 1}}) == Begun::waits);
  REQUIRE(node.take_reads().size() == 1);
  node.table.reads_are_late(node.now);
  CHECK(node.events() == "2 runs");
  CHECK(node.snapshot.unchecked);
  CHECK(node.value() == "x");
  node.table.reads_are_late(node.now);
  CHECK(node.events() == "3 refused");
}

TEST_CASE("a late lookup refuses its request, but none that waits only for its turn") {
  Node node;
  node.put_stored(1, "k", "x");
  REQUIRE(node.begin(2) == Begun::runs);
  REQUIRE(node.begin(3, "k", {.repeat = {3, 1}}) == Begun::waits);
  REQUIRE(node.begin(4) == Begun::waits);
  const bool is_in_flight = GENERATE(false, true);
  if (is_in_flight) REQUIRE(node.take_lookups().size() == 1);
  node.table.reads_are_late(node.now);
  CHECK(node.events() == "3 refused");
  if (is_in_flight) node.table.looked_up(std::vector<StoredResponsePtr>(1), node.now);
  CHECK(node.take_lookups().empty());
  REQUIRE(node.unchanged(2) == Committed::stored);
  CHECK(node.events() == "4 runs");
}

}  // namespace ringside::servers_test

// keys::Table without I/O: rejected and locked rows, and the batches of one or two tables.
#include <catch2/catch.hpp>

#include "tests/unit/keys/table_node.hpp"

namespace ringside::table_batches_test {

using namespace table_node;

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
  node.now.steady += 2 * node.status.lock_retry_delay;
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

TEST_CASE("a slow write refuses no request while its server answers, but is late as soon as it fails") {
  Node node;
  node.put(1, "a", "x");
  CHECK(node.take().size() == 1);
  node.now.steady += 3s;
  CHECK(node.status.cannot_write(node.now.steady));
  node.status.servers[0].answered_at = node.now.steady;
  CHECK_FALSE(node.status.cannot_write(node.now.steady));
  CHECK(node.status.cannot_write(node.now.steady + 2s));
  node.table.write_failed(node.now);
  CHECK(node.events() == "1 late");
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

}  // namespace ringside::table_batches_test

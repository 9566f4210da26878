// keys::Table notices when the store has lost a change that it had confirmed.
#include "tests/unit/keys/table_node.hpp"

namespace ringside::loss_test {
namespace {

using namespace table_node;
using Losses = std::vector<Loss>;

// The key "k" has been stored twice.
struct Stored : Node {
  Stored() {
    put_stored(1, "k", "older");
    older = store["k"];
    REQUIRE(changes("newer") == "stored");
    had = store["k"].version;
  }
  // Changes the cached row, and returns the result.
  std::string changes(const Change& change) {
    REQUIRE(begin(2) == Begun::runs);
    REQUIRE(table.commit("k", {2}, &change, now) == Committed::waits);
    write(take());
    return events().substr(2);
  }
  std::string changes(const char* value) { return changes(Change{Value::make(value)}); }
  Losses read_again() {
    ++ownership;
    REQUIRE(begin(3) == Begun::waits);
    read();
    REQUIRE(events() == "3 runs");
    REQUIRE(unchanged(3) == Committed::stored);
    return table.take_losses();
  }

  Row older;
  Version had;
};

}  // namespace

TEST_CASE("a change does not write a value again that a sweep may have removed") {
  Stored node;
  REQUIRE(node.changes(Change{.lifetime = 1h}) == "stored");
  node.now.wall += 2h;
  REQUIRE(node.changes(Change{.alarm = node.now.wall + 100h}) == "stored");
  CHECK(node.store["k"].value != nullptr);
  node.now.wall += tombstone_time;
  REQUIRE(node.changes(Change{.alarm = node.now.wall + 100h}) == "stored");
  CHECK(node.store["k"].value == nullptr);
}

TEST_CASE_METHOD(Stored, "a read reveals a loss once, and memory then follows the store") {
  Row& row = store["k"];
  SECTION("an older version") {
    row = older;
  }
  SECTION("no row") {
    row = {};
  }
  SECTION("another change with the same count") {
    row = {{had.number ^ 1}, Value::make("other")};
    row.value_version = row.version;
  }
  CHECK(read_again() == Losses{{"k", had, row.version}});
  CHECK(snapshot.version == row.version);
  CHECK(snapshot.value == row.value);
  CHECK(read_again().empty());
}

TEST_CASE_METHOD(Stored, "a refused write reveals a loss") {
  store["k"] = older;
  CHECK(changes("next") == "void");
  CHECK(table.take_losses() == Losses{{"k", had, older.version}});
  CHECK(read_again().empty());
  CHECK(value() == "older");
}

TEST_CASE_METHOD(Stored, "a write that finds no row reveals a loss, and is stored") {
  store.clear();
  CHECK(changes("next") == "stored");
  CHECK(table.take_losses() == Losses{{"k", had, {}}});
  CHECK(read_again().empty());
  CHECK(value() == "next");
}

TEST_CASE_METHOD(Stored, "the same or a later version in the store is no loss") {
  CHECK(read_again().empty());
  others_write("later");
  CHECK(read_again().empty());
  others_write("still later");
  CHECK(changes("next") == "void");
  CHECK(table.take_losses().empty());
}

TEST_CASE_METHOD(Stored, "a read that a write has overtaken is no loss") {
  REQUIRE(begin(2) == Begun::runs);
  REQUIRE(begin(3, "k", {.ownership = ownership + 1}) == Begun::waits);
  const auto outdated = take_reads();
  REQUIRE(change(2, "next") == Committed::waits);
  write(take());
  table.read(outdated, now);
  CHECK(table.take_losses().empty());
}

TEST_CASE_METHOD(Stored, "a missing row is no loss once the store may have deleted it as a tombstone") {
  SECTION("another member may have deleted the value at once") {}
  SECTION("the value was deleted") {
    REQUIRE(changes({.value = ValuePtr()}) == "stored");
  }
  SECTION("the value had expired long before it was read") {
    store["k"].expires = now.wall;
    REQUIRE(read_again().empty());
    now.wall += 12h;
    REQUIRE(read_again().empty());
    now.wall -= 12h;
  }
  const auto [time, losses] = GENERATE(std::pair{22h, 1U}, std::pair{tombstone_time, 0U});
  now.wall += time;
  store.clear();
  if (GENERATE(false, true)) {
    CHECK(read_again().size() == losses);
  } else {
    CHECK(changes("next") == "stored");
    CHECK(table.take_losses().size() == losses);
  }
}

TEST_CASE("a row that was evicted is not compared") {
  const bool evicts = GENERATE(false, true);
  Node node({.memory = evicts ? 0U : 1U << 20});
  node.table.attach(node.table.record("k"), std::make_unique<IdleAttachment>());  // keeps the record
  node.put_stored(1, "k", "x");
  REQUIRE(node.table.find("k") != nullptr);
  node.store.clear();
  ++node.ownership;
  node.put_stored(2, "k", "y");
  CHECK(node.table.take_losses().empty() == evicts);
}

// --- verify()

TEST_CASE("all cached rows of a server are compared without a request, a few at a time") {
  Node node;
  std::vector<std::string> keys;
  for (std::uint64_t i = 1; i <= 100; ++i) {
    node.move(keys.emplace_back(std::to_string(i)), 1);
    node.put_stored(i, keys.back(), "x");
  }
  node.put_stored(101, "elsewhere", "x");
  REQUIRE(node.server_of("elsewhere") == 0);
  node.store.clear();

  node.table.verify(1);
  node.read(1);
  CHECK(node.table.servers_with_reads() == 1 << 1);
  while (node.table.servers_with_reads() != 0) node.read(1);
  std::vector<std::string> lost;
  for (const Loss& loss : node.table.take_losses()) lost.push_back(loss.key);
  CHECK(lost == keys);
  CHECK(node.events().empty());
  CHECK(node.in_use().empty());
  CHECK(node.begin(102, "elsewhere") == Begun::runs);
}

TEST_CASE_METHOD(Stored, "a comparison continues after a failed read") {
  store["k"] = older;
  table.verify();
  if (GENERATE(false, true)) REQUIRE(take_reads().size() == 1);
  table.reads_failed(now);
  REQUIRE(table.servers_with_reads() == 1);
  read();
  CHECK(table.take_losses() == Losses{{"k", had, older.version}});
  CHECK(table.servers_with_reads() == 0);
}

TEST_CASE_METHOD(Stored, "no request gets a row that is still to be compared") {
  store["k"] = older;
  table.verify();
  REQUIRE(begin(3) == Begun::waits);
  read();
  CHECK(events() == "3 runs");
  CHECK(value() == "older");
  CHECK(table.take_losses() == Losses{{"k", had, older.version}});
}

}  // namespace ringside::loss_test

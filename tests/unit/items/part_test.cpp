// The part of a key's row that holds the changes to its items until they are stored.
#include "tests/unit/items/model.hpp"
#include "tests/unit/keys/table_node.hpp"

namespace ringside::items::part_test {
namespace {

using namespace reference;
using keys::Change;
using keys::Committed;
using keys::Version;
using table_node::to_operations;

struct ItemOwner : table_node::Node {
  ItemOwner() { table.add_part_type(type); }

  // Begins a request, and returns the items that it sees.
  ItemsPtr open(std::uint64_t id) {
    if (begin(id, "k", {.takes_turn = false}) != keys::Begun::runs) {
      read();
      REQUIRE(events() == std::to_string(id) + " runs");
    }
    return snapshot.parts.get<Items>();
  }
  Committed commit(std::uint64_t id, const Change& edit) { return table.commit("k", {id}, &edit, now); }
  void call(std::uint64_t id, const Changes& changes) {
    open(id);
    REQUIRE(commit(id, {.operations = to_operations(changes)}) == Committed::waits);
  }

  ItemsType type;
};

}  // namespace

TEST_CASE_METHOD(ItemOwner, "a key keeps each commit of its items until the store has confirmed it") {
  CHECK_FALSE(open(9));
  call(1, {put_of("a", std::string(10'000, 'x'))});
  const auto first = take();
  call(2, {put_of("b", "2")});
  const ItemsPtr both = open(10);
  REQUIRE(both->unstored.size() == 2);
  const Version one = first.at(0).row.version, two = both->version();
  CHECK(both->cached_bytes() > 10'000);
  for (const Version in_store : {Version(), one, two}) CHECK(both->builds_on(in_store));
  CHECK_FALSE(both->builds_on({two.number + 1}));

  write(first);
  CHECK(events() == "1 stored");
  const ItemsPtr second = open(11);
  REQUIRE(second->unstored.size() == 1);
  CHECK((second->stored == one && second->version() == two));
  CHECK(second->cached_bytes() < 1000);
  CHECK_FALSE(second->builds_on({}));

  write(take());
  CHECK(events() == "2 stored");
  const ItemsPtr none = open(12);
  CHECK((none->unstored.empty() && none->version() == two && none->write_overhead() == 0));
}

TEST_CASE_METHOD(ItemOwner, "a request that has read items conflicts only with a change to items") {
  const bool had_items = GENERATE(false, true);
  if (had_items) call(1, {put_of("a", "1")});
  const ItemsPtr seen = open(2);
  const Change after_read{.alarm = now.wall,
                          .preconditions = keys::just(ItemsWereRead{seen ? seen->version() : Version()})};
  SECTION("the value changes") {
    open(3);
    REQUIRE(change(3, "new") == Committed::waits);
    CHECK(commit(2, after_read) == Committed::waits);
  }
  SECTION("an item changes") {
    call(3, {put_of("b", "2")});
    CHECK(commit(2, after_read) == Committed::changed);
  }
  SECTION("an item changes, and the request hasn't read any") {
    call(3, {put_of("b", "2")});
    CHECK(commit(2, {.operations = keys::just(put_of("b", "3"))}) == Committed::waits);
  }
}

TEST_CASE_METHOD(ItemOwner, "an erasure deletes all items, and deleting the value leaves them alone") {
  const bool erases = GENERATE(false, true);
  call(1, {put_of("a", "1")});
  open(2);
  REQUIRE(commit(2, {.value = keys::ValuePtr(), .erases = erases}) == Committed::waits);
  const ItemsPtr after = open(3);
  Map map{{"stored", "0"}};
  for (const auto& each : after->unstored) map = changed(map, each->changes);
  CHECK(map == (erases ? Map() : Map{{"a", "1"}, {"stored", "0"}}));
}

TEST_CASE("a turn's changes to items are limited in number and in size") {
  const auto [count, bytes] =
      GENERATE(std::pair<std::size_t, std::size_t>(limits::turn_item_changes, 0),
               std::pair<std::size_t, std::size_t>(16, limits::turn_item_bytes / 16 - 1));
  keys::TurnUsage used;
  CHECK(ItemsType()
            .add_usage(used, to_operations(Changes(count, put_of("a", std::string(bytes, 'x')))))
            .empty());
  CHECK_THAT(ItemsType().add_usage(used, keys::just(removal("a"))),
             Catch::Contains(bytes == 0 ? "at most 10000 changes" : "at most 16MiB"));
}

}  // namespace ringside::items::part_test

// Imports of enqueued jobs, from a key's commits to the table in both engines.
#include "daemon/enqueue/limits.hpp"
#include "daemon/enqueue/tables.hpp"
#include "tests/unit/keys/table_node.hpp"
#include "tests/unit/store/place.hpp"

namespace ringside::enqueue::imports_test {
namespace {

using Numbers = std::vector<std::int64_t>;

// The owner of the key "k", with a real store.
struct ImportingOwner : table_node::Node {
  explicit ImportingOwner(const std::string& engine) : place(engine), db(test::open_store(place.where())) {
    table.add_part_type(type);
    now.wall = test::store_now;
  }

  void enqueue(const Numbers& numbers, const std::string& key = "k", const std::string& body = "b") {
    static const std::string sql = "INSERT INTO ringside_enqueued VALUES ($1, $2, $3, 0, $4, $5)";
    std::vector<store::SqlCall> calls;
    for (const std::int64_t number : numbers)
      calls.push_back({sql, {key, ring::slice_of(key), number, store::Bytes{"{}"}, store::Bytes{body}}});
    REQUIRE(db->modify(calls).has_value());
  }
  // Returns the operation that imports what the store has now.
  Import read_rows() {
    const auto found = read_jobs(*db, "k");
    REQUIRE(found.has_value());
    Import rows{found->last_import, {}};
    for (const EnqueuedJob& job : found->jobs) rows.numbers.push_back(job.number);
    return rows;
  }
  bool commit(const keys::Change& edit) {
    if (begin(++last_id, "k", {.takes_turn = false}) != keys::Begun::runs) read();
    static_cast<void>(events());
    return table.commit("k", {last_id}, &edit, now) == keys::Committed::waits;
  }
  bool commit(const Import& rows) { return commit(keys::Change{.operations = keys::just(rows)}); }
  void flush() {
    const auto written = db->write(take(), now.wall);
    REQUIRE(test::outcomes(written) == "s");
    table.written(*written, now, 0);
  }

  const test::StorePlace place;
  const std::unique_ptr<store::Store> db;
  ImportType type;
  std::uint64_t last_id = 0;
};

}  // namespace

TEST_CASE("an import deletes its rows, but not those that were committed after it read them") {
  ImportingOwner owner(GENERATE(from_range(test::engines())));
  owner.enqueue({2, 3, 5, 8, 9});
  const Import rows = owner.read_rows();
  owner.enqueue({1, 4, 7, 10});
  REQUIRE(owner.commit(rows));
  owner.flush();
  CHECK(owner.read_rows().numbers == Numbers{1, 4, 7, 10});
}

TEST_CASE("rows that were read before another import was stored are not imported") {
  ImportingOwner owner(GENERATE(from_range(test::engines())));
  owner.enqueue({1});
  const Import first = owner.read_rows();
  REQUIRE(owner.commit(first));
  const Import again = owner.read_rows();
  CHECK(again.numbers == Numbers{1});
  CHECK_FALSE(owner.commit(again));
  owner.flush();
  CHECK_FALSE(owner.commit(again));
  owner.enqueue({2});
  CHECK(owner.commit(owner.read_rows()));
}

TEST_CASE("rows that were read before an erasure are not imported, but other changes don't matter") {
  ImportingOwner owner(GENERATE(from_range(test::engines())));
  owner.enqueue({1});
  const Import rows = owner.read_rows();
  keys::Change change{.value = keys::ValuePtr()};
  change.erases = GENERATE(false, true);
  REQUIRE(owner.commit(change));
  owner.flush();
  CHECK(owner.read_rows().numbers.empty() == change.erases);
  CHECK(owner.commit(rows) != change.erases);
}

TEST_CASE("one read of enqueued jobs is limited in bytes") {
  ImportingOwner owner(GENERATE(from_range(test::engines())));
  owner.enqueue({1, 2, 3, 4, 5}, "k", std::string(limits::import_bytes / 4, 'x'));
  CHECK(owner.read_rows().numbers == Numbers{1, 2, 3, 4});
  CHECK(read_jobs(*owner.db, "k")->may_have_more);
}

TEST_CASE("the search for enqueued jobs skips the backlog of a key that it has found") {
  ImportingOwner owner(GENERATE(from_range(test::engines())));
  Numbers many;
  while (many.size() < 2 * limits::enqueued_page) many.push_back(std::ssize(many));
  owner.enqueue(many, "b");
  for (const char* key : {"a", "c"}) owner.enqueue({1}, key);
  const auto first = keys_with_jobs(*owner.db, ring::all_slices, "");
  REQUIRE((first && first->last));
  CHECK(first->items == std::vector<std::string>{"a", "b"});
  const auto second = keys_with_jobs(*owner.db, ring::all_slices, *first->last);
  CHECK((second && second->items == std::vector<std::string>{"c"} && !second->last));
}

}  // namespace ringside::enqueue::imports_test

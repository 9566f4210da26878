// Items and their range tombstones in both engines.
#include "daemon/items/tables.hpp"

#include "tests/unit/items/model.hpp"
#include "tests/unit/store/place.hpp"
#include "tests/unit/store/schema_checks.hpp"

namespace ringside::items::tables_test {
namespace {

using namespace reference;
using namespace std::chrono_literals;

constexpr WallTime now = test::store_now;
const std::string key = "k\xff %";

Changes numbered(std::size_t count, const std::string& content = "old") {
  Changes changes;
  for (std::size_t i = 0; i < count; ++i)
    changes.push_back(put_of("m" + std::to_string(10'000 + i), content));
  return changes;
}

// A store, and what it should have of `key`. The rows have no values.
struct Collection {
  explicit Collection(const std::string& engine) : place(engine), store(test::open_store(place.where())) {}

  keys::Row read_row(std::string_view name = key) { return store->read(std::array{name})->front(); }
  keys::Write write_of(const Changes& changes, const std::string& name = key) {
    const keys::Row row = read_row(name);
    keys::Write write{.key = name,
                      .row = {.version = row.version.next(rng), .value = nullptr, .expires = now},
                      .was = row.version,
                      .had = row.parts};
    write.row.generation = row.generation;
    boost::intrusive_ptr<Items> part(new Items);
    part->unstored.push_back(std::make_shared<Items::Commit>(Items::Commit{write.row.version, changes}));
    write.row.parts.set(ItemsPtr(part));
    return write;
  }
  void change(const Changes& changes) {
    REQUIRE(test::outcomes(store->write(std::array{write_of(changes)}, now)) == "s");
    model = changed(std::move(model), changes);
  }
  Scan scan(const ItemRead& read, const std::string& name = key) {
    Scan result(read, Overlay());
    while (const auto fetch = result.next()) {
      auto fetched = fetch_rows(*store, name, *fetch);
      INFO((fetched ? "" : fetched.error().text));
      REQUIRE(fetched.has_value());
      result.take(std::move(*fetched));
    }
    return result;
  }
  void check_all() {
    check_result(scan({.limit = limits::item_page}), model);
    REQUIRE(rows("ringside_key_items") == model.size());
  }
  [[nodiscard]] std::size_t rows(const std::string& table) const {
    return std::stoul(place.select("SELECT CAST(count(*) AS text) FROM " + table));
  }
  bool purge() {
    const auto is_done = tables().purge(*store, key);
    REQUIRE(is_done.has_value());
    return *is_done;
  }
  void sweep(WallTime time) { REQUIRE(store->maintain(time, ring::all_slices).has_value()); }

  const test::StorePlace place;
  std::unique_ptr<store::Store> store;
  Map model;
  Rng rng{1};
};

}  // namespace

TEST_CASE("the store's items follow random changes, while their tombstones are purged") {
  Collection items(GENERATE(from_range(test::engines())));
  bool has_had_tombstones = false;
  for (int round = 0; round < 40; ++round) {
    CAPTURE(round);
    Changes changes = random_changes(items.rng, 30);
    // The ranges of a commit share its budget of rows, so these empty ones make the others leave tombstones.
    for (int i = round % 4 == 3 ? 100 : 0; i > 0; --i)
      changes.emplace_back(Range::of_prefix(std::to_string(1000 + i)));
    items.change(changes);
    has_had_tombstones = has_had_tombstones || items.rows("ringside_deleted_ranges") > 0;
    if (items.rng.chance(1, 4)) items.purge();
    for (int i = 0; i < 10; ++i) check_result(items.scan(random_read(items.rng)), items.model);
    items.check_all();
  }
  CHECK(has_had_tombstones);
}

TEST_CASE("a write of items affects no other key, and a refused one changes nothing") {
  Collection items(GENERATE(from_range(test::engines())));
  const std::string other = "other", binary("\0\xff", 2);
  REQUIRE(test::outcomes(
              items.store->write(std::array{items.write_of({put_of("a", "other's")}, other)}, now)) == "s");
  const keys::Write stale = items.write_of({Range(), put_of("stale", "")});
  items.change({Range(), put_of("a", binary), put_of("empty", "")});
  CHECK(test::outcomes(items.store->write(std::array{stale}, now)) == "v");
  CHECK(listed(items.scan({})) == List{{"a", binary}, {"empty", ""}});
  CHECK(items.scan({}).items().at(0).type == "text/plain");
  CHECK(listed(items.scan({}, other)) == List{{"a", "other's"}});

  const keys::Row row = items.read_row();
  CHECK(row.parts.get<Items>()->version() == row.version);
  CHECK(fetch_rows(*items.store, key, {.rows = 1})->version == row.version);
  CHECK_FALSE(fetch_rows(*items.store, "missing", {.rows = 1})->version);
}

TEST_CASE("a commit deletes a range of up to 1,000 rows without a tombstone") {
  Collection items(GENERATE(from_range(test::engines())));
  items.change(numbered(limits::item_commit_deletes));
  items.change({Range()});
  CHECK(items.rows("ringside_items") + items.rows("ringside_deleted_ranges") == 0);
}

TEST_CASE("a large range is hidden at once, and removing its rows spares newer items") {
  Collection items(GENERATE(from_range(test::engines())));
  const std::size_t hidden = limits::item_statement_rows + 100;
  items.change(numbered(limits::item_commit_deletes + hidden));
  items.change({put_of("z", "outside"), Range::of_prefix("m"), put_of("m12000", "same commit")});
  items.change({put_of("m15050", "later")});
  REQUIRE(items.rows("ringside_items") == hidden + 1);
  items.check_all();
  SECTION("by a purge") {
    CHECK_FALSE(items.purge());
    CHECK(items.rows("ringside_items") > 100);
    items.check_all();
    CHECK(items.purge());
  }
  SECTION("by the periodic cleanup") {
    for (int step = 0; step < 10; ++step) items.sweep(now);
  }
  CHECK(items.rows("ringside_items") == 3);
  CHECK(items.rows("ringside_deleted_ranges") == 0);
  items.check_all();
}

TEST_CASE("a copy of a store leaves out deleted items, and a later tombstone hides the copied ones") {
  const std::string engine = GENERATE(from_range(test::engines()));
  Collection source(engine), target(engine == "file" ? test::engines().back() : "file");
  source.change(numbered(2 * limits::item_commit_deletes + 200));
  source.change({Range{.end = "m11100"}, put_of("m11050", "new")});
  target.store.reset();
  REQUIRE(store::copy(test::store_options(source.place.where()), test::store_options(target.place.where()),
                      false, {})
              .has_value());
  target.store = test::open_store(target.place.where());
  target.model = source.model;
  CHECK(target.rows("ringside_items") == target.model.size());
  target.check_all();
  target.change({Range()});
  CHECK(target.rows("ringside_deleted_ranges") == 1);
  target.check_all();
}

TEST_CASE("a fetch of large items is limited by their size") {
  Collection items(GENERATE(from_range(test::engines())));
  const std::string content(limits::item_bytes, 'x');
  items.change(numbered(17, content));
  const auto fetched = fetch_rows(*items.store, key, {.rows = 1000, .with_content = true});
  REQUIRE(fetched.has_value());
  CHECK(fetched->items.size() == 6);
  CHECK(fetched->stopped_at == "m10005");
  CHECK((fetched->items.back().content->bytes() == content));

  ItemRead by_names;
  for (const auto& item : items.model) by_names.names.push_back(item.first);
  CHECK(items.scan(by_names).has_more());
  by_names.names.pop_back();
  CHECK(items.scan(by_names).items().size() == 16);
}

TEST_CASE("a key without a value is listed and kept for as long as it has items") {
  Collection items(GENERATE(from_range(test::engines())));
  items.change({put_of("a", "1")});
  items.sweep(now + 72h);
  CHECK(items.store->list("", "", 9, now + 72h)->items.size() == 1);
  items.check_all();
  items.change({removal("a")});
  CHECK(items.store->list("", "", 9, now)->items.empty());
  items.sweep(now + 144h);
  CHECK(items.rows("ringside_state") == 0);
}

TEST_CASE("a store gets the tables and the view of items, and is refused if it has lost a table") {
  const test::SchemaChecks schema({&tables()}, {"ringside_items", "ringside_deleted_ranges",
                                                "ringside_deleted_ranges_expires", "ringside_key_items"});
  schema.check_empty_and_complete();
  schema.check_interrupted();
  schema.check_refused_without("ringside_items");
  schema.check_refused_without("ringside_deleted_ranges");
}

}  // namespace ringside::items::tables_test

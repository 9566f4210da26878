// An operation costs what it changes or returns, however much else the store has.
#include <filesystem>

#include "daemon/messages/tables.hpp"
#include "tests/unit/store/backlog.hpp"
#include "tests/unit/store/place.hpp"
#include "tests/unit/store/sqlite_steps.hpp"

namespace ringside::growth_test {
namespace {

using namespace std::chrono_literals;
using keys::Row;
using keys::Write;
using test::backlog;
using test::numbers;
using test::StorePlace;

constexpr WallTime now = test::store_now;

// The key "k", with its row as its owner would have it.
struct Owner {
  explicit Owner(const std::string& engine) : place(engine) {}

  void write(Write change = {}) {
    change.key = "k";
    change.was = std::exchange(row.version, test::store_row(row.version.count() + 1, "").version);
    change.row = row;
    REQUIRE(test::outcomes(store->write({&change, 1}, now)) == "s");
  }
  void set(const keys::ValuePtr& value) {
    row.value = value;
    row.value_version = test::store_row(row.version.count() + 1, "").version;
    write();
  }
  [[nodiscard]] Row read() const { return store->read(std::array{std::string_view("k")})->front(); }
  [[nodiscard]] bool has_value_apart() const {
    return !place.select("SELECT key FROM ringside_values").empty();
  }

  const StorePlace place;
  std::unique_ptr<store::Store> store = test::open_store(place.where());
  Row row;
};

keys::ValuePtr large(char letter) {
  return keys::Value::make(std::string(200'000, letter));
}

}  // namespace

TEST_CASE("a value of any size replaces one of any other size") {
  Owner owner(GENERATE(from_range(test::engines())));
  const std::vector<keys::ValuePtr> values{nullptr, keys::Value::make(""),
                                           keys::Value::make("see ringside_values"), large('a'), large('b')};
  for (const auto& before : values)
    for (const auto& after : values) {
      owner.set(before);
      owner.set(after);
      owner.row.alarm += 1s;
      owner.write();
      const keys::ValuePtr found = owner.read().value;
      CHECK((after ? found && *found == *after : !found));
      CHECK(owner.store->list("", "", 9, now)->items.at(0).bytes == (after ? std::ssize(after->bytes()) : 0));
    }
}

TEST_CASE("a file does not write a large value again") {
  Owner owner("file");
  owner.set(large('a'));
  const std::string log = *store::path_of(test::store_options(owner.place.where())) + "-wal";
  const auto before = std::filesystem::file_size(log);
  owner.row.alarm = now;
  owner.write();
  CHECK(std::filesystem::file_size(log) - before < 20'000);
}

TEST_CASE("a large value leaves the file in each way that a small one does") {
  Owner owner("file");
  owner.row.expires = now + 1h;
  owner.row.alarm = GENERATE(WallTime(), now + 99h);
  owner.set(large('a'));
  REQUIRE(owner.has_value_apart());
  SECTION("replaced") {
    owner.set(keys::Value::make("small"));
  }
  SECTION("deleted") {
    owner.set(nullptr);
  }
  SECTION("expired") {
    REQUIRE(owner.store->maintain(now + 26h, ring::all_slices).has_value());
  }
  SECTION("restored from a backup without it") {
    owner.store.reset();
    REQUIRE(store::copy(test::store_options(Owner("file").place.where()),
                        test::store_options(owner.place.where()), true, {})
                .has_value());
  }
  CHECK_FALSE(owner.has_value_apart());
}

TEST_CASE("a copy of a file has its large values, also after the next write") {
  Owner source("file"), target(GENERATE(from_range(test::engines())));
  source.set(large('a'));
  target.store.reset();
  REQUIRE(store::copy(test::store_options(source.place.where()), test::store_options(target.place.where()),
                      false, {})
              .has_value());
  target.store = test::open_store(target.place.where());
  target.row = target.read();
  target.write();
  CHECK(*target.read().value == *source.row.value);
}

TEST_CASE("an id that is used again after its response has expired has the new one, also after a sweep") {
  Owner owner(GENERATE(from_range(test::engines())));
  const keys::StoredResponse later{{1, 1}, "new", now + 3h};
  for (int twice = 0; twice < 2; ++twice)
    owner.write({.key = {}, .row = {}, .was = {}, .answers = {test::store_answer(1, "old")}});
  owner.write({.key = {}, .row = {}, .was = {}, .answers = {std::make_shared<keys::StoredResponse>(later)}});
  const auto found = owner.store->answers(std::array{keys::WantedResponse{later.id, "k"}}, now + 2h)->front();
  CHECK((found && *found == later));
  REQUIRE(owner.store->maintain(now + 2h, ring::all_slices).has_value());
  CHECK(owner.place.of_answers("answer") == "new ");
}

TEST_CASE("the pages of a list pass a backlog of expired rows in bounded steps") {
  const StorePlace place(GENERATE(from_range(test::engines())));
  const auto store = test::open_store(place.where());
  using test::backlog_lasts, test::backlog_rows;
  std::string pages;
  SECTION("keys") {
    place.run("INSERT INTO ringside_state (key, slice, version, was, value, type, changed, expires)" +
              backlog_rows + "1, 0, 'v', '', 0, " + backlog_lasts + "0 ELSE 2 END FROM s");
    pages = test::all_pages([&](const std::string& after) { return store->list("k", after, 10, now); },
                            &store::ListedKey::key);
  }
  SECTION("keys with responses") {
    // A file finds a response by the end of its id, so equal ids would take quadratic time.
    place.run("INSERT INTO ringside_answers (key, slice, id, answer, expires)" + backlog_rows + "'" +
              std::string(26, '0') + "' || i, 'erased', " + backlog_lasts + "3 ELSE 2 END FROM s");
    place.run("UPDATE ringside_answers SET answer = 'content' WHERE expires = 3");
    pages = test::all_pages(
        [&](const std::string& after) { return store->list_keys_with_responses("k", after, 10); },
        std::identity());
  }
  CHECK(pages == test::pages_of_backlog);
}

TEST_CASE(
    "a response is listed however many receipts its key has, and a file finds it without reading them") {
  const test::SqliteSteps steps;
  Owner owner(GENERATE(from_range(test::engines())));
  owner.write({.key = {}, .row = {}, .was = {}, .answers = {keys::receipt_of({1, 1}, now)}});
  owner.place.run("ANALYZE");  // statistics that soon are outdated
  owner.place.run("INSERT INTO ringside_answers (id, key, answer, expires, slice)" + numbers(backlog) +
                  "SELECT '00000000000000000000000000' || i, 'k', 'erased', " +
                  std::to_string(store::millis(now + 1h)) + ", 0 FROM s");
  const auto answer = test::store_answer(~0ULL, "content");
  owner.write({.key = {}, .row = {}, .was = {}, .answers = {answer}});
  CHECK(owner.store->list_keys_with_responses("", "", 10)->items == std::vector<std::string>{"k"});
  const std::array wanted{keys::WantedResponse{answer->id, "k"}};
  CHECK(steps.of([&] { CHECK(owner.store->answers(wanted, now)->front()); }) < 1000);
}

TEST_CASE("the sweep of a file leaves no entry of a removed response") {
  Owner owner("file");
  owner.place.run("INSERT INTO ringside_answers (id, key, answer, expires, slice)" + numbers(backlog) +
                  "SELECT hex(randomblob(16)), 'k' || (i * 7919 % 10000), 'content', i, 0 FROM s");
  owner.write({.key = {}, .row = {}, .was = {}, .answers = {test::store_answer(1, "kept")}});
  for (WallTime time = now; time < now + 1h; time += 1min)
    REQUIRE(owner.store->maintain(time, ring::all_slices).has_value());
  CHECK(owner.place.select("SELECT key FROM ringside_answer_keys") == "k ");
}

TEST_CASE("a file finds its responses again after their entries were dropped") {
  Owner owner("file");
  owner.write({.key = {}, .row = {}, .was = {}, .answers = {test::store_answer(1, "kept")}});
  owner.place.run("DROP TABLE ringside_answer_keys");
  REQUIRE(owner.store->connect().has_value());
  CHECK(owner.store->answers(std::array{keys::WantedResponse{{1, 1}, "k"}}, now)->front());
}

TEST_CASE("a sweep with outdated statistics ends before the store's timeout") {
  if (test::is_without_postgres()) return;
  Owner owner("postgres");
  const std::string fill = "INSERT INTO ringside_answers (id, key, answer, expires, slice)" +
                           numbers(50'000) + "SELECT md5('' || random()), 'k' || i, 'content', i, 0 FROM s";
  for (const char* const sql : {"ALTER TABLE ringside_answers SET (autovacuum_enabled = false)", fill.c_str(),
                                "DELETE FROM ringside_answers WHERE expires < 150000",
                                "VACUUM ANALYZE ringside_answers", fill.c_str()})
    owner.place.run(sql);
  for (int step = 0; step < 30; ++step) REQUIRE(owner.store->maintain(now, ring::all_slices).has_value());
  CHECK(owner.place.of_answers("key").empty());
}

TEST_CASE("PostgreSQL searches no slice while nothing is due") {
  if (test::is_without_postgres()) return;
  test::PostgresSchema schema;
  auto store = test::open_store(schema.url());
  const std::string later = std::to_string(store::millis(now + 1h));
  schema.ask(
      "INSERT INTO ringside_state (key, slice, version, was, type, changed, expires, alarm, next_message)" +
      numbers(5000) + "SELECT i, i % 4096, 1, 0, '', 0, 0, " + later + ", " + later + " FROM s");
  for (const std::string_view column : {std::string_view("alarm"), messages::next_due_column})
    CHECK(store->scan_alarms({ring::all_slices, {}, now, {}, column}, 100)->alarms.empty());
  store.reset();  // a session reports its counts when it ends

  std::int64_t scans = 0;
  for (const Instant end = Clock::now() + 30s; scans < 2 && Clock::now() < end;)
    scans = schema.ask("SELECT idx_scan FROM pg_stat_user_tables WHERE relid = 'ringside_state'::regclass")
                .number(0, 0);
  CHECK(scans == 2);
}

}  // namespace ringside::growth_test

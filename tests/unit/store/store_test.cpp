// Both engines have the same table and behaviour. PostgreSQL is tested if RINGSIDE_TEST_POSTGRES has the URL
// of a database in which schemas can be created (scripts/lib/postgres.py starts one).
#include "daemon/store/store.hpp"

#include <array>
#include <fstream>
#include <thread>

#include "tests/unit/store/place.hpp"
#include "tests/unit/store/sqlite_steps.hpp"

namespace ringside::store_test {
namespace {

using namespace std::chrono_literals;
using keys::Row;
using keys::Version;
using keys::Write;
using test::engines;
using test::SqliteSteps;
using test::StorePlace;

constexpr WallTime now = test::store_now;
constexpr auto open = test::open_store;
constexpr auto row = test::store_row;

}  // namespace

TEST_CASE("rows are written if they replace the version that they name, and read again") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto one = open(place.where(), "shop"), other = open(place.where(), "shop");
  CHECK(one->id() == other->id());

  const std::string bytes("\0\xff\n ' \"", 7), odd_key("a b%\0ü", 7);
  const std::vector<std::string_view> keys{odd_key, "user:42"};
  auto rows = one->read(keys);
  REQUIRE(rows.has_value());
  CHECK(rows->at(1).version == Version{});
  const auto first = row(1, bytes), second = row(2, "b");
  auto written = one->write(std::vector<Write>{{odd_key, first, {}}, {"user:42", first, {}}}, now);
  REQUIRE(written.has_value());
  CHECK((written->at(0).stored && written->at(1).stored));

  written = other->write(std::vector<Write>{{odd_key, second, first.version}, {"user:42", second, {}}}, now);
  REQUIRE(written.has_value());
  CHECK(written->at(0).stored);
  CHECK_FALSE(written->at(1).stored);  // it did not know of the first one
  CHECK(written->at(1).now.version == first.version);
  CHECK(written->at(1).now.value->bytes() == bytes);
  rows = one->read(keys);
  REQUIRE(rows.has_value());
  CHECK(rows->at(0).version == second.version);
  CHECK(*rows->at(0).value == *second.value);
  CHECK(*rows->at(1).value == *first.value);

  auto listed = one->list("user:", "", 10, now);
  REQUIRE(listed.has_value());
  REQUIRE(listed->items.size() == 1);
  CHECK(listed->items.front().key == "user:42");
  CHECK(one->list("", "", 10, now)->items.size() == 2);
  CHECK(one->list("", "", 1, now)->items.front().key == odd_key);
  CHECK(one->list("", odd_key, 10, now)->items.front().key == "user:42");

  // A deleted row stays for a day, so that a former owner cannot bring it back.
  written =
      one->write(std::vector<Write>{{"user:42", {row(2, "").version, nullptr, now}, first.version}}, now);
  REQUIRE((written && written->front().stored));
  CHECK(one->list("user:", "", 10, now)->items.empty());
  REQUIRE(one->maintain(now, ring::all_slices).has_value());
  CHECK(one->read(std::vector<std::string_view>{"user:42"})->front().version.count() == 2);
  REQUIRE(one->maintain(now + 25h, ring::all_slices).has_value());
  CHECK(one->read(std::vector<std::string_view>{"user:42"})->front().version.count() == 0);
}

TEST_CASE("a stored row reports whether the row that it was to replace was missing") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  const Row one = row(1, "a"), two = row(2, "b");
  REQUIRE(test::outcomes(store->write(std::vector<Write>{{"kept", one, {}}, {"other", two, {}}}, now)) ==
          "ss");
  std::vector<Write> writes{
      {"kept", two, one.version}, {"lost", two, one.version}, {"new", one, {}}, {"other", two, one.version}};
  SECTION("values only") {}
  SECTION("with a response") {
    writes[1].answers = {test::store_answer(1, "a")};
  }
  SECTION("with an erasure") {
    writes[1].erases = true;
  }
  const auto written = store->write(writes, now);
  REQUIRE(test::outcomes(written) == "sssv");
  for (std::size_t i = 0; i < writes.size(); ++i)
    CHECK(written->at(i).was_missing == (writes[i].key == "lost"));

  const auto next = store->write(std::vector<Write>{{"lost", row(3, "c"), two.version}}, now);
  REQUIRE(test::outcomes(next) == "s");
  CHECK_FALSE(next->front().was_missing);
}

TEST_CASE("a large batch is written at once, and each refused row reports the current version") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  std::vector<std::string> keys;
  for (int i = 10'000; i < 13'000; ++i) keys.push_back("user:" + std::to_string(i));
  const auto first = row(1, "a"), second = row(2, "b");
  std::vector<Write> all, third;
  for (const auto& key : keys) all.push_back({key, first, {}});
  for (std::size_t i = 0; i < keys.size(); i += 3) third.push_back({keys[i], second, first.version});
  auto written = store->write(third, now);
  REQUIRE((written && written->size() == 1000));
  written = store->write(all, now);
  REQUIRE((written && written->size() == 3000));
  const std::vector<std::string_view> wanted(keys.rbegin(), keys.rend());
  const auto rows = store->read(wanted);
  REQUIRE((rows && rows->size() == 3000));
  int wrong = 0;
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const bool was_there = i % 3 == 0;
    const Version expected = was_there ? second.version : first.version;
    wrong += written->at(i).stored == was_there || rows->at(keys.size() - 1 - i).version != expected ||
             (was_there && written->at(i).now.version != expected);
  }
  CHECK(wrong == 0);
}

TEST_CASE("alarms are listed by time, and their rows stay until they are over") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  const auto with = [](std::int64_t count, WallTime alarm) {
    return Row{row(count, "").version, nullptr, now, alarm};
  };
  const Row first = with(1, now + 1s), second = with(1, now + 2s), none = with(1, {});
  REQUIRE(
      store
          ->write(std::vector<Write>{{"a", second, {}}, {"b", first, {}}, {"c", second, {}}, {"d", none, {}}},
                  now)
          .has_value());
  using Alarms = std::vector<keys::Alarm>;
  CHECK(*store->alarms({}, now + 1h, 10) == Alarms{{"b", now + 1s}, {"a", now + 2s}, {"c", now + 2s}});
  CHECK(*store->alarms({}, now + 2s, 10) == Alarms{{"b", now + 1s}});
  CHECK(*store->alarms({"a", now + 2s}, now + 1h, 10) == Alarms{{"c", now + 2s}});
  CHECK(store->alarms({}, now + 1h, 2)->size() == 2);
  CHECK(store->list("", "", 10, now)->items.size() == 3);

  REQUIRE(store->maintain(now + 25h, ring::all_slices).has_value());
  const auto rows = *store->read(std::vector<std::string_view>{"a", "d"});
  CHECK((rows[0].alarm == now + 2s && rows[0].version == second.version && rows[1].version == Version{}));
  REQUIRE(store->write(std::vector<Write>{{"a", with(2, {}), second.version}}, now)->front().stored);
  REQUIRE(store->maintain(now + 50h, ring::all_slices).has_value());
  CHECK(store->read(std::vector<std::string_view>{"a"})->front().version == Version{});
}

// The order of the conditions in a query decides this (findings/sqlite-seeks-to-the-first-lower-bound.sh).
TEST_CASE("a late page of alarms or keys costs SQLite no more than an early one") {
  const SqliteSteps steps;
  const StorePlace place("file");
  const auto store = open(place.where(), "");
  std::vector<keys::Alarm> alarms;
  for (int i = 1000; i < 2000; ++i) alarms.push_back({"user:" + std::to_string(i), now + Millis(i)});
  std::vector<Write> writes;
  for (const auto& alarm : alarms)
    writes.push_back({alarm.key, {row(1, "").version, nullptr, now, alarm.due}, {}});
  REQUIRE(store->write(writes, now).has_value());

  const auto alarms_after = [&](std::size_t i) {
    return steps.of([&] { REQUIRE(store->alarms(alarms[i], now + 1h, 10)->size() == 10); });
  };
  const auto keys_after = [&](std::size_t i) {
    return steps.of([&] { REQUIRE(store->list("user:", alarms[i].key, 10, now)->items.size() == 10); });
  };
  const auto keys_with = [&](std::string_view prefix) {
    return steps.of([&] { REQUIRE(store->list(prefix, "", 10, now)->items.size() == 10); });
  };
  CHECK(alarms_after(900) < 2 * alarms_after(0));
  CHECK(keys_after(900) < 2 * keys_after(0));
  CHECK(keys_with("user:19") < 2 * keys_with("user:10"));
}

TEST_CASE("a response is stored together with its row, or not at all") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  const auto answer = [](std::uint64_t id, std::string response) {
    return std::make_shared<const keys::StoredResponse>(
        keys::StoredResponse{{id, 7}, std::move(response), now + 1h});
  };
  const auto first = answer(1, std::string("\0\xff binary", 9)), second = answer(2, ""),
             late = answer(3, "late");
  const Row one = row(1, "a"), two = row(2, "b");
  auto written = store->write(std::vector<Write>{{"a", one, {}, {first, second}}, {"b", one, {}}}, now);
  REQUIRE((written && written->at(0).stored && written->at(1).stored));
  written = store->write(
      std::vector<Write>{{"a", two, {}, {late}}, {"b", two, one.version, {answer(4, "b")}}}, now);
  REQUIRE((written && !written->at(0).stored && written->at(1).stored));

  const std::string_view a = "a";
  const std::vector<keys::WantedResponse> ids{
      {{2, 7}, a}, {{9, 9}, a}, {{1, 7}, a}, {{3, 7}, a}, {{1, 7}, a}};
  const auto found = store->answers(ids, now);
  REQUIRE((found && found->size() == ids.size()));
  CHECK((*found->at(0) == *second && !found->at(1) && *found->at(2) == *first && !found->at(3) &&
         *found->at(4) == *first));
  CHECK_FALSE(store->answers(ids, now + 1h)->front());

  CHECK(place.of_answers("key") == "a a b ");

  REQUIRE(store->maintain(now + 2h, ring::all_slices).has_value());
  CHECK(place.of_answers("key").empty());
}

TEST_CASE("erasure removes the stored responses of its key, except those written with it") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  const auto answer = [](std::uint64_t id) {
    return std::make_shared<const keys::StoredResponse>(keys::StoredResponse{{id, 7}, "Alice", now + 1h});
  };
  const auto responses = [&] { return place.of_answers("answer"); };
  const Row one = row(1, "a"), gone{row(2, "").version, nullptr, now};
  REQUIRE(store
              ->write(std::vector<Write>{{"a b", one, {}, {answer(1)}},
                                         {"b", one, {}, {answer(2)}},
                                         {"c", one, {}, {answer(3)}}},
                      now)
              .has_value());
  auto written = store->write(
      std::vector<Write>{
          {"a b", gone, one.version, {answer(4)}, true}, {"b", gone, {}, {}, true}, {"c", gone, one.version}},
      now);
  REQUIRE((written && written->at(0).stored && !written->at(1).stored && written->at(2).stored));
  CHECK(responses() == "erased Alice Alice Alice ");
  written = store->write(std::vector<Write>{{"b", gone, one.version, {}, true}}, now);
  REQUIRE((written && written->at(0).stored));
  CHECK(responses() == "erased erased Alice Alice ");
  CHECK(*store->answers(std::vector<keys::WantedResponse>{{{1, 7}, "a b"}}, now)->front() ==
        *keys::erased(*answer(1)));
}

TEST_CASE("after a new generation no row is written that was read before, even if the store lacks its key") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  const Row one = row(1, "a"), two = row(2, "b");
  REQUIRE(test::outcomes(store->write(std::vector<Write>{{"a", one, {}}}, now)) == "s");
  const std::string before = store->status()->incarnation;
  REQUIRE(store::renew(test::store_options(place.where())).has_value());

  std::vector<Write> writes{
      {"a", two, one.version, {test::store_answer(1, "a")}}, {"gone", two, one.version}, {"new", one, {}}};
  const auto refused = store->write(writes, now);
  REQUIRE(test::outcomes(refused) == "vvv");
  CHECK(refused->front().now.version == one.version);
  CHECK(store->list("", "", 9, now)->items.size() == 1);
  CHECK(place.of_answers("key").empty());
  CHECK(store->status()->incarnation != before);

  writes[0].row.generation = refused->front().now.generation;
  writes[2].row.generation = store->read(std::array{std::string_view("new")})->front().generation;
  CHECK(test::outcomes(store->write(writes, now)) == "svs");
}

TEST_CASE("a sweep removes an expired value whose key still has an alarm, and keeps the row") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  Row expiring = row(1, "a");
  expiring.expires = now + 1h;
  expiring.alarm = now + 100h;
  REQUIRE(test::outcomes(store->write(std::vector<Write>{{"a", expiring, {}}}, now)) == "s");
  const auto swept_at = [&](WallTime time) {
    REQUIRE(store->maintain(time, ring::all_slices).has_value());
    return store->read(std::array{std::string_view("a")})->front();
  };
  CHECK(swept_at(now + 24h).value != nullptr);
  const Row left = swept_at(now + 26h);
  CHECK((left.value == nullptr && left.alarm == expiring.alarm && left.version == expiring.version));
}

TEST_CASE("a sweep passes any number of rows that have to stay, also if all have one time") {
  const StorePlace place(GENERATE(from_range(engines())));
  const SqliteSteps steps;
  const auto store = open(place.where(), "");
  const auto add = [&](const std::string& prefix, WallTime alarm) {
    std::vector<std::string> names;
    for (int i = 1001; i <= 3500; ++i) names.push_back(prefix + std::to_string(i));
    std::vector<Write> writes;
    for (const std::string& name : names) writes.push_back({name, {{1}, nullptr, now - 25h, alarm}, {}});
    REQUIRE(store->write(writes, now).has_value());
  };
  const auto sweep = [&](WallTime time) {
    for (int step = 0; step < 30; ++step) REQUIRE(store->maintain(time, ring::all_slices).has_value());
  };
  add("kept", now + 99h);
  add("removed", {});
  sweep(now);
  const auto rows =
      *store->read(std::vector<std::string_view>{"kept1001", "kept3500", "removed1001", "removed3500"});
  CHECK((rows[0].version.number == 1 && rows[1].version.number == 1));
  CHECK((rows[2].version.number == 0 && rows[3].version.number == 0));
  CHECK(steps.of([&] { sweep(now + 1h); }) < 2500);
}

TEST_CASE("a large value outlasts a write that does not change it, even if the store has lost it") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  Row first = row(1, std::string(50'000, 'x'));
  first.value_version = first.version;
  REQUIRE(test::outcomes(store->write(std::vector<Write>{{"a", first, {}}}, now)) == "s");
  const std::string loss =
      GENERATE("UPDATE ringside_state SET changed = 1", "UPDATE ringside_state SET value = NULL",
               "UPDATE ringside_state SET value = 'y', value_version = 0", "DELETE FROM ringside_state");
  place.run(loss);
  Row second = first;
  second.version = row(2, "").version;
  const std::vector<Write> writes{{"a", second, first.version}};
  const keys::Written written = store->write(writes, now)->front();
  CHECK((written.stored && written.was_missing == loss.starts_with("DELETE")));
  const Row found = store->read(std::array{std::string_view("a")})->front();
  CHECK((found.version == second.version && found.value && *found.value == *first.value));
  CHECK_FALSE(store->write(writes, now)->front().stored);
}

TEST_CASE("a store of another app is refused with a remedy") {
  const StorePlace place(GENERATE(from_range(engines())));
  (void)open(place.where(), "shop");
  const auto other = store::open(test::store_options(place.where(), "chat"));
  REQUIRE_FALSE(other.has_value());
  CHECK(other.error().is_permanent);
  CHECK(other.error().text.find("'shop'") != std::string::npos);
}

TEST_CASE("a store that was created without an app belongs to the first app that opens it") {
  const StorePlace place(GENERATE(from_range(engines())));
  for (const char* const app : {"", "shop", ""}) (void)open(place.where(), app);
  const auto other = store::open(test::store_options(place.where(), "chat"));
  REQUIRE_FALSE(other.has_value());
  CHECK_THAT(other.error().text, Catch::Contains("the app 'shop'"));
}

TEST_CASE("a place without tables is no source for a copy, which would empty its target") {
  const StorePlace place(GENERATE(from_range(engines())));
  const test::TempDir folder;
  const std::string empty = folder.path("empty.db");
  std::ofstream(empty).close();
  const std::string where = place.where().starts_with("file:") ? "file:" + empty : place.where();
  const auto source =
      store::open({.schema = &app::schema(), .where = where, .prepares = store::Options::Prepares::nothing});
  REQUIRE_FALSE(source.has_value());
  CHECK_THAT(source.error().text, Catch::Contains("has no ringside tables"));
  const auto copied = store::copy(test::store_options(where),
                                  test::store_options("file:" + folder.path("copy.db")), true, {});
  REQUIRE_FALSE(copied.has_value());
  CHECK_THAT(copied.error().text, Catch::Contains("has no ringside tables"));
}

TEST_CASE("a store folder that cannot be created is a permanent failure") {
  const auto nowhere = store::open(test::store_options("file:/proc/none/state.db"));
  REQUIRE_FALSE(nowhere.has_value());
  CHECK(nowhere.error().is_permanent);
}

TEST_CASE("four connections create one store at the same time, and lose no write of one key") {
  const StorePlace place(GENERATE(from_range(engines())));
  std::vector<std::thread> threads;
  std::array<std::string, 4> ids;
  for (std::size_t i = 0; i < ids.size(); ++i)
    threads.emplace_back([&, i] {
      const auto mine = store::open(test::store_options(place.where()));
      ids[i] = (*mine)->id();
      const std::vector<std::string_view> keys{"k"};
      for (int n = 0; n < 200;) {
        const Row before = (*(*mine)->read(keys))[0];
        Row next = row(before.version.count() + 1, "x");
        next.version.number += static_cast<std::int64_t>(i);
        n += (*(*mine)->write(std::vector<Write>{{"k", next, before.version}}, now))[0].stored ? 1 : 0;
      }
    });
  for (auto& thread : threads) thread.join();
  CHECK(ids == std::array<std::string, 4>{ids[0], ids[0], ids[0], ids[0]});
  const auto reader = open(place.where(), "");
  CHECK(reader->read(std::vector<std::string_view>{"k"})->front().version.count() == 800);
}

TEST_CASE("rows that the database rejects are named, and the others of their batch are stored") {
  const std::string engine = GENERATE(from_range(engines()));
  const StorePlace place(engine);
  const auto store = open(place.where(), "");
  const auto first = row(1, "good");
  REQUIRE(test::outcomes(store->write(std::vector<Write>{{"b", first, {}}, {"g", first, {}}}, now)) == "ss");
  if (engine == "postgres") {
    place.run("ALTER TABLE ringside_state ADD CONSTRAINT no_bad CHECK (value <> 'bad')");
    place.run("ALTER TABLE ringside_state ADD CONSTRAINT no_alarm CHECK (alarm = 0)");
    place.run("ALTER TABLE ringside_answers ADD CONSTRAINT no_answer CHECK (answer <> 'bad')");
    place.run("CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'");
    place.run(
        "CREATE TRIGGER skip BEFORE INSERT ON ringside_state FOR EACH ROW WHEN (new.key = 'f') EXECUTE "
        "FUNCTION skip()");
  } else {
    place.run(R"(
      CREATE TRIGGER a BEFORE UPDATE ON ringside_state WHEN new.value = CAST('bad' AS BLOB)
        BEGIN SELECT RAISE(ROLLBACK, 'no_bad'); END;
      CREATE TRIGGER b AFTER INSERT ON ringside_state WHEN new.alarm > 0 BEGIN SELECT RAISE(FAIL, 'no_alarm'); END;
      CREATE TRIGGER c BEFORE INSERT ON ringside_answers WHEN new.answer = CAST('bad' AS BLOB)
        BEGIN SELECT RAISE(ABORT, 'no_answer'); END;
      CREATE TRIGGER d BEFORE INSERT ON ringside_state WHEN new.key = 'f' BEGIN SELECT RAISE(IGNORE); END)");
  }
  Row with_alarm = first;
  with_alarm.alarm = now;
  const auto written =
      store->write(std::vector<Write>{{"a", first, {}, {test::store_answer(1, "good")}},
                                      {"b", row(2, "bad"), first.version, {test::store_answer(2, "good")}},
                                      {"c", with_alarm, {}},
                                      {"d", first, {}},
                                      {"e", first, {}, {test::store_answer(3, "bad")}},
                                      {"f", first, {}},
                                      {"g", row(2, "stale"), {}}},
                   now);
  REQUIRE(test::outcomes(written) == "srrsrrv");
  CHECK(written->at(1).now.value->bytes() == "good");
  CHECK_THAT(written->at(1).cause, Catch::Contains("no_bad"));
  CHECK_THAT(written->at(2).cause, Catch::Contains("no_alarm"));
  CHECK_THAT(written->at(4).cause, Catch::Contains("no_answer"));
  CHECK_THAT(written->at(5).cause, Catch::Contains("triggers"));
  std::string keys;
  const auto listed = store->list("", "", 10, now);
  for (const auto& each : listed->items) keys += each.key;
  CHECK(keys == "abdg");
  CHECK(place.of_answers("key") == "a ");
}

TEST_CASE("a missing table is a failure of the store, not of a row") {
  const StorePlace place(GENERATE(from_range(engines())));
  const auto store = open(place.where(), "");
  REQUIRE(test::outcomes(store->write(std::vector<Write>{{"a", row(1, "a"), {}}}, now)) == "s");
  place.run("ALTER TABLE ringside_state RENAME TO away");
  const auto written = store->write(std::vector<Write>{{"b", row(1, "a"), {}}}, now);
  REQUIRE_FALSE(written.has_value());
  CHECK(written.error().obstacle == keys::Obstacle::none);
}

TEST_CASE("a row that cannot be deleted is not a store failure, and expired responses are still deleted") {
  const std::string engine = GENERATE(from_range(engines()));
  const StorePlace place(engine);
  const auto store = open(place.where(), "");
  const Write deleted{"a", {row(1, "").version, nullptr, now}, {}, {test::store_answer(1, "a")}};
  REQUIRE(test::outcomes(store->write(std::span(&deleted, 1), now)) == "s");
  place.run(engine == "postgres"
                ? "CREATE TABLE holder (key text REFERENCES ringside_state)"
                : "CREATE TRIGGER a BEFORE DELETE ON ringside_state BEGIN SELECT RAISE(ABORT, 'no'); END");
  if (engine == "postgres") place.run("INSERT INTO holder VALUES ('a')");
  const auto swept = store->maintain(now + 25h, ring::all_slices);
  REQUIRE_FALSE(swept.has_value());
  CHECK(swept.error().obstacle == keys::Obstacle::rejected);
  CHECK(place.of_answers("key").empty());
}

}  // namespace ringside::store_test

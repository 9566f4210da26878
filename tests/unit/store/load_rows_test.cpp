// Rows together with the ids of their stored responses, for both engines.
#include <algorithm>
#include <map>

#include "daemon/base/limits.hpp"
#include "tests/unit/store/place.hpp"

namespace ringside::load_rows_test {
namespace {

using Keys = std::vector<std::string_view>;
using Ids = std::vector<std::uint64_t>;

constexpr std::size_t most = limits::response_ids_read;

// Writes a key whose value is its name, with `count` responses. Their ids begin at `first`, and are returned.
Ids write_key(store::Store& store, std::string_view key, std::uint64_t first, std::size_t count) {
  keys::Write write{key, test::store_row(1, key), {}};
  Ids ids;
  while (ids.size() < count) {
    ids.push_back(first + ids.size());
    write.answers.push_back(test::store_answer(ids.back(), "done"));
  }
  REQUIRE(test::outcomes(store.write({&write, 1}, test::store_now)) == "s");
  return ids;
}

Ids ids_of(const keys::ResponseList& list) {
  REQUIRE(list.has_value());
  Ids ids;
  for (const keys::ResponseId& each : *list) {
    const auto written = test::store_answer(each.id.low, "");
    CHECK((each.id == written->id && each.expires == written->expires));
    CHECK(each.bytes == std::string_view("done").size());
    ids.push_back(each.id.low);
  }
  std::ranges::sort(ids);
  return ids;
}

auto load_uncached(store::Store& store, std::span<const std::string_view> names) {
  std::vector<keys::WantedRow> wanted;
  for (const std::string_view name : names) wanted.push_back({name});
  return store.load(wanted);
}

}  // namespace

TEST_CASE("a row is loaded with the ids of its responses, unless they are too many") {
  const test::StorePlace place(GENERATE(from_range(test::engines())));
  const auto store = test::open_store(place.where());
  write_key(*store, "none", 0, 0);
  const Ids of_odd = write_key(*store, "a b\xff", 1, 2), of_full = write_key(*store, "a", 100, most);
  write_key(*store, "many", 200, most + 1);
  const Keys keys{"many", "a", "missing", "none", "a b\xff"};
  const auto loaded = load_uncached(*store, keys);
  const auto rows = store->read(keys);
  REQUIRE((loaded && rows && loaded->size() == keys.size()));
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const keys::Row& row = loaded->at(i).row;
    CHECK(row.version == rows->at(i).version);
    CHECK((row.value ? row.value->bytes() : "missing") == keys[i]);
    if (row.value) CHECK(row.value->type() == "text/plain");
  }
  CHECK_FALSE(loaded->at(0).responses.has_value());
  CHECK(ids_of(loaded->at(1).responses) == of_full);
  CHECK(ids_of(loaded->at(2).responses).empty());
  CHECK(ids_of(loaded->at(3).responses).empty());
  CHECK(ids_of(loaded->at(4).responses) == of_odd);
}

TEST_CASE("keys with many responses do not displace the ids of other keys in a batch") {
  const test::StorePlace place(GENERATE(from_range(test::engines())));
  const auto store = test::open_store(place.where());
  Rng rng(1);
  std::map<std::string, Ids> written;
  for (std::uint64_t i = 0; i < 16; ++i) {
    const std::string key = "key " + std::to_string(i);
    const std::array<std::size_t, 8> counts{0, 1, most - 1, most, most + 1, 2 * most + 1, 2, 20 * most};
    written[key] = write_key(*store, key, i * 100 * most, counts[i % counts.size()]);
  }
  Keys all;
  for (const auto& [key, ids] : written) all.push_back(key);
  for (int round = 0; round < 30; ++round) {
    rng.shuffle(std::span(all));
    const auto keys = std::span(all).first(1 + rng.below(all.size()));
    const auto loaded = load_uncached(*store, keys);
    REQUIRE((loaded && loaded->size() == keys.size()));
    for (std::size_t i = 0; i < keys.size(); ++i) {
      CAPTURE(round, keys[i]);
      const auto& [row, responses, omits_parts] = loaded->at(i);
      const Ids& ids = written.at(std::string(keys[i]));
      CHECK(row.value->bytes() == keys[i]);
      REQUIRE(responses.has_value() == (ids.size() <= most));
      if (responses) CHECK(ids_of(responses) == ids);
    }
  }
}

// Each key that gets many messages has many receipts, and a new owner loads many such keys at once.
TEST_CASE("PostgreSQL reads only a few responses of each key that has too many") {
  if (test::is_without_postgres()) return;
  test::PostgresSchema schema;
  auto store = test::open_store(schema.url());
  std::vector<std::string> names;
  for (std::uint64_t i = 0; i < 20; ++i)
    write_key(*store, names.emplace_back(std::to_string(i)), i * 1000, 10 * most);
  REQUIRE(load_uncached(*store, Keys(names.begin(), names.end())).has_value());
  store.reset();  // a session reports its counts when it ends

  const auto needed = static_cast<std::int64_t>(names.size() * (most + 1));
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  std::int64_t read = 0;
  while (read < needed && std::chrono::steady_clock::now() < deadline)
    read = schema.ask("SELECT pg_stat_get_tuples_returned('ringside_answers_pkey'::regclass)").number(0, 0);
  CHECK(read >= needed);
  CHECK(read <= 2 * needed);
}

TEST_CASE("the ids of responses are loaded even if their key's row has been removed") {
  const test::StorePlace place(GENERATE(from_range(test::engines())));
  const auto store = test::open_store(place.where());
  const Ids ids = write_key(*store, "k", 1, 2);
  place.run("DELETE FROM ringside_state");
  const auto loaded = load_uncached(*store, Keys{"k"});
  REQUIRE(loaded.has_value());
  CHECK(loaded->at(0).row.version == keys::Version{});
  CHECK(ids_of(loaded->at(0).responses) == ids);
}

TEST_CASE("the ids of a key's responses are listed completely or not at all") {
  const test::StorePlace place(GENERATE(from_range(test::engines())));
  const auto store = test::open_store(place.where());
  const Ids ids = write_key(*store, "a b", 1, 40);
  write_key(*store, "other", 100, 1);
  const auto list = [&](std::string_view key, std::size_t limit) {
    auto answer = store->response_ids(key, limit);
    REQUIRE(answer.has_value());
    return *answer;
  };
  CHECK(ids_of(list("a b", 40)) == ids);
  CHECK_FALSE(list("a b", 39).has_value());
  CHECK(ids_of(list("missing", 40)).empty());
}

}  // namespace ringside::load_rows_test

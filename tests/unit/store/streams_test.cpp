// Streams and their chunks in both engines.
#include "daemon/base/limits.hpp"
#include "tests/unit/store/place.hpp"

namespace ringside::store_streams_test {
namespace {

using namespace std::chrono_literals;
using keys::StreamChange;
using Kind = StreamChange::Kind;

constexpr WallTime now = test::store_now;

StreamChange append(std::string_view bytes, const std::string& name = {}) {
  return {.kind = Kind::append,
          .name = name,
          .type = "a/b",
          .data = keys::Value::make(bytes),
          .length_max = limits::state_stream_max};
}

auto fields_of(const keys::Stream& s) {
  return std::tie(s.name, s.id, s.type, s.lifetime, s.expires, s.length, s.is_closed, s.seq, s.producers,
                  s.tail);
}

// A store, and the rows as their owner has them in memory. The rows have no values.
struct Logs {
  explicit Logs(const std::string& engine) : place(engine), store(test::open_store(place.where())) {}

  StreamChange creation(const std::string& name = {}, WallTime expires = WallTime::max()) {
    return {.kind = Kind::create,
            .name = name,
            .type = "a/b",
            .id = static_cast<std::int64_t>(rng.next() >> 1),
            .expires = expires};
  }
  keys::Write write_of(const std::string& key, const std::vector<StreamChange>& changes) {
    const auto& [name, row] = *rows.try_emplace(key).first;
    return {.key = name,
            .row = {.version = row.version.next(rng),
                    .value = nullptr,
                    .expires = now,
                    .streams = keys::Streams::with(row.streams, changes, now).value()},
            .was = row.version,
            .had_streams = row.streams};
  }
  void change(const std::string& key, const std::vector<StreamChange>& changes) {
    const keys::Write write = write_of(key, changes);
    REQUIRE(test::outcomes(store->write(std::array{write}, now)) == "s");
    rows[key] = write.row;
  }
  keys::Row read(std::string_view key) { return store->read(std::array{key})->front(); }
  keys::Stream stream(std::string_view key, std::string_view name = {}) {
    const auto found = keys::find_stream(read(key).streams, name);
    REQUIRE(found);
    return *found;
  }
  std::vector<keys::Chunk> chunks(std::string_view key, const keys::Stream& of, std::int64_t from) {
    const auto found = store->read_chunks(key, of, from);
    REQUIRE(found.has_value());
    return *found;
  }
  std::string list(std::string_view key = {}, std::string_view name = {}, int most = 99,
                   WallTime time = now) {
    const auto page = store->list_streams(key, name, most, time);
    REQUIRE(page.has_value());
    std::string text;
    for (const auto& each : page->items) text += each.key + "/" + each.stream->name + ";";
    return text;
  }
  void sweep(WallTime time) { REQUIRE(store->maintain(time, ring::all_slices).has_value()); }

  const test::StorePlace place;
  const std::unique_ptr<store::Store> store;
  std::map<std::string, keys::Row> rows;
  Rng rng{1};
};

}  // namespace

TEST_CASE("streams are read back as they were written, and a refused write changes none") {
  Logs logs(GENERATE(from_range(test::engines())));
  const std::string key = "k\xff %", name = "\xc3\xa4/%% b";  // the encoded name sorts before "z"
  StreamChange timed = logs.creation(name), last = append({"\0\xff\n", 3}, name);
  timed.lifetime = 1h;
  last.closes = true;
  last.seq = "a \xff";
  last.producer = keys::Producer{"p", 4, 0};
  logs.change(key, {logs.creation(), timed, logs.creation("z", now + 5h)});
  const keys::Write stale =
      logs.write_of(key, {append(std::string(2000, 's'), name), {.kind = Kind::remove}});
  logs.change(key, {append(std::string(2000, 'x'), name), last});
  const auto refused = logs.store->write(std::array{stale}, now);
  REQUIRE(test::outcomes(refused) == "v");
  for (const keys::Row& row : {logs.read(key), refused->front().now}) {
    REQUIRE(keys::streams_of(row.streams).size() == 3);
    for (std::size_t i = 0; i < 3; ++i)
      CHECK((fields_of(*row.streams->streams[i]) == fields_of(*logs.rows[key].streams->streams[i])));
  }
  CHECK(logs.chunks(key, logs.stream(key, name), 0).at(0).bytes->bytes() == std::string(2000, 'x'));
}

TEST_CASE("read_chunks returns one page from any position, and stops before a missing chunk") {
  Logs logs(GENERATE(from_range(test::engines())));
  logs.change("k", {logs.creation()});
  std::string content;
  for (int write = 0; write < 20; ++write) {
    std::vector<StreamChange> changes;
    for (int i = 0; i < 4; ++i) {
      const std::string bytes(1 + logs.rng.below(logs.rng.chance(1, 5) ? 90'000 : 1500),
                              static_cast<char>(4 * write + i));
      changes.push_back(append(bytes));
      content += bytes;
    }
    logs.change("k", changes);
    if (write % 3 == 0) logs.rows["k"] = logs.read("k");  // as a new owner
  }
  const keys::Stream stream = logs.stream("k");
  logs.change("k", {append(std::string(2000, 'x'))});  // a read of `stream` must not see this
  CHECK(content.substr(static_cast<std::size_t>(stream.tail_start())) == stream.tail);
  for (std::int64_t part = 0; part <= 20; ++part) {
    const std::int64_t from = (stream.tail_start() - 1) * part / 20;
    const std::int64_t until = std::min(from + limits::stream_page_bytes, stream.tail_start());
    CAPTURE(from);
    const auto page = logs.chunks("k", stream, from);
    REQUIRE((page.at(0).start <= from && from < page[0].end()));
    CHECK((page.back().start < until && until <= page.back().end()));
    std::string bytes;
    for (const keys::Chunk& chunk : page) bytes += chunk.bytes->bytes();
    CHECK((content.substr(static_cast<std::size_t>(page[0].start), bytes.size()) == bytes));
  }
  const std::int64_t hole = logs.chunks("k", stream, 0).at(0).end();
  logs.place.run("DELETE FROM ringside_chunks WHERE start = " + std::to_string(hole));
  CHECK(logs.chunks("k", stream, hole - 1).size() == 1);
  CHECK(logs.chunks("k", stream, hole).empty());
}

TEST_CASE("a short stream is deleted at once, and a long one by sweeps that spare its successor") {
  Logs logs(GENERATE(from_range(test::engines())));
  const bool is_long = GENERATE(false, true);
  logs.change("k", {logs.creation()});
  for (int i = 0; i < (is_long ? 9 : 1); ++i) logs.change("k", {append(std::string(1 << 20, 'x'))});
  const keys::Stream old = logs.stream("k");
  logs.change("k", {{.kind = Kind::remove}, logs.creation(), append(std::string(2000, 'y'))});
  CHECK(keys::streams_of(logs.read("k").streams).size() == 1);
  CHECK(logs.list() == "k/;");
  CHECK(logs.chunks("k", old, 0).empty() == !is_long);
  logs.sweep(now);
  CHECK(logs.chunks("k", old, 0).empty());
  CHECK(logs.chunks("k", old, old.length - 1).empty() == !is_long);
  logs.sweep(now);
  CHECK(logs.chunks("k", old, old.length - 1).empty());
  CHECK(logs.place.select("SELECT key FROM ringside_streams") == "k ");
  CHECK(logs.chunks("k", logs.stream("k"), 0).at(0).bytes->bytes() == std::string(2000, 'y'));
}

TEST_CASE("a sweep deletes a stream a day after its expiry, and its row after the last stream") {
  Logs logs(GENERATE(from_range(test::engines())));
  logs.change("a", {logs.creation("", now + 48h), append(std::string(2000, 'x'))});
  logs.change("b", {logs.creation("", now + 48h), logs.creation("lasting")});
  const keys::Stream stream = logs.stream("a");
  logs.sweep(now + 70h);
  CHECK(logs.chunks("a", logs.stream("a"), 0).size() == 1);
  logs.sweep(now + 74h);
  CHECK(logs.chunks("a", stream, 0).empty());
  CHECK(logs.read("a").version.number == 0);
  CHECK(logs.list() == "b/lasting;");
  CHECK(keys::streams_of(logs.read("b").streams).size() == 1);
}

TEST_CASE("streams are listed in pages until they expire, and their keys until the sweep") {
  Logs logs(GENERATE(from_range(test::engines())));
  logs.change("b", {logs.creation("", now + 1h)});
  logs.change("a", {logs.creation("y"), logs.creation(), logs.creation("x")});
  CHECK(logs.list("", "", 2) == "a/;a/x;");
  CHECK(logs.list("a", "x") == "a/y;b/;");
  CHECK(logs.list("a", "", 99, now + 1h) == "a/x;a/y;");
  CHECK(logs.store->list("", "", 99, now)->items.size() == 2);
  CHECK(logs.store->list("", "", 99, now + 1h)->items.size() == 2);  // an erasure by prefix must find "b"
  logs.sweep(now + 74h);
  CHECK(logs.store->list("", "", 99, now + 74h)->items.size() == 1);
}

}  // namespace ringside::store_streams_test

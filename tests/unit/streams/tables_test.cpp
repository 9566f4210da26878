// Streams and their chunks in both engines.
#include "daemon/streams/tables.hpp"

#include "tests/unit/store/backlog.hpp"
#include "tests/unit/store/place.hpp"
#include "tests/unit/store/schema_checks.hpp"

namespace ringside::tables_test {
namespace {

using namespace std::chrono_literals;
using streams::StreamChange;
using Kind = StreamChange::Kind;

constexpr WallTime now = test::store_now;

StreamChange append(std::string_view bytes, const std::string& name = {}) {
  return {.kind = Kind::append,
          .name = name,
          .type = "a/b",
          .data = keys::Value::make(bytes),
          .length_max = limits::state_stream_max};
}

streams::StreamsPtr streams_in(const keys::Row& row) {
  return streams::streams_in(row.parts);
}

auto fields_of(const streams::Stream& s) {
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
    keys::Write write{.key = name,
                      .row = {.version = row.version.next(rng), .value = nullptr, .expires = now},
                      .was = row.version,
                      .had = row.parts};
    write.row.parts.set(streams::Streams::with(streams_in(row), changes, now).value());
    return write;
  }
  void change(const std::string& key, const std::vector<StreamChange>& changes) {
    const keys::Write write = write_of(key, changes);
    REQUIRE(test::outcomes(store->write(std::array{write}, now)) == "s");
    rows[key] = write.row;
  }
  keys::Row read(std::string_view key) { return store->read(std::array{key})->front(); }
  streams::Stream stream(std::string_view key, std::string_view name = {}) {
    const auto found = streams::find_stream(streams_in(read(key)), name);
    REQUIRE(found);
    return *found;
  }
  std::vector<streams::Chunk> chunks(std::string_view key, const streams::Stream& of, std::int64_t from) {
    const auto found = streams::read_chunks(*store, key, of, from);
    REQUIRE(found.has_value());
    return *found;
  }
  std::string list(std::string_view key = {}, std::string_view name = {}, int most = 99,
                   WallTime time = now) {
    const auto page = streams::list_streams(*store, key, name, most, time);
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
  last.producer = streams::Producer{"p", 4, 0};
  logs.change(key, {logs.creation(), timed, logs.creation("z", now + 5h)});
  const keys::Write stale =
      logs.write_of(key, {append(std::string(2000, 's'), name), {.kind = Kind::remove}});
  logs.change(key, {append(std::string(2000, 'x'), name), last});
  const auto refused = logs.store->write(std::array{stale}, now);
  REQUIRE(test::outcomes(refused) == "v");
  for (const keys::Row& row : {logs.read(key), refused->front().now}) {
    REQUIRE(streams::streams_of(streams_in(row)).size() == 3);
    for (std::size_t i = 0; i < 3; ++i)
      CHECK((fields_of(*streams_in(row)->streams[i]) == fields_of(*streams_in(logs.rows[key])->streams[i])));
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
  const streams::Stream stream = logs.stream("k");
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
    for (const streams::Chunk& chunk : page) bytes += chunk.bytes->bytes();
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
  const streams::Stream old = logs.stream("k");
  logs.change("k", {{.kind = Kind::remove}, logs.creation(), append(std::string(2000, 'y'))});
  CHECK(streams::streams_of(streams_in(logs.read("k"))).size() == 1);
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
  const streams::Stream stream = logs.stream("a");
  logs.sweep(now + 70h);
  CHECK(logs.chunks("a", logs.stream("a"), 0).size() == 1);
  logs.sweep(now + 74h);
  CHECK(logs.chunks("a", stream, 0).empty());
  CHECK(logs.read("a").version.number == 0);
  CHECK(logs.list() == "b/lasting;");
  CHECK(streams::streams_of(streams_in(logs.read("b"))).size() == 1);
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

TEST_CASE("the pages of a list of streams pass a backlog of expired rows in bounded steps") {
  const Logs logs(GENERATE(from_range(test::engines())));
  logs.place.run(
      "INSERT INTO ringside_streams (key, slice, name, version, type, length, closed, lifetime, expires)" +
      test::backlog_rows + "'', 1, '', 0, 0, 1, " + test::backlog_lasts + "0 ELSE 2 END FROM s");
  const auto page_after = [&](const std::string& after) {
    return streams::list_streams(*logs.store, after, "", 10, now);
  };
  CHECK(test::all_pages(page_after, &streams::KeyedStream::key) == test::pages_of_backlog);
}

TEST_CASE("a store gets the tables and indexes of streams, and is refused if it has lost a table") {
  const test::SchemaChecks schema({&streams::tables()},
                                  {"ringside_streams", "ringside_streams_expires", "ringside_chunks"});
  schema.check_empty_and_complete();
  schema.check_interrupted();
  schema.check_refused_without("ringside_streams");
  schema.check_refused_without("ringside_chunks");
}

}  // namespace ringside::tables_test

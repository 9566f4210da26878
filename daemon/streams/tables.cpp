// Stores streams in SQL tables. A stream is stored as chunks (runs of whole appends), followed by a short
// tail. A sweep is the periodic deletion of expired data.
#include "daemon/streams/tables.hpp"

#include <algorithm>
#include <deque>
#include <map>

#include "daemon/base/hex.hpp"

namespace ringside::streams {

namespace {

using Type = store::Column::Type;
using Update = store::Column::Update;

// One Stream per row. Deleting a long stream at once would delay other keys, so both tables do their own
// erasure. The functions below read these columns by position.
const store::TableSchema stream_table({
    .name = "ringside_streams",
    .columns = {{"name", Type::sorted_text},
                {"version", Type::number, Update::always},  // Stream::id
                {"type", Type::text, Update::always},
                {"length", Type::number, Update::always},
                {"closed", Type::number, Update::always},
                {"lifetime", Type::number, Update::always},      // -1: none
                {"expires", Type::number, Update::indexed},      // 1: a deleted stream that still has chunks
                {"producers", Type::bytes, Update::always, ""},  // Stream::seq, then Stream::producers
                {"tail", Type::bytes, Update::always, ""},
                {"retention", Type::text, Update::always, "NOT NULL DEFAULT ''"},
                {"forks", Type::text, Update::by_sql, "NOT NULL DEFAULT ''"}},
    .primary_key = {"key", "slice", "name"},
    .indexes = {{"ringside_streams_expires", "(expires) WHERE expires > 0"}},
    .is_updated_often = true,
});

// One or more consecutive Chunks per row.
const store::TableSchema chunk_table({
    .name = "ringside_chunks",
    .columns = {{"name", Type::sorted_text}, {"start", Type::number}, {"bytes", Type::bytes, Update::always}},
    .primary_key = {"key", "slice", "name", "start"},
});

constexpr std::size_t chunk_row_bytes = 64 * 1024;  // a write merges small chunks up to this size
// Most bytes of chunks to delete in one transaction. More would delay the writes of other keys.
constexpr std::int64_t max_deleted_bytes = 8 << 20;

const std::string where_stream = " WHERE key = $1 AND slice = $2 AND name = $3";
const std::string delete_stream = "DELETE FROM ringside_streams" + where_stream + " AND version = $4";
const std::string delete_chunks = "DELETE FROM ringside_chunks" + where_stream + " AND start < $4";
// Deletes streams lazily by renaming them, which is safe because no encoded name begins with %%. Reads then
// ignore the row, and the next sweep finds it expired.
const std::string lazy_delete_streams =
    R"(UPDATE ringside_streams SET name = '%%' || CAST(version AS text), expires = 1, producers = NULL, tail = NULL
       WHERE key = $1 AND slice = $2 AND name BETWEEN $3 AND $4 AND expires <> 1)";
// The lower bound on `start` saves PostgreSQL from scanning the index entries of deleted chunks that it has
// not vacuumed yet.
const std::string trim_chunks = "DELETE FROM ringside_chunks" + where_stream +
                                " AND start >= $4 AND start < $5 AND start + length(bytes) <= $5";
constexpr std::int64_t longest_chunk = limits::stream_append_bytes + limits::stream_tail_bytes;

// Chunks are stored under the stream's id rather than its name, so a read or a sweep never touches the chunks
// of a later stream with the same name.
std::string chunks_name(std::int64_t stream_id) {
  return hex(static_cast<std::uint64_t>(stream_id), 16);
}

KeyedStream stream_from_row(const store::ResultRow& row) {
  const std::string_view writers = row.text(9), seq = writers.substr(0, writers.find('\n'));
  Stream stream{.name = store::key_of(row.text(2)),
                .id = row.number(3),
                .type = std::string(row.text(4)),
                .length = row.number(5),
                .is_closed = row.number(6) != 0,
                .seq = std::string(seq),
                .producers = std::string(writers.substr(seq.size())),
                .tail = std::string(row.text(10)),
                .forks = std::string(row.text(12)),
                .retention = parse_retention(row.text(11))};
  if (row.number(7) >= 0) stream.lifetime = Millis(row.number(7));
  if (row.number(8) != 0) stream.expires = row.time(8);
  return {store::key_of(row.text(0)), std::make_shared<const Stream>(std::move(stream))};
}

// --- writes

// The chunks before the offset `stored` are already in the store, and are skipped.
void insert_stream(const Stream& stream, std::int64_t stored, store::PartRows& rows) {
  rows.insert(stream_table,
              {rows.keep(store::key_text(stream.name)), stream.id, stream.type, stream.length,
               stream.is_closed ? 1 : 0, stream.lifetime.value_or(Millis(-1)).count(),
               store::expiry_of(stream.expires), store::Bytes{rows.keep(stream.seq + stream.producers)},
               store::Bytes{stream.tail},
               stream.retention.limits ? rows.keep(to_string(stream.retention)) : std::string_view("")});
  auto next = std::ranges::lower_bound(stream.chunks, stored, {}, &Chunk::start);
  while (next != stream.chunks.end()) {
    const std::int64_t start = next->start;
    std::string_view bytes = next++->bytes->bytes();
    if (bytes.size() < chunk_row_bytes && next != stream.chunks.end()) {
      std::string joined(bytes);
      while (next != stream.chunks.end() && joined.size() + next->bytes->bytes().size() <= chunk_row_bytes)
        joined += next++->bytes->bytes();
      bytes = rows.keep(std::move(joined));
    }
    if (start + std::ssize(bytes) > stream.retention.removed)
      rows.insert(chunk_table, {rows.keep(chunks_name(stream.id)), start, store::Bytes{bytes}});
  }
}

void mark_for_lazy_deletion(const Stream& stream, store::PartRows& rows) {
  const std::string_view name = rows.keep(store::key_text(stream.name));
  rows.run(lazy_delete_streams, {name, name});
}

// Deletes the streams that are gone, and the chunks that the others no longer retain.
void delete_old_data(const StreamsPtr& before, const StreamsPtr& after, store::PartRows& rows) {
  std::int64_t bytes_left = max_deleted_bytes;
  for (const StreamPtr& old_stream : streams_of(before)) {
    const StreamPtr new_stream = find_stream(after, old_stream->name);
    const std::int64_t removed = old_stream->retention.removed;
    if (new_stream && new_stream->id == old_stream->id) {
      if (new_stream->retention.removed > removed)
        rows.run(trim_chunks, {rows.keep(chunks_name(old_stream->id)), removed - longest_chunk,
                               new_stream->retention.removed});
      continue;
    }
    bytes_left -= old_stream->tail_start() - removed;
    if (bytes_left < 0) {
      mark_for_lazy_deletion(*old_stream, rows);
    } else {
      rows.run(delete_stream, {rows.keep(store::key_text(old_stream->name)), old_stream->id});
      rows.run(delete_chunks, {rows.keep(chunks_name(old_stream->id)), old_stream->length});
    }
  }
}

// --- sweeps and backups

struct ExpiredStream {
  std::string key, name;  // in their stored, encoded form
  std::int64_t slice, id;
  std::int64_t end;  // no chunk reaches beyond this offset
};

// Returns false if the streams were too large to delete completely in one call.
// A stream's row is deleted after its chunks, so an interrupted sweep leaves no orphaned chunks.
store::Answer<bool> delete_streams(store::Sql& db, std::span<const ExpiredStream> streams) {
  std::vector<store::SqlCall> calls;
  std::deque<std::string> names;
  std::int64_t bytes_left = max_deleted_bytes;
  for (const auto& [key, name, slice, id, end] : streams) {
    const std::string& chunks = names.emplace_back(chunks_name(id));
    std::int64_t first = end > bytes_left ? end : 0;
    if (end > bytes_left)  // an earlier call may have deleted the first chunks
      if (auto done = db.select(
              "SELECT start FROM ringside_chunks" + where_stream + " ORDER BY start LIMIT 1",
              {key, slice, chunks}, [&first](const store::ResultRow& row) { first = row.number(0); });
          !done)
        return std::move(done).error();
    if (first < end) calls.push_back({delete_chunks, {key, slice, chunks, first + bytes_left}});
    bytes_left -= end - first;
    if (bytes_left < 0) break;
    calls.push_back({delete_stream, {key, slice, name, id}});
  }
  if (auto done = calls.empty() ? store::Answer<void>() : db.modify(calls); !done)
    return std::move(done).error();
  return bytes_left >= 0;
}

// Leaves expired and deleted streams out of a backup, together with their chunks.
class UnexpiredStreamFilter {
 public:
  explicit UnexpiredStreamFilter(WallTime now) : now_(store::millis(now)) {}

  bool operator()(const store::TableSchema& table, store::CopiedRow& row) {
    if (&table == &stream_table) {
      const bool has_expired = row.number("expires") != 0 && row.number("expires") <= now_;
      if (has_expired && row.number("length") > std::ssize(row.bytes("tail")))
        expired_ids_.push_back(row.number("version"));
      return !has_expired;
    }
    if (!std::exchange(is_sorted_, true)) std::ranges::sort(expired_ids_);
    return !std::ranges::binary_search(expired_ids_, std::string(row.text("name")), {}, chunks_name);
  }

 private:
  std::int64_t now_;
  std::vector<std::int64_t> expired_ids_;  // the ids of those streams that have chunks
  bool is_sorted_ = false;
};

class StreamTables final : public store::PartTables {
 public:
  StreamTables()
      : PartTables({.part = type_tag<Streams>,
                    .contents = "streams",
                    .summary = {.column = "streams_until", .lasts = store::Summary::Lasts::until_time},
                    .tables = {&stream_table, &chunk_table},
                    .has_own_erasure = true}) {}

  // The value of the summary column that the constructor declares, in the key's row of ringside_state.
  [[nodiscard]] std::int64_t summarise(const keys::Part& part) const override {
    return store::millis(part.lasts_until());
  }

  // Chunks stay in the store until a reader needs them.
  [[nodiscard]] store::Answer<std::vector<keys::PartPtr>> load(
      store::Sql& db, const store::WantedParts& wanted) const override {
    static const std::string sql =
        "SELECT " + stream_table.column_names + " FROM ringside_streams WHERE expires <> 1 AND ";
    std::map<std::string, std::vector<StreamPtr>> found;
    auto done = db.select_of_keys(sql, wanted.keys, [&](const store::ResultRow& row) {
      auto [key, stream] = stream_from_row(row);
      found[std::move(key)].push_back(std::move(stream));
    });
    if (!done) return std::move(done).error();

    std::vector<keys::PartPtr> parts;
    for (const std::string_view key : wanted.keys) {
      std::vector<StreamPtr>& key_streams = found[std::string(key)];
      std::ranges::sort(key_streams, {}, &Stream::name);
      parts.push_back(Streams::make(key_streams));
    }
    return parts;
  }

  // Turns the difference between the key's old and new data into SQL rows.
  void write(const keys::Write& write, store::PartRows& rows) const override {
    const StreamsPtr before = streams_in(write.had), after = streams_in(write.row.parts);
    delete_old_data(before, after, rows);
    // An erasure covers all stream names, because there may be streams that the key's row doesn't list. This
    // happens if a sweep deleted an earlier row of the key before its streams.
    if (write.erases) rows.run(lazy_delete_streams, {std::string_view(""), std::string_view("\x7f")});
    for (const StreamPtr& new_stream : streams_of(after)) {
      const StreamPtr old_stream = find_stream(before, new_stream->name);
      if (!old_stream) mark_for_lazy_deletion(*new_stream, rows);
      if (!have_same_content(old_stream, new_stream) || old_stream->expires != new_stream->expires)
        insert_stream(*new_stream,
                      old_stream && old_stream->id == new_stream->id ? old_stream->tail_start() : 0, rows);
    }
  }

  // Deletes one page of expired streams. Returns false if that was too much for one transaction.
  [[nodiscard]] store::Answer<bool> sweep(store::Sql& db, const ReadExpired& read) const override {
    std::vector<ExpiredStream> expired;
    const auto done = read(
        "SELECT expires, key || ' ' || name, key, name, slice, version, length - coalesce(length(tail), 0) "
        "FROM ringside_streams",
        [&](const store::ResultRow& row) {
          expired.push_back({std::string(row.text(2)), std::string(row.text(3)), row.number(4), row.number(5),
                             row.number(6)});
        });
    return done ? delete_streams(db, expired) : done.error();
  }

  // Chooses the rows that go into a backup.
  [[nodiscard]] CopyFilter copy_filter(WallTime now) const override { return UnexpiredStreamFilter(now); }

  // Each open stream records its current length as a fork point. A closed stream needs none, because it never
  // grows and so its offsets stay valid.
  [[nodiscard]] std::string on_new_generation(keys::Generation generation) const override {
    return "UPDATE ringside_streams SET forks = forks || ' ' || CAST(length AS text) || ' " +
           std::to_string(generation) + "' WHERE closed = 0";
  }
};

}  // namespace

const store::PartTables& tables() {
  static const StreamTables instance;
  return instance;
}

store::Answer<std::vector<Chunk>> read_chunks(store::Sql& db, std::string_view key, const Stream& stream,
                                              std::int64_t from) {
  static const std::string sql = "SELECT start, bytes FROM ringside_chunks" + where_stream +
                                 " AND start >= (SELECT max(start) FROM ringside_chunks" + where_stream +
                                 " AND start <= $4) AND start < $5 ORDER BY start";
  const std::int64_t until = std::min(from + limits::stream_page_bytes, stream.tail_start());
  std::vector<Chunk> found;
  const auto add = [&](const store::ResultRow& row) {
    // Truncate the chunk, because it may have been written after `stream` was read.
    const auto bytes = row.text(1).substr(0, static_cast<std::size_t>(stream.tail_start() - row.number(0)));
    Chunk chunk{row.number(0), keys::Value::make(bytes)};
    if (found.empty() ? chunk.start <= from && from < chunk.end() : chunk.start == found.back().end())
      found.push_back(std::move(chunk));
  };
  auto done =
      db.select(sql, {store::key_text(key), ring::slice_of(key), chunks_name(stream.id), from, until}, add);
  if (!done) return std::move(done).error();
  return found;
}

// `expires = 1` marks a deleted stream that was too long to remove in one transaction. Such a row only lasts
// until the next sweep.
store::Answer<store::Page<KeyedStream>> list_streams(store::Sql& db, std::string_view key,
                                                     std::string_view name, int most, WallTime now) {
  static const std::string sql =
      R"(SELECT key, slice, name, version, type, length, closed, lifetime, expires, '', '', retention, forks
         FROM ringside_streams WHERE key >= $1 AND (key > $1 OR name > $2) AND expires <> 1
         ORDER BY key, slice, name LIMIT $3)";
  const auto read = [&](int rows, const store::OnRow& on_row) {
    return db.select(sql, {store::key_text(key), store::key_text(name), rows}, on_row);
  };
  return store::read_page(most, read, stream_from_row, [now](const store::ResultRow& row) {
    return row.number(8) == 0 || row.time(8) > now;
  });
}

}  // namespace ringside::streams

// The statements for streams, which are the same in both engines. Each names one slice, except the listing.
#include <algorithm>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/store/engines.hpp"

namespace ringside::store {
namespace {

constexpr std::size_t chunk_row_bytes = 64 * 1024;  // smaller chunks of one write are joined up to this size
constexpr std::int64_t deleted_at_once = 8
                                         << 20;  // bytes of chunks; more would delay the writes of other keys

const std::string of_stream = " WHERE key = $1 AND slice = $2 AND name = $3";
const std::string delete_stream = "DELETE FROM ringside_streams" + of_stream + " AND version = $4";
const std::string delete_chunks = "DELETE FROM ringside_chunks" + of_stream + " AND start < $4";
const std::string insert_chunk =
    "INSERT INTO ringside_chunks (key, slice, name, start, bytes) VALUES ($1, $2, $3, $4, $5) "
    "ON CONFLICT (key, slice, name, start) DO UPDATE SET bytes = excluded.bytes";
const std::string insert_stream =
    "INSERT INTO ringside_streams (" + stream_column_names +
    R"() VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11) ON CONFLICT (key, slice, name) DO UPDATE
       SET version = excluded.version, type = excluded.type, length = excluded.length, closed = excluded.closed,
           lifetime = excluded.lifetime, expires = excluded.expires, producers = excluded.producers,
           tail = excluded.tail)";
// No encoded name begins with %%. The row is no longer read, and the next sweep finds it expired.
const std::string abandon_streams =
    R"(UPDATE ringside_streams SET name = '%%' || CAST(version AS text), expires = 1, producers = NULL, tail = NULL
       WHERE key = $1 AND slice = $2 AND name BETWEEN $3 AND $4 AND expires <> 1)";

}  // namespace

// Chunks are stored under their stream's id, so that neither a read nor a sweep can meet those of a successor.
std::string chunks_name(std::int64_t stream_id) {
  return hex(static_cast<std::uint64_t>(stream_id), 16);
}

KeyedStream stream_of(const ResultRow& row) {
  const std::string_view writers = row.text(9), seq = writers.substr(0, writers.find('\n'));
  keys::Stream stream{.name = key_of(row.text(2)),
                      .id = row.number(3),
                      .type = std::string(row.text(4)),
                      .length = row.number(5),
                      .is_closed = row.number(6) != 0,
                      .seq = std::string(seq),
                      .producers = std::string(writers.substr(seq.size())),
                      .tail = std::string(row.text(10)),
                      .forks = std::string(row.text(11))};
  if (row.number(7) >= 0) stream.lifetime = Millis(row.number(7));
  if (row.number(8) != 0) stream.expires = row.time(8);
  return {key_of(row.text(0)), std::make_shared<const keys::Stream>(std::move(stream))};
}

StreamWrites::StreamWrites(const keys::Write& write)
    : key_(key_text(write.key)), slice_(keys::slice_of(write.key)) {
  std::int64_t room = deleted_at_once;
  for (const keys::StreamPtr& had : keys::streams_of(write.had_streams)) {
    const keys::StreamPtr has = keys::find_stream(write.row.streams, had->name);
    if (has && has->id == had->id) continue;
    const std::string& name = texts_.emplace_back(key_text(had->name));
    room -= had->tail_start();
    room < 0 ? add(abandon_streams, name, {name}) : add(delete_stream, name, {had->id});
    if (room >= 0) add(delete_chunks, chunks_name(had->id), {had->length});
  }
  // There may be streams that the key's row does not know of, because a sweep has deleted an earlier row first.
  if (write.erases) add(abandon_streams, "", {"\x7f"});
  for (const keys::StreamPtr& has : keys::streams_of(write.row.streams)) {
    const keys::StreamPtr had = keys::find_stream(write.had_streams, has->name);
    if (!had) add(abandon_streams, key_text(has->name), {texts_.emplace_back(key_text(has->name))});
    if (!keys::have_same_content(had, has) || had->expires != has->expires)
      add_stream(*has, had && had->id == has->id ? had->tail_start() : 0);
  }
}

void StreamWrites::add(const std::string& sql, std::string name, std::initializer_list<Parameter> more) {
  statements.push_back({sql, {key_, slice_, texts_.emplace_back(std::move(name))}});
  for (const Parameter& each : more) statements.back().parameters.push_back(each);
}

void StreamWrites::add_stream(const keys::Stream& stream, std::int64_t stored) {
  add(insert_stream, key_text(stream.name),
      {stream.id, stream.type, stream.length, stream.is_closed ? 1 : 0,
       stream.lifetime.value_or(Millis(-1)).count(), expiry_of(stream.expires),
       Bytes{texts_.emplace_back(stream.seq + stream.producers)}, Bytes{stream.tail}});
  auto next = std::ranges::lower_bound(stream.chunks, stored, {}, &keys::Chunk::start);
  while (next != stream.chunks.end()) {
    const std::int64_t start = next->start;
    std::string_view bytes = next++->bytes->bytes();
    if (bytes.size() < chunk_row_bytes) {
      std::string& joined = texts_.emplace_back(bytes);
      while (next != stream.chunks.end() && joined.size() + next->bytes->bytes().size() <= chunk_row_bytes)
        joined += next++->bytes->bytes();
      bytes = joined;
    }
    add(insert_chunk, chunks_name(stream.id), {start, Bytes{bytes}});
  }
}

Answer<std::vector<keys::Chunk>> SqlStore::read_chunks(std::string_view key, const keys::Stream& stream,
                                                       std::int64_t from) {
  static const std::string sql = "SELECT start, bytes FROM ringside_chunks" + of_stream +
                                 " AND start >= (SELECT max(start) FROM ringside_chunks" + of_stream +
                                 " AND start <= $4) AND start < $5 ORDER BY start";
  const std::int64_t until = std::min(from + limits::stream_page_bytes, stream.tail_start());
  std::vector<keys::Chunk> found;
  const auto add = [&](const ResultRow& row) {
    // A chunk may have been written after `stream` was read.
    const auto bytes = row.text(1).substr(0, static_cast<std::size_t>(stream.tail_start() - row.number(0)));
    keys::Chunk chunk{row.number(0), keys::Value::make(bytes)};
    if (found.empty() ? chunk.start <= from && from < chunk.end() : chunk.start == found.back().end())
      found.push_back(std::move(chunk));
  };
  auto done = select(sql, {key_text(key), keys::slice_of(key), chunks_name(stream.id), from, until}, add);
  if (!done) return std::move(done).error();
  return found;
}

Answer<std::vector<KeyedStream>> SqlStore::list_streams(std::string_view key, std::string_view name, int most,
                                                        WallTime now) {
  static const std::string sql =
      R"(SELECT key, slice, name, version, type, length, closed, lifetime, expires, '', '', forks
         FROM ringside_streams WHERE key >= $1 AND (key > $1 OR name > $2) AND (expires = 0 OR expires > $3)
         ORDER BY key, slice, name LIMIT $4)";
  std::vector<KeyedStream> found;
  auto done = select(sql, {key_text(key), key_text(name), millis(now), most},
                     [&](const ResultRow& row) { found.push_back(stream_of(row)); });
  if (!done) return std::move(done).error();
  return found;
}

// A stream's row is deleted after its chunks, so a sweep that is interrupted leaves nothing behind for good.
Answer<bool> SqlStore::delete_streams(std::span<const ExpiredStream> streams) {
  std::vector<SqlCall> calls;
  std::deque<std::string> names;
  std::int64_t room = deleted_at_once;
  for (const auto& [key, name, slice, id, end] : streams) {
    const std::string& chunks = names.emplace_back(chunks_name(id));
    std::int64_t first = end > room ? end : 0;
    if (end > room)  // an earlier call may have deleted its beginning
      if (auto done = select("SELECT start FROM ringside_chunks" + of_stream + " ORDER BY start LIMIT 1",
                             {key, slice, chunks}, [&first](const ResultRow& row) { first = row.number(0); });
          !done)
        return std::move(done).error();
    if (first < end) calls.push_back({delete_chunks, {key, slice, chunks, first + room}});
    room -= end - first;
    if (room < 0) break;
    calls.push_back({delete_stream, {key, slice, name, id}});
  }
  if (auto done = calls.empty() ? Answer<void>() : modify(calls); !done) return std::move(done).error();
  return room >= 0;
}

}  // namespace ringside::store

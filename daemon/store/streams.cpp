// Reads streams and deletes expired ones, for both engines. Each statement touches only one slice.
#include <algorithm>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/store/engines.hpp"

namespace ringside::store {

// Chunks are stored under the stream's id rather than its name, so a read or a sweep never touches the chunks
// of a later stream with the same name.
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
                      .forks = std::string(row.text(12)),
                      .retention = keys::parse_retention(row.text(11))};
  if (row.number(7) >= 0) stream.lifetime = Millis(row.number(7));
  if (row.number(8) != 0) stream.expires = row.time(8);
  return {key_of(row.text(0)), std::make_shared<const keys::Stream>(std::move(stream))};
}

Answer<std::vector<keys::Chunk>> SqlStore::read_chunks(std::string_view key, const keys::Stream& stream,
                                                       std::int64_t from) {
  static const std::string sql = "SELECT start, bytes FROM ringside_chunks" + of_stream +
                                 " AND start >= (SELECT max(start) FROM ringside_chunks" + of_stream +
                                 " AND start <= $4) AND start < $5 ORDER BY start";
  const std::int64_t until = std::min(from + limits::stream_page_bytes, stream.tail_start());
  std::vector<keys::Chunk> found;
  const auto add = [&](const ResultRow& row) {
    // Truncate the chunk, because it may have been written after `stream` was read.
    const auto bytes = row.text(1).substr(0, static_cast<std::size_t>(stream.tail_start() - row.number(0)));
    keys::Chunk chunk{row.number(0), keys::Value::make(bytes)};
    if (found.empty() ? chunk.start <= from && from < chunk.end() : chunk.start == found.back().end())
      found.push_back(std::move(chunk));
  };
  auto done = select(sql, {key_text(key), ring::slice_of(key), chunks_name(stream.id), from, until}, add);
  if (!done) return std::move(done).error();
  return found;
}

// A stream's row is deleted after its chunks, so an interrupted sweep leaves no orphaned chunks.
Answer<bool> SqlStore::delete_streams(std::span<const ExpiredStream> streams) {
  std::vector<SqlCall> calls;
  std::deque<std::string> names;
  std::int64_t room = deleted_at_once;
  for (const auto& [key, name, slice, id, end] : streams) {
    const std::string& chunks = names.emplace_back(chunks_name(id));
    std::int64_t first = end > room ? end : 0;
    if (end > room)  // an earlier call may have deleted the first chunks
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

#include "daemon/store/writes.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"

namespace ringside::store {
namespace {

constexpr std::size_t chunk_row_bytes = 64 * 1024;  // a write merges small chunks up to this size

const InsertSql insert_messages("ringside_messages", message_column_names);
// An expired response with the same id is left for the sweep to delete. Searching for it here would make the
// insert a third more expensive.
const InsertSql insert_answers("ringside_answers", "key, slice, id, answer, expires");
const InsertSql insert_streams("ringside_streams", stream_column_names,
                               R"( ON CONFLICT (key, slice, name) DO UPDATE
    SET version = excluded.version, type = excluded.type, length = excluded.length, closed = excluded.closed,
        lifetime = excluded.lifetime, expires = excluded.expires, producers = excluded.producers,
        tail = excluded.tail, retention = excluded.retention)");
const InsertSql insert_chunks("ringside_chunks", "key, slice, name, start, bytes",
                              " ON CONFLICT (key, slice, name, start) DO UPDATE SET bytes = excluded.bytes");
const InsertSql insert_sockets("ringside_sockets", socket_column_names,
                               " ON CONFLICT (key, slice, id) DO UPDATE SET state = excluded.state, handled "
                               "= excluded.handled, code = excluded.code, reason = excluded.reason");
const std::string delete_socket = "DELETE FROM ringside_sockets WHERE key = $1 AND slice = $2 AND id = $3";
// Deletes streams lazily by renaming them, which is safe because no encoded name begins with %%. Reads then
// ignore the row, and the next sweep finds it expired.
const std::string abandon_streams =
    R"(UPDATE ringside_streams SET name = '%%' || CAST(version AS text), expires = 1, producers = NULL, tail = NULL
       WHERE key = $1 AND slice = $2 AND name BETWEEN $3 AND $4 AND expires <> 1)";
// The lower bound on `start` saves PostgreSQL from scanning the index entries of deleted chunks that it has
// not vacuumed yet.
const std::string trim_chunks = "DELETE FROM ringside_chunks" + of_stream +
                                " AND start >= $4 AND start < $5 AND start + length(bytes) <= $5";
constexpr std::int64_t longest_chunk = limits::stream_append_bytes + limits::stream_tail_bytes;

Bytes bytes_or_null(const keys::ValuePtr& value) {
  return value ? Bytes{value->bytes()} : Bytes{};
}

}  // namespace

InsertSql::InsertSql(const std::string& table, const std::string& columns, std::string on_conflict)
    : width(static_cast<std::size_t>(std::ranges::count(columns, ',')) + 1),
      head("INTO " + table + " (" + columns + ") "),
      tail(std::move(on_conflict)) {}

StateCells state_cells(const keys::Write& write, std::string_view encoded_key, WallTime now) {
  const keys::Row& row = write.row;
  // A row without a value must not expire before the key's messages, streams and sockets do. Otherwise every
  // sweep would read the row without being able to delete it.
  const WallTime streams_until = row.streams ? row.streams->expires : WallTime{};
  const bool lasts = keys::count_messages(row.outbox) > 0 || row.sockets;
  const WallTime expires = row.value ? row.expires
                           : lasts   ? WallTime{}
                                     : std::max(row.expires, streams_until);
  return {encoded_key,
          ring::slice_of(write.key),
          row.version.number,
          write.was.number,
          bytes_or_null(row.value),
          row.value ? row.value->type() : "",
          expiry_of(expires),
          millis(now),
          millis(row.alarm),
          bytes_or_null(row.alarm_trace),
          millis(keys::next_due(row.outbox)),
          millis(streams_until),
          row.value_version.number,
          bytes_or_null(row.calls),
          static_cast<std::int64_t>(row.sockets ? row.sockets->sockets : 0)};
}

bool keeps_value(const keys::Write& write) {
  return write.row.value && write.row.value_version != keys::Version{} &&
         write.row.value_version <= write.was;
}

bool has_parts(const keys::Write& write) {
  return write.erases || !write.answers.empty() || write.had != write.row.outbox ||
         write.had_streams != write.row.streams || write.had_sockets != write.row.sockets;
}

PartRows::PartRows()
    : messages{insert_messages},
      answers{insert_answers},
      streams{insert_streams},
      chunks{insert_chunks},
      sockets{insert_sockets} {}

void PartRows::add(const keys::Write& write) {
  if (!has_parts(write)) return;
  key_ = keep(key_text(write.key));
  slice_ = ring::slice_of(write.key);
  for (const auto& each : write.answers)
    add_row(answers, {keep(to_string(each->id)), Bytes{each->response}, millis(each->expires)});
  for (const auto& each : keys::only_in(write.had, write.row.outbox)) removed_messages.push_back(each->id);
  for (const auto& each : keys::only_in(write.row.outbox, write.had)) add_message(*each);
  if (write.row.outbox)
    for (const auto& each : write.row.outbox->dead_changes) {
      removed_messages.push_back(each.id);
      if (each.message) add_message(*each.message);
    }
  if (write.erases || write.had_streams != write.row.streams) add_streams(write);
  if (write.had_sockets != write.row.sockets) add_sockets(write);
}

void PartRows::add_row(NewRows& to, std::initializer_list<Parameter> after_slice) {
  to.cells.insert(to.cells.end(), {key_, slice_});
  to.cells.insert(to.cells.end(), after_slice);
}

void PartRows::add_message(const keys::Message& message) {
  add_row(messages, {message.number, keep(to_string(message.id)), keep(key_text(message.name)),
                     keep(key_text(message.receiver)), millis(message.due), message.every.count(),
                     message.failures, millis(message.failing_since), keep(key_text(message.cause)),
                     Bytes{keep(request_column(message))}});
}

void PartRows::add_sockets(const keys::Write& write) {
  // The `reason` column has two uses. It holds the close reason once the socket is closed, and until then the
  // socket's expiry time, if any.
  const auto ending_of = [this](const keys::Socket& socket) -> std::string_view {
    if (socket.close) return socket.close->data->bytes();
    return socket.expires == WallTime{} ? std::string_view("") : keep(std::to_string(millis(socket.expires)));
  };
  for (const keys::SocketPtr& had : keys::only_in(write.had_sockets, write.row.sockets))
    if (!keys::find_socket(write.row.sockets, had->id))
      removals.push_back({delete_socket, {key_, slice_, keep(to_string(had->id))}});
  for (const keys::SocketPtr& has : keys::only_in(write.row.sockets, write.had_sockets))
    add_row(sockets, {keep(to_string(has->id)), keep(key_text(has->entry)), Bytes{has->target}, has->state,
                      millis(has->opened), Bytes{has->client}, has->handled,
                      has->close ? has->close->code : 0, Bytes{ending_of(*has)}});
}

void PartRows::add_streams(const keys::Write& write) {
  const auto remove = [this](const std::string& sql, std::string name, Parameter last) {
    removals.push_back({sql, {key_, slice_, keep(std::move(name)), last}});
  };
  const auto abandon = [&](const keys::Stream& stream) {
    remove(abandon_streams, key_text(stream.name), keep(key_text(stream.name)));
  };
  std::int64_t room = deleted_at_once;
  for (const keys::StreamPtr& had : keys::streams_of(write.had_streams)) {
    const keys::StreamPtr has = keys::find_stream(write.row.streams, had->name);
    const std::int64_t removed = had->retention.removed;
    if (has && has->id == had->id) {
      if (has->retention.removed > removed)
        removals.push_back(
            {trim_chunks,
             {key_, slice_, keep(chunks_name(had->id)), removed - longest_chunk, has->retention.removed}});
      continue;
    }
    room -= had->tail_start() - removed;
    if (room < 0) {
      abandon(*had);
    } else {
      remove(delete_stream, key_text(had->name), had->id);
      remove(delete_chunks, chunks_name(had->id), had->length);
    }
  }
  // An erasure covers all stream names, because there may be streams that the key's row doesn't list. This
  // happens if a sweep deleted an earlier row of the key before its streams.
  if (write.erases) remove(abandon_streams, "", "\x7f");
  for (const keys::StreamPtr& has : keys::streams_of(write.row.streams)) {
    const keys::StreamPtr had = keys::find_stream(write.had_streams, has->name);
    if (!had) abandon(*has);
    if (!keys::have_same_content(had, has) || had->expires != has->expires)
      add_stream(*has, had && had->id == has->id ? had->tail_start() : 0);
  }
}

void PartRows::add_stream(const keys::Stream& stream, std::int64_t stored) {
  add_row(streams, {keep(key_text(stream.name)), stream.id, stream.type, stream.length,
                    stream.is_closed ? 1 : 0, stream.lifetime.value_or(Millis(-1)).count(),
                    expiry_of(stream.expires), Bytes{keep(stream.seq + stream.producers)}, Bytes{stream.tail},
                    stream.retention.limits ? keep(to_string(stream.retention)) : std::string_view("")});
  auto next = std::ranges::lower_bound(stream.chunks, stored, {}, &keys::Chunk::start);
  while (next != stream.chunks.end()) {
    const std::int64_t start = next->start;
    std::string_view bytes = next++->bytes->bytes();
    if (bytes.size() < chunk_row_bytes && next != stream.chunks.end()) {
      std::string joined(bytes);
      while (next != stream.chunks.end() && joined.size() + next->bytes->bytes().size() <= chunk_row_bytes)
        joined += next++->bytes->bytes();
      bytes = keep(std::move(joined));
    }
    if (start + std::ssize(bytes) > stream.retention.removed)
      add_row(chunks, {keep(chunks_name(stream.id)), start, Bytes{bytes}});
  }
}

}  // namespace ringside::store

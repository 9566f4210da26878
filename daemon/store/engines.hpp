// The storage engines and their shared helpers. Private to store/.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <initializer_list>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::store {

inline constexpr std::string_view not_erased = "the database has skipped the erasure of a response";
inline constexpr std::string_view rejection_remedy =
    "check the key and its value against the constraints, triggers and indexes of ringside_state and "
    "ringside_answers";

inline std::int64_t millis(WallTime time) {
  return time.time_since_epoch().count();
}

// Converts a time for an `expires` column. "Never" is stored as 0, which keeps the row out of the column's
// partial index.
inline std::int64_t expiry_of(WallTime time) {
  return time == WallTime::max() ? 0 : millis(time);
}

// A parameter of a statement: a number, a text or bytes. Texts and bytes are not copied.
struct Bytes {
  std::string_view view{};  // a null data pointer stands for SQL NULL
};
using Parameter = std::variant<std::int64_t, std::string_view, Bytes>;

struct SqlCall {
  const std::string& sql;
  std::vector<Parameter> parameters;
};

// One row of a statement's result. It is valid only during the call that receives it.
class ResultRow {
 public:
  [[nodiscard]] virtual bool is_null(int column) const = 0;
  [[nodiscard]] virtual std::string_view text(int column) const = 0;
  [[nodiscard]] virtual std::int64_t number(int column) const = 0;
  [[nodiscard]] WallTime time(int column) const { return WallTime(Millis(number(column))); }

 protected:
  ~ResultRow() = default;
};
using OnRow = std::function<void(const ResultRow&)>;

// Returns the columns of ringside_state that row_of() reads. `value` is the SQL expression for the value.
std::string row_column_names(const std::string& value = "value");
inline constexpr int row_columns = 12;
keys::Row row_of(const ResultRow&);
// Appends a stored response's id, expiry time and size, read from the three columns starting at `first`. The
// list becomes nullopt if it would exceed `most` items.
void add_response_id(keys::ResponseList&, const ResultRow&, int first, std::size_t most);

// Appends the alarm in a (slice, key, due time) row to the page. Sets the page's `last` once it holds `most`
// alarms.
void add_alarm(keys::AlarmPage&, const ResultRow&, int most);

// The statements of both engines name these columns of ringside_messages, in this order.
inline const std::string message_column_names =
    "key, slice, number, id, name, receiver, due, every, failures, failing_since, cause, request";
KeyedMessage message_of(const ResultRow&);
std::string request_column(const keys::Message&);
inline const std::string is_living_sql = "number < " + std::to_string(keys::first_dead_number),
                         is_dead_sql = "number >= " + std::to_string(keys::first_dead_number);

inline const std::string stream_column_names =
    "key, slice, name, version, type, length, closed, lifetime, expires, producers, tail, retention";
// Reads the columns above followed by `forks`, which members never write.
KeyedStream stream_of(const ResultRow&);
std::string chunks_name(std::int64_t stream_id);  // the `name` column of the stream's chunks

inline const std::string of_stream = " WHERE key = $1 AND slice = $2 AND name = $3";
inline const std::string delete_stream = "DELETE FROM ringside_streams" + of_stream + " AND version = $4";
inline const std::string delete_chunks = "DELETE FROM ringside_chunks" + of_stream + " AND start < $4";
// Most bytes of chunks to delete in one transaction. More would delay the writes of other keys.
inline constexpr std::int64_t deleted_at_once = 8 << 20;

inline const std::string socket_column_names =
    "key, slice, id, entry, target, state, opened, client, handled, code, reason";
KeyedSocket socket_of(const ResultRow&);

// Identifies a row for a sweep. The strings are in their stored, encoded form.
struct RowName {
  std::string key;
  std::string id{}, place{};  // only in ringside_answers; `place` is its SqlStore::row_place()
};
using RowNames = std::vector<RowName>;

struct ExpiredStream {
  std::string key, name;  // in their stored, encoded form
  std::int64_t slice, id;
  std::int64_t end;  // no chunk reaches beyond this offset
};

// The base class of both engines. It implements the operations that they have in common.
class SqlStore : public Store {
 public:
  using Shard = std::vector<std::int64_t>;  // the slices that a shard consists of
  // A statement that the engine assembles from `head`, WHERE, its own condition for the shard in $1, and
  // `rest`.
  struct ShardSql {
    std::string head, rest;
  };

  // A database does not report which locked or rejected row made a statement fail. So write() splits a failed
  // batch in halves and retries each half, until the failing row is alone.
  Answer<std::vector<keys::Written>> write(std::span<const keys::Write>, WallTime now) final;
  Answer<Page<ListedKey>> list(std::string_view prefix, std::string_view after, int most, WallTime now) final;
  Answer<Page<std::string>> list_keys_with_responses(std::string_view prefix, std::string_view after,
                                                     int most) final;
  Answer<std::vector<keys::Alarm>> alarms(const keys::Alarm& after, WallTime until, int most) final;
  Answer<Page<KeyedMessage>> list_messages(const MessageScan&, int most) final;
  Answer<DeadMessages> find_dead(std::string_view key, const MessageChoice&) final;
  Answer<MessageCounts> count_messages(const ring::Slices&, WallTime now) final;
  Answer<keys::PausedPaths> paused_paths() final;
  Answer<void> set_paused(std::string_view pattern, bool is_paused) final;
  Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::WantedResponse>,
                                                       WallTime now) final;
  Answer<Page<ListedKey>> list_values(std::string_view prefix, std::string_view after, int most,
                                      WallTime now) final;
  Answer<Page<KeyedStream>> list_streams(std::string_view key, std::string_view name, int most,
                                         WallTime now) final;
  Answer<Page<KeyedSocket>> list_sockets(const SocketScan&, int most) final;
  Answer<std::vector<keys::Chunk>> read_chunks(std::string_view key, const keys::Stream&,
                                               std::int64_t from) final;
  Answer<ownership::Renewal> renew_member(const ownership::Presence&, bool inserts) final;
  Answer<void> remove_member(const ownership::Presence&) final;
  Answer<std::vector<ownership::Presence>> members() final;

 protected:
  // Loads the outboxes, streams and socket registries for which row_of() left placeholders. They are never
  // older than their row. If they are newer, the row's next write will be refused.
  Answer<std::vector<keys::Row>> add_parts(std::span<const std::string_view> keys, std::vector<keys::Row>);

 private:
  // Appends the condition for these keys to `sql`, and runs it.
  virtual Answer<void> select_of_keys(const std::string& sql, std::span<const std::string_view> keys,
                                      const OnRow&) = 0;
  virtual Answer<void> select_answers(std::span<const keys::WantedResponse>,
                                      const OnRow&) = 0;  // yields id, answer and expires
  // Returns those of the ids whose messages are still stored.
  virtual Answer<std::set<keys::RepeatId>> stored_messages(std::span<const keys::RepeatId>) = 0;
  // Reads the current rows of keys whose writes weren't stored. For each key, returns Written::now (in the
  // store's current generation) and Written::was_missing, which only matters if the result of an earlier
  // write was lost.
  virtual Answer<std::vector<keys::Written>> read_unwritten(std::span<const std::string_view> keys);
  Answer<std::vector<keys::Written>> write_bisecting(std::span<const keys::Write>, WallTime now);

  // Returns the SQL for an expression on the column `value` of ringside_state.
  [[nodiscard]] virtual std::string of_value(const std::string& expression) const { return expression; }
  // Returns a FROM clause for the stored responses that can be ordered by `entry.key`. A row with a null
  // `answer` means no response.
  [[nodiscard]] virtual std::string answers_in_order() const { return "ringside_answers AS entry"; }
  // Returns the suffix that makes a SELECT skip rows locked by another session.
  [[nodiscard]] virtual std::string skip_locked() const { return {}; }
  virtual Answer<void> before_write() = 0;  // called once by write(), even if it splits a batch
  // Writes rows of one generation in one transaction. If a row makes it fail (Failure::obstacle is set), no row is stored.
  virtual Answer<std::vector<keys::Written>> write_together(std::span<const keys::Write>, WallTime now) = 0;
  // Runs a query. In `sql` $1, $2, ... must first appear in ascending order, since SQLite numbers them by first use.
  virtual Answer<void> select(const std::string& sql, std::initializer_list<Parameter>, const OnRow&) = 0;
  virtual Answer<void> modify(std::span<const SqlCall>) = 0;  // like select(), but writes, in one transaction
  // Like select(), but writes a row of ringside_members. `sql` must end with a RETURNING clause.
  virtual Answer<void> modify_row(const std::string& sql, std::initializer_list<Parameter>, const OnRow&) = 0;
  // Runs a query in each shard of these slices. $2 is the time, if there is one.
  virtual Answer<void> select_in(const ring::Slices&, const ShardSql&, std::optional<WallTime>,
                                 const OnRow&) = 0;

  friend class Sweep;
  // Returns an SQL expression for a row's physical location, which finds the row without an index. Another
  // row may reuse the location later.
  [[nodiscard]] virtual std::string row_place() = 0;
  // Reads a page for a sweep, skipping locked rows. $2 is `from`, and $3 is `before`.
  virtual Answer<void> select_page(const Shard&, const ShardSql&, WallTime from, WallTime before,
                                   const OnRow&) = 0;
  // Updates or deletes the named rows, whose condition is appended to `rest`. $2 is `before`.
  virtual Answer<void> modify_each(const Shard&, const ShardSql&, WallTime before, const RowNames&) = 0;
  // Returns false if the streams were too large to delete completely in one call.
  Answer<bool> delete_streams(std::span<const ExpiredStream>);
};

// Returns the path in Options::where, or nullopt if the store isn't a file.
std::optional<std::string> path_of(const Options&);

// connector() and check() for each engine.
Connector file_connector(const std::string& path, const Options&);
Connector postgres_connector(const Options&);
std::vector<Finding> check_file(const std::string& path);
std::vector<Finding> check_postgres(const Options&);

// key_text() percent-encodes a key for the `key` columns, and key_of() decodes it.
std::string key_text(std::string_view key);
std::string key_of(std::string_view text);

// Returns 16 random hex digits.
std::string new_id();

// Returns the write result for the row that caused this failure.
keys::Written not_written(const Failure&);

}  // namespace ringside::store

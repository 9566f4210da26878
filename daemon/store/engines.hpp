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

// The columns `expires` have 0 for a time that never comes, which keeps the row out of their indexes.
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

std::string row_column_names(const std::string& value = "value");
inline constexpr int row_columns = 12;
keys::Row row_of(const ResultRow&);  // reads those columns
// Adds the id and the expiry in the columns from `first` on. The list becomes nullopt if it exceeds `most`.
void add_response_id(keys::ResponseList&, const ResultRow&, int first, std::size_t most);

// Adds slice, key and alarm to the page, which then has a `last` if it has reached `most` alarms.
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
KeyedStream stream_of(const ResultRow&);  // reads those columns, and `forks`, which members never write
std::string chunks_name(std::int64_t stream_id);  // the column `name` of the stream's chunks

inline const std::string of_stream = " WHERE key = $1 AND slice = $2 AND name = $3";
inline const std::string delete_stream = "DELETE FROM ringside_streams" + of_stream + " AND version = $4";
inline const std::string delete_chunks = "DELETE FROM ringside_chunks" + of_stream + " AND start < $4";
// Bytes of chunks in one transaction; more would delay the writes of other keys.
inline constexpr std::int64_t deleted_at_once = 8 << 20;

inline const std::string socket_column_names =
    "key, slice, id, entry, target, state, opened, client, handled, code, reason";
KeyedSocket socket_of(const ResultRow&);

// Names a row for a sweep. The texts are as they are stored.
struct RowName {
  std::string key;
  std::string id{}, place{};  // only in ringside_answers; `place` is its SqlStore::row_place()
};
using RowNames = std::vector<RowName>;

struct ExpiredStream {
  std::string key, name;  // as they are stored
  std::int64_t slice, id;
  std::int64_t end;  // no chunk reaches beyond this offset
};

// The operations that are the same in both engines.
class SqlStore : public Store {
 public:
  using Shard = std::vector<std::int64_t>;  // its slices
  // The statement is `head`, WHERE, the engine's condition for a shard in $1, and `rest`.
  struct ShardSql {
    std::string head, rest;
  };

  // A database does not report which locked or rejected row made a statement fail. So write() splits a failed
  // batch in halves and retries each half, until the failing row is alone.
  Answer<std::vector<keys::Written>> write(std::span<const keys::Write>, WallTime now) final;
  Answer<Page<Listed>> list(std::string_view prefix, std::string_view after, int most, WallTime now) final;
  Answer<Page<std::string>> list_answered(std::string_view prefix, std::string_view after, int most) final;
  Answer<std::vector<keys::Alarm>> alarms(const keys::Alarm& after, WallTime until, int most) final;
  Answer<Page<KeyedMessage>> list_messages(const MessageScan&, int most) final;
  Answer<DeadMessages> find_dead(std::string_view key, const MessageChoice&) final;
  Answer<MessageCounts> count_messages(const keys::Slices&, WallTime now) final;
  Answer<keys::PausedPaths> paused_paths() final;
  Answer<void> set_paused(std::string_view pattern, bool is_paused) final;
  Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::WantedResponse>,
                                                       WallTime now) final;
  Answer<Page<Listed>> list_values(std::string_view prefix, std::string_view after, int most,
                                   WallTime now) final;
  Answer<Page<KeyedStream>> list_streams(std::string_view key, std::string_view name, int most,
                                         WallTime now) final;
  Answer<Page<KeyedSocket>> list_sockets(const SocketScan&, int most) final;
  Answer<std::vector<keys::Chunk>> read_chunks(std::string_view key, const keys::Stream&,
                                               std::int64_t from) final;
  Answer<keys::Renewal> renew_member(const keys::Presence&, bool inserts) final;
  Answer<void> remove_member(const keys::Presence&) final;
  Answer<std::vector<keys::Presence>> members() final;

 protected:
  // Reads the outboxes, streams and rosters of rows that row_of() has marked. They are never older than their row;
  // if they are newer, the row's next write is refused.
  Answer<std::vector<keys::Row>> add_parts(std::span<const std::string_view> keys, std::vector<keys::Row>);

 private:
  // Appends the condition for these keys to `sql`, and runs it.
  virtual Answer<void> select_of_keys(const std::string& sql, std::span<const std::string_view> keys,
                                      const OnRow&) = 0;
  virtual Answer<void> select_answers(std::span<const keys::WantedResponse>,
                                      const OnRow&) = 0;  // id, answer, expires
  virtual Answer<std::set<keys::RepeatId>> stored_messages(
      std::span<const keys::RepeatId>) = 0;  // among these
  // Returns Written::now, in the store's present generation, and Written::was_missing for each key. The latter
  // matters only after a lost reply.
  virtual Answer<std::vector<keys::Written>> read_unwritten(std::span<const std::string_view> keys);
  Answer<std::vector<keys::Written>> write_apart(std::span<const keys::Write>, WallTime now);

  // Returns the SQL for an expression on the column `value` of ringside_state.
  [[nodiscard]] virtual std::string of_value(const std::string& expression) const { return expression; }
  // Returns a FROM clause for the responses in the order of `entry.key`. A null `answer` stands for none.
  [[nodiscard]] virtual std::string answers_in_order() const { return "ringside_answers AS entry"; }
  // What a SELECT needs to leave out the rows that another session has locked.
  [[nodiscard]] virtual std::string skip_locked() const { return {}; }
  virtual Answer<void> before_write() = 0;  // called once by write(), even if it splits a batch
  // Writes rows of one generation in one transaction. If a row makes it fail (Failure::obstacle is set), no row is stored.
  virtual Answer<std::vector<keys::Written>> write_together(std::span<const keys::Write>, WallTime now) = 0;
  // Runs a query. In `sql` $1, $2, ... must first appear in ascending order, since SQLite numbers them by first use.
  virtual Answer<void> select(const std::string& sql, std::initializer_list<Parameter>, const OnRow&) = 0;
  virtual Answer<void> modify(std::span<const SqlCall>) = 0;  // likewise, in one transaction
  // Likewise, for a row of ringside_members. `sql` ends with a RETURNING clause.
  virtual Answer<void> modify_row(const std::string& sql, std::initializer_list<Parameter>, const OnRow&) = 0;
  // Runs a query in each shard of these slices. $2 is the time, if there is one.
  virtual Answer<void> select_in(const keys::Slices&, const ShardSql&, std::optional<WallTime>,
                                 const OnRow&) = 0;

  friend class Sweep;
  // The SQL for a text that finds a row without an index. Another row may get the same one later.
  [[nodiscard]] virtual std::string row_place() = 0;
  // $2 is `from`, and $3 is `before`. Locked rows are left out.
  virtual Answer<void> select_page(const Shard&, const ShardSql&, WallTime from, WallTime before,
                                   const OnRow&) = 0;
  // $2 is `before`. A condition for the named rows follows `rest`.
  virtual Answer<void> modify_each(const Shard&, const ShardSql&, WallTime before, const RowNames&) = 0;
  // Returns false if the streams have too many bytes for one call.
  Answer<bool> delete_streams(std::span<const ExpiredStream>);
};

// Returns the path in Options::where; nullopt: the store is no file.
std::optional<std::string> path_of(const Options&);

// connector() and check() for each engine.
Connector file_connector(const std::string& path, const Options&);
Connector postgres_connector(const Options&);
std::vector<Finding> check_file(const std::string& path);
std::vector<Finding> check_postgres(const Options&);

// Encode a key for the table's key column, and decode it.
std::string key_text(std::string_view key);
std::string key_of(std::string_view text);

std::string new_id();

// Returns the write result for the row that caused this failure.
keys::Written not_written(const Failure&);

}  // namespace ringside::store

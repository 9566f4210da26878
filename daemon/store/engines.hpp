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

inline constexpr auto sweep_every = std::chrono::minutes(10);
inline constexpr std::string_view not_erased = "the database has skipped the erasure of a response";
inline constexpr std::string_view rejection_remedy =
    "check the key and its value against the constraints, triggers and indexes of ringside_state and "
    "ringside_answers";

inline std::int64_t millis(WallTime time) {
  return time.time_since_epoch().count();
}

// A parameter of a statement: a number, a text or bytes. Texts and bytes are not copied.
struct Bytes {
  std::string_view view{};  // a null data pointer stands for SQL NULL
};
using Parameter = std::variant<std::int64_t, std::string_view, Bytes>;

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

keys::Row row_of(const ResultRow&);           // reads key, version, value, type, expires, alarm
keys::Row whole_row_of(const ResultRow&);     // the same, alarm_trace, and next_message; see add_outboxes()
KeyedResponse response_of(const ResultRow&);  // reads key, id, answer, expires
// Adds the id and the expiry in the columns from `first` on. The list becomes nullopt if it exceeds `most`.
void add_response_id(keys::ResponseList&, const ResultRow&, int first, std::size_t most);

// Adds slice, key and alarm to the page, which then has a `last` if it has reached `most` alarms.
void add_alarm(keys::AlarmPage&, const ResultRow&, int most);

// A write sets these columns, in this order: key, version, was, value, type, expires, changed, alarm, slice,
// alarm_trace, next_message.
inline constexpr std::size_t columns = 11;
std::array<Parameter, columns> columns_of(const keys::Write&, std::string_view encoded_key, WallTime now);

// The statements of both engines name these columns of ringside_messages, in this order.
inline const std::string message_column_names =
    "key, slice, number, id, name, receiver, due, every, failures, failing_since, cause, request";
inline constexpr std::size_t message_columns = 12;
KeyedMessage message_of(const ResultRow&);

// The changes of outboxes, as rows to delete and then to insert. The column `request` has four lines, and then the
// body: the flags `s` (has_sender) and `o` (keeps_order), the target, the Content-Type, and the trace.
class MessageRows {
 public:
  void add(const keys::Write&);

  std::vector<keys::RepeatId> removed;
  std::vector<Parameter> cells;
  std::vector<std::int64_t> slices;  // of each row of `cells`

 private:
  std::deque<std::string> texts_;
};

// The operations that are the same in both engines.
class SqlStore : public Store {
 public:
  // A database does not report which locked or rejected row made a statement fail. So write() splits a failed
  // batch in halves and retries each half, until the failing row is alone.
  Answer<std::vector<keys::Written>> write(std::span<const keys::Write>, WallTime now) final;
  Answer<std::vector<Listed>> list(std::string_view prefix, std::string_view after, int most,
                                   WallTime now) final;
  Answer<std::vector<std::string>> list_answered(std::string_view first, std::string_view after,
                                                 int most) final;
  Answer<std::vector<keys::Alarm>> alarms(const keys::Alarm& after, WallTime until, int most) final;
  Answer<std::vector<KeyedMessage>> list_messages(std::string_view key, std::int64_t number,
                                                  bool only_failing, int most) final;
  Answer<std::vector<KeyedResponse>> list_answers(keys::RepeatId after, int most, WallTime now) final;
  Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::WantedResponse>,
                                                       WallTime now) final;

 protected:
  // Reads the outboxes of rows that whole_row_of() has marked. An outbox is never older than its row; if it is newer,
  // the row's next write is refused.
  Answer<std::vector<keys::Row>> add_outboxes(std::span<const std::string_view> keys, std::vector<keys::Row>);

 private:
  [[nodiscard]] virtual bool has_messages() const { return true; }  // false: a store of an earlier version
  virtual Answer<void> select_outboxes(std::span<const std::string_view> keys,
                                       const OnRow&) = 0;  // message_of()
  virtual Answer<void> select_answers(std::span<const keys::WantedResponse>,
                                      const OnRow&) = 0;  // response_of()
  virtual Answer<std::set<keys::RepeatId>> stored_messages(
      std::span<const keys::RepeatId>) = 0;  // among these
  // Returns Written::now and Written::was_missing for each key. The latter matters only after a lost reply.
  virtual Answer<std::vector<keys::Written>> read_unwritten(std::span<const std::string_view> keys);
  Answer<std::vector<keys::Written>> write_apart(std::span<const keys::Write>, WallTime now);

  virtual Answer<void> before_write() = 0;  // called once by write(), even if it splits a batch
  // Writes rows in one transaction. If a row makes it fail (Failure::obstacle is set), no row is stored.
  virtual Answer<std::vector<keys::Written>> write_together(std::span<const keys::Write>, WallTime now) = 0;
  // Runs a query. In `sql` $1, $2, ... must first appear in ascending order, since SQLite numbers them by first use.
  virtual Answer<void> select(const std::string& sql, std::initializer_list<Parameter>, const OnRow&) = 0;
};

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

// The rows that a batch of writes stores, for both engines (decisions/0113). Private to store/.
#pragma once

#include "daemon/store/engines.hpp"

namespace ringside::store {

// An INSERT without its rows. The first two columns are `key` and `slice`.
struct InsertSql {
  InsertSql(const std::string& table, const std::string& columns, std::string on_conflict = {});

  std::size_t width;       // the number of columns
  std::string head, tail;  // before and after the rows
};

// Rows for one table.
struct NewRows {
  const InsertSql& sql;
  std::vector<Parameter> cells{};  // one row after the other

  [[nodiscard]] std::size_t size() const { return cells.size() / sql.width; }
  [[nodiscard]] std::span<const Parameter> row(std::size_t index) const {
    return std::span(cells).subspan(index * sql.width, sql.width);
  }
};

inline const std::string state_column_names =
    "key, slice, version, was, value, type, expires, changed, alarm, alarm_trace, next_message, "
    "streams_until, value_version, calls, sockets";
using StateCells = std::array<Parameter, 15>;
inline constexpr std::size_t was_column = 3, value_column = 4;
// The row of ringside_state. It points into the arguments.
[[nodiscard]] StateCells state_cells(const keys::Write&, std::string_view encoded_key, WallTime now);

// Whether the write has a value that was stored with an earlier version.
[[nodiscard]] bool keeps_value(const keys::Write&);
// Whether the write changes more than its row of ringside_state.
[[nodiscard]] bool has_parts(const keys::Write&);

// The changes of responses, messages, streams and sockets. They point into the writes, and are to be stored in the order of
// the members below. The erasure of responses and messages comes before them, and is the engine's task.
class PartRows {
 public:
  PartRows();
  void add(const keys::Write&);

  std::vector<SqlCall> removals;  // of streams and sockets
  std::vector<keys::RepeatId> removed_messages;
  NewRows messages, answers, streams, chunks, sockets;

  [[nodiscard]] std::array<const NewRows*, 5> inserts() const {
    return {&messages, &answers, &streams, &chunks, &sockets};
  }

 private:
  std::string_view keep(std::string text) { return texts_.emplace_back(std::move(text)); }
  void add_row(NewRows&, std::initializer_list<Parameter> after_slice);
  void add_message(const keys::Message&);
  void add_sockets(const keys::Write&);
  void add_streams(const keys::Write&);
  void add_stream(const keys::Stream&, std::int64_t stored);  // the store has the chunks before `stored`

  std::string_view key_;  // of the write that is being added
  std::int64_t slice_ = 0;
  std::deque<std::string> texts_;
};

}  // namespace ringside::store

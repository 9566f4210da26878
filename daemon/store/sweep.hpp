// Removes what has expired, for both engines (decisions/0109). Private to store/.
//
// A sweep reads each table in pages, by its index on `expires`. Each row of a page is either deleted or gets a later
// time, so no row is read twice, however many have to stay.
#pragma once

#include "daemon/store/engines.hpp"

namespace ringside::store {

inline constexpr auto sweep_every = std::chrono::minutes(10);
inline constexpr Millis sweep_pause{25};  // between two steps

class Sweep {
 public:
  // `page_rows` limits the time for which a statement on ringside_state holds its locks.
  Sweep(SqlStore& store, std::size_t page_rows) : store_(store), page_rows_(page_rows) {}

  // Whether sweep_every has passed since begin(). The earlier sweep may be unfinished.
  [[nodiscard]] bool is_due(WallTime now) const { return now >= began_ + sweep_every || now < began_; }
  void begin(WallTime now, const std::vector<SqlStore::Shard>&);
  // Works for about 50 ms, because the lease and the scans for alarms wait for the same thread.
  [[nodiscard]] Answer<void> step(WallTime now);
  [[nodiscard]] bool has_more() const { return !cursors_.empty(); }

 private:
  enum class Table : std::uint8_t { state, answers, streams };
  struct Cursor {
    Table table;
    SqlStore::Shard shard;
    WallTime from{};
    std::string first_id{};  // of the last page
    // Why another page follows: the last one had too many rows, or streams with too many bytes.
    enum class Limit : std::uint8_t { none, rows, bytes } limit = Limit::none;
  };

  Answer<void> read(Cursor&, const std::string& select, WallTime before, const OnRow&);
  Answer<void> modify(const Cursor&, const SqlStore::ShardSql&, WallTime before, const RowNames&);
  Answer<void> sweep_state(Cursor&, WallTime now);
  Answer<void> sweep_answers(Cursor&, WallTime now);
  Answer<void> sweep_streams(Cursor&, WallTime now);

  SqlStore& store_;
  const std::size_t page_rows_;
  WallTime began_{};
  std::deque<Cursor> cursors_;  // the unfinished ones, which take turns
};

}  // namespace ringside::store

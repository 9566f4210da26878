// Deletes expired rows in the background, for both engines (decisions/0109). Private to store/.
//
// A sweep pages through each table by its index on `expires`. Every row of a page is either deleted or given
// a later expiry time, so no row is read twice, no matter how many have to be kept.
#pragma once

#include "daemon/store/engines.hpp"

namespace ringside::store {

inline constexpr auto sweep_interval = std::chrono::minutes(10);
inline constexpr Millis sweep_pause{25};  // delay between calls of step()

class Sweep {
 public:
  // `page_rows` is the page size for ringside_state. It limits how long a statement holds its locks.
  Sweep(SqlStore& store, std::size_t page_rows) : store_(store), page_rows_(page_rows) {}

  // Whether sweep_interval has passed since begin(), even if that sweep is still unfinished.
  [[nodiscard]] bool is_due(WallTime now) const { return now >= began_ + sweep_interval || now < began_; }
  void begin(WallTime now, const std::vector<SqlStore::Shard>&);
  // Sweeps for only about 50 ms, because the same thread also renews this member's lease and scans for
  // alarms.
  [[nodiscard]] Answer<void> step(WallTime now);
  [[nodiscard]] bool has_more() const { return !cursors_.empty(); }

 private:
  enum class Table : std::uint8_t { state, answers, of_feature };
  // The sweep's position in one table of one shard (a group of key hash ranges that are stored together).
  struct Cursor {
    Table table;
    SqlStore::Shard shard;
    const PartTables* feature = nullptr;  // for Table::of_feature
    WallTime from{};
    std::string first_id{};  // id of the previous page's first row
    // The limit that cut the last page short, so that another page is needed: its number of rows, or their
    // size.
    enum class Limit : std::uint8_t { none, rows, bytes } limit = Limit::none;
  };

  Answer<void> read_expired_page(Cursor&, const std::string& select, WallTime before, const OnRow&);
  // Updates or deletes those of the rows that are still expired.
  Answer<void> modify_expired_rows(const Cursor&, const ShardSql&, WallTime before, const RowIdentifiers&);
  Answer<void> sweep_state(Cursor&, WallTime now);
  Answer<void> sweep_answers(Cursor&, WallTime now);
  Answer<void> sweep_feature(Cursor&, WallTime now);

  SqlStore& store_;
  const std::size_t page_rows_;
  WallTime began_{};
  std::deque<Cursor> cursors_;  // unfinished cursors, served round-robin
};

}  // namespace ringside::store

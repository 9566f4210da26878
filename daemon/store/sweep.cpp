// Deletes expired rows in the background, one page at a time. A part is the data that one feature keeps for a
// key, in the feature's own tables. A delivery is a request that one key has stored for another, and retries
// until it succeeds. Its receipt is an empty stored response with the delivery's id, which stops the receiver
// from running it twice.
#include "daemon/store/sweep.hpp"

#include <utility>

namespace ringside::store {
namespace {

constexpr Millis sweep_step_time{50};
constexpr std::size_t feature_page_rows = 100;  // per page; each row may need its own statements
constexpr std::size_t answer_page_rows = 4000;  // per page; the rows are stored contiguously

// Rechecks the expiry, because another transaction may have renewed a row since its page was read. The `+ 0`
// stops the planner from using the index on `expires`, which would make it read all expired rows.
const std::string still_expired = "expires + 0 BETWEEN 1 AND $2 AND ";

std::string set_expiry_sql(Millis time) {
  return "expires = $2 + " + std::to_string(time.count());
}

// Downgrades a failure so that this server isn't considered down. That suits the tables of features, which
// most requests don't need, and whose rows may be on another Citus worker that is down.
Failure as_obstacle(const Failure& failure) {
  return {failure.text, false, keys::Obstacle::rejected};
}

}  // namespace

void Sweep::begin(WallTime now, const std::vector<SqlStore::Shard>& shards) {
  began_ = now;
  cursors_.clear();
  for (const Table table : {Table::state, Table::answers})
    for (const SqlStore::Shard& shard : shards) cursors_.push_back({table, shard});
  for (const PartTables* feature : store_.schema_.parts)
    for (const SqlStore::Shard& shard : shards) cursors_.push_back({Table::of_feature, shard, feature});
}

Answer<void> Sweep::step(WallTime now) {
  Answer<void> outcome;
  for (const Instant end = Clock::now() + sweep_step_time; !cursors_.empty();) {
    Cursor cursor = std::move(cursors_.front());
    cursors_.pop_front();
    const auto swept = cursor.table == Table::state     ? sweep_state(cursor, now)
                       : cursor.table == Table::answers ? sweep_answers(cursor, now)
                                                        : sweep_feature(cursor, now);
    if (!swept && swept.error().obstacle == keys::Obstacle::none) {
      cursors_.push_back(std::move(cursor));
      return swept;
    }
    if (!swept) outcome = swept;
    const Cursor::Limit limit = cursor.limit;
    if (limit == Cursor::Limit::none) continue;
    cursors_.push_back(std::move(cursor));
    if (limit == Cursor::Limit::bytes || Clock::now() >= end) break;
  }
  return outcome;
}

// Reads the cursor's next page. The first two columns of `select` must be `expires` and a text that
// identifies the row. The next page starts at the last row's expiry time, because more rows may share that
// time. If the same page comes back twice, the database isn't letting us remove its rows, so we skip that
// time.
Answer<void> Sweep::read_expired_page(Cursor& cursor, const std::string& select, WallTime before,
                                      const OnRow& on_row) {
  const std::size_t rows = cursor.table == Table::of_feature ? feature_page_rows
                           : cursor.table == Table::answers  ? answer_page_rows
                                                             : page_rows_;
  const std::string page =
      "expires >= $2 AND expires < $3 AND expires > 0 ORDER BY expires LIMIT " + std::to_string(rows);
  std::size_t count = 0;
  std::string first_id;
  auto done =
      store_.select_page(cursor.shard, {select, page}, cursor.from, before, [&](const ResultRow& row) {
        if (count++ == 0) first_id = row.text(1);
        cursor.from = row.time(0);
        on_row(row);
      });
  if (std::exchange(cursor.first_id, first_id) == first_id && count > 0) cursor.from += Millis(1);
  cursor.limit = count == rows ? Cursor::Limit::rows : Cursor::Limit::none;
  return done;
}

Answer<void> Sweep::modify_expired_rows(const Cursor& cursor, const ShardSql& sql, WallTime before,
                                        const RowIdentifiers& rows) {
  if (rows.empty()) return {};
  return store_.modify_named_rows(cursor.shard, {sql.head, still_expired + sql.rest}, before, rows);
}

// A row that still has an alarm or parts only loses its value, and is revisited after a
// day.
Answer<void> Sweep::sweep_state(Cursor& cursor, WallTime now) {
  const WallTime before = now - keys::tombstone_time;
  RowIdentifiers kept, removed;
  const Schema& schema = store_.schema_;
  using enum Summary::Lasts;
  const auto classify_row = [&](const ResultRow& row) {
    bool is_needed = row.number(2) != 0, may_be_needed = false;
    int column = 3;
    for (const PartTables* each : schema.parts) {
      const Summary::Lasts lasts = each->summary.lasts;
      if (lasts == until_time ? row.time(column) >= before : row.number(column) != 0)
        (lasts == while_stored ? may_be_needed : is_needed) = true;
      ++column;
    }
    // If the row may be needed, the DELETE finds out, and the UPDATE only matches a row that it has left.
    if (!is_needed) removed.push_back({std::string(row.text(1))});
    if (is_needed || may_be_needed) kept.push_back({std::string(row.text(1))});
  };
  std::string select = "SELECT expires, key, alarm";
  for (const PartTables* each : schema.parts) select.append(", ").append(each->summary.column);
  auto done = read_expired_page(cursor, select + " FROM ringside_state", before, classify_row);
  if (!done) return done;

  std::string without_parts = "alarm = 0 AND ";
  for (const PartTables* each : schema.parts)
    without_parts += each->summary_sql(store_.shard_condition_sql()) +
                     (each->summary.lasts == until_time ? " < $2 AND " : " = 0 AND ");
  done = modify_expired_rows(cursor, {"DELETE FROM ringside_state", without_parts}, before, removed);
  if (!done && done.error().obstacle == keys::Obstacle::none) return done;
  // If the delete was rejected, for example by a foreign key, clear the values instead.
  if (!done) kept.insert(kept.end(), removed.begin(), removed.end());
  const std::string clear =
      "UPDATE ringside_state SET value = NULL, type = '', " + set_expiry_sql(keys::tombstone_time);
  const auto cleared = modify_expired_rows(cursor, {clear, ""}, before, kept);
  return cleared ? done : cleared;
}

// A receipt must be kept for as long as its sender has the delivery. That takes a separate query: Citus
// cannot join the two tables, because a receipt is stored with the receiving key, possibly on another worker.
Answer<void> Sweep::sweep_answers(Cursor& cursor, WallTime now) {
  RowIdentifiers expired, kept, removed;
  std::vector<keys::RepeatId> receipts;
  auto done = read_expired_page(
      cursor,
      "SELECT expires, id, key, CAST(length(answer) AS bigint), " + store_.row_location_sql() +
          " FROM ringside_answers",
      now, [&](const ResultRow& row) {
        const bool is_empty = row.number(3) == std::ssize(keys::erased_response);
        const auto id = is_empty ? keys::parse_repeat_id(row.text(1)) : std::nullopt;
        if (id) receipts.push_back(*id);
        (id ? expired : removed)
            .push_back({std::string(row.text(2)), std::string(row.text(1)), std::string(row.text(4))});
      });
  if (!done) return done;
  const auto stored = store_.undelivered(receipts);
  for (std::size_t i = 0; stored && i < receipts.size(); ++i)
    (stored->contains(receipts[i]) ? kept : removed).push_back(std::move(expired[i]));
  done = modify_expired_rows(cursor, {"DELETE FROM ringside_answers", ""}, now, removed);
  if (done)
    done = modify_expired_rows(cursor, {"UPDATE ringside_answers SET " + set_expiry_sql(sweep_interval), ""},
                               now, kept);
  return done && !stored ? as_obstacle(stored.error()) : done;
}

Answer<void> Sweep::sweep_feature(Cursor& cursor, WallTime now) {
  const WallTime from = cursor.from;
  const auto is_done = cursor.feature->sweep(store_, [&](const std::string& select, const OnRow& on_row) {
    return read_expired_page(cursor, select, now - keys::tombstone_time, on_row);
  });
  if (!is_done) return as_obstacle(is_done.error());
  if (!*is_done) cursor = {cursor.table, cursor.shard, cursor.feature, from, {}, Cursor::Limit::bytes};
  return {};
}

}  // namespace ringside::store

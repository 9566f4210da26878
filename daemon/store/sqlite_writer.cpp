// The SQL statements that store a write in an SQLite file.
#include "daemon/store/sqlite_writer.hpp"

#include <algorithm>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/store/sqlite_layout.hpp"

namespace ringside::store {
namespace {

std::string equals_parameter(const TableSchema& table, std::size_t column) {
  return std::string(table.columns[column].name) + " = ?" + std::to_string(column + 1);
}

// The condition that refuses a write based on an outdated row.
const std::string has_expected_version = "version = ?" + std::to_string(state_column::was + 1);

// Like TableSchema::quick_update, but only for a row with the expected version. A value that moves to or from
// ringside_values changes its type, and needs the upsert.
std::string update_sql(const TableSchema& state, bool sets_summaries) {
  std::vector<std::string> updates,
      conditions{"key = ?1", has_expected_version,
                 "typeof(value) = typeof(?" + std::to_string(state_column::value + 1) + ")"};
  for (std::size_t at = 0; at < state.columns.size(); ++at) {
    const Column::Update update = state.columns[at].update;
    if (update == Column::Update::never) continue;
    const bool is_set =
        update == Column::Update::always || (sets_summaries && at >= state_column::first_summary);
    (is_set ? updates : conditions).push_back(equals_parameter(state, at));
  }
  return "UPDATE OR FAIL ringside_state SET " + joined(updates, ", ") + " WHERE " +
         joined(conditions, " AND ");
}

std::string single_row_insert_sql(const InsertSql& insert) {
  std::string sql = "INSERT OR FAIL " + insert.head + "VALUES (?";
  for (std::size_t column = 1; column < insert.width; ++column) sql += ", ?";
  return sql + ")" + insert.tail;
}

}  // namespace

SqliteWriter::SqliteWriter(std::string path, const Schema& schema)
    : SqliteConnection(std::move(path)),
      table_schemas_(schema),
      updates_{update_sql(schema.state, false), update_sql(schema.state, true)},
      upsert_(single_row_insert_sql(schema.state.insert) + " WHERE " + has_expected_version) {}

bool SqliteWriter::changes_indexed_summary(const keys::Write& write) const {
  return write.had != write.row.parts &&
         std::ranges::any_of(table_schemas_.parts, [&](const PartTables* each) {
           return !each->summary.indexes.empty() &&
                  write.had.find(each->part) != write.row.parts.find(each->part);
         });
}

// We count changed rows instead of using RETURNING, for which SQLite creates a temporary table each time.
bool SqliteWriter::write_row(const keys::Write& write, const std::string& key, WallTime now,
                             keys::Written& result) {
  const bool is_new = write.was == keys::Version{};
  const bool is_large = write.row.value && write.row.value->bytes().size() > limits::large_value_bytes;
  cells_.clear();
  add_state_cells(table_schemas_, write, key, now, cells_);
  if (is_large) cells_[state_column::value] = large_value_placeholder;

  if (!is_new && !execute(cached_statement(updates_[changes_indexed_summary(write)]), cells_)) return false;
  if (is_new || sqlite()->sqlite3_changes(db()) == 0) {
    sqlite()->sqlite3_set_last_insert_rowid(db(), 0);  // an update leaves it at 0
    if (!execute(cached_statement(upsert_), cells_)) return false;
    if (sqlite()->sqlite3_changes(db()) == 0) return true;
    result.was_missing = !is_new && sqlite()->sqlite3_last_insert_rowid(db()) != 0;
    if (!is_large && !execute(cached_statement("DELETE FROM ringside_values WHERE key = ?1"), {key}))
      return false;
  }
  result.stored = true;
  return !is_large || write_large_value(write, key);
}

bool SqliteWriter::write_large_value(const keys::Write& write, const std::string& key) {
  const std::int64_t version = write.row.value_version.number;
  bool is_stored = false;
  if (keeps_value(write) &&
      !execute(cached_statement("SELECT 1 FROM ringside_values WHERE key = ?1 AND version = ?2"),
               {key, version}, [&](const ResultRow&) { is_stored = true; }))
    return false;
  return is_stored || execute(cached_statement(R"(INSERT INTO ringside_values VALUES (?1, ?2, ?3)
                                         ON CONFLICT (key) DO UPDATE SET version = ?2, value = ?3)"),
                              {key, version, Bytes{write.row.value->bytes()}});
}

bool SqliteWriter::write_parts(const PartRows& parts) {
  return execute_all(parts.statements) &&
         std::ranges::all_of(parts.tables, [this](const TableChanges& each) { return write_changes(each); });
}

bool SqliteWriter::write_changes(const TableChanges& changes) {
  if (!changes.removed_ids.empty()) {
    const Statement& remove =
        cached_statement("DELETE FROM " + std::string(changes.table.name) + " WHERE id = ?1");
    for (const keys::RepeatId id : changes.removed_ids)
      if (!execute(remove, {to_string(id)})) return false;
  }
  const std::string& update = changes.table.quick_update;
  const Statement* insert = nullptr;
  for (std::size_t row = 0; row < changes.size(); ++row) {
    if (!update.empty() && !execute(cached_statement(update), changes.row(row))) return false;
    if (!update.empty() && sqlite()->sqlite3_changes(db()) > 0) continue;
    if (insert == nullptr) insert = &cached_statement(single_row_insert_sql(changes.table.insert));
    if (!execute(*insert, changes.row(row))) return false;
  }
  return true;
}

bool SqliteWriter::execute_all(std::span<const SqlCall> calls) {
  return std::ranges::all_of(
      calls, [this](const SqlCall& each) { return execute(cached_statement(each.sql), each.parameters); });
}

}  // namespace ringside::store

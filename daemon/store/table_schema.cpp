#include "daemon/store/table_schema.hpp"

#include <algorithm>

#include "daemon/base/joined.hpp"

namespace ringside::store {

namespace {

// Keys sort bytewise. CockroachDB does so by default, and rejects COLLATE "C".
std::string_view sql_type(Column::Type type, Dialect dialect) {
  switch (type) {
    case Column::Type::number: return "bigint";
    case Column::Type::text: break;
    case Column::Type::sorted_text: return dialect == Dialect::postgres ? "text COLLATE \"C\"" : "text";
    case Column::Type::bytes: return dialect == Dialect::sqlite ? "BLOB" : "bytea";
  }
  return "text";
}

}  // namespace

TableSchema::TableSchema(TableDeclaration declared) : TableDeclaration(std::move(declared)) {
  columns.insert(columns.begin(), {{"key", Column::Type::sorted_text}, {"slice", Column::Type::number}});
  std::vector<std::string> all_columns, written, updates, quick_updates, conditions;
  bool has_indexed = false;
  for (const Column& column : columns) {
    const std::string& column_name = all_columns.emplace_back(column.name);
    if (column.update == Column::Update::by_sql) continue;
    written.push_back(column_name);
    const std::string assignment = column_name + " = ?" + std::to_string(written.size());
    if (column.update != Column::Update::never) updates.push_back(column_name + " = excluded." + column_name);
    if (column.update == Column::Update::always) quick_updates.push_back(assignment);
    if (std::ranges::count(primary_key, column.name) > 0) conditions.push_back(assignment);
    // The unary plus stops SQLite from recompiling the statement for each value to see whether a partial
    // index applies.
    if (column.update == Column::Update::indexed) conditions.push_back("+" + assignment);
    has_indexed = has_indexed || column.update == Column::Update::indexed;
  }

  const std::string table(name);
  column_names = joined(all_columns, ", ");
  insert = {written.size(), "INTO " + table + " (" + joined(written, ", ") + ") ", {}};
  if (!updates.empty())
    insert.tail = " ON CONFLICT (" + joined(primary_key, ", ") + ") DO UPDATE SET " + joined(updates, ", ");
  // OR FAIL saves SQLite from keeping a statement journal.
  if (has_indexed && !quick_updates.empty())
    quick_update = "UPDATE OR FAIL " + table + " SET " + joined(quick_updates, ", ") + " WHERE " +
                   joined(conditions, " AND ");
  erase = "DELETE FROM " + table + " WHERE key = $1 AND slice = $2";
}

std::string TableSchema::create_sql(Dialect dialect) const {
  std::vector<std::string> lines;
  for (const Column& column : columns) {
    std::string& line = lines.emplace_back(column.name);
    line.append(" ").append(sql_type(column.type, dialect));
    if (!column.constraint.empty()) line.append(" ").append(column.constraint);
  }
  if (!primary_key.empty()) lines.push_back("PRIMARY KEY (" + joined(primary_key, ", ") + ")");
  return "CREATE TABLE IF NOT EXISTS " + std::string(name) + " (" + joined(lines, ", ") + ")" +
         (is_updated_often && dialect == Dialect::postgres ? " WITH (fillfactor = 70)" : "");
}

}  // namespace ringside::store

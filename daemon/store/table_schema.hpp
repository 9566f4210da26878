// Declares a table once. Its CREATE TABLE, its upsert, backups, erasure and its distribution with Citus are all
// derived from this declaration, for both engines.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::store {

struct Column {
  enum class Type : std::uint8_t {
    number,       // 64 bits. Times are milliseconds since 1970 by the store's clock
    text,         // ASCII without NUL; use key_text() for anything else
    sorted_text,  // likewise, but ordered by bytes, whatever the database's collation
    bytes,
  };
  // What happens to the column when a write inserts a row whose primary key exists.
  enum class Update : std::uint8_t {
    never,
    always,
    indexed,  // like `always`, for a column that is part of an index and rarely changes
    by_sql,   // writes leave the column out, so it needs a default. Only a feature's own SQL sets it
  };

  std::string_view name;
  Type type;
  Update update = Update::never;
  std::string_view constraint = "NOT NULL";
};

struct Index {
  std::string_view name;
  std::string_view definition;  // what follows the table's name in CREATE INDEX
  enum class In : std::uint8_t { all_engines, sqlite, postgres } engines = In::all_engines;
};

struct TableDeclaration {
  std::string_view name;  // begins with ringside_
  // The columns after `key` and `slice`, which every table begins with. They hold the key_text() and the
  // slice of the key that a row belongs to. A slice is one of the fixed ranges of key hashes.
  std::vector<Column> columns;
  // A feature's primary keys must begin with `key` and `slice`, because Citus distributes rows by their slice.
  std::vector<std::string_view> primary_key;
  std::vector<Index> indexes{};
  // Leaves free space in each page, so that PostgreSQL can update a row without touching the indexes (a HOT
  // update).
  bool is_updated_often = false;
  // Apps insert rows in their own transactions, which may stay open for long. So we never lock out its writers.
  bool is_written_by_apps = false;
  bool outlives_erasure =
      false;  // it has rows until the erased key is purged, although the key's own row shows nothing
};

// The text of an INSERT statement, without its rows. The first two columns are `key` and `slice`.
struct InsertSql {
  std::size_t width;       // the number of columns
  std::string head, tail;  // the SQL before and after the rows
};

enum class Dialect : std::uint8_t { sqlite, postgres, cockroach };

// A table's declaration, and the SQL that follows from it.
class TableSchema : public TableDeclaration {
 public:
  explicit TableSchema(TableDeclaration);

  [[nodiscard]] std::string create_sql(Dialect) const;

  std::string column_names;  // all of them, separated by commas, beginning with `key` and `slice`
  InsertSql insert;          // an upsert, if any column is ever updated
  // For SQLite, where setting an indexed column is costly even if its value stays the same. This UPDATE sets
  // only the other columns, and matches no row if an indexed one differs. It takes the parameters of `insert`.
  // Empty if the table has no Update::indexed column.
  std::string quick_update;
  std::string erase;  // deletes the rows of the key $1 in the slice $2
};

}  // namespace ringside::store

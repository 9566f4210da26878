// The SQL statements that store a write in an SQLite file. Private to store/.
#pragma once

#include "daemon/store/sqlite_connection.hpp"
#include "daemon/store/writes.hpp"

namespace ringside::store {

// All functions must be called inside a transaction. They return false on error, after which the caller must
// roll back.
class SqliteWriter : protected SqliteConnection {
 protected:
  SqliteWriter(std::string path, const Schema&);

  // Writes the key's ringside_state row and its value, provided that the stored row has the expected version.
  // `key` must be encoded.
  [[nodiscard]] bool write_row(const keys::Write&, const std::string& key, WallTime now, keys::Written&);
  [[nodiscard]] bool write_parts(const PartRows&);  // writes all tables except ringside_state
  [[nodiscard]] bool execute_all(std::span<const SqlCall>);

 private:
  [[nodiscard]] bool write_large_value(const keys::Write&, const std::string& key);
  [[nodiscard]] bool write_changes(const TableChanges&);
  [[nodiscard]] bool changes_indexed_summary(const keys::Write&) const;

  const Schema& table_schemas_;
  // The statements for ringside_state, which all take the same parameters. The first update leaves the
  // indexed summaries (the columns that features add to ringside_state) alone, and the second sets them.
  const std::array<std::string, 2> updates_;
  const std::string upsert_;
  std::vector<Parameter> cells_;  // kept between calls for its capacity
};

}  // namespace ringside::store

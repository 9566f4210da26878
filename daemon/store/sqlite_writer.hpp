// The statements that store a write in a file. Private to store/.
#pragma once

#include "daemon/store/sqlite_connection.hpp"
#include "daemon/store/writes.hpp"

namespace ringside::store {

// All functions need a transaction. They return false on error, and the transaction must then be rolled back.
class SqliteWriter : protected SqliteConnection {
 protected:
  using SqliteConnection::SqliteConnection;

  // Writes the row of ringside_state if it has the expected version, with its value. `key` is encoded.
  [[nodiscard]] bool write_row(const keys::Write&, const std::string& key, WallTime now, keys::Written&);
  [[nodiscard]] bool write_parts(const PartRows&);
  [[nodiscard]] bool execute_all(std::span<const SqlCall>);

 private:
  [[nodiscard]] bool write_large_value(const keys::Write&, const std::string& key);
  [[nodiscard]] bool write_rows(const NewRows&,
                                std::string_view update);  // tries `update` first, unless it is empty
};

}  // namespace ringside::store

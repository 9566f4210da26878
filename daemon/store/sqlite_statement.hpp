// RAII wrappers for SQLite's handles, and helpers to bind parameters and read rows. Private to store/.
#pragma once

#include "daemon/store/engines.hpp"
#include "daemon/store/libraries.hpp"

namespace ringside::store {

struct CloseDb {
  void operator()(sqlite3* db) const { sqlite()->sqlite3_close_v2(db); }
};
struct FinalizeStatement {
  void operator()(sqlite3_stmt* statement) const { sqlite()->sqlite3_finalize(statement); }
};
using Statement = std::unique_ptr<sqlite3_stmt, FinalizeStatement>;

// The current row of a statement.
class SqliteRow final : public ResultRow {
 public:
  explicit SqliteRow(sqlite3_stmt* statement) : statement_(statement) {}
  [[nodiscard]] bool is_null(int column) const override {
    return sqlite()->sqlite3_column_type(statement_, column) == SQLITE_NULL;
  }
  [[nodiscard]] std::string_view text(int column) const override {
    const void* const bytes = sqlite()->sqlite3_column_blob(statement_, column);
    const auto size = static_cast<std::size_t>(sqlite()->sqlite3_column_bytes(statement_, column));
    return {static_cast<const char*>(bytes), bytes == nullptr ? 0 : size};
  }
  [[nodiscard]] std::int64_t number(int column) const override {
    return sqlite()->sqlite3_column_int64(statement_, column);
  }

 private:
  sqlite3_stmt* statement_;
};

inline void bind_parameter(const Sqlite& library, sqlite3_stmt* to, int position, const Parameter& value) {
  if (const auto* text = std::get_if<std::string_view>(&value))
    library.sqlite3_bind_text(to, position, text->data(), static_cast<int>(text->size()), SQLITE_STATIC);
  else if (const auto* bytes = std::get_if<Bytes>(&value))
    library.sqlite3_bind_blob(to, position, bytes->view.data(), static_cast<int>(bytes->view.size()),
                              SQLITE_STATIC);
  else
    library.sqlite3_bind_int64(to, position, std::get<std::int64_t>(value));
}

// Runs a statement to its end. Returns false on error, or if the statement is null.
template <class Parameters = std::initializer_list<Parameter>>
bool execute(const Statement& statement, const Parameters& parameters = {}, const OnRow& on_row = {}) {
  if (!statement) return false;
  const Sqlite& library = *sqlite();
  int position = 0;
  for (const Parameter& value : parameters) bind_parameter(library, statement.get(), ++position, value);
  int step = 0;
  while ((step = library.sqlite3_step(statement.get())) == SQLITE_ROW) on_row(SqliteRow(statement.get()));
  library.sqlite3_reset(statement.get());
  return step == SQLITE_DONE;
}

}  // namespace ringside::store

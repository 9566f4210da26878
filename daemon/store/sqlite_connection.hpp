// A connection to an SQLite file: how it is opened, its statements, and its errors. Private to store/.
#pragma once

#include <map>
#include <optional>

#include "daemon/store/file_system.hpp"
#include "daemon/store/lock_file.hpp"
#include "daemon/store/schema.hpp"
#include "daemon/store/sqlite_statement.hpp"

namespace ringside::store {

// How long a write waits for a lock of another ringside, or of another program.
inline constexpr Millis lock_timeout{3000};

class SqliteConnection {
 protected:
  using ContentsAndMissing = std::pair<Contents, std::vector<std::string>>;  // the latter of missing_parts()

  explicit SqliteConnection(std::string path) : path_(std::move(path)) {}

  [[nodiscard]] static Answer<void> check_library();
  [[nodiscard]] Answer<void> make_folder() const;
  // Opens the lock that each writer of the file takes (sqlite.cpp).
  [[nodiscard]] Answer<void> open_lock(std::optional<LockFile>& into) const;
  // Opens `file`, and creates it if needed. It is path_, or will be renamed to that.
  [[nodiscard]] Answer<void> open_for_writing(const std::string& file);
  // Opens the file, begins a read transaction, and checks all its pages. Nothing is written or created, so the folder may be read-only.
  [[nodiscard]] Answer<void> open_for_reading();
  // Call after the last read. Fails if the reads may have seen more than one state of the file.
  [[nodiscard]] Answer<void> check_snapshot() const;
  void close();

  [[nodiscard]] sqlite3* db() const { return db_.get(); }
  bool run(const char* sql) const;                         // false on error
  [[nodiscard]] Statement compile(const char* sql) const;  // null on error
  const Statement& cached(std::string_view sql);           // compiles the statement on first use
  // Fails if this ringside must not use the store.
  [[nodiscard]] Answer<ContentsAndMissing> read_contents(const Expected&) const;

  [[nodiscard]] Failure failure() const;  // of the last call
  [[nodiscard]] Failure locked_out() const;

  const std::string path_;

 private:
  [[nodiscard]] Failure damaged() const;
  bool open(const std::string& name, int flags);
  bool begin_reading(const std::string& parameters, const char* setting);

  std::unique_ptr<sqlite3, CloseDb> db_;
  // Declared after db_, so that the statements are finalized before the database is closed.
  struct ByLength {  // most comparisons need no text then
    using is_transparent = void;
    bool operator()(std::string_view a, std::string_view b) const {
      return a.size() == b.size() ? a < b : a.size() < b.size();
    }
  };
  std::map<std::string, Statement, ByLength> statements_;
  std::optional<FileState> unlocked_;  // before the first read, if the file is read without locks
};

}  // namespace ringside::store

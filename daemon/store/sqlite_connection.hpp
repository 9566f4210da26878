// A connection to an SQLite file. It opens the file, caches compiled statements and translates errors.
// Private to store/.
#pragma once

#include <map>
#include <optional>

#include "daemon/store/file_system.hpp"
#include "daemon/store/lock_file.hpp"
#include "daemon/store/schema.hpp"
#include "daemon/store/sqlite_statement.hpp"

namespace ringside::store {

// How long a write waits for a lock held by another member or another program.
inline constexpr Millis lock_timeout{3000};

class SqliteConnection {
 protected:
  // The second element holds the statements that create the missing tables, indexes and triggers.
  using ContentsAndMissing = std::pair<Contents, std::vector<std::string>>;

  explicit SqliteConnection(std::string path) : path_(std::move(path)) {}

  [[nodiscard]] static Answer<void> check_library();
  [[nodiscard]] Answer<void> make_folder() const;
  // Opens the lock file that serializes the writers of the database. SQLite's own locking polls, so it could
  // starve a writer.
  [[nodiscard]] Answer<void> open_lock(std::optional<LockFile>& into) const;
  // Opens `file`, creating it if needed. `file` is either path_ or a temporary name that will be renamed to
  // path_.
  [[nodiscard]] Answer<void> open_for_writing(const std::string& file);
  // Opens the file, begins a read transaction, and checks the integrity of all pages. Nothing is written or
  // created, so the folder may be read-only.
  [[nodiscard]] Answer<void> open_for_reading();
  // Call after the last read. Fails if the reads may have seen more than one state of the file.
  [[nodiscard]] Answer<void> check_snapshot() const;
  void close();

  [[nodiscard]] sqlite3* db() const { return db_.get(); }
  bool run(const char* sql) const;                          // false on error
  [[nodiscard]] Statement compile(const char* sql) const;   // null on error
  const Statement& cached_statement(std::string_view sql);  // compiles the statement on first use
  // Reads the store's identity and its list of tables and indexes. Fails if this member must not use the
  // store.
  [[nodiscard]] Answer<ContentsAndMissing> read_contents(const Expected&) const;

  [[nodiscard]] Failure failure() const;  // the error of the last SQLite call
  [[nodiscard]] Failure lock_timeout_failure()
      const;  // the error for a write that timed out waiting for a lock

  const std::string path_;

 private:
  [[nodiscard]] Failure damaged_file_failure() const;
  // These two return false on error. `parameters` is the URI's query, and `setting` is a PRAGMA to run first.
  bool open(const std::string& name, int flags);
  bool begin_reading(const std::string& parameters, const char* setting);

  std::unique_ptr<sqlite3, CloseDb> db_;
  struct ByLength {  // compares lengths first, which usually avoids comparing the text
    using is_transparent = void;
    bool operator()(std::string_view a, std::string_view b) const {
      return a.size() == b.size() ? a < b : a.size() < b.size();
    }
  };
  // Declared after db_, so that the statements are finalized before the database is closed.
  std::map<std::string, Statement, ByLength> statements_;
  // Set only if the file is read without locks: its size and modification time before the first read.
  std::optional<FileState> state_before_unlocked_read_;
};

}  // namespace ringside::store

// Opens an SQLite file for reading or writing, and translates its errors. "The log" is SQLite's write-ahead
// log, and a copy is a backup or restore.
#include "daemon/store/sqlite_connection.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <tuple>

#include "daemon/base/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::store {
namespace {

constexpr std::string_view restore_remedy = "move it aside and restore a backup (ringside state copy)";

}  // namespace

Answer<void> SqliteConnection::check_library() {
  if (sqlite() != nullptr) return {};
  return Failure{
      "state.store is a file, and SQLite's library libsqlite3.so.0 is missing; install the package "
      "libsqlite3-0",
      true};
}

Answer<void> SqliteConnection::make_folder() const {
  std::error_code error;
  const std::string folder = std::filesystem::path(path_).parent_path().string();
  if (!folder.empty()) std::filesystem::create_directories(folder, error);
  if (error) return Failure{"the folder " + folder + " cannot be created: " + error.message(), true};
  return {};
}

Answer<void> SqliteConnection::open_lock(std::optional<LockFile>& into) const {
  const bool is_new = inode_of(path_ + "-lock") == 0;
  const int fd = ::open((path_ + "-lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0660);
  if (fd < 0) return Failure{path_ + "-lock cannot be opened: " + std::strerror(errno), true};
  // Give a new lock file the database's owner, as SQLite does for its log. Otherwise a command run under sudo
  // would lock the members out.
  if (struct stat file{}; is_new && ::geteuid() == 0 && ::stat(path_.c_str(), &file) == 0)
    std::ignore = ::fchown(fd, file.st_uid, file.st_gid);
  into.emplace(fd);
  return {};
}

bool SqliteConnection::open(const std::string& name, int flags) {
  close();
  sqlite3* db = nullptr;
  const int opened = sqlite()->sqlite3_open_v2(name.c_str(), &db, flags | SQLITE_OPEN_NOMUTEX, nullptr);
  db_.reset(db);
  return opened == SQLITE_OK &&
         sqlite()->sqlite3_busy_timeout(db, static_cast<int>(lock_timeout.count())) == SQLITE_OK;
}

void SqliteConnection::close() {
  statements_.clear();
  db_.reset();
}

// The mode 0660 lets a group of users share the file. O_EXCL avoids opening an existing file, because close()
// would release this process's SQLite locks on it (POSIX.1-2017, fcntl).
Answer<void> SqliteConnection::open_for_writing(const std::string& file) {
  const int fd = ::open(file.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0660);
  if (fd >= 0) ::close(fd);
  if (fd < 0 && errno != EEXIST) return Failure{path_ + " cannot be created: " + std::strerror(errno), true};
  return open(file, SQLITE_OPEN_READWRITE) ? Answer<void>() : failure();
}

bool SqliteConnection::begin_reading(const std::string& parameters, const char* setting) {
  return open("file:" + http::percent_encode(path_) + parameters, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI) &&
         run(setting) && run("BEGIN; SELECT 1 FROM sqlite_master");
}

// To read a file in WAL mode, SQLite creates the log and its index if they are missing (sqlite.org/wal.html,
// "Read-Only Databases"), and we must not create files. But if they are missing, nobody is using the
// database. So we read it without them and without locks, and check_snapshot() detects whether a writer
// arrived in the meantime.
Answer<void> SqliteConnection::open_for_reading() {
  if (auto available = check_library(); !available) return available;
  std::error_code error;
  const std::string real = std::filesystem::canonical(path_, error);  // the log is next to a symlink's target
  if (error) return Failure{"the file " + path_ + " cannot be read: " + error.message(), true};
  if (::access(real.c_str(), R_OK) != 0)
    return Failure{"the file " + path_ + " cannot be read: " + std::strerror(errno), true};
  const FileState state = state_of(real);
  if (inode_of(real + "-wal") == 0 && inode_of(real + "-journal") == 0) {
    state_before_unlocked_read_ = state;
    if (!begin_reading("?immutable=1", "")) return failure();
  } else if (!begin_reading("", "")) {
    if (sqlite()->sqlite3_errcode(db()) != SQLITE_CANTOPEN || inode_of(real + "-shm") != 0) return failure();
    state_before_unlocked_read_ = state;
    // The log exists but its index (-shm) doesn't. These settings make SQLite build the index in memory.
    if (!begin_reading("?vfs=unix-none", "PRAGMA locking_mode=EXCLUSIVE")) return failure();
  }
  // Check for a truncated file. SQLite notices missing pages, but silently pads a partial last page with
  // zeros.
  bool is_truncated = false;
  if (!execute(compile("PRAGMA page_size"), {},
               [&](const ResultRow& row) { is_truncated = state.size % row.number(0) != 0; }))
    return failure();
  if (is_truncated && state_before_unlocked_read_) return damaged_file_failure();
  // Reading a damaged page can return a row of nulls instead of an error, so check all pages first.
  std::string verdict;
  if (!execute(compile("PRAGMA quick_check(1)"), {}, [&](const ResultRow& row) { verdict = row.text(0); }))
    return failure();
  if (verdict == "ok") return {};
  const auto unchanged = check_snapshot();
  return unchanged ? damaged_file_failure() : unchanged;
}

Answer<void> SqliteConnection::check_snapshot() const {
  if (!state_before_unlocked_read_ || *state_before_unlocked_read_ == state_of(path_)) return {};
  return Failure{"the file " + path_ +
                 " was not in use, and then changed while it was read; run the command again"};
}

bool SqliteConnection::run(const char* sql) const {
  return sqlite()->sqlite3_exec(db(), sql, nullptr, nullptr, nullptr) == SQLITE_OK;
}

Statement SqliteConnection::compile(const char* sql) const {
  sqlite3_stmt* made = nullptr;
  sqlite()->sqlite3_prepare_v3(db(), sql, -1, SQLITE_PREPARE_PERSISTENT, &made, nullptr);
  return Statement(made);
}

const Statement& SqliteConnection::cached_statement(std::string_view sql) {
  auto found = statements_.find(sql);
  if (found == statements_.end()) found = statements_.emplace(sql, nullptr).first;
  if (!found->second) found->second = compile(found->first.c_str());
  return found->second;
}

Answer<SqliteConnection::ContentsAndMissing> SqliteConnection::read_contents(const Expected& expected) const {
  Contents has;
  const auto add = [&](const ResultRow& row) { has.objects.emplace(row.text(0)); };
  if (!execute(compile("SELECT name FROM sqlite_master"), {}, add)) return failure();
  const auto read_identity = [&](const ResultRow& row) {
    has.identity = {std::string(row.text(0)), row.number(1), std::string(row.text(2)), row.number(3)};
  };
  // Other formats may lack the generation column.
  const char* const sql = "SELECT *, 0 FROM ringside_store LIMIT 1";
  if (has.objects.contains("ringside_store") && !execute(compile(sql), {}, read_identity)) return failure();
  auto missing = missing_objects(has, Dialect::sqlite, path_, expected);
  // If we refuse the store, we must leave it untouched. By default, closing the last connection would
  // checkpoint a log that a crash left behind.
  std::error_code error;
  const int keeps_log =
      !missing && state_of(std::filesystem::canonical(path_, error).string() + "-wal").size > 0;
  sqlite()->sqlite3_db_config(db(), SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keeps_log, static_cast<int*>(nullptr));
  if (!missing) return std::move(missing).error();
  return std::pair(std::move(has), std::move(*missing));
}

Failure SqliteConnection::failure() const {
  const int code = sqlite()->sqlite3_extended_errcode(db());
  // Only a copy writes with a rollback journal, and a read-only connection can't roll a leftover journal
  // back.
  if (code == SQLITE_READONLY_ROLLBACK) return unfinished_copy_failure(path_);
  const std::string why = "the file " + path_ + ": " + sqlite()->sqlite3_errmsg(db());
  switch (code & 0xff) {
    case SQLITE_FULL: return {why + "; free some space on its disk"};
    case SQLITE_READONLY:
    case SQLITE_CANTOPEN:
    case SQLITE_PERM: return {why + "; let this user write to the file and to its folder", true};
    case SQLITE_NOTADB:
    case SQLITE_CORRUPT: return {why + "; " + std::string(restore_remedy), true};
    default: return {why};
  }
}

Failure SqliteConnection::damaged_file_failure() const {
  return {"the file " + path_ + " is damaged; " + std::string(restore_remedy), true};
}

Failure SqliteConnection::lock_timeout_failure() const {
  return {path_ + "-lock could not be locked within " + print_duration(lock_timeout) +
          "; the process holding the lock (see lslocks) is stopped, or is waiting for a slow disk or for "
          "another program"};
}

}  // namespace ringside::store

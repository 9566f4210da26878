// Implements the Tables interface for an SQLite file: one transaction on all tables, for a backup or restore
// (a copy).
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "daemon/store/sqlite_connection.hpp"
#include "daemon/store/sqlite_layout.hpp"
#include "daemon/store/tables.hpp"

namespace ringside::store {
namespace {

class FileTables final : public Tables, SqliteConnection {
 public:
  FileTables(std::string path, const Schema& schema, Use use)
      : SqliteConnection(std::move(path)), schema_(schema), use_(use) {}
  ~FileTables() override {
    close();
    if (!temporary_path_.empty()) ::unlink(temporary_path_.c_str());
  }

  Answer<void> begin() {
    if (auto available = check_library(); !available) return available;
    auto begun = use_ == Use::read     ? open_for_reading()
                 : use_ == Use::change ? begin_change()
                                       : begin_replacing();
    if (!begun) return begun;
    auto contents = read_contents({.schema = schema_, .will_be_replaced = use_ == Use::replace});
    if (!contents) return std::move(contents).error();
    where = path_;
    value = value_sql_in_file(value);
    std::tie(has, missing) = std::move(*contents);
    now = std::chrono::floor<Millis>(std::chrono::system_clock::now());
    return {};
  }

  Answer<void> run(const std::string& sql, const RowHandler& on_row) override {
    const Statement statement = compile(sql.c_str());
    if (!statement) return failure();
    int step = 0;
    while ((step = sqlite()->sqlite3_step(statement.get())) == SQLITE_ROW)
      if (auto handled = on_row(SqliteRow(statement.get())); !handled) return handled;
    return step == SQLITE_DONE ? Answer<void>() : failure();
  }

  Answer<void> insert(const std::string& into, std::span<const Parameter> cells, std::size_t width) override {
    std::string sql = "INSERT INTO " + into + " VALUES (?";
    for (std::size_t column = 1; column < width; ++column) sql += ", ?";
    const Statement& statement = cached_statement(sql + ")");
    for (; !cells.empty(); cells = cells.subspan(width))
      if (!execute(statement, cells.first(width))) return failure();
    return {};
  }

  Answer<void> announce(keys::Generation) override { return {}; }

  // An existing store is overwritten through the write-ahead log, so the database file itself stays unchanged
  // until the commit.
  Answer<void> commit_and_continue() override {
    if (auto done = run_all("COMMIT"); !done) return done;
    if (temporary_path_.empty()) return run_all("PRAGMA journal_mode=WAL; BEGIN EXCLUSIVE");
    close();
    if (auto named = rename_into_place(); !named) return named;
    return lock_others_out(path_);
  }

  // A copy ends by turning WAL mode off, so that the result is a single file that can be moved and read
  // anywhere. A member turns WAL mode on again.
  Answer<void> commit() override {
    if (use_ == Use::read) return check_snapshot();
    if (use_ == Use::replace)
      if (auto done = run_all((delete_unused_values + "; " + delete_unused_entries).c_str()); !done)
        return done;
    if (auto done = run_all("COMMIT"); !done || use_ == Use::change) return done;
    if (SqliteConnection::run("PRAGMA journal_mode=DELETE")) return {};
    return Failure{"the copy is complete, but only together with " + path_ + "-wal: " + failure().text};
  }

 private:
  Answer<void> run_all(const char* sql) { return SqliteConnection::run(sql) ? Answer<void>() : failure(); }

  Answer<void> begin_change() {
    if (inode_of(path_) == 0) return no_tables_failure(path_);
    if (auto made = open_lock(lock_); !made) return made;
    held_lock_ = lock_->take(lock_timeout);
    if (!held_lock_) return lock_timeout_failure();
    if (auto opened = open_for_writing(path_); !opened) return opened;
    return run_all("PRAGMA synchronous=FULL; BEGIN IMMEDIATE");
  }

  // A new file is created under a temporary name, and renamed only once it is marked as unfinished. Otherwise
  // a member could mistake the empty file for a new store.
  Answer<void> begin_replacing() {
    if (inode_of(path_) != 0) return lock_others_out(path_);
    if (auto made = make_folder(); !made) return made;
    temporary_path_ = path_ + "-" + new_id();
    return lock_others_out(temporary_path_);
  }

  // The exclusive lock detects every user of the file: in WAL mode each open connection holds a shared lock,
  // even if its process is suspended.
  Answer<void> lock_others_out(const std::string& file) {
    if (auto opened = open_for_writing(file); !opened) return opened;
    auto locked = run_all(
        "PRAGMA locking_mode=EXCLUSIVE; PRAGMA synchronous=FULL; PRAGMA cache_size=-16000; PRAGMA "
        "secure_delete=ON; BEGIN EXCLUSIVE");
    if (locked || sqlite()->sqlite3_errcode(db()) != SQLITE_BUSY) return locked;
    return Failure{path_ + " is in use; stop the members and other programs that have it open (see lslocks)"};
  }

  // Renames the new file into place. If an earlier file was moved away, its leftover log is deleted first, or
  // SQLite would apply it to the new file. Plain rename() is the fallback because NFS lacks RENAME_NOREPLACE.
  Answer<void> rename_into_place() {
    for (const char* const ending : {"-wal", "-shm", "-journal"})
      if (inode_of(path_) == 0) ::unlink((path_ + ending).c_str());
    if (::renameat2(AT_FDCWD, temporary_path_.c_str(), AT_FDCWD, path_.c_str(), RENAME_NOREPLACE) != 0 &&
        (errno != EINVAL || ::rename(temporary_path_.c_str(), path_.c_str()) != 0))
      return Failure{path_ + " cannot be created: " + std::strerror(errno)};
    temporary_path_.clear();
    return {};
  }

  const Schema& schema_;
  const Use use_;
  std::string temporary_path_;  // temporary name of a new file, until its first commit
  std::optional<LockFile> lock_;
  LockFile::Hold held_lock_;
};

}  // namespace

Answer<std::unique_ptr<Tables>> file_tables(const std::string& path, const Schema& schema, Tables::Use use) {
  // If the path is a dangling symlink because its file was moved away, use the link's target.
  std::error_code no_link;
  const auto target = std::filesystem::read_symlink(path, no_link);
  const bool follows_symlink = !no_link && inode_of(path) == 0;
  auto tables = std::make_unique<FileTables>(
      follows_symlink ? (std::filesystem::path(path).parent_path() / target).string() : path, schema, use);
  if (auto begun = tables->begin(); !begun) return std::move(begun).error();
  return std::unique_ptr<Tables>(std::move(tables));
}

}  // namespace ringside::store

// Stores the state of keys in a file for all ringsides of one machine, including containers sharing a volume.
//
// SQLite's write-ahead log allows readers concurrently with one writer. A lock file selects the next writer,
// because SQLite's own busy handler polls: one process can wait for a second while others overtake it
// (measured with four). Checkpoints take the same lock, because in Debian's SQLite 3.40.1 a checkpoint
// concurrent with a commit can damage the log (sqlite.org/wal.html, "The WAL-Reset Bug").
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cassert>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <random>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/base/text.hpp"
#include "daemon/store/engines.hpp"
#include "daemon/store/libraries.hpp"
#include "daemon/store/lock_file.hpp"

namespace ringside::store {
namespace {

using state::Row;
using state::Written;

// How long a write waits for another ringside, or for another program such as a backup.
constexpr Millis lock_timeout{3000};
constexpr Millis file_check_pause{100};
constexpr int log_pages = 1000;  // 4 MB, then a checkpoint follows

struct CloseDb {
  void operator()(sqlite3* db) const { sqlite()->sqlite3_close_v2(db); }
};
struct Finalize {
  void operator()(sqlite3_stmt* statement) const { sqlite()->sqlite3_finalize(statement); }
};

// File systems on which locks and shared memory do not work between hosts.
bool is_of_network(const std::string& folder) {
  struct statfs info{};
  if (::statfs(folder.c_str(), &info) != 0) return false;
  switch (static_cast<std::uint32_t>(info.f_type)) {
    case 0x6969:      // NFS
    case 0x517b:      // SMB
    case 0xff534d42:  // CIFS
    case 0xfe534d42:  // SMB 2
    case 0x00c36400:  // Ceph
    case 0x5346414f:  // AFS
    case 0x01021997:  // 9P
      return true;
    default: return false;
  }
}

// Identifies the file that a path names. 0: there is none.
ino_t inode_of(const std::string& path) {
  struct stat info{};
  return ::stat(path.c_str(), &info) == 0 ? info.st_ino : 0;
}

class File final : public Store {
 public:
  File(std::string path, Options options) : path_(std::move(path)), options_(std::move(options)) {}

  Answer<void> open() {
    if (sqlite() == nullptr)
      return lasting(
          "state.store is a file, and SQLite's library libsqlite3.so.0 is missing; install the package "
          "libsqlite3-0");
    const std::string folder = std::filesystem::path(path_).parent_path().string();
    std::error_code error;
    if (!folder.empty()) std::filesystem::create_directories(folder, error);
    if (error) return lasting("the folder " + folder + " cannot be made: " + error.message());
    if (is_of_network(folder))
      return lasting(path_ +
                     " is on a network file system, where several hosts cannot share a database file; "
                     "use a local disk, or PostgreSQL (state.store: postgres://...)");
    const int fd = ::open((path_ + "-lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0660);
    if (fd < 0) return lasting(path_ + "-lock cannot be opened: " + std::strerror(errno));
    lock_.emplace(fd);
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return locked_out();
    if (auto made = make_file(); !made) return made;
    sqlite3* db = nullptr;
    const int opened = sqlite()->sqlite3_open_v2(
        path_.c_str(), &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, nullptr);
    db_.reset(db);
    if (opened != SQLITE_OK) return trouble();
    sqlite()->sqlite3_busy_timeout(db, static_cast<int>(lock_timeout.count()));
    const char* const safety =
        options_.fsync == Millis::zero() ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=NORMAL";
    for (const char* const each :
         {"PRAGMA journal_mode=WAL", safety, "PRAGMA wal_autocheckpoint=0", "PRAGMA cache_size=-1000"})
      if (!run(each)) return trouble();
    auto prepared = prepare_table();
    for (const std::string& each : {path_, path_ + "-wal"}) files_.emplace_back(each, inode_of(each));
    return prepared;
  }

  Answer<std::vector<Row>> read(std::span<const std::string_view> keys) override {
    std::vector<Row> rows;
    for (const auto key : keys) {
      auto row = read_one(key);
      if (!row) return std::move(row).error();
      rows.push_back(std::move(*row));
    }
    return rows;
  }

  Answer<std::vector<state::KeptAnswerPtr>> answers(std::span<const state::RepeatId> ids,
                                                    WallTime now) override {
    sqlite3_stmt* const query = statement(
        answers_, "SELECT key, id, answer, expires FROM ringside_answers WHERE id = ?1 AND expires > ?2");
    if (query == nullptr) return trouble();
    std::vector<state::KeptAnswerPtr> found;
    for (const auto id : ids) {
      const std::string name = to_string(id);
      bind(query, 1, name);
      sqlite()->sqlite3_bind_int64(query, 2, millis(now));
      const int step = sqlite()->sqlite3_step(query);
      found.push_back(step == SQLITE_ROW ? kept_of(query).answer : nullptr);
      sqlite()->sqlite3_reset(query);
      if (step != SQLITE_ROW && step != SQLITE_DONE) return trouble();
    }
    return found;
  }

  Answer<std::vector<KeptFor>> list_answers(state::RepeatId after, int most, WallTime now) override {
    Statement once;
    constexpr const char* sql =
        R"(SELECT key, id, answer, expires FROM ringside_answers
           WHERE id > ?1 AND expires > ?2 ORDER BY id LIMIT ?3)";
    sqlite3_stmt* const query = statement(once, sql);
    if (query == nullptr) return trouble();
    const std::string behind = to_string(after);
    bind(query, 1, behind);
    sqlite()->sqlite3_bind_int64(query, 2, millis(now));
    sqlite()->sqlite3_bind_int(query, 3, most);
    std::vector<KeptFor> found;
    int step = 0;
    while ((step = sqlite()->sqlite3_step(query)) == SQLITE_ROW) found.push_back(kept_of(query));
    if (step != SQLITE_DONE) return trouble();
    return found;
  }

  Answer<void> add_answers(std::span<const KeptFor> all) override {
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return locked_out();
    if (!begin_writing()) return trouble();
    if (std::ranges::all_of(all,
                            [this](const KeptFor& each) { return keep(key_text(each.key), *each.answer); }) &&
        commit())
      return {};
    auto why = trouble();
    run("ROLLBACK");
    return why;
  }

  Answer<std::vector<Written>> write(std::span<const state::Write> writes, WallTime now) override {
    if (auto there = check_files(now); !there) return std::move(there).error();
    return write_batch(*this, writes,
                       [&](std::span<const state::Write> some) { return write_together(some, now); });
  }

  Answer<std::vector<Listed>> list(std::string_view prefix, std::string_view after, int most,
                                   WallTime now) override {
    constexpr const char* sql =
        R"(SELECT key, version, value, type, expires, alarm FROM ringside_state
           WHERE key > ?1 AND key >= ?2 AND key < ?3 AND type <> ?6
             AND (alarm > 0 OR (value IS NOT NULL AND (expires = 0 OR expires > ?4)))
           ORDER BY key LIMIT ?5)";
    sqlite3_stmt* const query = statement(list_, sql);
    if (query == nullptr) return trouble();
    const std::string begin = key_text(prefix), end = begin + "\x7f", behind = key_text(after);
    bind(query, 1, behind);
    bind(query, 2, begin);
    bind(query, 3, end);
    sqlite()->sqlite3_bind_int64(query, 4, millis(now));
    sqlite()->sqlite3_bind_int(query, 5, most);
    bind(query, 6, state::own_type);
    std::vector<Listed> found;
    int step = 0;
    while ((step = sqlite()->sqlite3_step(query)) == SQLITE_ROW)
      found.push_back({key_of(text(query, 0)), row_of(query, 1)});
    sqlite()->sqlite3_reset(query);
    if (step != SQLITE_DONE) return trouble();
    return found;
  }

  Answer<std::vector<state::Alarm>> alarms(const state::Alarm& after, WallTime until, int most) override {
    constexpr const char* sql =
        R"(SELECT key, alarm FROM ringside_state
           WHERE alarm > 0 AND (alarm, key) > (?1, ?2) AND alarm < ?3
           ORDER BY alarm, key LIMIT ?4)";
    sqlite3_stmt* const query = statement(alarms_, sql);
    if (query == nullptr) return trouble();
    const std::string behind = key_text(after.key);
    sqlite()->sqlite3_bind_int64(query, 1, millis(after.due));
    bind(query, 2, behind);
    sqlite()->sqlite3_bind_int64(query, 3, millis(until));
    sqlite()->sqlite3_bind_int(query, 4, most);
    std::vector<state::Alarm> found;
    int step = 0;
    while ((step = sqlite()->sqlite3_step(query)) == SQLITE_ROW)
      found.push_back({key_of(text(query, 0)), WallTime(Millis(sqlite()->sqlite3_column_int64(query, 1)))});
    sqlite()->sqlite3_reset(query);
    if (step != SQLITE_DONE) return trouble();
    return found;
  }

  Answer<Millis> maintain(WallTime now) override {
    if (auto there = check_files(now); !there) return std::move(there).error();
    const bool often = options_.fsync > Millis::zero();
    if (!run("SELECT id FROM ringside_store")) return trouble();  // opens the log
    sqlite3_file* log = nullptr;
    if (often &&
        sqlite()->sqlite3_file_control(db_.get(), "main", SQLITE_FCNTL_JOURNAL_POINTER, &log) == SQLITE_OK &&
        log != nullptr && log->pMethods != nullptr &&
        log->pMethods->xSync(log, SQLITE_SYNC_NORMAL) != SQLITE_OK)
      return Failure{path_ + " cannot be made safe from a power cut: fsync has failed"};
    struct stat info{};
    if (::stat((path_ + "-wal").c_str(), &info) == 0 && info.st_size > log_pages * 4096) {
      const auto hold = lock_->take(lock_timeout);
      if (!hold) return locked_out();
      if (!run("PRAGMA wal_checkpoint(PASSIVE)")) return trouble();
    }
    if (now >= sweep_at_) {
      sweep_at_ = now + sweep_every;
      if (auto swept = sweep(now); !swept) return std::move(swept).error();
    }
    return often ? options_.fsync : Millis(1000);
  }

  [[nodiscard]] const std::string& id() const override { return id_; }

 private:
  using Statement = std::unique_ptr<sqlite3_stmt, Finalize>;

  // The mode lets users of one group share the store; SQLite gives its other files the same mode. An existing
  // file is not opened: closing it would release SQLite's locks in this process (POSIX.1-2017, fcntl).
  Answer<void> make_file() {
    const int fd = ::open(path_.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0660);
    if (fd >= 0) ::close(fd);
    if (fd < 0 && errno != EEXIST) return lasting(path_ + " cannot be made: " + std::strerror(errno));
    return {};
  }

  static Failure lasting(std::string text) { return {std::move(text), true}; }

  [[nodiscard]] Failure locked_out() const {
    return {path_ + "-lock could not be locked within " + print_duration(lock_timeout) +
            "; its holder (see lslocks) is stopped, or waits for a slow disk or for another program"};
  }

  // SQLite continues to commit into a deleted log without an error. A check before every batch would slow
  // writes measurably, and a deletion loses the changes just before it anyway.
  [[nodiscard]] Answer<void> check_files(WallTime now) {
    if (std::chrono::abs(now - files_checked_) < file_check_pause) return {};
    for (const auto& [path, inode] : files_)
      if (inode_of(path) != inode)
        return Failure{path +
                       " was deleted or replaced while in use, so changes may be lost; stop all members that "
                       "use it, and start them again"};
    files_checked_ = now;
    return {};
  }

  [[nodiscard]] Failure trouble() const {
    const int code = sqlite()->sqlite3_errcode(db_.get());
    const std::string why = "the file " + path_ + ": " + sqlite()->sqlite3_errmsg(db_.get());
    switch (code & 0xff) {
      case SQLITE_FULL: return {why + "; make room on its disk"};
      case SQLITE_READONLY:
      case SQLITE_CANTOPEN:
      case SQLITE_PERM: return {why + "; let this user write to the file and to its folder", true};
      case SQLITE_NOTADB:
      case SQLITE_CORRUPT: return {why + "; move it away and take back a backup (ringside state copy)", true};
      default: return {why};
    }
  }

  // Classifies a failed write. SQLITE_ERROR comes from an expression in a trigger, or from a missing table.
  [[nodiscard]] Failure trouble_with_rows() const {
    const int code = sqlite()->sqlite3_errcode(db_.get()) & 0xff;
    Failure why = trouble();
    if (code == SQLITE_CONSTRAINT || code == SQLITE_TOOBIG || code == SQLITE_MISMATCH ||
        (code == SQLITE_ERROR && run("SELECT 1 FROM ringside_state LIMIT 0"))) {
      why.text += "; " + std::string(rejection_remedy);
      why.obstacle = state::Obstacle::rejected;
    }
    return why;
  }

  bool run(const char* sql) const {
    return sqlite()->sqlite3_exec(db_.get(), sql, nullptr, nullptr, nullptr) == SQLITE_OK;
  }

  bool begin_writing() { return run(begin_, "BEGIN IMMEDIATE"); }
  bool commit() { return run(commit_, "COMMIT"); }
  // Compiles the statement on first use and caches it in `kept`.
  bool run(Statement& kept, const char* sql) const {
    sqlite3_stmt* const made = statement(kept, sql);
    if (made == nullptr) return false;
    sqlite()->sqlite3_step(made);
    return sqlite()->sqlite3_reset(made) == SQLITE_OK;
  }

  sqlite3_stmt* statement(Statement& kept, const char* sql) const {
    if (kept) return kept.get();
    sqlite3_stmt* made = nullptr;
    if (sqlite()->sqlite3_prepare_v3(db_.get(), sql, -1, SQLITE_PREPARE_PERSISTENT, &made, nullptr) !=
        SQLITE_OK)
      return nullptr;
    kept.reset(made);
    return made;
  }

  static void bind(sqlite3_stmt* statement, int place, std::string_view text) {
    sqlite()->sqlite3_bind_text(statement, place, text.data(), static_cast<int>(text.size()), SQLITE_STATIC);
  }
  static std::string_view text(sqlite3_stmt* row, int column) {
    const void* const bytes = sqlite()->sqlite3_column_blob(row, column);
    const auto size = static_cast<std::size_t>(sqlite()->sqlite3_column_bytes(row, column));
    return {static_cast<const char*>(bytes), bytes == nullptr ? 0 : size};
  }

  // version, value, type, expires, alarm
  static Row row_of(sqlite3_stmt* row, int first) {
    Row found;
    found.version = {sqlite()->sqlite3_column_int64(row, first)};
    if (sqlite()->sqlite3_column_type(row, first + 1) != SQLITE_NULL)
      found.value = std::make_shared<const state::Value>(
          state::Value{std::string(text(row, first + 1)), std::string(text(row, first + 2))});
    found.expires = WallTime(Millis(sqlite()->sqlite3_column_int64(row, first + 3)));
    found.alarm = WallTime(Millis(sqlite()->sqlite3_column_int64(row, first + 4)));
    return found;
  }

  Answer<Row> read_one(std::string_view key) {
    sqlite3_stmt* const query =
        statement(read_, "SELECT version, value, type, expires, alarm FROM ringside_state WHERE key = ?1");
    if (query == nullptr) return trouble();
    const std::string encoded = key_text(key);
    bind(query, 1, encoded);
    const int step = sqlite()->sqlite3_step(query);
    Row row;
    if (step == SQLITE_ROW) row = row_of(query, 0);
    sqlite()->sqlite3_reset(query);
    if (step != SQLITE_ROW && step != SQLITE_DONE) return trouble();
    return row;
  }

  Answer<std::vector<Written>> write_together(std::span<const state::Write> writes, WallTime now) {
    std::vector<Written> results;
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return locked_out();
    if (!begin_writing()) return trouble();
    for (const auto& each : writes) {
      auto result = write_one(each, now);
      if (!result) {
        run("ROLLBACK");
        return std::move(result).error();
      }
      results.push_back(std::move(*result));
    }
    if (commit()) return results;
    auto why = trouble();
    run("ROLLBACK");
    return why;
  }

  Answer<Written> write_one(const state::Write& write, WallTime now) {
    constexpr const char* sql =
        R"(INSERT INTO ringside_state (key, version, was, value, type, expires, changed, alarm)
           VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
           ON CONFLICT (key) DO UPDATE
           SET version = excluded.version, was = excluded.was, value = excluded.value,
               type = excluded.type, expires = excluded.expires, changed = excluded.changed, alarm = excluded.alarm
           WHERE ringside_state.version = excluded.was)";
    sqlite3_stmt* const change = statement(write_, sql);
    if (change == nullptr) return trouble();
    const std::string encoded = key_text(write.key);
    const state::ValuePtr& value = write.row.value;
    bind(change, 1, encoded);
    sqlite()->sqlite3_bind_int64(change, 2, write.row.version.number);
    sqlite()->sqlite3_bind_int64(change, 3, write.was.number);
    if (value) {
      sqlite()->sqlite3_bind_blob(change, 4, value->bytes.empty() ? "" : value->bytes.data(),
                                  static_cast<int>(value->bytes.size()), SQLITE_STATIC);
      bind(change, 5, value->type);
    } else {
      sqlite()->sqlite3_bind_null(change, 4);
      bind(change, 5, "");
    }
    sqlite()->sqlite3_bind_int64(change, 6, millis(write.row.expires));
    sqlite()->sqlite3_bind_int64(change, 7, millis(now));
    sqlite()->sqlite3_bind_int64(change, 8, millis(write.row.alarm));
    const int step = sqlite()->sqlite3_step(change);
    sqlite()->sqlite3_reset(change);
    if (step != SQLITE_DONE) return trouble_with_rows();
    // RETURNING, which PostgreSQL needs, would make SQLite create a temporary table for each row.
    if (sqlite()->sqlite3_changes(db_.get()) > 0) {
      if (auto erased = write.erases ? erase_answers(encoded) : Answer<void>(); !erased)
        return std::move(erased).error();
      for (const auto& answer : write.answers)
        if (!keep(encoded, *answer)) return trouble_with_rows();
      return Written{.stored = true};
    }
    return Written{};
  }

  // key, id, answer, expires
  static KeptFor kept_of(sqlite3_stmt* row) {
    return {key_of(text(row, 0)),
            std::make_shared<const state::KeptAnswer>(state::KeptAnswer{
                state::parse_repeat_id(text(row, 1)).value_or(state::RepeatId{}), std::string(text(row, 2)),
                WallTime(Millis(sqlite()->sqlite3_column_int64(row, 3)))})};
  }

  bool keep(const std::string& encoded, const state::KeptAnswer& answer) {
    sqlite3_stmt* const add = statement(
        keep_, "INSERT OR REPLACE INTO ringside_answers (id, key, answer, expires) VALUES (?1, ?2, ?3, ?4)");
    if (add == nullptr) return false;
    const std::string id = to_string(answer.id);
    bind(add, 1, id);
    bind(add, 2, encoded);
    sqlite()->sqlite3_bind_blob(add, 3, answer.response.data(), static_cast<int>(answer.response.size()),
                                SQLITE_STATIC);
    sqlite()->sqlite3_bind_int64(add, 4, millis(answer.expires));
    const int step = sqlite()->sqlite3_step(add);
    sqlite()->sqlite3_reset(add);
    return step == SQLITE_DONE;
  }

  Answer<void> erase_answers(const std::string& encoded) {
    const auto step_for_key = [&](const std::string& sql) {
      Statement once;
      sqlite3_stmt* const each =
          statement(once, (sql + " WHERE key = ?1 AND answer <> CAST(?2 AS BLOB)").c_str());
      if (each == nullptr) return Answer<bool>(trouble_with_rows());
      bind(each, 1, encoded);
      bind(each, 2, state::erased_response);
      const int step = sqlite()->sqlite3_step(each);
      return step == SQLITE_DONE || step == SQLITE_ROW ? Answer<bool>(step == SQLITE_ROW)
                                                       : Answer<bool>(trouble_with_rows());
    };
    if (auto erased = step_for_key("UPDATE ringside_answers SET answer = CAST(?2 AS BLOB)"); !erased)
      return std::move(erased).error();
    auto has_more =
        step_for_key("SELECT 1 FROM ringside_answers");  // a trigger can skip rows without an error
    if (!has_more) return std::move(has_more).error();
    if (!*has_more) return {};
    return Failure{std::string(not_erased) + "; " + std::string(rejection_remedy), false,
                   state::Obstacle::rejected};
  }

  Answer<void> sweep(WallTime now) {
    auto swept = remove_all(
        R"(DELETE FROM ringside_state
           WHERE rowid IN (SELECT rowid FROM ringside_state
             WHERE expires > 0 AND expires < ?1 AND alarm = 0 LIMIT 1000))",
        now - tombstone_time);
    if (!swept && swept.error().obstacle == state::Obstacle::none) return swept;
    auto answers = remove_all(
        R"(DELETE FROM ringside_answers
           WHERE rowid IN (SELECT rowid FROM ringside_answers
             WHERE expires < ?1 LIMIT 1000))",
        now);
    return answers ? swept : answers;
  }

  // Deletes in batches, so that other writers do not wait long for the lock.
  Answer<void> remove_all(const char* sql, WallTime before) {
    Statement old;
    sqlite3_stmt* const remove = statement(old, sql);
    if (remove == nullptr) return trouble();
    sqlite()->sqlite3_bind_int64(remove, 1, millis(before));
    do {
      const auto hold = lock_->take(lock_timeout);
      if (!hold) return locked_out();
      if (sqlite()->sqlite3_step(remove) != SQLITE_DONE) return trouble_with_rows();
      sqlite()->sqlite3_reset(remove);
    } while (sqlite()->sqlite3_changes(db_.get()) > 0);
    return {};
  }

  // Detects a table that an earlier version created without the alarm column.
  bool has_no_alarms() {
    Statement about;
    sqlite3_stmt* const query =
        statement(about, "SELECT count(*), sum(name = 'alarm') FROM pragma_table_info('ringside_state')");
    return query != nullptr && sqlite()->sqlite3_step(query) == SQLITE_ROW &&
           sqlite()->sqlite3_column_int(query, 0) > 0 && sqlite()->sqlite3_column_int(query, 1) == 0;
  }

  Answer<void> prepare_table() {
    const std::string made =
        R"(BEGIN IMMEDIATE;
           CREATE TABLE IF NOT EXISTS ringside_store (id TEXT NOT NULL, format INTEGER NOT NULL, app
             TEXT NOT NULL);
           CREATE TABLE IF NOT EXISTS ringside_state (key TEXT PRIMARY KEY, version INTEGER NOT NULL,
             was INTEGER NOT NULL, value BLOB, type TEXT NOT NULL, expires INTEGER NOT NULL, changed
             INTEGER NOT NULL, alarm INTEGER NOT NULL DEFAULT 0);)" +
        std::string(has_no_alarms()
                        ? "ALTER TABLE ringside_state ADD COLUMN alarm INTEGER NOT NULL DEFAULT 0;"
                        : "") +
        R"(CREATE TABLE IF NOT EXISTS ringside_answers (id TEXT PRIMARY KEY, key TEXT NOT NULL, answer
             BLOB NOT NULL, expires INTEGER NOT NULL);
           CREATE INDEX IF NOT EXISTS ringside_answers_expires ON ringside_answers (expires);
           CREATE INDEX IF NOT EXISTS ringside_answers_key ON ringside_answers (key);
           CREATE INDEX IF NOT EXISTS ringside_state_expires ON ringside_state (expires)
           WHERE expires > 0;
           CREATE INDEX IF NOT EXISTS ringside_state_alarm ON ringside_state (alarm, key)
           WHERE alarm > 0;
           INSERT INTO ringside_store SELECT ')" +
        new_id() + "', " + std::to_string(format) + ", '" + options_.app +
        "' WHERE NOT EXISTS (SELECT 1 FROM ringside_store);"
        "COMMIT";
    if (!run(made.c_str())) {
      auto why = trouble();
      run("ROLLBACK");
      return why;
    }
    Statement about;
    sqlite3_stmt* const query = statement(about, "SELECT id, format, app FROM ringside_store");
    if (query == nullptr || sqlite()->sqlite3_step(query) != SQLITE_ROW) return trouble();
    id_ = text(query, 0);
    return check_tables(path_, sqlite()->sqlite3_column_int(query, 1), text(query, 2), options_.app);
  }

  std::string path_;
  Options options_;
  std::optional<LockFile> lock_;
  std::vector<std::pair<std::string, ino_t>> files_;  // the database and its log, as they were opened
  std::unique_ptr<sqlite3, CloseDb> db_;
  // Declared after db_, so that the statements are finalized before the database is closed.
  Statement begin_, commit_, read_, write_, list_, alarms_, answers_, keep_;
  std::string id_;
  WallTime sweep_at_{}, files_checked_{};
};

}  // namespace

Answer<std::unique_ptr<Store>> open_file(const std::string& path, const Options& options) {
  auto file = std::make_unique<File>(path, options);
  if (auto opened = file->open(); !opened) return std::move(opened).error();
  return std::unique_ptr<Store>(std::move(file));
}

}  // namespace ringside::store

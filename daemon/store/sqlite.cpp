// Stores the state of keys in a file for all ringsides of one machine, including containers sharing a volume.
//
// SQLite's write-ahead log allows readers concurrently with one writer. A lock file selects the next writer,
// because SQLite's own busy handler polls: one process can wait for a second while others overtake it
// (measured with four processes). Checkpoints take the same lock, because in Debian's SQLite 3.40.1 a
// checkpoint concurrent with a commit can damage the log (sqlite.org/wal.html, "The WAL-Reset Bug").
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/store/engines.hpp"
#include "daemon/store/libraries.hpp"

namespace ringside::store {
namespace {

using keys::Row;
using keys::Written;

// How long a write waits for a lock held by another ringside, or by another program such as a backup.
constexpr Millis lock_timeout{3000};
constexpr Millis file_check_pause{100};
constexpr int log_pages = 1000;  // write-ahead log size in pages (4 MB) above which a checkpoint starts

// flock() has no timeout, and only a signal ends its wait. An Interrupter periodically signals the thread
// that created it. The signal is SIGURG, which is ignored by default and has no other use in ringside.
class Interrupter {
 public:
  Interrupter() {
    static std::once_flag installed;
    std::call_once(installed, [] {
      struct sigaction action{};  // no SA_RESTART, so that the signal makes flock() return
      action.sa_handler = [](int) {};
      ::sigaction(SIGURG, &action, nullptr);
    });
    sigset_t signals;  // unblocks the signal, which an inherited mask may block
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGURG);
    ::pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
    sigevent event{};
    event.sigev_notify = SIGEV_THREAD_ID;
    event.sigev_signo = SIGURG;
    event._sigev_un._tid = ::gettid();  // this is sigev_notify_thread_id, a name that older glibc lacks
    exists_ = ::timer_create(CLOCK_MONOTONIC, &event, &timer_) == 0;
  }
  ~Interrupter() {
    if (exists_) ::timer_delete(timer_);
  }
  Interrupter(const Interrupter&) = delete;
  Interrupter& operator=(const Interrupter&) = delete;

  // Sends the signal every `period`, which must be less than a second. Zero stops the signals.
  void set_period(std::chrono::nanoseconds period) const {
    const timespec time{.tv_sec = 0, .tv_nsec = static_cast<long>(period.count())};
    const itimerspec times{.it_interval = time, .it_value = time};
    if (exists_) ::timer_settime(timer_, 0, &times, nullptr);
  }

 private:
  timer_t timer_{};
  bool exists_ = false;  // false: timer_create() failed (RLIMIT_SIGPENDING), so lock waits have no timeout
};

// An exclusive lock between processes and threads (flock(2)), with a timeout. Waiters sleep in the kernel, so
// they get the lock as soon as it is free.
class LockFile {
 public:
  explicit LockFile(int fd) : fd_(fd) {}  // takes ownership of the descriptor
  ~LockFile() { ::close(fd_); }
  LockFile(const LockFile&) = delete;
  LockFile& operator=(const LockFile&) = delete;

  struct Unlock {
    void operator()(const LockFile* file) const { ::flock(file->fd_, LOCK_UN); }
  };
  using Hold = std::unique_ptr<const LockFile, Unlock>;  // releases the lock when it is destroyed

  // Waits for the lock and takes it. Returns null if `timeout` passes first or flock() fails.
  [[nodiscard]] Hold take(Millis timeout) const {
    if (::flock(fd_, LOCK_EX | LOCK_NB) == 0) return Hold(this);
    const Instant deadline = Clock::now() + timeout;
    thread_local const Interrupter interrupter;
    interrupter.set_period(Millis(100));
    bool is_taken = false;
    do is_taken = ::flock(fd_, LOCK_EX) == 0;
    while (!is_taken && errno == EINTR && Clock::now() < deadline);
    interrupter.set_period({});
    return Hold(is_taken ? this : nullptr);
  }

 private:
  int fd_;
};

struct CloseDb {
  void operator()(sqlite3* db) const { sqlite()->sqlite3_close_v2(db); }
};
struct Finalize {
  void operator()(sqlite3_stmt* statement) const { sqlite()->sqlite3_finalize(statement); }
};
using Statement = std::unique_ptr<sqlite3_stmt, Finalize>;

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

void bind_parameter(sqlite3_stmt* to, int place, const Parameter& value) {
  if (const auto* text = std::get_if<std::string_view>(&value))
    sqlite()->sqlite3_bind_text(to, place, text->data(), static_cast<int>(text->size()), SQLITE_STATIC);
  else if (const auto* bytes = std::get_if<Bytes>(&value))
    sqlite()->sqlite3_bind_blob(to, place, bytes->view.data(), static_cast<int>(bytes->view.size()),
                                SQLITE_STATIC);
  else
    sqlite()->sqlite3_bind_int64(to, place, std::get<std::int64_t>(value));
}

// Runs a statement to its end. Returns false on error, or if the statement is null.
template <class Parameters = std::initializer_list<Parameter>>
bool execute(const Statement& statement, const Parameters& parameters = {}, const OnRow& on_row = {}) {
  if (!statement) return false;
  int place = 0;
  for (const Parameter& value : parameters) bind_parameter(statement.get(), ++place, value);
  int step = 0;
  while ((step = sqlite()->sqlite3_step(statement.get())) == SQLITE_ROW) on_row(SqliteRow(statement.get()));
  sqlite()->sqlite3_reset(statement.get());
  return step == SQLITE_DONE;
}

// Whether the folder is on a network file system, where locks and shared memory do not work between hosts.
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

class File final : public SqlStore {
 public:
  File(std::string path, Options options) : path_(std::move(path)), options_(std::move(options)) {}

  Answer<void> open() override {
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
    if (opened != SQLITE_OK) return failure();
    sqlite()->sqlite3_busy_timeout(db, static_cast<int>(lock_timeout.count()));
    const char* const safety =
        options_.fsync == Millis::zero() ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=NORMAL";
    for (const char* const each :
         {"PRAGMA journal_mode=WAL", safety, "PRAGMA wal_autocheckpoint=0", "PRAGMA cache_size=-1000"})
      if (!run(each)) return failure();
    auto prepared = prepare_table();
    for (const std::string& each : {path_, path_ + "-wal"}) files_.emplace_back(each, inode_of(each));
    return prepared;
  }

  Answer<std::vector<Row>> read(std::span<const std::string_view> keys) override {
    const Statement& query =
        cached("SELECT key, version, value, type, expires, alarm FROM ringside_state WHERE key = ?1");
    std::vector<Row> rows;
    for (const auto key : keys) {
      Row& found = rows.emplace_back();
      if (!execute(query, {key_text(key)}, [&](const ResultRow& row) { found = row_of(row); }))
        return failure();
    }
    return rows;
  }

  // The transaction takes the file's read lock once, instead of once for each statement.
  Answer<std::vector<keys::Loaded>> load(std::span<const std::string_view> keys) override {
    if (!execute(cached("BEGIN"))) return failure();
    auto rows = read(keys);
    if (!rows) return roll_back(std::move(rows).error());
    std::vector<keys::Loaded> loaded;
    for (std::size_t i = 0; i < keys.size(); ++i) {
      auto ids = response_ids(keys[i], limits::response_ids_read);
      if (!ids) return roll_back(std::move(ids).error());
      loaded.push_back({std::move((*rows)[i]), std::move(*ids)});
    }
    if (!commit()) return roll_back(failure());
    return loaded;
  }

  Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::RepeatId> ids,
                                                       WallTime now) override {
    const Statement& query =
        cached("SELECT key, id, answer, expires FROM ringside_answers WHERE id = ?1 AND expires > ?2");
    if (!query) return failure();
    std::vector<keys::StoredResponsePtr> found;
    const auto take = [&](const ResultRow& row) { found.back() = response_of(row).answer; };
    for (const auto id : ids) {
      found.emplace_back();
      if (!execute(query, {to_string(id), millis(now)}, take)) return failure();
    }
    return found;
  }

  Answer<void> add_answers(std::span<const KeyedResponse> all) override {
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return locked_out();
    if (!begin_writing()) return failure();
    for (const auto& [key, answer] : all)
      if (!add_answer(key_text(key), *answer)) return roll_back(failure());
    if (!commit()) return roll_back(failure());
    return {};
  }

  Answer<void> before_write(WallTime now) override { return check_files(now); }

  Answer<Millis> maintain(WallTime now) override {
    if (auto there = check_files(now); !there) return std::move(there).error();
    const bool often = options_.fsync > Millis::zero();
    if (!run("SELECT id FROM ringside_store")) return failure();  // a read opens the log, synced below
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
      if (!run("PRAGMA wal_checkpoint(PASSIVE)")) return failure();
    }
    if (now >= sweep_at_) {
      sweep_at_ = now + sweep_every;
      if (auto swept = sweep(now); !swept) return std::move(swept).error();
    }
    return often ? options_.fsync : Millis(1000);
  }

  [[nodiscard]] const std::string& id() const override { return id_; }

 private:
  Answer<void> select(const char*, const char* sql, std::initializer_list<Parameter> parameters,
                      const OnRow& on_row) override {
    if (!execute(cached(sql), parameters, on_row)) return failure();
    return {};
  }

  // Creates the database file with mode 0660, so that a group of users can share it. O_EXCL avoids opening an
  // existing file, because close() would release this process's SQLite locks on it (POSIX.1-2017, fcntl).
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

  // Fails if the database file or its log was deleted or replaced, because SQLite would keep writing to the
  // old file unnoticed. To keep writes fast, a successful check is not repeated within file_check_pause.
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

  [[nodiscard]] Failure failure() const {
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

  // Returns the last failure, marked `rejected` if a row caused it. The SELECT rules out a missing table.
  [[nodiscard]] Failure failure_with_rows() const {
    const int code = sqlite()->sqlite3_errcode(db_.get()) & 0xff;
    Failure why = failure();
    if (code == SQLITE_CONSTRAINT || code == SQLITE_TOOBIG || code == SQLITE_MISMATCH ||
        (code == SQLITE_ERROR && run("SELECT 1 FROM ringside_state LIMIT 0"))) {
      why.text += "; " + std::string(rejection_remedy);
      why.obstacle = keys::Obstacle::rejected;
    }
    return why;
  }

  bool run(const char* sql) const {
    return sqlite()->sqlite3_exec(db_.get(), sql, nullptr, nullptr, nullptr) == SQLITE_OK;
  }

  bool begin_writing() { return execute(cached("BEGIN IMMEDIATE")); }
  bool commit() { return execute(cached("COMMIT")); }
  Failure roll_back(Failure why) const {
    run("ROLLBACK");
    return why;
  }

  // Returns null on error.
  Statement compile(const char* sql) const {
    sqlite3_stmt* made = nullptr;
    sqlite()->sqlite3_prepare_v3(db_.get(), sql, -1, SQLITE_PREPARE_PERSISTENT, &made, nullptr);
    return Statement(made);
  }

  // Compiles the statement on first use. `sql` must be a literal, because its address is the cache key.
  const Statement& cached(const char* sql) {
    Statement& statement = statements_[sql];
    if (!statement) statement = compile(sql);
    return statement;
  }

  Answer<std::vector<Written>> write_together(std::span<const keys::Write> writes, WallTime now) override {
    std::vector<Written> results;
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return locked_out();
    if (!begin_writing()) return failure();
    for (const auto& each : writes) {
      auto result = write_one(each, now);
      if (!result) return roll_back(std::move(result).error());
      results.push_back(std::move(*result));
    }
    if (!commit()) return roll_back(failure());
    return results;
  }

  Answer<Written> write_one(const keys::Write& write, WallTime now) {
    constexpr const char* sql =
        R"(INSERT INTO ringside_state (key, version, was, value, type, expires, changed, alarm)
           VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
           ON CONFLICT (key) DO UPDATE
           SET version = excluded.version, was = excluded.was, value = excluded.value,
               type = excluded.type, expires = excluded.expires, changed = excluded.changed, alarm = excluded.alarm
           WHERE ringside_state.version = excluded.was)";
    const Statement& change = cached(sql);
    if (!change) return failure();
    const std::string encoded = key_text(write.key);
    if (!execute(change, columns_of(write, encoded, now))) return failure_with_rows();
    // Counts changed rows instead of using RETURNING, for which SQLite creates a temporary table each time.
    if (sqlite()->sqlite3_changes(db_.get()) == 0) return Written{};
    if (auto erased = write.erases ? erase_answers(encoded) : Answer<void>(); !erased)
      return std::move(erased).error();
    for (const auto& answer : write.answers)
      if (!add_answer(encoded, *answer)) return failure_with_rows();
    return Written{.stored = true};
  }

  bool add_answer(const std::string& encoded, const keys::StoredResponse& answer) {
    return execute(
        cached("INSERT OR REPLACE INTO ringside_answers (id, key, answer, expires) VALUES (?1, ?2, ?3, ?4)"),
        {to_string(answer.id), encoded, Bytes{answer.response}, millis(answer.expires)});
  }

  Answer<void> erase_answers(const std::string& encoded) {
    const std::array<Parameter, 2> parameters{encoded, Bytes{keys::erased_response}};
    if (!execute(cached("UPDATE ringside_answers SET answer = ?2 WHERE key = ?1 AND answer <> ?2"),
                 parameters))
      return failure_with_rows();
    bool has_more = false;  // whether a response is still unerased: a trigger can skip rows without an error
    if (!execute(cached("SELECT 1 FROM ringside_answers WHERE key = ?1 AND answer <> ?2 LIMIT 1"), parameters,
                 [&](const ResultRow&) { has_more = true; }))
      return failure_with_rows();
    if (!has_more) return {};
    return Failure{std::string(not_erased) + "; " + std::string(rejection_remedy), false,
                   keys::Obstacle::rejected};
  }

  Answer<void> sweep(WallTime now) {
    auto swept = remove_all(
        R"(DELETE FROM ringside_state
           WHERE rowid IN (SELECT rowid FROM ringside_state
             WHERE expires > 0 AND expires < ?1 AND alarm = 0 LIMIT 1000))",
        now - tombstone_time);
    if (!swept && swept.error().obstacle == keys::Obstacle::none) return swept;
    auto answers = remove_all(
        R"(DELETE FROM ringside_answers
           WHERE rowid IN (SELECT rowid FROM ringside_answers
             WHERE expires < ?1 LIMIT 1000))",
        now);
    return answers ? swept : answers;
  }

  // Deletes in batches, so that other writers do not wait long for the lock.
  Answer<void> remove_all(const char* sql, WallTime before) {
    const Statement remove = compile(sql);
    if (!remove) return failure();
    do {
      const auto hold = lock_->take(lock_timeout);
      if (!hold) return locked_out();
      if (!execute(remove, {millis(before)})) return failure_with_rows();
    } while (sqlite()->sqlite3_changes(db_.get()) > 0);
    return {};
  }

  // Detects a table that an earlier version created without the alarm column.
  bool has_no_alarms() {
    bool is_missing = false;
    execute(compile("SELECT count(*), sum(name = 'alarm') FROM pragma_table_info('ringside_state')"), {},
            [&](const ResultRow& row) { is_missing = row.number(0) > 0 && row.number(1) == 0; });
    return is_missing;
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
    if (!run(made.c_str())) return roll_back(failure());
    std::optional<Answer<void>> checked;
    execute(cached("SELECT id, format, app FROM ringside_store LIMIT 1"), {}, [&](const ResultRow& row) {
      id_ = row.text(0);
      checked = check_tables(path_, static_cast<int>(row.number(1)), row.text(2), options_.app);
    });
    if (!checked) return failure();
    return *checked;
  }

  std::string path_;
  Options options_;
  std::optional<LockFile> lock_;
  std::vector<std::pair<std::string, ino_t>> files_;  // path and inode of the database and its log at open()
  std::unique_ptr<sqlite3, CloseDb> db_;
  // Declared after db_, so that the statements are finalized before the database is closed.
  std::map<const char*, Statement> statements_;
  std::string id_;
  WallTime sweep_at_{}, files_checked_{};
};

}  // namespace

std::unique_ptr<SqlStore> sqlite_store(const std::string& path, const Options& options) {
  return std::make_unique<File>(path, options);
}

}  // namespace ringside::store

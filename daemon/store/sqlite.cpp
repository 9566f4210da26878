// The SQLite engine. It stores the state of keys in one file for all members on a machine, including
// containers that share a volume.
//
// SQLite's write-ahead log lets readers run concurrently with one writer. Writers wait on a separate lock
// file, because SQLite's own busy handler polls, so one process can starve for a second while others overtake
// it (measured with four processes). Checkpoints take the same lock, because in Debian's SQLite 3.40.1 a
// checkpoint that runs concurrently with a commit can corrupt the log (sqlite.org/wal.html, "The WAL-Reset
// Bug").
//
// A slice is one of the fixed ranges of key hashes by which rows are indexed. A store's generation changes
// whenever it is copied or restored, so that writes based on older rows are refused. A sweep is the
// background deletion of expired rows. An entry is a row of ringside_answer_keys, the table that indexes the
// stored responses by key.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>
#include <thread>
#include <tuple>
#include <utility>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/store/file_system.hpp"
#include "daemon/store/lock_file.hpp"
#include "daemon/store/sqlite_layout.hpp"
#include "daemon/store/sqlite_writer.hpp"
#include "daemon/store/sweep.hpp"

namespace ringside::store {
namespace {

using keys::Row;
using keys::Written;

constexpr Millis file_check_pause{100};
constexpr std::size_t file_sweep_rows = 300;  // per transaction, which blocks all other writers
// Thresholds for the size of the write-ahead log, in pages of 4 KiB. Above the first we checkpoint, above the
// second we may truncate the file, and above the third we warn.
constexpr std::int64_t checkpoint_log_pages = 1000, large_log_pages = 2000, stuck_log_pages = 8000;

// How many entries of ringside_answer_keys a sweep examines for each response that it deletes. About one of
// them turns out to be stale.
constexpr std::int64_t entries_per_answer = 4;
constexpr std::int64_t entry_page_rows = 10'000;  // entries examined per transaction

class SqliteStore final : public SqlStore, SqliteWriter {
 public:
  SqliteStore(std::string path, Options options)
      : SqlStore(*options.schema), SqliteWriter(std::move(path), schema_), options_(std::move(options)) {
    std::vector<std::string> columns;
    for (const Column& each : schema_.state.columns) columns.emplace_back(each.name);
    columns[state_column::value] = value_sql("value");
    select_row_ = "SELECT " + joined(columns, ", ") + " FROM ringside_state WHERE key = ?1";
  }

  Answer<void> open() {
    if (is_read_only()) return open_read_only();
    if (auto usable = check_location(); !usable) return usable;
    if (auto made = make_folder(); !made) return made;
    if (auto made = open_lock(lock_); !made) return made;
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return lock_timeout_failure();
    if (auto opened = open_for_writing(path_); !opened) return opened;
    // Validate the store before switching to WAL mode. The switch writes to the file, and a store that we
    // refuse must stay untouched.
    if (const auto contents = read_contents({schema_, options_.app}); !contents) return contents.error();
    const char* const safety =
        options_.fsync == Millis::zero() ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=NORMAL";
    for (const char* const each :
         {"PRAGMA journal_mode=WAL", safety, "PRAGMA wal_autocheckpoint=0", "PRAGMA cache_size=-1000"})
      if (!run(each)) return failure();
    auto prepared = prepare_tables();
    for (const std::string& each : {path_, path_ + "-wal"}) files_.emplace_back(each, inode_of(each));
    return prepared;
  }

  // Runs the checks of open() without changing anything. If the file is a backup that no member has used, a
  // location that members can't use is only a warning.
  std::vector<Finding> examine() {
    using enum Finding::Level;
    const auto usable = check_access();
    if (inode_of(path_) == 0) return {usable ? describe_tables({}, {}) : Finding{error, usable.error().text}};
    const auto opened = open_for_reading();
    const auto contents = opened ? read_contents({schema_}) : opened.error();
    if (!contents) return {{error, contents.error().text}};
    const auto& [has, missing] = *contents;
    if (usable) return {describe_tables(has, missing)};
    if (!has.identity || has.identity->generation == 0 || inode_of(path_ + "-lock") != 0)
      return {{error, usable.error().text}};
    return {describe_tables(has, missing),
            {warning, "it can be restored from here, but members cannot use it: " + usable.error().text}};
  }

  // Fails if the database file or its log was deleted or replaced, because SQLite would keep writing to the
  // old file unnoticed. Checks the tables again if another program has replaced them.
  Answer<void> connect() override {
    if (is_read_only()) return check_snapshot();
    for (const auto& [path, inode] : files_)
      if (inode_of(path) != inode)
        return Failure{path +
                       " was deleted or replaced while in use, so changes may be lost; stop all members that "
                       "use it, and start them again"};
    bool is_same = false;
    execute(cached_statement("SELECT id, generation FROM ringside_store"), {}, [&](const ResultRow& row) {
      is_same = row.text(0) == identity_.id && row.number(1) == identity_.generation;
    });
    if (is_same && schema_version() == schema_version_) return {};
    const auto hold = lock_->take(lock_timeout);
    return hold ? prepare_tables() : lock_timeout_failure();
  }

  Answer<Status> status() override {
    if (auto available = connect(); !available) return std::move(available).error();
    // All members run on this machine, so the local clock is the store's clock.
    Status status{.asked = Clock::now(),
                  .incarnation = std::to_string(schema_version_) + " " + std::to_string(identity_.generation),
                  .app = identity_.app};
    status.clock = std::chrono::ceil<std::chrono::microseconds>(std::chrono::system_clock::now());
    status.answered = Clock::now();
    if (is_log_stuck_)
      status.warning = path_ +
                       "-wal keeps growing, because another program holds a read transaction on the file; "
                       "end that transaction";
    return status;
  }

  Answer<std::vector<Row>> read(std::span<const std::string_view> keys) override {
    auto rows = find_rows(keys);
    if (!rows) return std::move(rows).error();
    return load_parts(keys, std::move(*rows));
  }

  // The transaction takes the file's read lock once, instead of once for each statement.
  Answer<std::vector<keys::Loaded>> load(std::span<const keys::WantedRow> wanted) override {
    if (auto available = connect_throttled(); !available) return std::move(available).error();
    if (!execute(cached_statement("BEGIN"))) return failure();
    auto rows = find_rows(wanted_keys(wanted));
    if (!rows) return roll_back(std::move(rows).error());
    auto loaded = load_uncached_parts(wanted, std::move(*rows));
    if (!loaded) return roll_back(std::move(loaded).error());
    for (std::size_t i = 0; i < wanted.size(); ++i) {
      auto ids = response_ids(wanted[i].key, limits::response_ids_read);
      if (!ids) return roll_back(std::move(ids).error());
      (*loaded)[i].responses = std::move(*ids);
    }
    if (!commit()) return roll_back(failure());
    return loaded;
  }

  Answer<keys::ResponseList> response_ids(std::string_view key, std::size_t most) override {
    static const std::string sql =
        "SELECT id, entry.expires, length(answer) FROM " + answers_of_key + " LIMIT ?2";
    keys::ResponseList list(std::in_place);
    auto done = select(sql, {key_text(key), static_cast<std::int64_t>(most + 1)},
                       [&](const ResultRow& row) { add_response_id(list, row, 0, most); });
    if (!done) return std::move(done).error();
    return list;
  }

  // Searching every slice takes milliseconds in total, so we first use the index by time to find the slices
  // that have alarms.
  Answer<keys::AlarmPage> scan_alarms(const keys::AlarmScan& scan, int most) override {
    if (scan.column != "alarm") return scan_summary_column(scan, most);
    keys::AlarmPage page;
    ring::Slices with_alarms;
    int found = 0;
    const auto mark_slice = [&](const ResultRow& row) {
      with_alarms.set(static_cast<std::size_t>(ring::slice_of(key_of(row.text(0)))));
      if (++found == most) with_alarms.set();  // there may be more
    };
    if (!execute(cached_statement("BEGIN"))) return failure();
    bool is_good = execute(cached_statement(R"(SELECT key FROM ringside_state INDEXED BY ringside_state_alarm
                                     WHERE alarm >= ?1 AND alarm < ?2 AND alarm > 0 LIMIT ?3)"),
                           {millis(scan.from), millis(scan.until), most}, mark_slice);
    const ring::Slices searched = scan.slices & with_alarms;
    const Statement& query =
        cached_statement(R"(SELECT slice, key, alarm, '' FROM ringside_state INDEXED BY ringside_state_due
                                       WHERE slice = ?1 AND (alarm, key) > (?2, ?3) AND alarm < ?4 AND alarm > 0
                                       ORDER BY alarm, key LIMIT ?5)");
    const keys::Alarm start{{}, scan.from};
    for (int slice = scan.after ? scan.after->slice : 0;
         is_good && found > 0 && !page.last && std::cmp_less(slice, ring::slice_count); ++slice) {
      if (!searched[static_cast<std::size_t>(slice)]) continue;
      const keys::Alarm& after = scan.after && scan.after->slice == slice ? scan.after->alarm : start;
      is_good = execute(
          query,
          {slice, millis(after.due), key_text(after.key), millis(scan.until), most - std::ssize(page.alarms)},
          [&](const ResultRow& row) { add_alarm(page, row, most); });
    }
    if (!is_good || !commit()) return roll_back(failure());
    return page;
  }

  // Called once before each batch of writes.
  Answer<void> before_write() override { return connect_throttled(); }

  Answer<Millis> maintain(WallTime now, const ring::Slices&) override {
    // connect() reads from the database, which opens the log that is synced below.
    if (auto available = connect(); !available) return std::move(available).error();
    const bool syncs_periodically = options_.fsync > Millis::zero();
    sqlite3_file* log = nullptr;
    if (syncs_periodically &&
        sqlite()->sqlite3_file_control(db(), "main", SQLITE_FCNTL_JOURNAL_POINTER, &log) == SQLITE_OK &&
        log != nullptr && log->pMethods != nullptr &&
        log->pMethods->xSync(log, SQLITE_SYNC_NORMAL) != SQLITE_OK)
      return Failure{path_ + " cannot be flushed to disk: fsync failed"};
    const Instant began = Clock::now();
    if (auto done = checkpoint(); !done) return std::move(done).error();
    const auto locked = std::chrono::ceil<Millis>(Clock::now() - began);
    if (sweep_.is_due(now)) {
      sweep_.begin(now, {Shard()});
      are_entries_late_ = entries_to_examine_ > 0;
      entries_to_examine_ += entry_page_rows;  // extra budget, so the last stale entries are removed too
      entry_passes_ = 0;
    }
    for (const auto& swept : {sweep_.step(now), sweep_answer_keys()})
      if (!swept) return swept.error();
    // A sweep fills the log, and checkpoints block all writers. So pause for as long as the last checkpoint
    // took.
    if (sweep_.has_more() || entries_to_examine_ > 0) return std::clamp(locked, Millis(1), Millis(1000));
    return syncs_periodically ? options_.fsync : Millis(1000);
  }

  [[nodiscard]] const std::string& id() const override { return identity_.id; }

 private:
  Answer<std::vector<FoundRow>> find_rows(std::span<const std::string_view> keys) {
    const Statement& query = cached_statement(select_row_);
    // Read the generation first, so that no row is labelled with a generation newer than its data.
    const auto generation = read_generation();
    if (!generation) return generation.error();
    std::vector<FoundRow> rows;
    for (const auto key : keys) {
      FoundRow& found = rows.emplace_back();
      if (!execute(query, {key_text(key)}, [&](const ResultRow& row) { found = row_of(schema_, row); }))
        return failure();
      found.row.generation = *generation;
    }
    return rows;
  }

  // --- the parts of SqlStore's statements that differ between the engines
  [[nodiscard]] std::string value_sql(const std::string& expression) const override {
    return value_sql_in_file(expression);
  }
  [[nodiscard]] std::string answers_by_key_sql() const override { return answers_by_key; }
  [[nodiscard]] std::string row_location_sql() override { return "rowid"; }

  Answer<void> select(const std::string& sql, std::initializer_list<Parameter> parameters,
                      const OnRow& on_row) override {
    if (!execute(cached_statement(sql), parameters, on_row)) return failure();
    return {};
  }

  Answer<void> modify(std::span<const SqlCall> calls) override {
    return in_transaction([&] { return execute_all(calls); });
  }
  Answer<void> in_transaction(const std::function<bool()>& statements) {
    // flock() isn't fair, so without this pause a sweep would starve the writers.
    std::this_thread::sleep_for(Millis(1));
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return lock_timeout_failure();
    if (!begin_writing()) return failure();
    if (!statements()) return roll_back(failure_with_obstacle());
    return commit() ? Answer<void>() : roll_back(failure());
  }
  Answer<void> modify_member_row(const std::string& sql, std::initializer_list<Parameter> parameters,
                                 const OnRow& on_row) override {
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return lock_timeout_failure();
    return execute(cached_statement(sql), parameters, on_row) ? Answer<void>() : failure_with_obstacle();
  }

  Answer<void> select_of_keys(const std::string& sql, std::span<const std::string_view> keys,
                              const OnRow& on_row) override {
    const Statement& query = cached_statement(sql + "key = ?1");
    for (const auto key : keys)
      if (!execute(query, {key_text(key)}, on_row)) return failure();
    return {};
  }

  Answer<void> select_answers(std::span<const keys::WantedResponse> wanted, const OnRow& on_row) override {
    // The unary plus works around a problem in SQLite 3.40
    // (findings/sqlite-equality-hides-an-expression-index.sh).
    const Statement& query = cached_statement("SELECT id, answer, entry.expires FROM " + answers_of_key +
                                              " AND tag = substr(?2, 30) AND +id = ?2");
    for (const auto& each : wanted)
      if (!execute(query, {key_text(each.key), to_string(each.id)}, on_row)) return failure();
    return {};
  }

  Answer<void> select_of_ids(const std::string& sql, std::span<const keys::RepeatId> ids,
                             const OnRow& on_row) override {
    const Statement& query = cached_statement(sql + "id = ?1");
    for (const keys::RepeatId id : ids)
      if (!execute(query, {to_string(id)}, on_row)) return failure();
    return {};
  }

  // Scans a feature's column of due times in ringside_state.
  // Only a few members share a file, so each can afford to read the rows of all slices.
  Answer<keys::AlarmPage> scan_summary_column(const keys::AlarmScan& scan, int most) {
    const keys::Alarm after = scan.after ? scan.after->alarm : keys::Alarm{{}, scan.from};
    const std::string due(scan.column);
    keys::AlarmPage page;
    auto done = select("SELECT slice, key, " + due + ", " + std::string(scan.label) +
                           " FROM ringside_state WHERE (" + due + ", key) > (?1, ?2) AND " + due +
                           " > 0 AND " + due + " < ?3 ORDER BY " + due + ", key LIMIT ?4",
                       {millis(after.due), key_text(after.key), millis(scan.until), most},
                       [&](const ResultRow& row) { add_alarm(page, row, most); });
    if (!done) return std::move(done).error();
    std::erase_if(page.alarms, [&scan](const keys::Alarm& each) {
      return !scan.slices[static_cast<std::size_t>(ring::slice_of(each.key))];
    });
    return page;
  }

  // To keep reads and writes fast, a successful check is not repeated within file_check_pause.
  Answer<void> connect_throttled() {
    if (Clock::now() < checked_until_) return {};
    auto checked = connect();
    if (checked) checked_until_ = Clock::now() + file_check_pause;
    return checked;
  }

  [[nodiscard]] bool is_read_only() const { return options_.prepares == Options::Prepares::nothing; }

  // Opens the store read-only. The read transaction stays open, so that all reads see one snapshot.
  Answer<void> open_read_only() {
    if (auto opened = open_for_reading(); !opened) return opened;
    const auto contents = read_contents({schema_, options_.app});
    if (!contents) return contents.error();
    if (!contents->first.identity) return no_tables_failure(path_);
    identity_ = *contents->first.identity;
    return {};
  }

  // Fails if SQLite is not installed, or if the file is on a network file system.
  [[nodiscard]] Answer<void> check_location() const {
    if (auto available = check_library(); !available) return available;
    if (is_network_file_system(nearest_folder(path_)))
      return Failure{path_ +
                         " is on a network file system, where several hosts cannot share a database file; "
                         "use a local disk, or PostgreSQL (state.store: postgres://...)",
                     true};
    return {};
  }

  // Like check_location(), and also fails if this user may not write to the file or its folder.
  [[nodiscard]] Answer<void> check_access() const {
    if (auto usable = check_location(); !usable) return usable;
    for (const std::string& each : {nearest_folder(path_), path_, path_ + "-lock"})
      if (::access(each.c_str(), W_OK) != 0 && errno != ENOENT)
        return Failure{each + " cannot be written: " + std::strerror(errno) +
                       "; let this user write to the file and to its folder"};
    return {};
  }

  Answer<keys::Generation> read_generation() {
    keys::Generation generation = 0;
    if (!execute(cached_statement("SELECT generation FROM ringside_store"), {},
                 [&](const ResultRow& row) { generation = row.number(0); }))
      return failure();
    if (generation == unfinished) return unfinished_copy_failure(path_);
    return generation;
  }

  // Returns the last failure, marked `rejected` if a row caused it. The SELECT rules out a missing table.
  [[nodiscard]] Failure failure_with_obstacle() const {
    const int code = sqlite()->sqlite3_errcode(db()) & 0xff;
    Failure why = failure();
    if (code == SQLITE_CONSTRAINT || code == SQLITE_TOOBIG || code == SQLITE_MISMATCH ||
        (code == SQLITE_ERROR && run("SELECT 1 FROM ringside_state LIMIT 0"))) {
      why.text += "; " + std::string(rejection_remedy);
      why.obstacle = keys::Obstacle::rejected;
    }
    return why;
  }

  // These two return false on error.
  bool begin_writing() { return execute(cached_statement("BEGIN IMMEDIATE")); }
  bool commit() { return execute(cached_statement("COMMIT")); }
  // Rolls back the transaction, and returns `why`.
  Failure roll_back(Failure why) const {
    run("ROLLBACK");
    return why;
  }

  Answer<std::vector<Written>> write_in_one_transaction(std::span<const keys::Write> writes,
                                                        WallTime now) override {
    std::vector<Written> results(writes.size());
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return lock_timeout_failure();
    if (!begin_writing()) return failure();
    const auto generation = read_generation();
    if (!generation) return roll_back(generation.error());
    PartRows parts(schema_);
    for (std::size_t i = 0; i < writes.size() && writes[i].row.generation == *generation; ++i) {
      const std::string key = key_text(writes[i].key);
      if (!write_row(writes[i], key, now, results[i])) return roll_back(failure_with_obstacle());
      if (!results[i].stored) continue;
      if (auto erased = writes[i].erases ? erase_responses(key) : Answer<void>(); !erased)
        return roll_back(std::move(erased).error());
      parts.add(writes[i]);
    }
    if (!write_parts(parts)) return roll_back(failure_with_obstacle());
    if (!commit()) return roll_back(failure());
    return results;
  }

  // Replaces the key's stored responses with keys::erased_response. `encoded` is the key's key_text().
  Answer<void> erase_responses(const std::string& encoded) {
    const Bytes erased{keys::erased_response};
    std::vector<std::int64_t> rows;
    const auto find_unerased = [&] {
      return execute(cached_statement("SELECT response.rowid FROM " + answers_of_key + " AND answer <> ?2"),
                     {encoded, erased}, [&rows](const ResultRow& row) { rows.push_back(row.number(0)); });
    };
    if (!find_unerased()) return failure_with_obstacle();
    for (const std::int64_t row : std::exchange(rows, {}))
      if (!execute(cached_statement("UPDATE ringside_answers SET answer = ?2 WHERE rowid = ?1"),
                   {row, erased}))
        return failure_with_obstacle();
    if (!find_unerased()) return failure_with_obstacle();  // a trigger can skip rows without an error
    if (rows.empty()) return {};
    return Failure{std::string(erasure_skipped_text) + "; " + std::string(rejection_remedy), false,
                   keys::Obstacle::rejected};
  }

  // A file is a single shard, so the slices and shards in the next three functions are ignored.
  Answer<void> select_in(const ring::Slices&, const ShardSql& sql, std::optional<WallTime> time,
                         const OnRow& on_row) override {
    const std::string text = sql.head + " WHERE " + sql.rest;
    if (sql.text) return select(text, {*sql.text}, on_row);
    return time ? select(text, {millis(*time)}, on_row) : select(text, {}, on_row);
  }

  Answer<void> select_page(const Shard&, const ShardSql& sql, WallTime from, WallTime before,
                           const OnRow& on_row) override {
    return select(sql.head + " WHERE " + sql.rest, {millis(from), millis(before)}, on_row);
  }

  Answer<void> modify_named_rows(const Shard&, const ShardSql& sql, WallTime before,
                                 const RowIdentifiers& rows) override {
    const std::string text = sql.head + " WHERE " + sql.rest;
    if (rows.front().place.empty())
      return in_transaction([&] {
        const Statement &change = cached_statement(text + "key = ?2"),
                        &remove = cached_statement(delete_unused_values + " AND key = ?1");
        return std::ranges::all_of(rows, [&](const RowIdentifier& row) {
          return execute(change, {millis(before), row.key}) && execute(remove, {row.key});
        });
      });
    // Start the cleanup of ringside_answer_keys at this key. If it always started at the first entry, a
    // member that restarts often would never reach the later ones.
    if (!std::exchange(has_swept_answers_, true)) next_entry_ = {rows.front().key, ""};
    entries_to_examine_ += entries_per_answer * std::ssize(rows);
    return in_transaction([&] {
      const Statement& change = cached_statement(text + "rowid = ?2 AND id = ?3");
      return std::ranges::all_of(rows, [&](const RowIdentifier& row) {
        return execute(change, {millis(before), row.place, row.id});
      });
    });
  }

  // Processes the next page of ringside_answer_keys, and deletes the entries that expire before every
  // remaining response. This normally waits until the rest of the sweep is done, because otherwise each page
  // of entries would be written several times.
  Answer<void> sweep_answer_keys() {
    if (entries_to_examine_ == 0 || (sweep_.has_more() && !are_entries_late_)) return {};
    const std::int64_t rows = std::min(entries_to_examine_, entry_page_rows);
    entries_to_examine_ -= rows;
    const auto [key, tag] = std::exchange(next_entry_, {});
    const std::string from = " FROM ringside_answer_keys WHERE (key, tag) >= (?1, ?2) ";
    auto found = select("SELECT key, tag" + from + "ORDER BY key, tag LIMIT 1 OFFSET ?3", {key, tag, rows},
                        [this](const ResultRow& row) { next_entry_ = std::pair(row.text(0), row.text(1)); });
    if (!found) return found;
    if (next_entry_.first.empty() && ++entry_passes_ == 2)
      entries_to_examine_ = 0;  // two passes, because the first may have started in the middle
    const std::string sql = "DELETE" + from + R"(AND (key, tag) <= (?3, ?4)
        AND (expires >= (SELECT min(expires) FROM ringside_answers)) IS NOT TRUE)";
    const std::string last = next_entry_.first.empty() ? "\x7f" : next_entry_.first;
    return modify(std::array{SqlCall{sql, {key, tag, last, next_entry_.second}}});
  }

  // Creates any missing tables and checks the store's identity. The caller must hold lock_.
  Answer<void> prepare_tables() {
    if (!begin_writing()) return failure();
    const auto contents = read_contents({schema_, options_.app, identity_.id});
    if (!contents) return roll_back(contents.error());
    const auto& [has, missing] = *contents;
    for (const std::string& sql : missing)
      if (!run(sql.c_str())) return roll_back(failure());
    const Identity identity = has.identity ? *has.identity : Identity{new_id(), plain_format, options_.app};
    if (!has.identity && !execute(compile("INSERT INTO ringside_store (id, format, app) VALUES (?1, ?2, ?3)"),
                                  {identity.id, identity.format, identity.app}))
      return roll_back(failure());
    if (needs_owner_app(has, options_.app) &&
        !execute(compile("UPDATE ringside_store SET app = ?1"), {options_.app}))
      return roll_back(failure());
    const auto version = schema_version();
    if (!version || !commit()) return roll_back(failure());
    identity_ = identity;
    schema_version_ = *version;
    return {};
  }

  // SQLite raises this number when a table is created or dropped, and when a backup is restored into the
  // file.
  std::optional<std::int64_t> schema_version() {
    std::optional<std::int64_t> version;
    execute(cached_statement("PRAGMA schema_version"), {},
            [&](const ResultRow& row) { version = row.number(0); });
    return version;
  }

  // Copies the log into the database. SQLite then reuses the log file, which is faster than growing it again.
  // So we truncate the file only when it is much larger than needed, for example after a long read by another
  // program.
  Answer<void> checkpoint() {
    struct stat info{};
    const std::int64_t size = ::stat((path_ + "-wal").c_str(), &info) == 0 ? info.st_size / 4096 : 0;
    is_log_stuck_ = false;
    if (size <= checkpoint_log_pages) return {};
    const auto hold = lock_->take(lock_timeout);
    if (!hold) return lock_timeout_failure();
    std::int64_t used = 0, copied = 0;
    const auto take = [&](const ResultRow& row) {
      std::tie(used, copied) = std::pair(row.number(1), row.number(2));
    };
    if (!execute(cached_statement("PRAGMA wal_checkpoint(PASSIVE)"), {}, take)) return failure();
    is_log_stuck_ = used - copied > stuck_log_pages;
    const bool is_idle = std::exchange(log_pages_used_, used) == used;
    if (size <= large_log_pages || copied < used || (!is_idle && used > size / 8)) return {};
    sqlite()->sqlite3_busy_timeout(db(), 0);  // don't wait for readers, as that would block all writers
    const bool is_done = run("PRAGMA wal_checkpoint(TRUNCATE)");
    sqlite()->sqlite3_busy_timeout(db(), static_cast<int>(lock_timeout.count()));
    return is_done ? Answer<void>() : failure();
  }

  Options options_;
  std::string select_row_;
  std::optional<LockFile> lock_;
  std::vector<std::pair<std::string, ino_t>> files_;  // path and inode of the database and its log at open()
  Identity identity_;
  Sweep sweep_{*this, file_sweep_rows};
  std::int64_t entries_to_examine_ = 0;             // entries that sweep_answer_keys() still has to examine
  std::pair<std::string, std::string> next_entry_;  // key and tag at which sweep_answer_keys() resumes
  int entry_passes_ = 0;                            // times it has reached the last entry in this sweep
  bool are_entries_late_ = false;                   // the previous sweep didn't finish the entries
  bool has_swept_answers_ = false;
  Instant checked_until_{};
  std::int64_t schema_version_ = 0;
  std::int64_t log_pages_used_ = 0;  // pages in the log at the last checkpoint
  bool is_log_stuck_ = false;
};

}  // namespace

Connector file_connector(const std::string& path, const Options& options) {
  return [path, options](keys::ServerId) -> Answer<std::unique_ptr<Store>> {
    auto file = std::make_unique<SqliteStore>(path, options);
    if (auto opened = file->open(); !opened) return std::move(opened).error();
    return std::unique_ptr<Store>(std::move(file));
  };
}

std::vector<Finding> check_file(const std::string& path, const Schema& schema) {
  return SqliteStore(path, {&schema}).examine();
}

}  // namespace ringside::store

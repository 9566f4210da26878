// The state of keys in PostgreSQL, CockroachDB or YugabyteDB, for the ringsides of several machines.
//
// A batch of rows is one statement and its own transaction, so it takes one round trip. All members write
// rows in key order, so two batches seldom deadlock. A locked or rejected row makes the statement fail, and
// is then separated from the other rows (decisions/0079).
#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>

#include "daemon/store/engines.hpp"
#include "daemon/store/postgres_connection.hpp"

namespace ringside::store {
namespace {

using state::Obstacle;
using state::Row;
using state::Written;

constexpr std::size_t columns = 8;
constexpr std::size_t rows_at_once = 1000;  // per statement; PostgreSQL allows 65,535 parameters
constexpr std::size_t rows_kept = 32;       // larger statements are not prepared: their sizes seldom repeat
constexpr int swept_at_once = 1000;         // a longer DELETE would delay reads and writes
constexpr int most_tries = 10;              // attempts of a transaction that conflicts with another one
constexpr const char* replace_answer =
    "ON CONFLICT (id) DO UPDATE SET key = excluded.key, answer = excluded.answer, expires = excluded.expires";
constexpr const char* index_answers =
    "CREATE INDEX IF NOT EXISTS ringside_answers_key ON ringside_answers (key)";

// Returns SQL that inserts stored responses from four arrays. `first` is the number of the first parameter.
std::string keep_text(std::size_t first) {
  const auto place = [first](std::size_t i) { return "$" + std::to_string(first + i); };
  return "INSERT INTO ringside_answers (id, key, answer, expires) SELECT new.id, new.key, new.answer, "
         "CAST(new.expires AS bigint) FROM unnest(" +
         place(0) + ", " + place(1) + ", " + place(2) + ", " + place(3) +
         ") AS new (id, key, answer, expires)";
}

// With `with_answers`, four arrays of responses follow the row parameters. Responses of refused rows are not
// stored. `condition` must be true. It is evaluated in the first row, because a WHERE clause is slower.
std::string insert_text(std::size_t rows, bool with_answers, const std::string& condition) {
  std::string sql = with_answers ? "WITH stored AS (" : "";
  sql += "INSERT INTO ringside_state (key, version, was, value, type, expires, changed, alarm) VALUES ";
  for (std::size_t place = 1; place <= rows * columns; ++place) {
    const std::string parameter = "$" + std::to_string(place);
    sql += place == 1 ? "(" : place % columns == 1 ? "), (" : ", ";
    sql += place == columns ? "CASE WHEN " + condition + " THEN " + parameter + " END" : parameter;
  }
  sql += ")";
  sql +=
      R"( ON CONFLICT (key) DO UPDATE
         SET version = excluded.version, was = excluded.was, value = excluded.value,
             type = excluded.type, expires = excluded.expires, changed = excluded.changed, alarm = excluded.alarm
         WHERE ringside_state.version = excluded.was RETURNING key)";
  if (!with_answers) return sql;
  return sql + "), kept AS (" + keep_text(rows * columns + 1) +
         " WHERE new.key IN (SELECT key FROM stored) " + replace_answer + ") SELECT key FROM stored";
}

// Stored responses as the parameters of keep_text().
class AnswerArrays {
 public:
  void add(const std::string& encoded_key, const state::KeptAnswer& answer) {
    ids_.push_back(to_string(answer.id));
    keys_.push_back(encoded_key);
    responses_.push_back(answer.response);
    times_.push_back(std::to_string(millis(answer.expires)));
  }
  [[nodiscard]] bool empty() const { return ids_.empty(); }
  // The parameters refer to this object.
  void add_to(PgParameters& parameters) {
    for (auto* each : {&ids_, &keys_}) parameters.add_texts(arrays_.emplace_back(pg_array(*each)));
    parameters.add_byte_strings(arrays_.emplace_back(pg_array(responses_, PgParameters::bytes_type)));
    parameters.add_texts(arrays_.emplace_back(pg_array(times_)));
  }

 private:
  std::vector<std::string> ids_, keys_, responses_, times_;
  std::deque<std::string> arrays_;
};

class Postgres final : public Store {
 public:
  Postgres(const std::string& url, const Options& options)
      : connection_(url),
        app_(options.app),
        limit_lock_wait_("set_config('lock_timeout', '" + std::to_string(options.lock_wait.count()) +
                         "', true) IS NOT NULL") {}

  Answer<void> open() {
    if (auto checked = connection_.check(); !checked) return checked;
    return connect();
  }

  Answer<std::vector<Row>> read(std::span<const std::string_view> keys) override {
    if (auto there = connect(); !there) return std::move(there).error();
    return read_rows(encoded(keys));
  }

  Answer<std::vector<state::KeptAnswerPtr>> answers(std::span<const state::RepeatId> ids,
                                                    WallTime now) override {
    if (auto there = connect(); !there) return std::move(there).error();
    std::vector<std::string> names;
    for (const auto id : ids) names.push_back(to_string(id));
    const std::string array = pg_array(names);
    PgParameters parameters(2);
    parameters.add_texts(array);
    parameters.add_number(millis(now));
    const PgRows rows = connection_.ask(
        "SELECT key, id, answer, expires FROM ringside_answers WHERE id = ANY($1) AND expires > $2",
        parameters, "answers");
    if (!rows) return connection_.failure();
    std::map<state::RepeatId, state::KeptAnswerPtr> there;
    for (int i = 0; i < rows.size(); ++i) {
      auto answer = kept_of(rows, i).answer;
      there.emplace(answer->id, std::move(answer));
    }
    std::vector<state::KeptAnswerPtr> found;
    for (const auto id : ids) {
      const auto answer = there.find(id);
      found.push_back(answer == there.end() ? nullptr : answer->second);
    }
    return found;
  }

  Answer<std::vector<KeptFor>> list_answers(state::RepeatId after, int most, WallTime now) override {
    if (auto there = connect(); !there) return std::move(there).error();
    const std::string behind = to_string(after);
    PgParameters parameters(3);
    parameters.add_text(behind);
    parameters.add_number(millis(now));
    parameters.add_number(most);
    const PgRows rows = connection_.ask(
        R"(SELECT key, id, answer, expires FROM ringside_answers
           WHERE id > $1 AND expires > $2 ORDER BY id LIMIT $3)",
        parameters);
    if (!rows) return connection_.failure();
    std::vector<KeptFor> found;
    for (int i = 0; i < rows.size(); ++i) found.push_back(kept_of(rows, i));
    return found;
  }

  Answer<void> add_answers(std::span<const KeptFor> all) override {
    if (auto there = connect(); !there) return there;
    AnswerArrays arrays;
    for (const auto& each : all) arrays.add(key_text(each.key), *each.answer);
    PgParameters parameters(4);
    arrays.add_to(parameters);
    if (!connection_.ask(keep_text(1) + " " + replace_answer, parameters)) return connection_.failure();
    return {};
  }

  Answer<std::vector<Written>> write(std::span<const state::Write> writes, WallTime now) override {
    if (auto there = connect(); !there) return std::move(there).error();
    return write_batch(*this, writes,
                       [&](std::span<const state::Write> some) { return write_unlocked(some, now); });
  }

  Answer<std::vector<Listed>> list(std::string_view prefix, std::string_view after, int most,
                                   WallTime now) override {
    if (auto there = connect(); !there) return std::move(there).error();
    const std::string begin = key_text(prefix), end = begin + "\x7f", behind = key_text(after);
    const std::string own(state::own_type);
    PgParameters parameters(6);
    parameters.add_text(behind);
    parameters.add_text(begin);
    parameters.add_text(end);
    parameters.add_number(millis(now));
    parameters.add_number(most);
    parameters.add_text(own);
    const PgRows rows = connection_.ask(
        R"(SELECT key, version, value, type, expires, alarm FROM ringside_state
           WHERE key > $1 AND key >= $2 AND key < $3 AND type <> $6
             AND (alarm > 0 OR (value IS NOT NULL AND (expires = 0 OR expires > $4)))
           ORDER BY key LIMIT $5)",
        parameters, "list");
    if (!rows) return connection_.failure();
    std::vector<Listed> found;
    for (int i = 0; i < rows.size(); ++i) found.push_back({key_of(rows.text(i, 0)), row_of(rows, i)});
    return found;
  }

  Answer<std::vector<state::Alarm>> alarms(const state::Alarm& after, WallTime until, int most) override {
    if (auto there = connect(); !there) return std::move(there).error();
    const std::string behind = key_text(after.key);
    PgParameters parameters(4);
    parameters.add_number(millis(after.due));
    parameters.add_text(behind);
    parameters.add_number(millis(until));
    parameters.add_number(most);
    const PgRows rows = connection_.ask(
        R"(SELECT key, alarm FROM ringside_state
           WHERE alarm > 0 AND (alarm, key) > ($1, $2) AND alarm < $3 ORDER BY alarm, key LIMIT $4)",
        parameters, "alarms");
    if (!rows) return connection_.failure();
    std::vector<state::Alarm> found;
    for (int i = 0; i < rows.size(); ++i)
      found.push_back({key_of(rows.text(i, 0)), WallTime(Millis(rows.number(i, 1)))});
    return found;
  }

  Answer<Millis> maintain(WallTime now) override {
    if (auto there = connect(); !there) return std::move(there).error();
    if (auto indexed = add_key_index(); !indexed) return std::move(indexed).error();
    PgParameters parameters(2);
    parameters.add_number(millis(now - tombstone_time));
    parameters.add_number(swept_at_once);
    // The outer condition rechecks a row that another transaction has written since it was selected.
    const PgRows removed = connection_.ask(
        R"(DELETE FROM ringside_state
           WHERE expires > 0 AND expires < $1 AND alarm = 0 AND key IN (SELECT key FROM ringside_state
             WHERE expires > 0 AND expires < $1 AND alarm = 0 LIMIT $2 FOR UPDATE SKIP LOCKED) RETURNING version)",
        parameters);
    std::optional<Failure> failure;
    if (!removed && !connection_.may_repeat()) failure = failure_with_rows();
    if (failure && failure->obstacle == Obstacle::none) return *failure;
    PgParameters expired(2);
    expired.add_number(millis(now));
    expired.add_number(swept_at_once);
    const PgRows answers = connection_.ask(
        R"(DELETE FROM ringside_answers
           WHERE expires < $1 AND id IN (SELECT id FROM ringside_answers
             WHERE expires < $1 LIMIT $2 FOR UPDATE SKIP LOCKED) RETURNING expires)",
        expired);
    if (!answers && !connection_.may_repeat()) return failure_with_rows();
    if (failure) return *failure;
    const auto is_more = [](const PgRows& rows) { return !rows || rows.size() >= swept_at_once; };
    return is_more(removed) || is_more(answers) ? Millis(100) : Millis(sweep_every);
  }

  [[nodiscard]] const std::string& id() const override { return id_; }

 private:
  static std::vector<std::string> encoded(std::span<const std::string_view> keys) {
    std::vector<std::string> texts;
    for (const auto key : keys) texts.push_back(key_text(key));
    return texts;
  }

  // key, version, value, type, expires, alarm
  static Row row_of(const PgRows& rows, int i) {
    Row found;
    found.version = {rows.number(i, 1)};
    if (!rows.is_null(i, 2))
      found.value = std::make_shared<const state::Value>(
          state::Value{std::string(rows.text(i, 2)), std::string(rows.text(i, 3))});
    found.expires = WallTime(Millis(rows.number(i, 4)));
    found.alarm = WallTime(Millis(rows.number(i, 5)));
    return found;
  }

  // key, id, answer, expires
  static KeptFor kept_of(const PgRows& rows, int i) {
    return {key_of(rows.text(i, 0)), std::make_shared<const state::KeptAnswer>(state::KeptAnswer{
                                         state::parse_repeat_id(rows.text(i, 1)).value_or(state::RepeatId{}),
                                         std::string(rows.text(i, 2)), WallTime(Millis(rows.number(i, 3)))})};
  }

  Answer<std::vector<Row>> read_rows(const std::vector<std::string>& keys) {
    const std::string array = pg_array(keys);
    PgParameters parameters(1);
    parameters.add_texts(array);
    const PgRows rows = connection_.ask(
        "SELECT key, version, value, type, expires, alarm FROM ringside_state WHERE key = ANY($1)",
        parameters, "read");
    if (!rows) return connection_.failure();
    std::unordered_map<std::string_view, int> places;
    for (int i = 0; i < rows.size(); ++i) places.emplace(rows.text(i, 0), i);
    std::vector<Row> found;
    for (const auto& key : keys) {
      const auto place = places.find(key);
      found.push_back(place == places.end() ? Row{} : row_of(rows, place->second));
    }
    return found;
  }

  static std::vector<std::string> encoded(std::span<const state::Write> writes) {
    std::vector<std::string> texts;
    for (const auto& each : writes) texts.push_back(key_text(each.key));
    return texts;
  }

  // Classifies the failure of a statement that changes rows. A missing table or privilege can have the same
  // SQLSTATE as a trigger or a policy for one row. A row is the cause if a write without rows succeeds.
  Failure failure_with_rows() {
    Failure failure = connection_.failure();
    const std::string message = connection_.message();
    const bool is_locked = connection_.met_lock();
    if (!connection_.may_be_of_row()) return failure;
    if (!connection_.ask(R"(INSERT INTO ringside_state SELECT * FROM ringside_state WHERE false
                            ON CONFLICT (key) DO UPDATE SET version = excluded.version)"))
      return connection_.failure();
    if (is_locked)
      return {"PostgreSQL: another transaction has locked the row; end that transaction (see pg_locks)",
              false, Obstacle::locked};
    return {"PostgreSQL: " + message + "; " + std::string(rejection_remedy), false, Obstacle::rejected};
  }

  // An operator's UPDATE can lock thousands of rows. One query finds them all, whereas bisection would wait
  // for each. Only bisection finds locked responses, and rows that another transaction is inserting.
  Answer<std::vector<Written>> write_unlocked(std::span<const state::Write> writes, WallTime now) {
    auto all = write_together(writes, now);
    if (all || all.error().obstacle != Obstacle::locked || writes.size() == 1) return all;
    const auto keys = encoded(writes);
    const std::string array = pg_array(keys);
    PgParameters parameters(1);
    parameters.add_texts(array);
    const PgRows rows = connection_.ask(
        R"(SELECT key FROM ringside_state WHERE key = ANY($1) AND key NOT IN
             (SELECT key FROM ringside_state WHERE key = ANY($1) FOR NO KEY UPDATE SKIP LOCKED))",
        parameters);
    if (!rows && !connection_.is_open()) return connection_.failure();
    if (!rows || rows.size() == 0) return all;
    std::set<std::string_view> locked;
    for (int i = 0; i < rows.size(); ++i) locked.insert(rows.text(i, 0));
    std::vector<state::Write> others;
    for (std::size_t i = 0; i < writes.size(); ++i)
      if (!locked.contains(keys[i])) others.push_back(writes[i]);
    auto written = write_together(others, now);
    if (!written) return written;
    std::vector<Written> results;
    auto next = written->begin();
    for (const auto& key : keys)
      results.push_back(locked.contains(key) ? not_written(all.error()) : std::move(*next++));
    return results;
  }

  Answer<std::vector<Written>> write_together(std::span<const state::Write> writes, WallTime now) {
    const auto keys = encoded(writes);
    std::vector<Written> results;
    for (int tries = 1; !write_all(writes, keys, now, results); ++tries)
      if (!connection_.may_repeat() || tries == most_tries) return failure_with_rows();
    return results;
  }

  // Writes in one transaction. Returns false if nothing was stored or the connection was lost.
  bool write_all(std::span<const state::Write> writes, std::span<const std::string> keys, WallTime now,
                 std::vector<Written>& results) {
    results.assign(writes.size(), {});
    const bool is_one = writes.size() <= rows_at_once && std::ranges::none_of(writes, &state::Write::erases);
    if (!is_one && !connection_.ask("BEGIN")) return false;
    for (std::size_t from = 0; from < writes.size(); from += rows_at_once) {
      const std::size_t count = std::min(rows_at_once, writes.size() - from);
      if (write_some(writes.subspan(from, count), keys.subspan(from, count), now,
                     std::span(results).subspan(from, count)))
        continue;
      if (!is_one) (void)connection_.ask("ROLLBACK");
      return false;
    }
    return is_one || connection_.ask("COMMIT");
  }

  bool write_some(std::span<const state::Write> writes, std::span<const std::string> keys, WallTime now,
                  std::span<Written> results) {
    static const std::string no_type;
    PgParameters parameters(writes.size() * columns + 4);
    AnswerArrays arrays;
    for (std::size_t i = 0; i < writes.size(); ++i) {
      const auto& [key, row, was, answers, erases] = writes[i];
      for (const auto& answer : answers) arrays.add(keys[i], *answer);
      parameters.add_text(keys[i]);
      parameters.add_number(row.version.number);
      parameters.add_number(was.number);
      if (row.value)
        parameters.add_bytes(row.value->bytes);
      else
        parameters.add_no_bytes();
      parameters.add_text(row.value ? row.value->type : no_type);
      parameters.add_number(millis(row.expires));
      parameters.add_number(millis(now));
      parameters.add_number(millis(row.alarm));
    }
    const bool with_answers = !arrays.empty();
    if (with_answers) arrays.add_to(parameters);
    std::string name;
    if (writes.size() <= rows_kept) name = (with_answers ? "keep" : "write") + std::to_string(writes.size());
    // CockroachDB does not change a setting in the middle of a statement.
    static const std::string always = "true";
    const std::string& condition = connection_.is_cockroach() ? always : limit_lock_wait_;
    const PgRows rows =
        connection_.ask(insert_text(writes.size(), with_answers, condition), parameters, name);
    if (!rows) return false;
    std::vector<std::string_view> stored;
    for (int i = 0; i < rows.size(); ++i) stored.push_back(rows.text(i, 0));
    std::ranges::sort(stored);
    for (std::size_t i = 0; i < writes.size(); ++i)
      results[i].stored = std::ranges::binary_search(stored, std::string_view(keys[i]));
    for (std::size_t i = 0; i < writes.size(); ++i)
      if (writes[i].erases && results[i].stored && !erase_answers(keys[i], writes[i].answers)) return false;
    return true;
  }

  // Erases the key's stored responses except `written`, which are stored with the erasure. This is a separate
  // statement, because CockroachDB lets one statement change a table only once.
  bool erase_answers(const std::string& encoded, std::span<const state::KeptAnswerPtr> written) {
    std::vector<std::string> ids;
    for (const auto& answer : written) ids.push_back(to_string(answer->id));
    const std::string mark(state::erased_response), array = pg_array(ids);
    PgParameters parameters(3);
    parameters.add_text(encoded);
    parameters.add_bytes(mark);
    parameters.add_texts(array);
    const std::string unerased = " WHERE key = $1 AND answer <> $2 AND id <> ALL($3)";
    if (!connection_.ask("UPDATE ringside_answers SET answer = $2" + unerased, parameters)) return false;
    // A trigger or a policy can skip rows without an error.
    const PgRows left = connection_.ask("SELECT 1 FROM ringside_answers" + unerased + " LIMIT 1", parameters);
    if (left && left.size() > 0) connection_.reject(not_erased);
    return left && left.size() == 0;
  }

  // Does nothing if the connection is open and the tables have been checked.
  Answer<void> connect() {
    if (!connection_.is_open()) {
      is_prepared_ = false;
      if (!connection_.connect()) return connection_.failure();
    }
    if (is_prepared_) return {};
    if (!connection_.await_abandoned()) return connection_.failure();
    // A store that fails to open is destroyed, so nothing would await a statement blocked on a table lock.
    if (!connection_.ask("SET lock_timeout = '2500ms'") && !connection_.is_open())
      return connection_.failure();
    auto checked = prepare_tables();
    if (checked && !connection_.ask("RESET lock_timeout") && !connection_.is_open())
      return connection_.failure();
    is_prepared_ = checked.has_value();
    if (!checked) connection_.close();  // so that the next call checks again
    return checked;
  }

  Answer<void> prepare_tables() {
    for (int tries = 0; tries < most_tries; ++tries) {
      const PgRows about = connection_.ask("SELECT id, format, app FROM ringside_store");
      if (about && about.size() > 0) {
        id_ = about.text(0, 0);
        if (auto checked = check_tables(connection_.database(), static_cast<int>(about.number(0, 1)),
                                        about.text(0, 2), app_);
            !checked || is_complete())
          return checked;
        if (connection_.met_lock() || (!complete_tables() && !is_race())) break;
        continue;
      }
      const bool is_missing = about || connection_.sqlstate() == "42P01";
      if (!is_missing || (!create_tables() && !is_race())) break;
    }
    return connection_.failure();
  }

  // CREATE TABLE IF NOT EXISTS fails if another session creates the table concurrently. It finds no table,
  // and then finds the name of the table, of an index or of the table's row type in use.
  [[nodiscard]] bool is_race() const {
    const auto state = connection_.sqlstate();
    return connection_.may_repeat() || state == "23505" || state == "42P07" || state == "42710";
  }

  // Tables created by earlier versions lack the alarm column and ringside_answers.
  bool is_complete() {
    return bool(connection_.ask("SELECT alarm, answer FROM ringside_state, ringside_answers LIMIT 0"));
  }
  bool complete_tables() {
    return connection_.ask(
               "ALTER TABLE ringside_state ADD COLUMN IF NOT EXISTS alarm bigint NOT NULL DEFAULT 0") &&
           index_alarms() && create_answers();
  }
  bool create_answers() {
    return connection_.ask(
               "CREATE TABLE IF NOT EXISTS ringside_answers (id " + key_type() +
               " PRIMARY KEY, key text NOT NULL, answer bytea NOT NULL, expires bigint NOT NULL)") &&
           connection_.ask(
               "CREATE INDEX IF NOT EXISTS ringside_answers_expires ON ringside_answers (expires)") &&
           connection_.ask(index_answers);
  }
  // Upgrades a table of an earlier version. The index only speeds up erasure, so connect() does not wait for
  // it. It is tried only once, because the server continues a statement after its client has timed out.
  Answer<void> add_key_index() {
    if (has_tried_index_) return {};
    const PgRows there = connection_.ask(
        R"(SELECT 1 FROM pg_indexes
           WHERE indexname = 'ringside_answers_key' AND schemaname = ANY(current_schemas(false)))");
    if (!there) return connection_.failure();
    has_tried_index_ = true;
    if (there.size() > 0 || connection_.ask(index_answers) || is_race()) return {};
    return Failure{connection_.failure().text +
                   "; erasure is slow until the owner of the tables has run: " + index_answers};
  }
  // CockroachDB compares bytewise by default, and rejects this COLLATE clause.
  [[nodiscard]] std::string key_type() const {
    return connection_.is_cockroach() ? "text" : "text COLLATE \"C\"";
  }
  bool index_alarms() {
    return bool(
        connection_.ask("CREATE INDEX IF NOT EXISTS ringside_state_alarm ON ringside_state (alarm, key) "
                        "WHERE alarm > 0"));
  }

  // Each statement runs alone, as YugabyteDB cannot create tables in a transaction. The ringside_store row is
  // last, so it implies a complete schema. Its key is the format, so only one member can add it.
  bool create_tables() {
    const std::string id = new_id();
    PgParameters about(3);
    about.add_text(id);
    about.add_number(format);
    about.add_text(app_);
    return connection_.ask(
               "CREATE TABLE IF NOT EXISTS ringside_state (key " + key_type() +
               R"( PRIMARY KEY, version bigint NOT NULL, was bigint NOT NULL, value bytea, type text NOT
                    NULL, expires bigint NOT NULL, changed bigint NOT NULL, alarm bigint NOT NULL
                    DEFAULT 0))") &&
           index_alarms() && create_answers() &&
           connection_.ask(
               R"(CREATE INDEX IF NOT EXISTS ringside_state_expires ON ringside_state (expires)
                  WHERE expires > 0)") &&
           connection_.ask(
               R"(CREATE TABLE IF NOT EXISTS ringside_store (id text NOT NULL, format bigint PRIMARY
                    KEY, app text NOT NULL))") &&
           connection_.ask(
               R"(INSERT INTO ringside_store (id, format, app) VALUES ($1, $2, $3)
                  ON CONFLICT (format) DO NOTHING)",
               about);
  }

  PgConnection connection_;
  std::string app_;
  // A condition that sets lock_timeout for the transaction of its statement, without a round trip of its own.
  std::string limit_lock_wait_;
  bool is_prepared_ = false;  // the tables have been checked over this connection
  std::string id_;
  bool has_tried_index_ = false;
};

}  // namespace

Answer<std::unique_ptr<Store>> open_postgres(const std::string& url, const Options& options) {
  auto store = std::make_unique<Postgres>(url, options);
  if (auto opened = store->open(); !opened) return std::move(opened).error();
  return std::unique_ptr<Store>(std::move(store));
}

}  // namespace ringside::store

// The state of keys in PostgreSQL, CockroachDB or YugabyteDB, for the ringsides of several machines.
//
// A batch of rows is one statement and its own transaction, so it takes one round trip. All members write
// rows in key order, so two batches seldom deadlock. A locked or rejected row makes the statement fail, and
// is then separated from the other rows (decisions/0079).
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/store/engines.hpp"
#include "daemon/store/postgres_connection.hpp"

namespace ringside::store {
namespace {

using keys::Obstacle;
using keys::Row;
using keys::Written;

constexpr std::size_t rows_at_once = 1000;  // most rows per INSERT; PostgreSQL allows 65,535 parameters
constexpr std::size_t rows_prepared = 32;   // larger INSERTs are not prepared: they would seldom be reused
constexpr int swept_at_once = 1000;         // rows per DELETE; more would delay reads and writes
constexpr int most_tries = 10;              // attempts of a transaction that conflicts with another one
constexpr const char* select_rows =
    "SELECT key, version, value, type, expires, alarm FROM ringside_state WHERE key = ANY($1)";
constexpr const char* replace_answer =
    "ON CONFLICT (id) DO UPDATE SET key = excluded.key, answer = excluded.answer, expires = excluded.expires";
constexpr const char* index_alarms =
    "CREATE INDEX IF NOT EXISTS ringside_state_alarm ON ringside_state (alarm, key) WHERE alarm > 0";
constexpr const char* index_answers =
    "CREATE INDEX IF NOT EXISTS ringside_answers_key ON ringside_answers (key)";

// Returns SQL that inserts stored responses from four arrays. `first` is the number of the first parameter.
std::string insert_answers_text(std::size_t first) {
  const auto place = [first](std::size_t i) { return "$" + std::to_string(first + i); };
  return "INSERT INTO ringside_answers (id, key, answer, expires) SELECT new.id, new.key, new.answer, "
         "CAST(new.expires AS bigint) FROM unnest(" +
         place(0) + ", " + place(1) + ", " + place(2) + ", " + place(3) +
         ") AS new (id, key, answer, expires)";
}

// Returns the SQL that writes `rows` rows. With `with_answers`, four arrays of responses follow the row
// parameters; responses of refused rows are not stored. `condition` is an always-true SQL expression with a
// side effect (see limit_lock_wait_). It is part of the first row's values, because a WHERE clause is slower.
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
  return sql + "), kept AS (" + insert_answers_text(rows * columns + 1) +
         " WHERE new.key IN (SELECT key FROM stored) " + replace_answer + ") SELECT key FROM stored";
}

// Stored responses as the parameters of insert_answers_text().
class AnswerArrays {
 public:
  void add(const std::string& encoded_key, const keys::StoredResponse& answer) {
    ids_.push_back(to_string(answer.id));
    keys_.push_back(encoded_key);
    responses_.push_back(answer.response);
    times_.push_back(std::to_string(millis(answer.expires)));
  }
  [[nodiscard]] bool empty() const { return ids_.empty(); }
  void add_to(PgParameters& parameters) const {
    parameters.add(ids_);
    parameters.add(keys_);
    parameters.add(responses_, pg_bytes);
    parameters.add(times_);
  }

 private:
  std::vector<std::string> ids_, keys_, responses_, times_;
};

class PgRow final : public ResultRow {
 public:
  PgRow(const PgRows& rows, int row) : rows_(rows), row_(row) {}
  [[nodiscard]] bool is_null(int column) const override { return rows_.is_null(row_, column); }
  [[nodiscard]] std::string_view text(int column) const override { return rows_.text(row_, column); }
  [[nodiscard]] std::int64_t number(int column) const override { return rows_.number(row_, column); }

 private:
  const PgRows& rows_;
  int row_;
};

class Postgres final : public SqlStore {
 public:
  Postgres(const std::string& url, const Options& options)
      : connection_(url),
        app_(options.app),
        limit_lock_wait_("set_config('lock_timeout', '" + std::to_string(options.lock_wait.count()) +
                         "', true) IS NOT NULL") {}

  Answer<void> open() override {
    if (auto checked = connection_.check(); !checked) return checked;
    return connect();
  }

  Answer<std::vector<Row>> read(std::span<const std::string_view> keys) override {
    if (auto there = connect(); !there) return std::move(there).error();
    std::vector<std::string> texts;
    for (const auto key : keys) texts.push_back(key_text(key));
    const PgRows rows = connection_.ask(select_rows, PgParameters::of(texts), "read");
    if (!rows) return connection_.failure();
    std::unordered_map<std::string_view, int> places;
    for (int i = 0; i < rows.size(); ++i) places.emplace(rows.text(i, 0), i);
    std::vector<Row> found;
    for (const auto& text : texts) {
      const auto place = places.find(text);
      found.push_back(place == places.end() ? Row{} : row_of(PgRow(rows, place->second)));
    }
    return found;
  }

  // One statement returns the keys' rows, and for each stored response a row whose alarm is null. The range
  // and its order force the index. With `=`, the planner scans the whole table if one key has most responses.
  Answer<std::vector<keys::Loaded>> load(std::span<const std::string_view> keys) override {
    if (auto there = connect(); !there) return std::move(there).error();
    std::vector<std::string> texts;
    for (const auto key : keys) texts.push_back(key_text(key));
    // Other databases plan this differently: YugabyteDB's index is a hash, which serves no range.
    const bool lists = has_key_index_ && !connection_.is_cockroach() && !connection_.is_yugabyte();
    static const std::string with_ids = select_rows + std::string(R"( UNION ALL
           SELECT wanted.key, NULL, NULL, kept.id, kept.expires, NULL FROM unnest($1) AS wanted (key),
             LATERAL (SELECT id, expires FROM ringside_answers
               WHERE key >= wanted.key AND key <= wanted.key ORDER BY key LIMIT )") +
                                        std::to_string(limits::response_ids_read + 1) + ") AS kept";
    const PgRows rows =
        connection_.ask(lists ? with_ids : select_rows, PgParameters::of(texts), lists ? "load" : "read");
    if (!rows) return connection_.failure();
    std::unordered_map<std::string_view, keys::Loaded> found;
    for (const auto& text : texts)
      if (lists) found[text].responses.emplace();
    for (int i = 0; i < rows.size(); ++i) {
      keys::Loaded& loaded = found[rows.text(i, 0)];
      if (rows.is_null(i, 5))
        add_response_id(loaded.responses, PgRow(rows, i), 3, limits::response_ids_read);
      else
        loaded.row = row_of(PgRow(rows, i));
    }
    std::vector<keys::Loaded> in_order;
    for (const auto& text : texts) in_order.push_back(found[text]);
    return in_order;
  }

  Answer<keys::ResponseList> response_ids(std::string_view key, std::size_t most) override {
    if (auto there = connect(); !there) return std::move(there).error();
    return has_key_index_ ? SqlStore::response_ids(key, most) : keys::ResponseList();
  }

  Answer<std::vector<keys::StoredResponsePtr>> answers(std::span<const keys::RepeatId> ids,
                                                       WallTime now) override {
    if (auto there = connect(); !there) return std::move(there).error();
    std::vector<std::string> names;
    for (const auto id : ids) names.push_back(to_string(id));
    const PgRows rows = connection_.ask(
        "SELECT key, id, answer, expires FROM ringside_answers WHERE id = ANY($1) AND expires > $2",
        PgParameters::of(names, millis(now)), "answers");
    if (!rows) return connection_.failure();
    std::map<keys::RepeatId, keys::StoredResponsePtr> there;
    for (int i = 0; i < rows.size(); ++i) {
      auto answer = response_of(PgRow(rows, i)).answer;
      there.emplace(answer->id, std::move(answer));
    }
    std::vector<keys::StoredResponsePtr> found;
    for (const auto id : ids) {
      const auto answer = there.find(id);
      found.push_back(answer == there.end() ? nullptr : answer->second);
    }
    return found;
  }

  Answer<void> add_answers(std::span<const KeyedResponse> all) override {
    if (auto there = connect(); !there) return there;
    AnswerArrays arrays;
    for (const auto& each : all) arrays.add(key_text(each.key), *each.answer);
    PgParameters parameters(4);
    arrays.add_to(parameters);
    if (!connection_.ask(insert_answers_text(1) + " " + replace_answer, parameters))
      return connection_.failure();
    return {};
  }

  Answer<void> before_write(WallTime) override { return connect(); }

  Answer<Millis> maintain(WallTime now) override {
    if (auto there = connect(); !there) return std::move(there).error();
    if (auto indexed = add_key_index(); !indexed) return std::move(indexed).error();
    // The outer WHERE checks the expiry again: another transaction may renew a row that the subquery chose.
    const PgRows removed = connection_.ask(
        R"(DELETE FROM ringside_state
           WHERE expires > 0 AND expires < $1 AND alarm = 0 AND key IN (SELECT key FROM ringside_state
             WHERE expires > 0 AND expires < $1 AND alarm = 0 LIMIT $2 FOR UPDATE SKIP LOCKED) RETURNING version)",
        PgParameters::of(millis(now - tombstone_time), swept_at_once));
    std::optional<Failure> failure;
    if (!removed && !connection_.may_repeat()) failure = failure_with_rows();
    if (failure && failure->obstacle == Obstacle::none) return *failure;
    const PgRows answers = connection_.ask(
        R"(DELETE FROM ringside_answers
           WHERE expires < $1 AND id IN (SELECT id FROM ringside_answers
             WHERE expires < $1 LIMIT $2 FOR UPDATE SKIP LOCKED) RETURNING expires)",
        PgParameters::of(millis(now), swept_at_once));
    if (!answers && !connection_.may_repeat()) return failure_with_rows();
    if (failure) return *failure;
    const auto is_more = [](const PgRows& rows) { return !rows || rows.size() >= swept_at_once; };
    return is_more(removed) || is_more(answers) ? Millis(100) : Millis(sweep_every);
  }

  [[nodiscard]] const std::string& id() const override { return id_; }

 private:
  Answer<void> select(const char* name, const char* sql, std::initializer_list<Parameter> values,
                      const OnRow& on_row) override {
    if (auto there = connect(); !there) return there;
    PgParameters parameters(values.size());
    for (const Parameter& value : values) parameters.add(value);
    const PgRows rows = connection_.ask(sql, parameters, name);
    if (!rows) return connection_.failure();
    for (int i = 0; i < rows.size(); ++i) on_row(PgRow(rows, i));
    return {};
  }

  static std::vector<std::string> encoded(std::span<const keys::Write> writes) {
    std::vector<std::string> texts;
    for (const auto& each : writes) texts.push_back(key_text(each.key));
    return texts;
  }

  // Returns the last failure, with an obstacle if a row caused it. The SQLSTATE does not tell a rejected row
  // from a missing table or privilege. So this tries an INSERT of zero rows: if it works, a row is the cause.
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

  // Writes the batch. After a lock timeout, finds the locked rows with one query and writes the rest. An
  // operator's UPDATE can lock thousands of rows, and bisection (SqlStore::write) would wait for each. The
  // query misses locked responses and rows that another transaction is inserting; bisection finds those.
  Answer<std::vector<Written>> write_together(std::span<const keys::Write> writes, WallTime now) override {
    auto all = write_with_retries(writes, now);
    if (all || all.error().obstacle != Obstacle::locked || writes.size() == 1) return all;
    const auto keys = encoded(writes);
    const PgRows rows = connection_.ask(
        R"(SELECT key FROM ringside_state WHERE key = ANY($1) AND key NOT IN
             (SELECT key FROM ringside_state WHERE key = ANY($1) FOR NO KEY UPDATE SKIP LOCKED))",
        PgParameters::of(keys));
    if (!rows && !connection_.is_open()) return connection_.failure();
    if (!rows || rows.size() == 0) return all;
    std::set<std::string_view> locked;
    for (int i = 0; i < rows.size(); ++i) locked.insert(rows.text(i, 0));
    std::vector<keys::Write> others;
    for (std::size_t i = 0; i < writes.size(); ++i)
      if (!locked.contains(keys[i])) others.push_back(writes[i]);
    auto written = write_with_retries(others, now);
    if (!written) return written;
    std::vector<Written> results;
    auto next = written->begin();
    for (const auto& key : keys)
      results.push_back(locked.contains(key) ? not_written(all.error()) : std::move(*next++));
    return results;
  }

  Answer<std::vector<Written>> write_with_retries(std::span<const keys::Write> writes, WallTime now) {
    const auto keys = encoded(writes);
    std::vector<Written> results;
    for (int tries = 1; !write_all(writes, keys, now, results); ++tries)
      if (!connection_.may_repeat() || tries == most_tries) return failure_with_rows();
    return results;
  }

  // Writes in one transaction. Returns false if nothing was stored or the connection was lost.
  bool write_all(std::span<const keys::Write> writes, std::span<const std::string> keys, WallTime now,
                 std::vector<Written>& results) {
    results.assign(writes.size(), {});
    const bool is_one = writes.size() <= rows_at_once && std::ranges::none_of(writes, &keys::Write::erases);
    if (is_one) return writes.empty() || write_some(writes, keys, now, results);
    if (!connection_.ask("BEGIN")) return false;
    // Without this timeout, a host that vanishes before COMMIT leaves its rows locked until TCP times out.
    bool is_good = bool(connection_.ask("SET LOCAL idle_in_transaction_session_timeout = '10s'"));
    for (std::size_t from = 0; is_good && from < writes.size(); from += rows_at_once) {
      const std::size_t count = std::min(rows_at_once, writes.size() - from);
      is_good = write_some(writes.subspan(from, count), keys.subspan(from, count), now,
                           std::span(results).subspan(from, count));
    }
    if (!is_good) (void)connection_.ask("ROLLBACK");
    return is_good && connection_.ask("COMMIT");
  }

  bool write_some(std::span<const keys::Write> writes, std::span<const std::string> keys, WallTime now,
                  std::span<Written> results) {
    PgParameters parameters(writes.size() * columns + 4);
    AnswerArrays arrays;
    for (std::size_t i = 0; i < writes.size(); ++i) {
      for (const auto& answer : writes[i].answers) arrays.add(keys[i], *answer);
      for (const Parameter& value : columns_of(writes[i], keys[i], now)) parameters.add(value);
    }
    const bool with_answers = !arrays.empty();
    if (with_answers) arrays.add_to(parameters);
    std::string name;
    if (writes.size() <= rows_prepared)
      name = (with_answers ? "keep" : "write") + std::to_string(writes.size());
    // CockroachDB cannot change a setting within a statement, so it gets no lock_timeout condition.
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

  // Erases the key's stored responses except `written`, which the same write has just added. This is a
  // separate statement, because CockroachDB lets one statement change a table only once.
  bool erase_answers(const std::string& encoded, std::span<const keys::StoredResponsePtr> written) {
    std::vector<std::string> ids;
    for (const auto& answer : written) ids.push_back(to_string(answer->id));
    const auto parameters = PgParameters::of(encoded, Bytes{keys::erased_response}, ids);
    const std::string unerased = " WHERE key = $1 AND answer <> $2 AND id <> ALL($3)";
    if (!connection_.ask("UPDATE ringside_answers SET answer = $2" + unerased, parameters)) return false;
    // Checks that no response was missed, because a trigger or a policy can skip rows without an error.
    const PgRows left = connection_.ask("SELECT 1 FROM ringside_answers" + unerased + " LIMIT 1", parameters);
    if (left && left.size() > 0) connection_.reject(not_erased);
    return left && left.size() == 0;
  }

  // Connects and checks the tables, unless that has already been done.
  Answer<void> connect() {
    if (!connection_.is_open()) {
      is_prepared_ = false;
      if (!connection_.connect()) return connection_.failure();
    }
    if (is_prepared_) return {};
    if (!connection_.await_abandoned()) return connection_.failure();
    // The server must time out waits for table locks itself. If open() fails, this store is destroyed, so
    // await_abandoned() could not keep blocked statements from piling up on the server.
    if (!connection_.ask("SET lock_timeout = '2500ms'") && !connection_.is_open())
      return connection_.failure();
    auto checked = prepare_tables();
    if (checked) checked = find_key_index();
    if (checked && !connection_.ask("RESET lock_timeout") && !connection_.is_open())
      return connection_.failure();
    is_prepared_ = checked.has_value();
    if (!checked) connection_.close();  // the next connect() reconnects and checks the tables again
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

  // Whether the last statement failed because another session created the same table at the same time.
  // Even with IF NOT EXISTS, PostgreSQL then reports a duplicate key, table or type.
  [[nodiscard]] bool is_race() const {
    const auto state = connection_.sqlstate();
    return connection_.may_repeat() || state == "23505" || state == "42P07" || state == "42710";
  }

  // Whether the schema is current. Earlier versions lack the alarm column and ringside_answers.
  bool is_complete() {
    return bool(connection_.ask("SELECT alarm, answer FROM ringside_state, ringside_answers LIMIT 0"));
  }
  bool complete_tables() {
    return connection_.ask(
               "ALTER TABLE ringside_state ADD COLUMN IF NOT EXISTS alarm bigint NOT NULL DEFAULT 0") &&
           connection_.ask(index_alarms) && create_answers();
  }
  bool create_answers() {
    return connection_.ask(
               "CREATE TABLE IF NOT EXISTS ringside_answers (id " + key_type() +
               " PRIMARY KEY, key text NOT NULL, answer bytea NOT NULL, expires bigint NOT NULL)") &&
           connection_.ask(
               "CREATE INDEX IF NOT EXISTS ringside_answers_expires ON ringside_answers (expires)") &&
           connection_.ask(index_answers);
  }
  // Older tables lack the index ringside_answers_key. Without it erasure is slow, and no ids are listed. An index
  // is invalid while CREATE INDEX CONCURRENTLY runs, and after that has failed.
  Answer<void> find_key_index() {
    const PgRows there = connection_.ask(
        R"(SELECT NULLIF(indisvalid, false) FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid
           WHERE relname = 'ringside_answers_key' AND pg_table_is_visible(pg_class.oid))");
    if (!there) return connection_.failure();
    has_key_index_ = there.size() > 0 && !there.is_null(0, 0);
    has_tried_index_ = has_tried_index_ || there.size() > 0;
    return {};
  }
  // CREATE INDEX is sent only once, because the server keeps building the index after this client has timed
  // out.
  Answer<void> add_key_index() {
    if (has_key_index_) return {};
    if (std::exchange(has_tried_index_, true) || connection_.ask(index_answers) || is_race())
      return find_key_index();
    return Failure{connection_.failure().text +
                   "; erasure is slow until the owner of the tables has run: " + index_answers};
  }
  // Returns a column type that sorts bytewise. CockroachDB does so by default, and rejects COLLATE "C".
  [[nodiscard]] std::string key_type() const {
    return connection_.is_cockroach() ? "text" : "text COLLATE \"C\"";
  }

  // Each statement runs alone, as YugabyteDB cannot create tables in a transaction. The ringside_store row is
  // inserted last, so its presence implies a complete schema. The primary key of that row is the format
  // number, so only one member can insert it.
  bool create_tables() {
    return connection_.ask(
               "CREATE TABLE IF NOT EXISTS ringside_state (key " + key_type() +
               R"( PRIMARY KEY, version bigint NOT NULL, was bigint NOT NULL, value bytea, type text NOT
                    NULL, expires bigint NOT NULL, changed bigint NOT NULL, alarm bigint NOT NULL
                    DEFAULT 0))") &&
           connection_.ask(index_alarms) && create_answers() &&
           connection_.ask(
               R"(CREATE INDEX IF NOT EXISTS ringside_state_expires ON ringside_state (expires)
                  WHERE expires > 0)") &&
           connection_.ask(
               R"(CREATE TABLE IF NOT EXISTS ringside_store (id text NOT NULL, format bigint PRIMARY
                    KEY, app text NOT NULL))") &&
           connection_.ask(
               R"(INSERT INTO ringside_store (id, format, app) VALUES ($1, $2, $3)
                  ON CONFLICT (format) DO NOTHING)",
               PgParameters::of(new_id(), format, app_));
  }

  PgConnection connection_;
  std::string app_;
  // An always-true SQL condition that sets lock_timeout for its transaction, without the round trip of a SET.
  std::string limit_lock_wait_;
  bool is_prepared_ = false;  // the tables have been checked over this connection
  std::string id_;
  bool has_key_index_ = false, has_tried_index_ = false;
};

}  // namespace

std::unique_ptr<SqlStore> postgres_store(const std::string& url, const Options& options) {
  return std::make_unique<Postgres>(url, options);
}

}  // namespace ringside::store

// The engine for PostgreSQL, Citus, CockroachDB and YugabyteDB, which members on several machines can share.
//
// A batch of rows is written by one statement in its own transaction, so it takes one round trip. All members
// write rows in key order, so two batches rarely deadlock. A locked or rejected row fails the whole
// statement, and is then separated from the other rows (decisions/0079).
//
// With Citus, every statement names its slices so that it involves no other worker. Statements also avoid
// CTEs and joins with arrays, whose results Citus would send to other nodes (decisions/0089).
//
// A slice is a fixed range of key hashes, and a Citus shard holds the rows of several slices. A store's
// generation changes whenever it is copied or restored, so that writes based on older rows are refused. A
// sweep is the background deletion of expired rows.
#include <algorithm>
#include <iterator>
#include <map>
#include <numeric>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/store/postgres_functions.hpp"
#include "daemon/store/postgres_rows.hpp"
#include "daemon/store/postgres_write.hpp"
#include "daemon/store/sweep.hpp"

namespace ringside::store {
namespace {

using keys::Obstacle;
using keys::Row;
using keys::Written;

constexpr std::size_t sweep_page_rows = 1000;  // rows per DELETE; more would delay reads and writes
constexpr int most_tries = 10;                 // attempts of a transaction that conflicts with another one
// If fewer alarms than this are due in the whole store, a scan searches only the slices that contain them.
constexpr int few_alarms = 8;

class Postgres final : public SqlStore {
 public:
  Postgres(std::shared_ptr<PgDatabase> database, keys::ServerId server)
      : SqlStore(*database->options.schema), session_(std::move(database), server) {}

  Answer<void> connect() override { return session_.connect(); }
  Answer<Status> status() override { return session_.status(); }
  [[nodiscard]] const std::string& id() const override { return session_.identity().id; }
  [[nodiscard]] std::unique_ptr<Subscription> subscription() override {
    return connection().is_postgres() ? subscribe(session_.coordinator(), id()) : nullptr;
  }

  Answer<std::vector<Row>> read(std::span<const std::string_view> keys) override {
    if (auto connected = connect(); !connected) return std::move(connected).error();
    const KeyArrays wanted(keys);
    const auto results = run_read([&](PgConnection&) { send_row_query(wanted); });
    if (!results) return failure();
    return load_parts(keys, rows_in(results->front(), wanted));
  }

  // The response ids are read after the rows, so they cover all responses up to each row's version. One
  // statement reads the ids of all keys, and a key with many responses may use up its LIMIT. Each key that
  // was crowded out then gets its own statement.
  Answer<std::vector<keys::Loaded>> load(std::span<const keys::WantedRow> wanted_rows) override {
    if (auto connected = connect(); !connected) return std::move(connected).error();
    const std::vector<std::string_view> keys = wanted_keys(wanted_rows);
    const KeyArrays wanted(keys);
    bool reads_ids = !keys.empty();
    const std::size_t most_of_key = limits::response_ids_read + 1;
    const std::size_t most = std::min<std::size_t>(keys.size(), 100) * most_of_key;
    const auto send = [&](PgConnection&) {
      send_row_query(wanted);
      if (reads_ids) send_response_id_query(wanted, most);
    };
    auto results = run_read(send);
    // If ringside_answers lacks a column (undefined_column), retry without the ids, because most requests
    // only need the row.
    if (!results && connection().sqlstate() == "42703" && std::exchange(reads_ids, false))
      results = run_read(send);
    if (!results) return failure();
    std::unordered_map<std::string, keys::ResponseList> lists;
    if (reads_ids) collect_response_ids((*results)[1], wanted, most, lists);

    std::vector<KeyArrays> crowded_out;
    for (std::size_t i = 0; reads_ids && i < keys.size(); ++i)
      if (!lists.contains(wanted.texts[i])) crowded_out.emplace_back(std::span(keys).subspan(i, 1));
    if (!crowded_out.empty()) {
      const auto more = run_read([&](PgConnection&) {
        for (const KeyArrays& key : crowded_out) send_response_id_query(key, most_of_key);
      });
      if (!more) return failure();
      for (std::size_t i = 0; i < crowded_out.size(); ++i)
        collect_response_ids((*more)[i], crowded_out[i], most_of_key, lists);
    }
    auto loaded = load_uncached_parts(wanted_rows, rows_in(results->front(), wanted));
    for (std::size_t i = 0; loaded && i < keys.size(); ++i) (*loaded)[i].responses = lists[wanted.texts[i]];
    return loaded;
  }

  Answer<keys::ResponseList> response_ids(std::string_view key, std::size_t most) override {
    if (auto connected = connect(); !connected) return std::move(connected).error();
    const auto results =
        session_.run([&](PgConnection&) { send_response_id_query(KeyArrays({&key, 1}), most + 1); });
    if (!results) return failure();
    keys::ResponseList list(std::in_place);
    for (int i = 0; i < results->front().size(); ++i)
      add_response_id(list, PgRow(results->front(), i), 1, most);
    return list;
  }

  // Queries one shard at a time. Given a single statement, Citus would read a whole page from every shard.
  Answer<keys::AlarmPage> scan_alarms(const keys::AlarmScan& scan, int most) override {
    if (auto connected = connect(); !connected) return std::move(connected).error();
    const std::string due(scan.column);
    const auto slices = scan.after ? scan.slices : slices_with_alarms(scan, due);
    if (!slices) return slices.error();
    auto slices_by_shard = group_by_shard(*slices);
    const std::string sql =
        "SELECT slice, key, " + due + ", " + session_.with_slice_condition(std::string(scan.label)) +
        " FROM ringside_state WHERE slice = ANY($1) AND " + due + " >= $2 AND " + due + " < $3 AND " + due +
        " > 0 AND (slice <> $4 OR (" + due + ", key) > ($5, $6)) ORDER BY slice, " + due + ", key LIMIT $7";
    const auto [first, after] = scan.after.value_or(keys::AlarmScan::Position{});
    if (scan.after) {
      slices_by_shard.erase(slices_by_shard.begin(), slices_by_shard.lower_bound(session_.shard_of(first)));
      if (slices_by_shard.contains(session_.shard_of(first)))
        std::erase_if(slices_by_shard.begin()->second, [at = first](auto each) { return each < at; });
    }
    const std::string last = key_text(after.key);
    keys::AlarmPage page;
    for (auto shard_slices = slices_by_shard.begin(); shard_slices != slices_by_shard.end() && !page.last;
         ++shard_slices) {
      const auto results = session_.run([&, at = first, time = after.due](PgConnection& to) {
        to.send_prepared(sql, PgParameters::of(shard_slices->second, millis(scan.from), millis(scan.until),
                                               at, millis(time), last, most - std::ssize(page.alarms)));
      });
      if (!results) return failure();
      for (int i = 0; i < results->front().size(); ++i) add_alarm(page, PgRow(results->front(), i), most);
    }
    return page;
  }

  Answer<Millis> maintain(WallTime now, const ring::Slices& slices) override {
    if (auto connected = connect(); !connected) return std::move(connected).error();
    if (!sweep_.has_more() || sweep_.is_due(now)) {
      std::vector<Shard> shards;
      for (auto& [number, shard] : group_by_shard(slices)) shards.push_back(std::move(shard));
      sweep_.begin(now, shards);
    }
    if (auto swept = sweep_.step(now); !swept) return std::move(swept).error();
    return sweep_.has_more() ? sweep_pause : Millis(sweep_interval);
  }

 private:
  [[nodiscard]] PgConnection& connection() { return session_.connection(); }
  [[nodiscard]] const Failure& failure() { return connection().failure(); }

  // Groups slices by shard. Citus can lock rows, or run a subquery in a DELETE, only within a single shard.
  [[nodiscard]] std::map<int, Numbers> group_by_shard(const ring::Slices& slices) const {
    std::map<int, Numbers> slices_by_shard;
    for (std::int64_t slice = 0; std::cmp_less(slice, slices.size()); ++slice)
      if (slices[static_cast<std::size_t>(slice)]) slices_by_shard[session_.shard_of(slice)].push_back(slice);
    return slices_by_shard;
  }

  // --- reads

  // Runs a read that requests are waiting for. If it times out it may be cancelled, so the next read needn't
  // wait for the server to finish it.
  std::optional<std::vector<PgRows>> run_read(const std::function<void(PgConnection&)>& send) {
    auto results = session_.run(send);
    if (!results) connection().allow_cancel();
    return results;
  }

  Answer<void> run_query(const std::string& sql, const PgParameters& parameters, const OnRow& on_row = {}) {
    if (auto connected = connect(); !connected) return connected;
    const auto results = session_.run([&](PgConnection& to) { to.send_prepared(sql, parameters); });
    if (!results) return failure();
    for (int i = 0; i < results->front().size(); ++i) on_row(PgRow(results->front(), i));
    return {};
  }

  // Searching every slice reads thousands of pages, so we first use the index by time to find the slices that
  // have alarms.
  Answer<ring::Slices> slices_with_alarms(const keys::AlarmScan& scan, const std::string& due) {
    const std::string sql = "SELECT slice FROM ringside_state WHERE " + session_.slice_condition() + due +
                            " >= $2 AND " + due + " < $3 AND " + due + " > 0 ORDER BY " + due + " LIMIT " +
                            std::to_string(few_alarms);
    ring::Slices found;
    int count = 0;
    for (auto& [shard, slices] :
         session_.shards() == nullptr ? std::map<int, Numbers>{{0, {}}} : group_by_shard(scan.slices)) {
      auto done = run_query(sql, PgParameters::of(slices, millis(scan.from), millis(scan.until)),
                            [&](const ResultRow& row) {
                              found.set(static_cast<std::size_t>(row.number(0)) % ring::slice_count);
                              ++count;
                            });
      if (!done) return std::move(done).error();
      if (count >= few_alarms) return scan.slices;
    }
    return found & scan.slices;
  }

  Answer<void> select(const std::string& sql, std::initializer_list<Parameter> values,
                      const OnRow& on_row) override {
    return run_query(sql, parameters_of(values), on_row);
  }
  Answer<void> modify(std::span<const SqlCall> calls) override {
    if (auto connected = connect(); !connected) return connected;
    const auto results = session_.run([&](PgConnection& to) {
      for (const SqlCall& each : calls) to.send_prepared(each.sql, parameters_of(each.parameters));
    });
    return results || connection().is_retryable_conflict() ? Answer<void>() : failure();
  }
  [[nodiscard]] std::string skip_locked_sql() const override { return " FOR UPDATE SKIP LOCKED"; }

  Answer<void> modify_member_row(const std::string& sql, std::initializer_list<Parameter> values,
                                 const OnRow& on_row) override {
    return session_.run_single_statement(sql, parameters_of(values), on_row);
  }

  Answer<void> select_of_keys(const std::string& sql, std::span<const std::string_view> keys,
                              const OnRow& on_row) override {
    const KeyArrays wanted(keys);
    return run_query(session_.with_slice_condition(sql) + session_.slice_condition() + "key = ANY($2)",
                     PgParameters::of(wanted.slices, wanted.texts), on_row);
  }

  // Yields the id, bytes and expiry time of each of these stored responses.
  Answer<void> select_answers(std::span<const keys::WantedResponse> wanted, const OnRow& on_row) override {
    if (auto connected = connect(); !connected) return connected;
    const auto results = run_read([&](PgConnection& to) {
      for (const auto& each : wanted)
        to.send_prepared(
            "SELECT id, answer, expires FROM ringside_answers WHERE key = $1 AND slice = $2 AND id = $3",
            PgParameters::of(key_text(each.key), ring::slice_of(each.key), to_string(each.id)));
    });
    if (!results) return failure();
    for (const PgRows& rows : *results)
      for (int i = 0; i < rows.size(); ++i) on_row(PgRow(rows, i));
    return {};
  }

  Answer<void> select_of_ids(const std::string& sql, std::span<const keys::RepeatId> ids,
                             const OnRow& on_row) override {
    return run_query(session_.with_slice_condition(sql) + session_.slice_condition() + "id = ANY($2)",
                     id_parameters(ids), on_row);
  }

  // Runs the query on each shard that holds any of these slices.
  Answer<void> select_in(const ring::Slices& slices, const ShardSql& sql, std::optional<WallTime> time,
                         const OnRow& on_row) override {
    const std::string text = sql.text.value_or("");
    for (const auto& [number, shard] : group_by_shard(slices))
      if (auto done = run_in_shard(shard, sql,
                                   PgParameters::of(shard, millis(time.value_or(WallTime())), text), on_row);
          !done)
        return done;
    return {};
  }
  // Reads one page of a sweep.
  Answer<void> select_page(const Shard& shard, const ShardSql& sql, WallTime from, WallTime before,
                           const OnRow& on_row) override {
    return run_in_shard(shard, {sql.head, sql.rest + skip_locked_sql()},
                        PgParameters::of(shard, millis(from), millis(before)), on_row);
  }
  Answer<void> modify_named_rows(const Shard& shard, const ShardSql& sql, WallTime before,
                                 const RowIdentifiers& rows) override {
    std::vector<std::string> keys, ids, places;
    for (const RowIdentifier& row : rows) {
      keys.push_back(row.key);
      ids.push_back(row.id);
      places.push_back(row.place);
    }
    // Prefer ctid to (key, id) pairs, for which PostgreSQL would scan the whole table if its statistics are
    // stale.
    const char* const row_condition = places.front().empty() ? "key = ANY($3)"
                                      : connection().is_postgres()
                                          ? "ctid = ANY(CAST($5 AS tid[])) AND id || '' = ANY($4)"
                                          : "(key, id) IN (SELECT unnest($3), unnest($4))";
    return run_in_shard(shard, {sql.head, sql.rest + row_condition},
                        PgParameters::of(shard, millis(before), keys, ids, places), {});
  }
  [[nodiscard]] std::string shard_condition_sql() const override { return session_.slice_condition(); }
  [[nodiscard]] std::string row_location_sql() override {
    return connection().is_postgres() ? "CAST(ctid AS text)" : "id";
  }

  // Runs a statement on one shard. A conflict with another transaction isn't an error, and the rows are left
  // for the next sweep. The statement isn't prepared, because a plan made for a small table would still be
  // used after the table has grown.
  Answer<void> run_in_shard(const Shard& shard, const ShardSql& sql, const PgParameters& parameters,
                            const OnRow& on_row) {
    if (auto connected = connect(); !connected) return connected;
    const auto results = session_.run([&](PgConnection& to) {
      to.send(session_.with_slice_condition(sql.head) + " WHERE " + session_.slice_condition() + sql.rest,
              parameters);
    });
    if (!results) return connection().is_retryable_conflict() ? Answer<void>() : failure_with_obstacle(shard);
    for (int i = 0; i < results->front().size(); ++i) on_row(PgRow(results->front(), i));
    return {};
  }

  void send_row_query(const KeyArrays& wanted) {
    connection().send_prepared("SELECT " + schema_.state.column_names + " FROM ringside_state WHERE " +
                                   session_.slice_condition() + "key = ANY($2)",
                               PgParameters::of(wanted.slices, wanted.texts));
  }
  // The session learned its generation before the read, so no row is labelled with a generation newer than
  // its data.
  std::vector<FoundRow> rows_in(const PgRows& rows, const KeyArrays& wanted) const {
    std::unordered_map<std::string_view, int> places;
    for (int i = 0; i < rows.size(); ++i) places.emplace(rows.text(i, 0), i);
    std::vector<FoundRow> found;
    for (const auto& text : wanted.texts) {
      const auto place = places.find(text);
      found.push_back(place == places.end() ? FoundRow{} : row_of(schema_, PgRow(rows, place->second)));
      found.back().row.generation = session_.identity().generation;
    }
    return found;
  }

  void send_response_id_query(const KeyArrays& wanted, std::size_t most) {
    connection().send_prepared(
        "SELECT key, id, expires, octet_length(answer)::bigint FROM ringside_answers WHERE " +
            session_.slice_condition() + "key = ANY($2) ORDER BY key LIMIT $3",
        PgParameters::of(wanted.slices, wanted.texts, static_cast<std::int64_t>(most)));
  }
  // Adds an entry to `lists` for each key whose ids are either complete in the result of
  // send_response_id_query() or known to be too many. At least one key always qualifies.
  static void collect_response_ids(const PgRows& rows, const KeyArrays& wanted, std::size_t most,
                                   std::unordered_map<std::string, keys::ResponseList>& lists) {
    for (int i = 0; i < rows.size(); ++i) {
      keys::ResponseList& list = lists.try_emplace(std::string(rows.text(i, 0)), std::in_place).first->second;
      add_response_id(list, PgRow(rows, i), 1, limits::response_ids_read);
    }
    if (std::cmp_less(rows.size(), most))
      for (const std::string& text : wanted.texts) lists.try_emplace(text, std::in_place);
    else if (const std::string last(rows.text(rows.size() - 1, 0)); lists[last])
      lists.erase(last);
  }

  // --- writes

  // Called once before each batch of writes.
  Answer<void> before_write() override { return connect(); }

  Answer<std::vector<Written>> read_unwritten_rows(std::span<const std::string_view> keys) override {
    if (auto learned = session_.refresh_generation(); !learned) return std::move(learned).error();
    const KeyArrays wanted(keys);
    const auto results = session_.run([&](PgConnection&) { send_row_query(wanted); });
    if (!results) return failure();
    const PgRows& rows = results->front();
    std::set<std::string_view> inserted;  // keys whose rows were missing and had to be inserted
    for (int i = 0; i < rows.size(); ++i)
      if (rows.number(i, state_column::was) != 0) inserted.insert(rows.text(i, 0));
    std::vector<Written> found;
    auto complete_rows = load_parts(keys, rows_in(rows, wanted));
    if (!complete_rows) return std::move(complete_rows).error();
    for (Row& row : *complete_rows)
      found.push_back({.now = std::move(row), .was_missing = inserted.contains(wanted.texts[found.size()])});
    return found;
  }

  // Returns the last failure, with an obstacle set if a row caused it. The SQLSTATE doesn't distinguish a
  // rejected or locked row from a missing table or privilege, a locked table, or a shard that is being moved.
  // So we probe with a write of zero rows, which may wait for locks. If the probe succeeds, a row was the
  // cause.
  Failure failure_with_obstacle(const Numbers& slices) {
    Failure first = failure();
    const std::string message = connection().message();
    const bool is_locked = connection().hit_lock_timeout();
    if (!connection().may_be_row_error()) return first;
    const std::string probe = session_.shards() == nullptr
                                  ? "INSERT INTO ringside_state SELECT * FROM ringside_state WHERE false" +
                                        session_.on_conflict_sql("key") + "was = 0"
                                  : "UPDATE ringside_state SET was = 0 WHERE slice = ANY($1) AND key = ''";
    if (!session_.run([&](PgConnection& to) { to.send(probe, PgParameters::of(slices)); })) return failure();
    if (is_locked)
      return {
          "PostgreSQL: another transaction has locked the row or its table; end that transaction (see "
          "pg_locks)",
          false, Obstacle::locked};
    return {"PostgreSQL: " + message + "; " + std::string(rejection_remedy), false, Obstacle::rejected};
  }

  static KeyArrays keys_of(std::span<const keys::Write> writes) {
    std::vector<std::string_view> keys;
    keys.reserve(writes.size());
    for (const auto& each : writes) keys.push_back(each.key);
    return KeyArrays(keys);
  }

  // Returns the keys whose rows another transaction has locked; nullopt: the query has failed.
  std::optional<std::set<std::string>> find_locked_keys(const KeyArrays& keys) {
    std::map<int, Numbers> slices_by_shard;
    for (const auto slice : keys.slices) slices_by_shard[session_.shard_of(slice)].push_back(slice);
    const std::string rows =
        "SELECT key FROM ringside_state WHERE " + session_.slice_condition() + "key = ANY($2)";
    const auto results = session_.run([&](PgConnection& to) {
      for (const auto& [shard, shard_slices] : slices_by_shard)
        to.send(rows + " AND key NOT IN (" + rows + " FOR NO KEY UPDATE SKIP LOCKED)",
                PgParameters::of(shard_slices, keys.texts));
    });
    if (!results) return std::nullopt;
    std::set<std::string> locked;
    for (const PgRows& found : *results)
      for (int i = 0; i < found.size(); ++i) locked.emplace(found.text(i, 0));
    return locked;
  }

  // Writes the batch. After a lock timeout, finds the locked rows with one query and writes the rest. An
  // operator's UPDATE can lock thousands of rows, and bisection (SqlStore::write) would wait for each. The
  // query misses locked responses and rows that another transaction is inserting; bisection finds those.
  Answer<std::vector<Written>> write_in_one_transaction(std::span<const keys::Write> writes,
                                                        WallTime now) override {
    auto all = write_with_retries(writes, now);
    if (all || all.error().obstacle != Obstacle::locked || writes.size() == 1) return all;
    const KeyArrays keys = keys_of(writes);
    const auto locked = find_locked_keys(keys);
    if (!locked && !connection().is_open()) return failure();
    if (!locked || locked->empty()) return all;
    std::vector<keys::Write> others;
    for (std::size_t i = 0; i < writes.size(); ++i)
      if (!locked->contains(keys.texts[i])) others.push_back(writes[i]);
    auto written = write_with_retries(others, now);
    if (!written) return written;
    std::vector<Written> results;
    auto next = written->begin();
    for (const auto& key : keys.texts)
      results.push_back(locked->contains(key) ? unwritten_result(all.error()) : std::move(*next++));
    return results;
  }

  Answer<std::vector<Written>> write_with_retries(std::span<const keys::Write> writes, WallTime now) {
    const KeyArrays keys = keys_of(writes);
    std::vector<Written> results;
    for (int tries = 1; !writes.empty() && !write_in_postgres(session_, writes, keys, now, results);
         ++tries) {
      if (session_.shards() != nullptr && is_marker_mismatch(connection()))
        return std::vector<Written>(writes.size());
      if (!connection().is_retryable_conflict() || tries == most_tries)
        return failure_with_obstacle(keys.slices);
    }
    return results;
  }

  PgSession session_;
  Sweep sweep_{*this, sweep_page_rows};
};

}  // namespace

Connector postgres_connector(const Options& options) {
  auto settings = parse_url(options.where, options.prepares != Options::Prepares::nothing);
  if (!settings)
    return [failure = settings.error()](keys::ServerId) { return Answer<std::unique_ptr<Store>>(failure); };
  return [database = std::make_shared<PgDatabase>(options, std::move(*settings))](
             keys::ServerId server) -> Answer<std::unique_ptr<Store>> {
    std::unique_ptr<Store> store = std::make_unique<Postgres>(database, server);
    // For a Citus worker, return the Store without connecting. It must survive failed connects, because it
    // tracks abandoned statements and the detour through the coordinator.
    if (auto opened = server == 0 ? store->connect() : Answer<void>(); !opened)
      return std::move(opened).error();
    return store;
  };
}

}  // namespace ringside::store

// Implements the Tables interface (tables.hpp) for PostgreSQL. It never reconnects, because the transaction
// would be lost.
#include <algorithm>
#include <thread>

#include "daemon/base/limits.hpp"
#include "daemon/store/postgres_functions.hpp"
#include "daemon/store/postgres_rows.hpp"
#include "daemon/store/postgres_session.hpp"
#include "daemon/store/tables.hpp"

namespace ringside::store {
namespace {

constexpr auto longest_statement = std::chrono::hours(24);  // TCP keepalives detect a dead server
// How long to watch for signs that the store is in use. Within this time a running member requests
// in_use_lock (the advisory lock that members share while they use the store), and the server notices that a
// stopped member is gone.
constexpr auto in_use_watch_time = 2 * limits::store_check + Millis(500);
// We have to poll, because PostgreSQL doesn't tell a lock's holder that another session is waiting for it.
constexpr Millis in_use_poll_interval{50};

class PgTables final : public Tables {
 public:
  PgTables(std::shared_ptr<PgEndpoint> endpoint, const Schema& schema, Use use)
      : connection_(std::move(endpoint), PgConnection::Client::copy), schema_(schema), use_(use) {}

  // Querying a missing table would abort the transaction, so the contents are first read outside of it.
  Answer<void> begin() {
    if (!connection_.connect()) return connection_.failure();
    where = connection_.database();
    auto contents = read_contents(connection_, {.schema = schema_, .will_be_replaced = use_ == Use::replace});
    if (!contents) return std::move(contents).error();
    has = *contents;
    const auto distributed = contents->has_citus ? is_distributed(connection_) : Answer<bool>(false);
    if (!distributed) return distributed.error();
    is_distributed_ = *distributed;
    if (auto checked = contents->has_citus ? check_workers(contents->missing) : Answer<void>(); !checked)
      return checked;
    connection_.set_timeout(longest_statement);
    if (auto begun = begin_transaction(in_use_watch_time); !begun) return begun;

    if (has.identity)
      contents = read_contents(connection_, {.schema = schema_, .will_be_replaced = use_ == Use::replace});
    if (!contents) return std::move(contents).error();
    has = *contents;
    missing = std::move(contents->missing);
    return run("SELECT CAST(extract(epoch FROM clock_timestamp()) * 1000 AS bigint)",
               [this](const ResultRow& row) {
                 now = row.time(0);
                 return Answer<void>();
               });
  }

  Answer<void> run(const std::string& sql, const RowHandler& on_row = {}) override {
    Answer<void> outcome;
    const bool is_done = connection_.scan(sql, [&](const PgRows& rows) {
      for (int i = 0; outcome && i < rows.size(); ++i) outcome = on_row(PgRow(rows, i));
      return outcome.has_value();
    });
    return is_done || !outcome ? outcome : connection_.failure();
  }

  Answer<void> insert(const std::string& into, std::span<const Parameter> cells, std::size_t width) override {
    PgParameters parameters(width);
    std::string sql = "INSERT INTO " + into + " SELECT * FROM unnest(";
    for (std::size_t column = 0; column < width; ++column) {
      parameters.add_column(cells.subspan(column), width);
      sql += (column == 0 ? "$" : ", $") + std::to_string(column + 1);
    }
    return connection_.ask(sql + ")", parameters) ? Answer<void>() : connection_.failure();
  }

  Answer<void> announce(keys::Generation generation) override {
    if (!has.identity || has.identity->format != distributed_format) return {};
    return change_marker_constraint(connection_, has.identity->id, generation);
  }

  Answer<void> advance_sequences() override { return store::advance_sequences(connection_, schema_); }

  Answer<void> commit_and_continue() override {
    const auto done = commit();
    return done ? begin_transaction({}) : done;
  }
  Answer<void> commit() override { return run("COMMIT"); }

 private:
  // Fails if we would have to create a table while the others are distributed, because the new table would
  // exist only on the coordinator.
  Answer<void> check_workers(const std::vector<std::string>& statements) {
    const auto creates_table = [](const std::string& sql) { return sql.starts_with("CREATE TABLE "); };
    if (use_ == Use::read || std::ranges::none_of(statements, creates_table)) return {};
    const PgRows others =
        connection_.ask(R"(SELECT FROM pg_dist_partition JOIN pg_class ON pg_class.oid = logicalrelid
                                             WHERE relname LIKE 'ringside\_%' AND pg_table_is_visible(pg_class.oid))");
    if (!others) return connection_.failure();
    if (others.size() == 0) return {};
    return Failure{where +
                   " lacks some of its tables, and the others are at the workers of Citus; drop all tables "
                   "of ringside, and restore a backup"};
  }

  // Citus has no snapshot that spans its workers, so reading from it requires locking out all writers.
  Answer<void> begin_transaction(Millis watch) {
    const bool is_snapshot = use_ == Use::read && !is_distributed_;
    connection_.send(is_snapshot ? "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY"
                                 : "BEGIN ISOLATION LEVEL READ COMMITTED");
    // With row_security off, a policy causes an error instead of silently hiding rows. The idle timeout
    // releases our locks if this host vanishes.
    if (!connection_.is_cockroach())
      for (const std::string& setting :
           {std::string("statement_timeout = 0"), std::string("row_security = off"),
            std::string("lock_timeout = '") + longest_lock_wait + "'",
            std::string("idle_in_transaction_session_timeout = ") + (is_snapshot ? "0" : "'10min'")})
        connection_.send("SET LOCAL " + setting);
    if (is_distributed_)
      connection_.send(
          "SET LOCAL citus.multi_shard_modify_mode = 'sequential'");  // for change_marker_constraint()
    if (!connection_.results()) return connection_.failure();
    if (use_ != Use::change && !is_snapshot)
      if (auto outcome = lock_members_out(watch); !outcome) return outcome;

    // Lock ringside_state first, because members write to it first.
    for (const TableSchema* each : schema_.tables)
      if (const std::string table(each->name); has.objects.contains(table) && !connection_.is_cockroach() &&
                                               (is_snapshot || !each->is_written_by_apps))
        if (auto locked =
                run("LOCK TABLE " + table + (is_snapshot ? " IN ACCESS SHARE MODE" : " IN EXCLUSIVE MODE"));
            !locked)
          return locked;
    return {};
  }

  // Takes in_use_lock exclusively. Fails if a member holds the lock or requests it within `watch`. A member
  // behind a connection pool never keeps the lock, and only shows up by requesting it. So we watch whenever
  // the database has another connection, or this connection is pooled itself.
  Answer<void> lock_members_out(Millis watch) {
    if (!connection_.is_postgres()) return {};
    if (!connection_.ask(std::string("SELECT pg_advisory_xact_lock(") + in_use_lock + ")"))
      return connection_.hit_lock_timeout() ? in_use_failure() : connection_.failure();
    const PgRows others = connection_.ask(
        "SELECT FROM pg_stat_activity WHERE datname = current_database() AND usesysid IS NOT NULL AND pid <> "
        "pg_backend_pid()");
    if (!others) return connection_.failure();
    const bool is_alone = others.size() == 0 && !connection_.is_pooled();
    for (const Instant end = Clock::now() + watch; !is_alone && Clock::now() < end;) {
      std::this_thread::sleep_for(in_use_poll_interval);
      const PgRows waiting = connection_.ask(
          "SELECT FROM pg_locks WHERE locktype = 'advisory' AND NOT granted AND pg_backend_pid() = "
          "ANY(pg_blocking_pids(pid))");
      if (!waiting) return connection_.failure();
      if (waiting.size() > 0) return in_use_failure();
    }
    return {};
  }

  [[nodiscard]] Failure in_use_failure() const {
    if (use_ == Use::replace)
      return {where +
              " is in use; stop all its members, and any other copy (see the advisory locks in pg_locks)"};
    return {
        where +
        " is in use, and Citus has no snapshot across its workers; stop all members, or back up each node "
        "with PostgreSQL's tools and call citus_create_restore_point()"};
  }

  PgConnection connection_;
  const Schema& schema_;
  const Use use_;
  bool is_distributed_ = false;
};

}  // namespace

Answer<std::unique_ptr<Tables>> postgres_tables(const Options& options, Tables::Use use) {
  auto settings = parse_url(options.where, use != Tables::Use::read);
  if (!settings) return std::move(settings).error();
  auto tables = std::make_unique<PgTables>(
      std::make_shared<PgEndpoint>(std::move(*settings), options.password), *options.schema, use);
  if (auto begun = tables->begin(); !begun) return std::move(begun).error();
  return std::unique_ptr<Tables>(std::move(tables));
}

}  // namespace ringside::store

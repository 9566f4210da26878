// Connects to a PostgreSQL server, creates and checks the store's tables, and begins transactions. If a Citus
// worker can't be reached directly, its statements take a detour through the coordinator. A server's
// incarnation is a text that changes whenever the server may have lost writes. A copy is a backup or restore.
// A slice is a fixed range of key hashes, and a Citus shard holds the rows of several slices.
#include "daemon/store/postgres_session.hpp"

#include <algorithm>
#include <thread>

#include "daemon/base/joined.hpp"
#include "daemon/store/postgres_functions.hpp"
#include "daemon/store/postgres_rows.hpp"

namespace ringside::store {
namespace {

constexpr int most_creation_attempts = 20;  // attempts to create the tables while racing with other members
// Backoff after a schema change has timed out on a lock. Waiting for the lock blocks the running members, so
// we don't retry at once.
constexpr auto schema_change_pause = std::chrono::seconds(1);
constexpr int most_schema_change_pauses = 3;
// How often to retry a direct connection to a worker. This is rare because an attempt blocks for 2 s if a
// firewall drops the packets.
constexpr auto direct_retry_pause = std::chrono::minutes(1);

// Whether the last statement failed because another session created the same thing at the same time. Even
// with IF NOT EXISTS, PostgreSQL then reports a duplicate key, table or type.
bool lost_creation_race(const PgConnection& connection) {
  const auto state = connection.sqlstate();
  return connection.is_retryable_conflict() || state == "23505" || state == "42P07" || state == "42710";
}

// Runs a statement with a server-side lock timeout. A client-side timeout isn't enough here: if opening the
// store fails, the connection object is destroyed, so await_abandoned_statement() can't stop blocked
// statements from piling up on the server.
PgRows ask_with_lock_timeout(PgConnection& connection, const std::string& sql,
                             const PgParameters& parameters = PgParameters(0),
                             const std::string& lock_wait = longest_lock_wait) {
  if (!connection.is_cockroach())
    connection.send("SELECT set_config('lock_timeout', '" + lock_wait + "', true)");
  return connection.ask(sql, parameters);
}

// Runs each statement in its own transaction, because YugabyteDB cannot create tables in a larger one, and so
// that reads can continue while an index is built. The row of ringside_store is inserted last, so its
// presence implies that the tables exist.
// Returns false on error.
bool create_missing_objects(PgConnection& connection, const PgContents& has, const std::string& app) {
  for (const std::string& sql : has.missing)
    if (!ask_with_lock_timeout(connection, sql, PgParameters(0),
                               has.identity ? schema_change_lock_wait : longest_lock_wait))
      return false;
  if (has.identity)
    return !needs_owner_app(has, app) ||
           ask_with_lock_timeout(connection, "UPDATE ringside_store SET app = $1 WHERE app = ''",
                                 PgParameters::of(app));
  return bool(ask_with_lock_timeout(connection,
                                    R"(INSERT INTO ringside_store (id, format, app) SELECT $1, $2, $3
                        WHERE NOT EXISTS (SELECT 1 FROM ringside_store) ON CONFLICT (format) DO NOTHING)",
                                    PgParameters::of(new_id(), plain_format, app)));
}

// Reads id, format, app and generation, starting at the column `first`. Other formats may lack the
// generation.
Identity identity_in(const PgRows& rows, int first) {
  return {std::string(rows.text(0, first)), rows.number(0, first + 1), std::string(rows.text(0, first + 2)),
          first + 3 < rows.width() ? rows.number(0, first + 3) : 0};
}

// Row-level security hides rows without an error, so a member would mistake existing keys for new ones. Fails
// if no policy allows one of SELECT, INSERT, UPDATE and DELETE. Otherwise returns the tables whose policies
// have conditions.
Answer<std::vector<std::string>> check_row_security(PgConnection& connection, const Schema& schema) {
  std::vector<std::string> denied, filtered;
  if (connection.is_cockroach()) return filtered;
  const PgRows tables = connection.ask(
      R"(SELECT relname, CAST(min(allows) AS bigint) FROM (
           SELECT relname, CASE WHEN bool_or(polpermissive) IS NOT TRUE THEN 0
                                WHEN bool_or(polpermissive AND is_open) AND bool_and(polpermissive OR is_open) THEN 2
                                ELSE 1 END AS allows
           FROM pg_class CROSS JOIN unnest(ARRAY['r', 'a', 'w', 'd']) AS command LEFT JOIN (
             SELECT polrelid, polcmd, polpermissive,
               coalesce(pg_get_expr(polqual, polrelid), CASE WHEN polcmd = 'a' THEN 'true' END, '') = 'true'
                 AND coalesce(pg_get_expr(polwithcheck, polrelid), 'true') = 'true' AS is_open
             FROM pg_policy WHERE EXISTS (SELECT FROM unnest(polroles) AS grantee
                                          WHERE CASE WHEN grantee = 0 THEN true ELSE pg_has_role(grantee, 'USAGE') END)
           ) AS policies ON polrelid = pg_class.oid AND CAST(polcmd AS text) IN ('*', command)
           WHERE relrowsecurity AND relname ~ $1 AND pg_table_is_visible(pg_class.oid) AND row_security_active(pg_class.oid)
           GROUP BY relname, command) AS commands
         GROUP BY relname HAVING min(allows) < 2 ORDER BY relname)",
      PgParameters::of(schema.table_pattern()));
  if (!tables) return connection.failure();
  for (int i = 0; i < tables.size(); ++i)
    (tables.number(i, 1) == 0 ? denied : filtered).emplace_back(tables.text(i, 0));
  if (denied.empty()) return filtered;
  return Failure{"row-level security denies this user the rows of " + row_security_advice(denied), true};
}

}  // namespace

std::string row_security_advice(const std::vector<std::string>& tables) {
  return joined(tables, ", ") +
         "; give the user BYPASSRLS, or give it a policy with USING (true) on each table, or disable "
         "row-level "
         "security on them";
}

Answer<PgContents> read_contents(PgConnection& connection, const Expected& expected) {
  PgContents has;
  const PgRows identity_rows = ask_with_lock_timeout(connection, "SELECT * FROM ringside_store");
  if (!identity_rows && connection.sqlstate() != "42P01") return connection.failure();
  if (identity_rows && identity_rows.size() > 0) has.identity = identity_in(identity_rows, 0);

  const PgRows relations = connection.ask(
      R"(SELECT relname, nspname, current_schema(), NULLIF(indisvalid, true)
         FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
           LEFT JOIN pg_index ON indexrelid = pg_class.oid
         WHERE (relname LIKE 'ringside\_%' OR relname = 'pg_dist_local_group') AND pg_table_is_visible(pg_class.oid))");
  if (!relations) return connection.failure();
  for (int i = 0; i < relations.size(); ++i) {
    const std::string name(relations.text(i, 0)), schema(relations.text(i, 1)), first(relations.text(i, 2));
    if ((name == "ringside_store" || name == "ringside_state") && schema != first)
      return Failure{connection.database() + " has the tables of ringside in the schema '" + schema +
                         "', but the search_path begins with '" + first +
                         "', so they may be another app's; set it to '" + schema +
                         "' alone to use them, or to '" + first + "' alone for a store of its own",
                     true};
    has.objects.insert(name);
    if (!relations.is_null(i, 3)) has.invalid_indexes.push_back(name);
  }
  auto filtered = check_row_security(connection, expected.schema);
  if (!filtered) return std::move(filtered).error();
  has.filtered_tables = std::move(*filtered);
  has.has_citus = has.objects.contains("pg_dist_local_group");
  if (has.has_citus && !has.identity) {
    const PgRows worker = connection.ask("SELECT 1 FROM pg_dist_local_group WHERE groupid <> 0");
    if (!worker) return connection.failure();
    if (worker.size() > 0)
      return Failure{connection.database() + " is a worker of Citus; point state.store at the coordinator",
                     true};
  }

  const Dialect dialect = connection.is_cockroach() ? Dialect::cockroach : Dialect::postgres;
  auto missing = missing_objects(has, dialect, connection.database(), expected);
  if (!missing) return std::move(missing).error();
  has.missing = std::move(*missing);
  return has;
}

// --- connecting

Answer<void> PgSession::connect(bool retries_direct) {
  known_ = database_->known();
  if (auto worker = shards() != nullptr ? shards()->workers[server_] : nullptr; worker != worker_) {
    worker_ = std::move(worker);
    direct_ = {PgConnection(worker_ ? worker_->direct : database_->endpoint)};
    detour_.reset();
  }
  return worker_ ? connect_to_worker(retries_direct) : open_link(direct_, &PgSession::prepare_tables);
}

// If the check fails, the connection stays open, so that retries don't load the server with new logins.
Answer<void> PgSession::open_link(Link& link, ServerCheck check) {
  PgConnection& connection = link.connection;
  if (!connection.is_open()) {
    link.is_checked = link.holds_in_use_lock = false;
    if (!connection.connect()) return connection.failure();
  }
  if (link.is_checked) return {};
  if (!connection.await_abandoned_statement()) return connection.failure();
  auto checked = (this->*check)(connection);
  link.is_checked = checked.has_value();
  return checked;
}

// A working detour through the coordinator is kept until a direct login succeeds. Only status() retries the
// direct login, because no request waits for it.
Answer<void> PgSession::connect_to_worker(bool retries_direct) {
  if (detour_ && detour_->connection.has_server_failed()) detour_->is_checked = false;
  const bool was_open = direct_.is_checked && direct_.connection.is_open();
  if (!was_open && !worker_->is_reachable && !retries_direct && (!detour_ || detour_->is_checked))
    return open_detour();

  auto opened = was_open ? Answer<void>() : open_link(direct_, &PgSession::check_worker);
  // A worker that is still busy with an abandoned statement would be no faster through the coordinator.
  const bool is_reachable =
      opened || (direct_.connection.is_open() && direct_.connection.has_abandoned_statement());
  if (retries_direct) retry_direct_at_ = Clock::now() + direct_retry_pause;
  const bool was_reachable = (!was_open || retries_direct) && worker_->is_reachable.exchange(is_reachable);
  // Unless the worker actively refused the login, the other sessions' connections to it are probably dead
  // too, so make them reconnect.
  if (was_reachable && !is_reachable && !opened.error().is_permanent && !opened.error().lacks_connections)
    worker_->direct->next_generation();
  if (is_reachable) {
    detour_.reset();
    return opened;
  }
  detour_cause_ = opened.error().text;
  return open_detour() ? Answer<void>() : opened;
}

Answer<void> PgSession::open_detour() {
  if (!detour_) detour_.emplace(Link{PgConnection(worker_->detour)});
  return open_link(*detour_, &PgSession::check_detour);
}

Answer<void> PgSession::check_worker(PgConnection& connection) {
  const auto generation = read_marker_constraint(connection, identity().id);
  return generation ? Answer<void>() : generation.error();
}

// Reads from the worker through the coordinator, so that a dead worker doesn't look healthy just because the
// coordinator is.
Answer<void> PgSession::check_detour(PgConnection& connection) {
  ++detour_checks_;
  if (auto has = read_contents(connection, {schema(), database_->options.app, identity().id}); !has)
    return std::move(has).error();
  return probe_through_coordinator(connection, *shards(), server_);
}

Answer<void> PgSession::prepare_tables(PgConnection& connection) {
  const std::string& app = database_->options.app;
  const Options::Prepares prepares = database_->options.prepares;
  std::unique_lock schema_change_lock(database_->schema_change_lock, std::defer_lock);
  int pauses = 0;
  // Returns whether the last failure is worth a retry, and backs off first after a lock timeout.
  const auto prepare_retry = [&] {
    if (!connection.hit_lock_timeout()) return lost_creation_race(connection);
    if (!schema_change_lock) schema_change_lock.lock();
    std::this_thread::sleep_for(schema_change_pause);
    return ++pauses < most_schema_change_pauses;
  };
  for (int tries = 0; tries < most_creation_attempts; ++tries) {
    auto has = read_contents(connection, {schema(), app, identity().id});
    if (!has) return std::move(has).error();
    if (prepares == Options::Prepares::nothing && !has->identity)
      return no_tables_failure(connection.database());
    // Only a starting member creates missing indexes. A running member can work without one, building it
    // would block all writes, and an operator may be rebuilding it already.
    const bool lacks_objects = identity().id.empty() && !has->missing.empty();
    if (prepares != Options::Prepares::nothing &&
        (!has->identity || lacks_objects || needs_owner_app(*has, app))) {
      if (!create_missing_objects(connection, *has, app) && !prepare_retry()) return connection.failure();
      continue;
    }
    // Only a starting member distributes the tables, because doing so blocks all other members until it is
    // done.
    if (prepares == Options::Prepares::distribution && has->has_citus && identity().id.empty())
      if (auto done = distribute(connection, schema(), has->identity->id); !done || *done) {
        if (!done && !prepare_retry()) return std::move(done).error();
        continue;
      }
    if (prepares != Options::Prepares::nothing && identity().id.empty()) {
      std::string warning;
      if (auto done = install_functions(connection, schema(), has->identity->id, warning); !done) return done;
      database_->set_function_warning(std::move(warning));
    }
    return remember(std::move(*has->identity), has->has_citus);
  }
  return Failure{"the tables in " + connection.database() + " keep changing while ringside creates them"};
}

Answer<void> PgSession::remember(Identity identity, bool has_citus) {
  // Tables that Citus manages in another way, as in a distributed schema, are used through the coordinator.
  auto shards = has_citus && identity.format == distributed_format
                    ? read_shards(direct_.connection, database_->known().shards)
                    : CitusShardsPtr();
  if (!shards) return std::move(shards).error();
  const auto distributed =
      has_citus && !*shards ? store::is_distributed(direct_.connection) : Answer<bool>(*shards != nullptr);
  if (!distributed) return distributed.error();
  known_ = {std::move(identity), std::move(*shards), *distributed};
  database_->remember(known_);
  return {};
}

Answer<void> PgSession::refresh_generation() {
  Answer<keys::Generation> generation = identity().generation;
  if (shards() != nullptr)
    generation = read_marker_constraint(connection(), identity().id);
  else if (const auto results =
               run([](PgConnection& to) { to.send_prepared("SELECT generation FROM ringside_store"); });
           !results)
    generation = connection().failure();
  else if (results->front().size() > 0)
    generation = results->front().number(0, 0);
  if (!generation) return generation.error();
  if (*generation == unfinished) return unfinished_copy_failure(connection().database());
  database_->remember(known_.identity.generation = *generation);
  return {};
}

// A pool can switch to another server without closing the connection, so every call verifies the store's
// identity.
//
// The incarnation combines three signs of lost writes: a failover changes the server's start time, crash
// recovery resets the statistics, and a restore gives the table a new file node.
Answer<Status> PgSession::status() {
  if (auto connected =
          connect(Clock::now() >= retry_direct_at_ || (worker_ && !worker_->is_reachable && !detour_));
      !connected)
    return std::move(connected).error();
  std::string sql = "SELECT CAST(extract(epoch FROM clock_timestamp()) * 1000000 AS bigint), ";
  sql += connection().is_cockroach()
             ? "''"
             : "concat(pg_postmaster_start_time(), pg_stat_get_bgwriter_stat_reset_time(), "
               "pg_relation_filenode('ringside_state'))";
  if (!worker_) sql += ", to_regclass('pg_dist_local_group'), id, format, app, generation";
  sql += connection().is_cockroach() ? ", NULL" : ", NULLIF(pg_is_in_recovery(), false)";
  if (!worker_) sql += " FROM ringside_store";
  const bool only_reads = database_->options.prepares == Options::Prepares::nothing;
  // Take in_use_lock to show that the store is in use. A pool would pass a session-level lock on to other
  // clients, so there we take it only for this transaction. A copy then detects this member by seeing it wait
  // for the lock.
  const bool takes_in_use_lock =
      !worker_ && !direct_.holds_in_use_lock && connection().is_postgres() && !only_reads;
  const std::string lock = std::string(connection().is_pooled() ? "SELECT pg_advisory_xact_lock_shared("
                                                                : "SELECT pg_advisory_lock_shared(") +
                           in_use_lock + ")";

  Status status{.asked = Clock::now()};
  // Every member does this once a second, so bypass run() and the extra statement that it sends.
  if (takes_in_use_lock) connection().send_prepared(lock);
  connection().send_prepared(sql);
  const auto results = connection().results();
  status.answered = Clock::now();
  const bool lacks_objects = connection().sqlstate() == "42P01" || connection().sqlstate() == "42703";
  if (!results && (!lacks_objects || !connection().is_open())) return connection().failure();
  const PgRows* const row =
      results && (*results)[takes_in_use_lock].size() > 0 ? &(*results)[takes_in_use_lock] : nullptr;
  if (results && takes_in_use_lock) direct_.holds_in_use_lock = !connection().is_pooled();
  if (row != nullptr && !only_reads && !row->is_null(0, row->width() - 1)) {
    connection().refuse_standby();
    return connection().failure();
  }
  if (row == nullptr || (!worker_ && (row->text(0, 3) != identity().id || row->number(0, 6) == unfinished))) {
    connection().endpoint().next_generation();  // makes all sessions check the tables again
    auto connected = connect();
    return connected ? Failure{"the tables of the store were missing for a moment"}
                     : std::move(connected).error();
  }
  if (!worker_)
    if (auto learned = remember(identity_in(*row, 3), !row->is_null(0, 2)); !learned)
      return std::move(learned).error();

  status.clock += std::chrono::microseconds(row->number(0, 0));
  // Through the coordinator we can't see whether a worker has restarted, so every failure counts as a new
  // incarnation.
  status.incarnation = detour_ ? std::to_string(detour_checks_) : std::string(row->text(0, 1));
  status.incarnation += " " + std::to_string(identity().generation);
  status.layout = known_.shards;
  status.app = identity().app;
  if (!worker_) status.warning = database_->function_warning();
  if (detour_)
    status.warning = "the worker " + worker_->address +
                     " is reached through the coordinator, which is slower: " + detour_cause_;
  // Test a new password with a fresh login. Open connections aren't affected by a wrong password, so the
  // operator would otherwise only find out at the next restart.
  Password& password = *database_->options.password;
  if (!worker_ && password.take_login_test(Clock::now()))
    static_cast<void>(PgConnection(database_->endpoint).connect());
  if (!worker_ && password.is_refused())
    status.warning =
        "the server refuses the password in state.password_file, so the earlier one is used; correct the "
        "file or the server before this member restarts";
  return status;
}

// --- transactions

// Citus needs a transaction block, because only then does a worker run a multi-shard statement in its own
// process.
//
// Every statement of ours has an index that matches its order. We disable sequential scans and sorts, because
// with sparse or stale statistics the planner would prefer to read the whole table, or the alarms of all
// slices. We also disable JIT, which the inflated cost of a disabled plan would trigger.
std::optional<std::vector<PgRows>> PgSession::run(const std::function<void(PgConnection&)>& send) {
  PgConnection& to = connection();
  const bool is_block = shards() != nullptr;
  const bool only_reads = database_->options.prepares == Options::Prepares::nothing;
  // A row-level security policy must not silently hide rows from a backup.
  const bool shows_all_rows = only_reads && !to.is_cockroach();
  if (is_block) to.send("BEGIN");
  if (shows_all_rows) to.send("SELECT set_config('row_security', 'off', true)");
  to.send_prepared(
      to.is_cockroach()
          ? "SELECT NULL"
          : R"(SELECT NULLIF(pg_is_in_recovery(), false), set_config('enable_seqscan', 'off', true),
                                            set_config('enable_sort', 'off', true), set_config('jit', 'off', true))");
  send(to);
  if (is_block) to.send("COMMIT");
  auto results = to.results();
  if (!results) return results;
  const auto first = results->begin() + is_block + shows_all_rows;
  if (!first->is_null(0, 0) && !only_reads) {
    to.refuse_standby();
    return std::nullopt;
  }
  results->erase(results->begin(), first + 1);
  return results;
}

// The commit doesn't wait for a synchronous standby, because that wait would also block this connection's
// queries. This is safe: a standby that has received a later change to a key has also received this one.
Answer<void> PgSession::run_single_statement(const std::string& sql, const PgParameters& parameters,
                                             const OnRow& on_row) {
  if (auto connected = connect(); !connected) return connected;
  const std::string locally = "set_config('synchronous_commit', 'local', true)";
  // Citus doesn't allow set_config() in the RETURNING clause of a table that it manages.
  if (is_distributed()) connection().send_prepared("SELECT " + locally);
  connection().send_prepared(is_distributed() || connection().is_cockroach() ? sql : sql + ", " + locally,
                             parameters);
  const auto results = connection().results();
  if (!results) return connection().failure();
  for (int i = 0; i < results->back().size(); ++i) on_row(PgRow(results->back(), i));
  return {};
}

// Forces a generic plan. A custom plan for the actual arrays would look cheaper to PostgreSQL, which would
// then replan every batch.
void PgSession::begin_statement(bool searches) {
  std::string sql = "SELECT set_config('lock_timeout', '" +
                    std::to_string(database_->options.lock_wait.count()) + "', true)";
  if (searches)
    sql += R"(, set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true),
              set_config('plan_cache_mode', 'force_generic_plan', true))";
  connection().send_prepared(sql);
}

// Citus propagates lock_timeout to a worker only within a transaction block.
void PgSession::begin_block(bool continues) {
  PgConnection& to = connection();
  const std::string lock_wait = "'" + std::to_string(database_->options.lock_wait.count()) + "'";
  to.send_prepared("BEGIN");
  if (is_forwarded_by_citus()) to.send_prepared("SET LOCAL citus.propagate_set_commands = 'local'");
  to.send_prepared("SET LOCAL lock_timeout = " + lock_wait);
  // Without this timeout, a host that vanishes before COMMIT leaves its rows locked until TCP times out.
  if (continues) to.send_prepared("SET LOCAL idle_in_transaction_session_timeout = '10s'");
}

}  // namespace ringside::store

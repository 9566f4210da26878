// Implements `ringside state check` for PostgreSQL. It checks that the server meets a member's requirements,
// and reports which durability guarantees its configuration provides.
#include <algorithm>
#include <iterator>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/store/postgres_functions.hpp"
#include "daemon/store/postgres_session.hpp"

namespace ringside::store {
namespace {

using Level = Finding::Level;
using Findings = std::vector<Finding>;

// durability() and replication() take the values of server settings: fsync, synchronous_commit (`commit`) and
// synchronous_standby_names (`names`). `standbys` is the number of connected standbys.
Finding durability_finding(std::string_view fsync, std::string_view commit) {
  if (fsync == "off")
    return {Level::warning, "fsync is off, so a power cut can destroy the store; turn it on"};
  if (commit == "off")
    return {Level::warning,
            "synchronous_commit is off, so a crash of the server loses confirmed changes; turn it on"};
  return {Level::ok, "changes are on disk before they are confirmed"};
}

Finding replication_finding(std::string_view commit, std::string_view names, std::int64_t standbys) {
  if (!names.empty() && commit != "local" && commit != "off")
    return standbys > 0
               ? Finding{Level::ok, "changes wait for a synchronous standby, so a failover to it loses none"}
               : Finding{Level::error,
                         "changes wait for a synchronous standby, and none is connected; start it, or "
                         "correct synchronous_standby_names"};
  if (standbys == 0)
    return {Level::ok, "there is no standby; the state is as safe as this server's disk and backups"};
  return {Level::warning,
          "the standbys are asynchronous, so a failover can lose confirmed changes; set "
          "synchronous_standby_names, "
          "and leave synchronous_commit on"};
}

Finding connections_finding(std::int64_t free, bool is_pooled) {
  if (is_pooled)
    return {Level::ok, "there is a connection pooler in front of the server; it must accept " +
                           std::to_string(connections_per_server) +
                           " client connections for each member. If members log in as different users, it "
                           "must also drop a vanished host, whose locks would stay (PgBouncer: tcp_keepidle "
                           "= 5, tcp_keepintvl = 1, tcp_user_timeout = 10000)"};
  const std::string text = std::to_string(free) + " connections are free, enough for " +
                           std::to_string(free / connections_per_server) + " more members";
  if (free >= connections_per_server) return {Level::ok, text};
  return {Level::error, text + "; raise max_connections, or use a pool"};
}

// Warns about long transactions. Every message leaves dead rows behind, which the server can't vacuum while
// an older transaction may still need them.
void check_transactions(PgConnection& connection, Findings& found) {
  const PgRows oldest = connection.ask(
      R"(SELECT CAST(pid AS bigint) FROM pg_stat_activity WHERE usesysid IS NOT NULL AND pid <> pg_backend_pid()
           AND (backend_xid IS NOT NULL OR (backend_xmin IS NOT NULL AND datname = current_database()))
           AND (xact_start < now() - $1 * interval '1 ms' OR greatest(age(backend_xid), age(backend_xmin)) > 1000)
         ORDER BY xact_start LIMIT 1)",
      PgParameters::of(Millis(limits::long_transaction).count()));
  if (!oldest)
    found.push_back({Level::warning, "the server's transactions are unknown: " + connection.failure().text});
  else if (oldest.size() > 0)
    found.push_back({Level::warning,
                     "the server's process " + std::to_string(oldest.number(0, 0)) +
                         " has a long transaction, so deleted rows cannot be vacuumed and message delivery "
                         "keeps slowing down; end it, and set idle_in_transaction_session_timeout"});
}

// Looks for settings that would affect a member, but that this command wouldn't hit by itself because it uses
// one connection and writes nothing.
void check_limits(PgConnection& connection, const Schema& schema, Findings& found) {
  const PgRows faults = connection.ask(
      R"(SELECT 'transactions are read-only for this user; turn default_transaction_read_only off'
           WHERE current_setting('transaction_read_only') = 'on'
         UNION ALL SELECT format('the CONNECTION LIMIT of this %s is %s, but each member needs %s; raise it', what, most, $1)
           FROM (SELECT 'user', rolconnlimit FROM pg_roles WHERE rolname = session_user
                 UNION ALL SELECT 'database', datconnlimit FROM pg_database WHERE datname = current_database()) AS limits (what, most)
           WHERE most >= 0 AND most < $1 AND current_setting('is_superuser') = 'off'
         UNION ALL SELECT format('the table %s is unlogged, so a crash or failover empties it; ALTER TABLE ... SET LOGGED', relname)
           FROM pg_class WHERE relpersistence = 'u' AND relname ~ $2 AND pg_table_is_visible(oid))",
      PgParameters::of(connection.is_pooled() ? 0 : connections_per_server, schema.table_pattern()));
  if (!faults)
    return found.push_back(
        {Level::warning, "the limits of this user are unknown: " + connection.failure().text});
  for (int i = 0; i < faults.size(); ++i) found.push_back({Level::error, std::string(faults.text(i, 0))});
}

// Returns the findings for one server. Connections are counted by `datid`, because pg_stat_activity hides the
// backend type of other users' sessions.
Findings check_server(PgConnection& connection, const Schema& schema) {
  const auto before = std::chrono::system_clock::now();
  const PgRows row = connection.ask(
      R"(SELECT current_setting('server_version'), CAST(extract(epoch FROM clock_timestamp()) * 1000 AS bigint),
           current_setting('fsync'), current_setting('synchronous_commit'), current_setting('synchronous_standby_names'),
           (SELECT count(*) FROM pg_stat_replication),
           CAST(current_setting('max_connections') AS bigint) + 1
             - CAST(current_setting('superuser_reserved_connections') AS bigint)
             - (SELECT count(*) FROM pg_stat_activity WHERE datid IS NOT NULL AND usesysid IS NOT NULL),
           NULLIF(pg_is_in_recovery(), false))");
  if (!row) return {{Level::warning, "the settings of the server are unknown: " + connection.failure().text}};
  const std::string database = connection.database();
  if (!row.is_null(0, 7)) {
    connection.refuse_standby();
    return {{Level::error, connection.failure().text}};
  }
  Findings found{{Level::ok, database + " is reachable and runs version " + std::string(row.text(0, 0))},
                 durability_finding(row.text(0, 2), row.text(0, 3)),
                 replication_finding(row.text(0, 3), row.text(0, 4), row.number(0, 5)),
                 connections_finding(row.number(0, 6), connection.is_pooled())};
  const WallTime server_time(Millis(row.number(0, 1)));
  const auto offset = server_time - std::clamp<std::chrono::system_clock::time_point>(
                                        server_time, before, std::chrono::system_clock::now());
  if (std::chrono::abs(offset) > limits::clock_tolerance)
    found.push_back({Level::warning,
                     "its clock differs from this host's by " +
                         print_duration(std::chrono::round<std::chrono::seconds>(std::chrono::abs(offset))) +
                         "; the times of keys follow the store's clock, so synchronize both"});
  if (!connection.is_postgres()) return found;
  check_limits(connection, schema, found);
  check_transactions(connection, found);
  return found;
}

Finding privileges_finding(PgConnection& connection, const Schema& schema, const PgContents& has,
                           bool distributes) {
  const bool changes = !has.missing.empty() || distributes;
  // PostgreSQL skips the schemas in the search_path that don't exist or that the user may not use.
  if (const PgRows path =
          connection.ask("SELECT current_setting('search_path') WHERE current_schema() IS NULL");
      path && path.size() > 0)
    return {Level::error, "no schema in the search_path (" + std::string(path.text(0, 0)) +
                              ") exists and is open to this user; create it with CREATE SCHEMA, or grant "
                              "USAGE on it"};
  const PgRows lacking = connection.ask(
      R"(WITH ours AS (SELECT oid, relname, relowner FROM pg_class
                       WHERE relname ~ $2 AND pg_table_is_visible(oid))
         SELECT 'CREATE in the first schema of the search_path' WHERE $1 = 1
           AND NOT coalesce(has_schema_privilege(current_schema(), 'CREATE'), false)
         UNION ALL SELECT 'the ownership of ' || relname FROM ours WHERE $1 = 1 AND NOT pg_has_role(relowner, 'USAGE')
         UNION ALL SELECT what || ' on ' || relname FROM ours, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS what
           WHERE NOT has_table_privilege(oid, what))",
      PgParameters::of(changes ? 1 : 0, schema.table_pattern()));
  if (!lacking)
    return {Level::warning, "the privileges of this user are unknown: " + connection.failure().text};
  if (lacking.size() == 0) return {Level::ok, "this user has the privileges that a member needs"};
  std::string text = "this user lacks ";
  for (int i = 0; i < lacking.size(); ++i) text += (i == 0 ? "" : ", ") + std::string(lacking.text(i, 0));
  return {Level::error,
          text + "; grant that" + (changes ? ", or run this command with --write as the tables' owner" : "")};
}

// Tries a direct connection first. The route through the coordinator is only checked if that fails, because
// members don't depend on it otherwise.
Findings check_worker(PgConnection& coordinator, const Schema& schema, const CitusShards& shards,
                      keys::ServerId server, const std::string& id) {
  const CitusWorker& worker = *shards.workers[server];
  PgConnection connection(worker.direct);
  const auto reached = connection.connect() ? read_marker_constraint(connection, id) : connection.failure();
  Findings found;
  if (reached)
    found = check_server(connection, schema);
  else if (probe_through_coordinator(coordinator, shards, server))
    found = {{Level::warning,
              "it can only be reached through the coordinator, which is slower: " + reached.error().text}};
  else
    found = {{Level::error, reached.error().text}};
  for (Finding& each : found) each.text = "worker " + worker.address + ": " + each.text;
  return found;
}

Answer<void> check_all(PgConnection& connection, const Schema& schema, Findings& found) {
  if (!connection.connect()) return connection.failure();
  found = check_server(connection, schema);
  if (!connection.is_open())
    return found.back().level == Level::error ? Answer<void>() : connection.failure();
  const auto has = read_contents(connection, {schema});
  if (!has) return has.error();
  found.push_back(describe_tables(*has, has->missing));
  if (!has->filtered_tables.empty())
    found.push_back({Level::error, "a row-level security policy with a condition may hide rows of " +
                                       row_security_advice(has->filtered_tables)});
  for (const std::string& index : has->invalid_indexes)
    found.push_back(
        {Level::warning,
         "the index " + index + " is invalid; unless it is being built, drop it and restart a member"});

  const auto workers = has->has_citus ? count_workers(connection) : Answer<std::int64_t>(0);
  if (!workers) return workers.error();
  const auto distributed = has->has_citus ? is_distributed(connection) : Answer<bool>(false);
  if (!distributed) return distributed.error();
  found.push_back(privileges_finding(connection, schema, *has, *workers > 0 && !*distributed));
  if (has->identity)
    if (auto checked = check_functions(connection, schema, has->identity->id, found); !checked)
      return checked;
  if (!has->has_citus) return {};
  found.push_back(
      {Level::ok, "workers of Citus: " + std::to_string(*workers) + "; " +
                      (*distributed ? "the tables are distributed"
                                    : "a member distributes the tables at its start if there are any")});
  if (!*distributed || !has->identity) return {};
  if (has->identity->format != distributed_format) {
    found.push_back(
        {Level::warning,
         "Citus keeps the tables at workers, but not by slices, as in a distributed schema. Members "
         "use only the coordinator, and neither they nor this command check the workers; use an ordinary "
         "schema"});
    return {};
  }
  const auto shards = read_shards(connection, nullptr);
  if (!shards) return shards.error();
  for (keys::ServerId id = 0; *shards && id < keys::most_servers; ++id)
    if ((*shards)->workers[id])
      std::ranges::move(check_worker(connection, schema, **shards, id, has->identity->id),
                        std::back_inserter(found));
  return {};
}

}  // namespace

Findings check_postgres(const Options& options) {
  auto settings = parse_url(options.where);
  if (!settings) return {{Level::error, settings.error().text}};
  PgConnection connection(std::make_shared<PgEndpoint>(std::move(*settings), options.password));
  Findings found;
  if (const auto checked = check_all(connection, *options.schema, found); !checked)
    found.push_back({Level::error, checked.error().text});
  return found;
}

}  // namespace ringside::store

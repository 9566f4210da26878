// Distributes the store's tables among the workers of Citus, and reads where Citus has placed them. A slice
// is a fixed range of key hashes, and a Citus shard holds the rows of several slices.
#include "daemon/store/citus.hpp"

#include <algorithm>
#include <iterator>

#include "daemon/store/schema.hpp"

namespace ringside::store {
namespace {

// More shards let Citus rebalance more evenly, but the worker runs one statement for each shard that a batch
// touches.
constexpr std::int64_t shards_per_worker = 3;
constexpr auto distribution_timeout = std::chrono::hours(1);  // timeout; one statement copies all rows

// Returns the settings with another server's address.
PgSettings with_address(PgSettings settings, const std::string& host, const std::string& port) {
  settings.erase("hostaddr");
  settings["host"] = host;
  settings["port"] = port;
  return settings;
}

// The name of the constraint on ringside_state that tells Citus workers the store's id and generation.
std::string marker_name(const std::string& store_id, keys::Generation generation) {
  return "ringside_" + store_id + (generation == 0 ? "" : "_" + std::to_string(generation));
}

std::string add_marker_sql(const std::string& marker) {
  return "ALTER TABLE ringside_state ADD CONSTRAINT " + marker + " CHECK (slice >= 0)";
}

std::string set_lock_timeout_sql(const std::string& time) {
  return "SET LOCAL lock_timeout = '" + time + "'";
}

// Fills in CitusShards::shard_of. Returns false on error.
bool read_shard_of_each_slice(PgConnection& connection, CitusShards& shards) {
  const PgRows rows = connection.ask(
      R"(SELECT get_shard_id_for_distribution_column('ringside_state', slice)
         FROM generate_series(0, $1 - 1) AS slice ORDER BY slice)",
      PgParameters::of(static_cast<std::int64_t>(ring::slice_count)));
  for (int slice = 0; rows && slice < rows.size(); ++slice) {
    // If Citus has just split a shard, its slices are attributed to the first shard until the next call.
    const auto found = std::ranges::find(shards.ids, rows.number(slice, 0));
    shards.shard_of.at(static_cast<std::size_t>(slice)) =
        static_cast<std::uint16_t>(found == shards.ids.end() ? 0 : found - shards.ids.begin());
  }
  return bool(rows);
}

// Returns the worker's id, adding the worker if it is new. Returns 0 if there are too many workers.
keys::ServerId add_worker(CitusShards& shards, const PgEndpoint& coordinator, const std::string& host,
                          const std::string& port) {
  auto& workers = shards.workers;
  auto found = std::ranges::find_if(
      workers, [&](const auto& each) { return each && each->address == host + ":" + port; });
  if (found == workers.end()) found = std::find(workers.begin() + 1, workers.end(), nullptr);
  if (found == workers.end()) return 0;
  if (!*found) *found = std::make_shared<CitusWorker>(coordinator, host, port);
  return static_cast<keys::ServerId>(found - workers.begin());
}

// Citus requires the distribution column in each primary key. It comes last, so that keys stay ordered.
bool add_slice_to_key(PgConnection& connection, const std::string& table, const std::string& column) {
  return bool(connection.ask("ALTER TABLE " + table + " DROP CONSTRAINT " + table +
                             "_pkey, ADD PRIMARY KEY (" + column + ", slice)"));
}

// Returns false on error. Must be called inside a transaction.
bool distribute_tables(PgConnection& connection, const Schema& schema, const std::string& marker,
                       std::int64_t format, std::int64_t workers) {
  connection.send(set_lock_timeout_sql(schema_change_lock_wait));
  connection.send("LOCK TABLE ringside_state, ringside_answers");
  if (!connection.ask(set_lock_timeout_sql(longest_lock_wait))) return false;
  if (format == plain_format && !(add_slice_to_key(connection, "ringside_state", "key") &&
                                  add_slice_to_key(connection, "ringside_answers", "key, id, expires") &&
                                  connection.ask(add_marker_sql(marker))))
    return false;
  std::string distribution_options =
      "colocate_with => 'none', shard_count => " + std::to_string(shards_per_worker * workers);
  for (const TableSchema* each : schema.tables) {
    const std::string table(each->name);
    // An operator may have undistributed only ringside_state.
    if (!connection.ask("SELECT undistribute_table(logicalrelid) FROM pg_dist_partition WHERE logicalrelid = "
                        "to_regclass($1)",
                        PgParameters::of(table)))
      return false;
    // Citus leaves a copy of the rows on the coordinator. Truncate it, because erasing a key would never
    // reach that copy.
    if (!connection.ask("SELECT create_distributed_table('" + table + "', 'slice', " + distribution_options +
                        ")") ||
        !connection.ask("SELECT truncate_local_data_after_distributing_table('" + table + "')"))
      return false;
    distribution_options = "colocate_with => 'ringside_state'";
  }
  return bool(connection.ask("UPDATE ringside_store SET format = $1", PgParameters::of(distributed_format)));
}

}  // namespace

CitusWorker::CitusWorker(const PgEndpoint& coordinator, const std::string& host, const std::string& port)
    : address(host + ":" + port),
      direct(std::make_shared<PgEndpoint>(with_address(coordinator.settings(), host, port),
                                          coordinator.password())),
      detour(std::make_shared<PgEndpoint>(coordinator.settings(), coordinator.password())) {}

Answer<CitusShardsPtr> read_shards(PgConnection& connection, const CitusShardsPtr& known) {
  const PgRows rows = connection.ask(
      R"(SELECT DISTINCT ON (shardid) shardid, nodename, CAST(nodeport AS text), CAST(groupid AS bigint)
         FROM pg_dist_shard JOIN pg_dist_placement USING (shardid) JOIN pg_dist_node USING (groupid)
         WHERE logicalrelid = to_regclass('ringside_state') AND noderole = 'primary' ORDER BY shardid, groupid)");
  if (!rows) return connection.failure();
  if (rows.size() == 0) return CitusShardsPtr();

  const auto shards = std::make_shared<CitusShards>();
  const auto address_in = [&rows](int row) {
    return std::string(rows.text(row, 1)) + ":" + std::string(rows.text(row, 2));
  };
  for (int row = 0; row < rows.size(); ++row) {
    shards->ids.push_back(rows.number(row, 0));
    for (std::size_t id = 0; known && id < keys::most_servers; ++id)
      if (known->addresses[id] == address_in(row)) shards->workers[id] = known->workers[id];
  }
  if (known && known->ids == shards->ids)
    shards->shard_of = known->shard_of;
  else if (!read_shard_of_each_slice(connection, *shards))
    return connection.failure();

  std::vector<keys::ServerId> servers;  // of each shard
  for (int row = 0; row < rows.size(); ++row) {
    const bool is_coordinator = rows.number(row, 3) == 0;
    servers.push_back(is_coordinator
                          ? 0
                          : add_worker(*shards, connection.endpoint(), std::string(rows.text(row, 1)),
                                       std::string(rows.text(row, 2))));
    if (servers.back() != 0) shards->addresses[servers.back()] = address_in(row);
  }
  std::ranges::transform(shards->shard_of, shards->map.begin(),
                         [&](std::size_t shard) { return servers[shard]; });
  const bool is_same =
      known && known->ids == shards->ids && known->map == shards->map && known->workers == shards->workers;
  return is_same ? known : CitusShardsPtr(shards);
}

Answer<std::int64_t> count_workers(PgConnection& connection) {
  const PgRows rows = connection.ask(
      "SELECT count(*) FROM pg_dist_node WHERE groupid <> 0 AND noderole = 'primary' AND isactive AND "
      "shouldhaveshards");
  if (!rows) return connection.failure();
  return rows.number(0, 0);
}

// pg_dist_partition also lists local tables that Citus manages. The query excludes them: they have neither a
// distribution method nor a colocation group.
Answer<bool> is_distributed(PgConnection& connection) {
  const PgRows rows = connection.ask(
      R"(SELECT 1 FROM pg_dist_partition
         WHERE logicalrelid = to_regclass('ringside_state') AND (partmethod <> 'n' OR colocationid <> 0))");
  if (!rows) return connection.failure();
  return rows.size() > 0;
}

Answer<bool> distribute(PgConnection& connection, const Schema& schema, const std::string& store_id) {
  const auto before = is_distributed(connection);
  if (!before) return before.error();
  const auto workers = count_workers(connection);
  if (!workers) return workers.error();
  if (*before || *workers == 0) return false;

  connection.send("BEGIN");
  connection.send(set_lock_timeout_sql(longest_lock_wait));
  connection.send("SET LOCAL idle_in_transaction_session_timeout = '10s'");
  const PgRows format =
      connection.ask("SELECT format, generation FROM ringside_store FOR UPDATE");  // one member at a time
  const auto distributed_meanwhile = format ? is_distributed(connection) : connection.failure();
  const auto usual_timeout = connection.set_timeout(distribution_timeout);
  const bool is_done = distributed_meanwhile &&
                       (format.size() == 0 || *distributed_meanwhile ||
                        distribute_tables(connection, schema, marker_name(store_id, format.number(0, 1)),
                                          format.number(0, 0), *workers)) &&
                       connection.ask("COMMIT");
  connection.set_timeout(usual_timeout);
  if (is_done) return true;
  Failure failure = connection.failure();
  failure.text = "the tables cannot be distributed among the workers of Citus: " + failure.text;
  return failure;
}

Answer<void> probe_through_coordinator(PgConnection& connection, const CitusShards& shards,
                                       keys::ServerId worker) {
  const std::int64_t slice = std::ranges::find(shards.map, worker) - shards.map.begin();
  if (!connection.ask("SELECT 1 FROM ringside_state WHERE slice = $1 AND key = ''", PgParameters::of(slice)))
    return connection.failure();
  return {};
}

Answer<keys::Generation> read_marker_constraint(PgConnection& connection, const std::string& store_id) {
  const std::string first = marker_name(store_id, 0);
  const PgRows rows = connection.ask(
      R"(SELECT CAST('0' || substr(conname, length($1) + 2) AS bigint) FROM pg_constraint
         WHERE conrelid = to_regclass('ringside_state') AND starts_with(conname, $1))",
      PgParameters::of(first));
  if (!rows) return connection.failure();
  if (rows.size() > 0) return rows.number(0, 0);
  return Failure{
      connection.database() +
      " does not have the tables of this store; check that the worker's name in pg_dist_node is valid on "
      "this host, and that the worker has Citus's metadata"};
}

void send_marker_check(PgConnection& connection, const std::string& store_id, keys::Generation generation) {
  connection.send_prepared(
      "SELECT 1 / count(*) FROM pg_constraint WHERE conrelid = to_regclass('ringside_state') AND conname = "
      "$1",
      PgParameters::of(marker_name(store_id, generation)));
}

bool is_marker_mismatch(const PgConnection& connection) {
  return connection.sqlstate() == division_by_zero;
}

Answer<void> change_marker_constraint(PgConnection& coordinator, const std::string& store_id,
                                      keys::Generation generation) {
  const auto former = read_marker_constraint(coordinator, store_id);
  if (!former) return former.error();
  // Citus cannot rename a constraint, so drop it and add a new one. NOT VALID avoids a scan of all rows.
  if (!coordinator.ask("ALTER TABLE ringside_state DROP CONSTRAINT " + marker_name(store_id, *former)) ||
      !coordinator.ask(add_marker_sql(marker_name(store_id, generation)) + " NOT VALID"))
    return coordinator.failure();
  return {};
}

}  // namespace ringside::store

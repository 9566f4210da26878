// Distributes the tables among the workers of Citus, and reads where Citus has placed them. Private to
// store/.
//
// A slice is a fixed range of key hashes, and a Citus shard holds the rows of several slices. A store's
// generation changes whenever it is copied or restored, so that writes based on older rows are refused.
#pragma once

#include <memory>
#include <vector>

#include "daemon/store/postgres_connection.hpp"

namespace ringside::store {

struct CitusWorker {
  CitusWorker(const PgEndpoint& coordinator, const std::string& host, const std::string& port);

  const std::string address;                         // host:port, as the coordinator knows it
  const std::shared_ptr<PgEndpoint> direct, detour;  // to the worker itself, and via the coordinator
  std::atomic<bool> is_reachable = true;             // whether the last direct login succeeded
};

// An immutable snapshot of which shard and worker holds each slice.
struct CitusShards : Layout {
  std::vector<std::int64_t> ids;                          // shard ids of ringside_state, ascending
  std::array<std::uint16_t, ring::slice_count> shard_of;  // for each slice, an index in `ids`
  std::array<std::shared_ptr<CitusWorker>, keys::most_servers> workers;  // by ServerId; null: none
};
using CitusShardsPtr = std::shared_ptr<const CitusShards>;

// All functions need a connection to the coordinator, except those that read or check the marker constraint
// (see below).

// Returns the current placement: `known` itself if nothing has changed, and null if the tables are not
// distributed. A worker keeps the ServerId that it has in `known`.
[[nodiscard]] Answer<CitusShardsPtr> read_shards(PgConnection&, const CitusShardsPtr& known);
// Returns the number of workers that accept shards.
[[nodiscard]] Answer<std::int64_t> count_workers(PgConnection&);
// Returns whether Citus keeps ringside_state at workers, by slices or in any other way.
[[nodiscard]] Answer<bool> is_distributed(PgConnection&);
// Distributes the tables and their rows, in one transaction. Returns false if there are no workers, or if the
// tables were already distributed. The format number doesn't tell us that, because a restored dump has
// distributed_format without being distributed.
[[nodiscard]] Answer<bool> distribute(PgConnection&, const Schema&, const std::string& store_id);
// Fails unless the coordinator can read from this worker. The worker must hold at least one slice.
[[nodiscard]] Answer<void> probe_through_coordinator(PgConnection&, const CitusShards&, keys::ServerId);

// --- the marker constraint
//
// Workers have no ringside_store table, but Citus copies a table's constraints to all of them. So we encode
// the store's id and generation in the name of a constraint on ringside_state.

// Returns the generation from the marker. Fails unless the server holds the tables of the store with this id,
// because a worker's address may lead to a different server from this host than it does from the coordinator.
[[nodiscard]] Answer<keys::Generation> read_marker_constraint(PgConnection&, const std::string& store_id);
// Queues a statement that fails unless the store has this generation. Send it after a write, whose lock stops
// the marker from changing until the commit. is_marker_mismatch() tells whether this check caused the last
// failure.
void send_marker_check(PgConnection&, const std::string& store_id, keys::Generation);
[[nodiscard]] bool is_marker_mismatch(const PgConnection&);
[[nodiscard]] Answer<void> change_marker_constraint(PgConnection& coordinator, const std::string& store_id,
                                                    keys::Generation);

}  // namespace ringside::store

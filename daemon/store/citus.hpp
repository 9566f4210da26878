// Distributes the tables among the workers of Citus, and reads where Citus has placed them. Private to store/.
#pragma once

#include <memory>
#include <vector>

#include "daemon/store/postgres_connection.hpp"

namespace ringside::store {

struct CitusWorker {
  CitusWorker(const PgEndpoint& coordinator, const std::string& host, const std::string& port);

  const std::string address;                         // host:port, as the coordinator knows it
  const std::shared_ptr<PgEndpoint> direct, detour;  // the worker itself, and the coordinator
  std::atomic<bool> is_reachable = true;             // whether the last direct login has worked
};

// The placement of the slices at one time. Immutable.
struct CitusShards : Layout {
  std::vector<std::int64_t> ids;                          // of the shards of ringside_state, ascending
  std::array<std::uint16_t, keys::slice_count> shard_of;  // for each slice, an index in `ids`
  std::array<std::shared_ptr<CitusWorker>, keys::most_servers> workers;  // by ServerId; null: none
};
using CitusShardsPtr = std::shared_ptr<const CitusShards>;

// All functions need a connection to the coordinator, except those of the mark.

// Returns the current placement: `known` itself if nothing has changed, and null if the tables are not
// distributed. A worker keeps the ServerId that it has in `known`.
[[nodiscard]] Answer<CitusShardsPtr> read_shards(PgConnection&, const CitusShardsPtr& known);
// Returns the number of workers that accept shards.
[[nodiscard]] Answer<std::int64_t> count_workers(PgConnection&);
// Returns whether Citus keeps ringside_state at workers, by slices or in any other way.
[[nodiscard]] Answer<bool> is_distributed(PgConnection&);
// Distributes the tables with their rows, in one transaction. Returns false if there are no workers, or if the
// tables were distributed before this call. A dump that is restored has the format, but is not distributed.
[[nodiscard]] Answer<bool> distribute(PgConnection&, const std::string& store_id);
// Fails unless the coordinator can read from this worker, which must have a slice.
[[nodiscard]] Answer<void> reach_through_coordinator(PgConnection&, const CitusShards&, keys::ServerId);

// --- the mark. Citus copies a table's constraints to all workers, so the name of one tells them the store's id and
// generation.

// Returns the generation. Fails unless the server has the tables of the store with this id: a worker's address may
// mean another server on this host than it does on the coordinator.
[[nodiscard]] Answer<keys::Generation> read_mark(PgConnection&, const std::string& store_id);
// Queues a statement that fails unless the store has this generation. Send it after a write, whose lock keeps the
// mark from changing until the commit. has_other_mark() tells whether it was the cause of the last failure.
void send_mark_check(PgConnection&, const std::string& store_id, keys::Generation);
[[nodiscard]] bool has_other_mark(const PgConnection&);
[[nodiscard]] Answer<void> change_mark(PgConnection& coordinator, const std::string& store_id,
                                       keys::Generation);

}  // namespace ringside::store

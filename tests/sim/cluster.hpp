// The usual setup of a simulation: N hosts with distinct names and addresses that start within a second of
// each other and use the first few as seeds.
#pragma once

#include <vector>

#include "daemon/ring/snapshot.hpp"
#include "daemon/sim/world.hpp"

namespace ringside::sim {

// Adds and starts the hosts with `config`, each with its own name. Advances the clock by up to `within`.
std::vector<HostId> start_cluster(World& world, std::size_t nodes, Duration within = Millis(1000),
                                  std::size_t seeds = 3, swim::Config config = {});
// The ring in the view of a running host, with 100 points for each server.
[[nodiscard]] ring::SnapshotPtr ring_of(const World& world, HostId id);

}  // namespace ringside::sim

// See cluster.hpp.
#include "tests/sim/cluster.hpp"

#include <algorithm>

#include "daemon/swim/ring_input.hpp"

namespace ringside::sim {

std::vector<HostId> start_cluster(World& world, std::size_t nodes, Duration within, std::size_t seeds,
                                  swim::Config config) {
  std::vector<HostId> hosts;
  for (std::size_t i = 0; i < nodes; ++i) {
    config.name = "node-" + std::to_string(i);
    hosts.push_back(world.add(numbered_address(i), config));
  }
  for (const HostId host : hosts) {
    world.start(host, first_addresses(std::min(seeds, nodes)));
    world.run_for(within / static_cast<Duration::rep>(nodes));
  }
  return hosts;
}

ring::SnapshotPtr ring_of(const World& world, HostId id) {
  const auto members = world.node(id).members();
  return ring::build(swim::ring_servers(members), 100, 1);
}

}  // namespace ringside::sim

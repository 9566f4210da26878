// The usual setup of a simulation: N hosts with distinct names and addresses that start within a second of
// each other and use the first few as seeds.
#pragma once

#include <string>
#include <vector>

#include "daemon/sim/world.hpp"

namespace ringside::sim {

[[nodiscard]] std::string numbered_address(std::size_t number);  // 10.0.x.y:7601
[[nodiscard]] std::vector<std::string> first_addresses(std::size_t count);
// Adds and starts the hosts with `config`, each with its own name. Advances the clock by up to `within`.
std::vector<HostId> start_cluster(World& world, std::size_t nodes, Duration within = Millis(1000),
                                  std::size_t seeds = 3, swim::Config config = {});

}  // namespace ringside::sim

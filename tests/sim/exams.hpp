// Checks on a converged cluster without faults. The outcome and timing of each are known. They run after the
// chaos phase, on the state that it has left in the nodes. Each leaves the cluster converged for the next.
#pragma once

#include <string>
#include <vector>

#include "daemon/sim/world.hpp"

namespace ringside::sim {

// Returns the violations, if any. At least four nodes must be running, all with this configuration.
[[nodiscard]] std::vector<std::string> examine(World& world, const swim::Config& config);

}  // namespace ringside::sim

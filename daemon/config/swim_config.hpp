// Translates the configuration for the SWIM core. The daemon and the simulator use the same function.
#pragma once

#include "daemon/config/config.hpp"
#include "daemon/swim/node_types.hpp"

namespace ringside::config {

[[nodiscard]] swim::Config swim_config(const Config& config);

}  // namespace ringside::config

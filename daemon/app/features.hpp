// The features that this build of ringside has. Nothing else outside their own folders knows about them.
#pragma once

#include <span>

#include "daemon/store/part_tables.hpp"
#include "daemon/worker/exchange/feature.hpp"

namespace ringside::app {

[[nodiscard]] std::span<const worker::Feature* const> features();
[[nodiscard]] const store::Schema& schema();  // the tables of the core and of all features
[[nodiscard]] std::vector<const cli::Extension*> command_line_extensions();

}  // namespace ringside::app

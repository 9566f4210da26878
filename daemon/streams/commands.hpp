// `ringside stream`, and how `ringside inspect` and `ringside state restore` treat streams.
#pragma once

#include "daemon/cli/extension.hpp"

namespace ringside::streams {

[[nodiscard]] const cli::Extension& command_line();

}  // namespace ringside::streams

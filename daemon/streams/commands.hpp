// `ringside stream`, and how `ringside inspect` and `ringside state restore` treat streams.
#pragma once

// Only declared, because its header would bring nlohmann/json into the build of the workers (decisions/0111).
namespace ringside::cli {
struct Extension;
}

namespace ringside::streams {

[[nodiscard]] const cli::Extension& command_line();

}  // namespace ringside::streams

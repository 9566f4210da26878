// `ringside items`, and how `ringside inspect` and `ringside state restore` treat items.
#pragma once

// Only declared, because its header would bring nlohmann/json into the build of the workers (decisions/0111).
namespace ringside::cli {
struct Extension;
}

namespace ringside::items {

[[nodiscard]] const cli::Extension& command_line();

}  // namespace ringside::items

// `ringside sockets`, which lists the sockets that ringside holds open, sends to them, or closes them.
#pragma once

// Only declared, because its header would bring nlohmann/json into the build of the workers (decisions/0111).
namespace ringside::cli {
struct Extension;
}

namespace ringside::sockets {

[[nodiscard]] const cli::Extension& command_line();

}  // namespace ringside::sockets

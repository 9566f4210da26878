// `ringside sockets`, which lists the sockets that ringside holds open, sends to them, or closes them.
#pragma once

#include "daemon/cli/extension.hpp"

namespace ringside::sockets {

[[nodiscard]] const cli::Extension& command_line();

}  // namespace ringside::sockets

// Held sockets: WebSockets and event streams that ringside keeps open for the app. See README.md.
#pragma once

#include "daemon/worker/exchange/feature.hpp"

namespace ringside::sockets {

[[nodiscard]] const worker::Feature& feature();

}  // namespace ringside::sockets

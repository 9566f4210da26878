// The effects `socket`, `broadcast` and `disconnect`, which do the same as POST and DELETE /v1/sockets.
#pragma once

#include "daemon/worker/exchange/feature.hpp"

namespace ringside::sockets {

// An effect is an action that the app requests in its response.
[[nodiscard]] std::span<const worker::EffectType> effects();

}  // namespace ringside::sockets

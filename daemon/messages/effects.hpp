// The effects `send` and `cancel`, which do the same as POST /v1/send and DELETE /v1/messages.
#pragma once

#include "daemon/worker/exchange/feature.hpp"

namespace ringside::messages {

// An effect is an action that the app requests in its response.
[[nodiscard]] std::span<const worker::EffectType> effects();

}  // namespace ringside::messages

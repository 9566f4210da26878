// The effects `append` and `close`, which do the same as a POST to /v1/stream from within a handler: they are
// committed together with its request.
#pragma once

#include "daemon/worker/exchange/feature.hpp"

namespace ringside::streams {

// An effect is an action that the app requests in its response.
[[nodiscard]] std::span<const worker::EffectType> effects();

}  // namespace ringside::streams

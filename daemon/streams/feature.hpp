// Streams: the append-only logs of a key, which clients can follow. See README.md.
#pragma once

#include "daemon/worker/exchange/feature.hpp"

namespace ringside::streams {

[[nodiscard]] const worker::Feature& feature();

}  // namespace ringside::streams

// The entry point of this feature, for daemon/app/features.cpp. README.md gives an overview.
#pragma once

#include "daemon/worker/exchange/feature.hpp"

namespace ringside::enqueue {

[[nodiscard]] const worker::Feature& feature();

}  // namespace ringside::enqueue

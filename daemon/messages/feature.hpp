// Messages: jobs, alarms and schedules that a key stores, and that ringside delivers to the app. See
// README.md.
#pragma once

#include "daemon/worker/exchange/feature.hpp"

namespace ringside::messages {

[[nodiscard]] const worker::Feature& feature();

}  // namespace ringside::messages

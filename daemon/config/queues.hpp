// Looks up and prints the entries of the option `queues`, which limit how fast messages are delivered.
#pragma once

#include "daemon/config/config.hpp"

namespace ringside::config {

// Returns the limits of a queue, or null if it has none. `limits` may be null.
[[nodiscard]] const QueueLimit* find_queue_limit(const QueueLimits* limits, std::string_view queue);
[[nodiscard]] std::string print_rate(const QueueLimit&);  // "100/1m"

}  // namespace ringside::config

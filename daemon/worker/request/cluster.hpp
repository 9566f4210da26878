// The cluster state that a worker passes to forward::Routing.
#pragma once

#include "daemon/forward/request.hpp"
#include "daemon/worker/context.hpp"

namespace ringside::worker {

// Valid until context.view is replaced.
[[nodiscard]] forward::Cluster cluster_of(const Context&);

// Whether the key stays at another member, and that member still serves its keys.
[[nodiscard]] bool stays_elsewhere(const Context&, std::string_view key);

}  // namespace ringside::worker

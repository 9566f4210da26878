// The endpoints, effects and response headers of the whole daemon, for tests that have no worker::Shared.
#pragma once

#include "daemon/app/features.hpp"
#include "daemon/worker/state/state_call.hpp"

namespace ringside::test {

inline const worker::Declarations& declarations() {
  static const worker::Declarations all = [] {
    worker::Declarations made;
    made.endpoints.add(worker::core_endpoints());
    for (const worker::Feature* each : app::features()) made.add(*each);
    return made;
  }();
  return all;
}

}  // namespace ringside::test

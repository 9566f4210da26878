// The ports on which the app of `ringside run` really listens. Many servers ignore PORT, as uvicorn does. The
// daemon looks for them, and not `run`, so that the readiness check can report the result.
#pragma once

#include <cstdint>
#include <set>
#include <string>

namespace ringside::control {

// Returns the TCP ports on which the app and the processes that it has started listen. Empty if this process
// is not the child of a `ringside run`, or if /proc does not show them.
[[nodiscard]] std::set<std::uint16_t> ports_of_run_app();

// Says what to do about an app that listens on `found` instead of `wanted`. `found` is not empty.
[[nodiscard]] std::string port_advice(const std::set<std::uint16_t>& found, std::uint16_t wanted);

}  // namespace ringside::control

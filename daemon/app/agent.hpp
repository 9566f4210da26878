// `ringside agent`: loads the configuration, opens the listeners and starts the threads in order. On SIGTERM
// or SIGINT it leaves the cluster, finishes requests in flight and exits. Runs on the main thread, which is
// the control thread.
#pragma once

#include <span>

namespace ringside::app {

// `args`: the arguments after `agent`. Exit codes: 0 left cleanly, 1 failed, 2 wrong configuration.
int run_agent(std::span<const char* const> args);

}  // namespace ringside::app

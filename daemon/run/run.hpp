// Runs a daemon and an app as Supervisor decides. Owns the processes, the signals and the clock. One thread.
// Can be process 1 of a container.
#pragma once

#include <ostream>
#include <string>
#include <vector>

#include "daemon/run/process.hpp"
#include "daemon/run/slots.hpp"
#include "daemon/run/supervisor.hpp"

namespace ringside::run {

// Returns when both have ended: the app's exit code, 128 + n if signal n ended it, 126 or 127 if it could not
// be started, 125 if the daemon failed. `slot`, if not null, keeps the daemon's seeds up to date.
int run_both(const Command& daemon, const Command& app, const Supervisor::Settings&, Slot* slot,
             std::ostream& err);

}  // namespace ringside::run

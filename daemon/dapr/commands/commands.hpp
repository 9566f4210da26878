// The functions that the Dapr adapter adds to the command line. daemon/cli/cli.cpp calls them.
#pragma once

#include "daemon/cli/cli.hpp"

namespace ringside::dapr_commands {

// state import: migrates the actors of a Dapr installation.
// Arguments::words holds `import`, the sources and the target store. Lists everything that cannot be imported
// or will not work afterwards, and then throws Stop if there was any such problem.
void import_actors(const cli::Context&);

// For `ringside run` with listen.dapr: chooses that port, and sets the app's environment as `dapr run` does.
void amend_plan(const run::PlanInput&, const run::Ports&, run::Plan&);

}  // namespace ringside::dapr_commands

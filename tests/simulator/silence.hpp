// Checks that silence is resolved in time (config/guide/splits.md).
#pragma once

#include "tests/simulator/cluster.hpp"

namespace ringside::simulator {

// Looks at the members once a second, until the plan's last fault has had its time. A fault is judged only if all others
// have ended some time before it began.
void check_silence(const Plan&, History&, const Cluster&);

}  // namespace ringside::simulator

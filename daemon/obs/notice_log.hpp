// Translates the notices that the SWIM core emits into log lines and metrics. This keeps logging out of the
// core, and puts the names of all its log events in one file. Used only by the control thread.
#pragma once

#include "daemon/obs/catalog.hpp"
#include "daemon/swim/notice.hpp"

namespace ringside::obs {

void log_notice(const swim::Notice&, ControlMetrics&);

}  // namespace ringside::obs

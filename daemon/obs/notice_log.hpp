// Translates the notices of the SWIM core into log lines and metrics. So the core needs no logging, and the
// names of all its log events are in one file. Used only by the control thread.
#pragma once

#include "daemon/obs/catalog.hpp"
#include "daemon/swim/notice.hpp"

namespace ringside::obs {

void note(const swim::Notice&, ControlMetrics&);

}  // namespace ringside::obs

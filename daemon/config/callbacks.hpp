// Which paths of the app are callbacks (routes/callbacks.hpp) with these settings.
#pragma once

#include "daemon/config/config.hpp"
#include "daemon/routes/callbacks.hpp"

namespace ringside::config {

// No reload changes them. The callback of routes::actors_folder is the last, so a request that also matches another one
// finds that.
[[nodiscard]] routes::Callbacks callbacks_of(const Config&);

}  // namespace ringside::config

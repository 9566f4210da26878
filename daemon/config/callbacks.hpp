// Which paths of the app are callbacks (routes/callbacks.hpp) with these settings.
#pragma once

#include "daemon/config/config.hpp"
#include "daemon/routes/callbacks.hpp"

namespace ringside::config {

// A reload does not change the result. The callback of routes::actors_folder comes last, so any other
// callback that matches a request takes precedence.
[[nodiscard]] routes::Callbacks callbacks_of(const Config&);

}  // namespace ringside::config

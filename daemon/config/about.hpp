// What follows from a configuration: a digest that tells whether two nodes have the same settings, the
// enabled features, and the paths of the app that are callbacks (routes/callbacks.hpp). Pure.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "daemon/config/config.hpp"
#include "daemon/routes/callbacks.hpp"

namespace ringside::config {

// Returns a hash, in 16 hex digits, of the settings that members should agree on (see Option::is_shared),
// whatever their source. Not resistant to deliberate collisions.
[[nodiscard]] std::string digest(const Config&);

// Names of features and their state: "on", "off", or a value of the option.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> features(const Config&);

// Returns the app's callbacks; a reload does not change them. The callback of routes::actors_folder comes
// last, so any other callback that matches a request takes precedence.
[[nodiscard]] routes::Callbacks callbacks_of(const Config&);

}  // namespace ringside::config

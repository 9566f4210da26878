// A summary of a configuration: a digest that tells whether two nodes have the same settings, and the enabled
// features. Pure.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "daemon/config/config.hpp"

namespace ringside::config {

// 16 hex digits, equal if all settings are equal except those of one member (Option::per_member), whatever their
// source. Not resistant to deliberate collisions.
[[nodiscard]] std::string digest(const Config&);

// Names of features and their state: "on", "off", or a value of the option.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> features(const Config&);

}  // namespace ringside::config

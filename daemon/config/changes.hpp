// Compares a reloaded configuration with the active one, and applies the changes that need no restart.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/config/load.hpp"
#include "daemon/config/options.hpp"

namespace ringside::config {

struct Change {
  const Option* option = nullptr;
  std::string from, to;  // as printed by show_value()
  std::string origin;    // of the new value
};
std::vector<Change> changes(const Loaded& in_force, const Loaded& wanted);

// Returns the active configuration with the live options of the new one. The result may be invalid although
// both are valid: API tokens cannot be removed while an exposed listener stays open until a restart.
[[nodiscard]] Result<Loaded, std::vector<Problem>> with_live(const Loaded& in_force, const Loaded& wanted);

}  // namespace ringside::config

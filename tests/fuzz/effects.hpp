// What the targets for Ringside-Effects have in common.
#pragma once

#include <nlohmann/json.hpp>

#include "daemon/api/effects.hpp"
#include "tests/fuzz/input.hpp"

namespace ringside::fuzz {

// Parses the input as the effects of all features. Unless it is refused, calls `check` with each effect and with
// the object that a full JSON parser finds in its place.
void for_each_effect(const Input&, void (*check)(api::Effect&, const nlohmann::json& written));

}  // namespace ringside::fuzz

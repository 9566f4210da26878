// The pages GET /v1/state and GET /v1/alarms: keys that have state, and those that have an alarm.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/store/store.hpp"

namespace ringside::api {

// `limit`: the request's limit. A full page may have a successor, so it includes the next page's URL.
[[nodiscard]] std::string state_keys(const std::vector<store::Listed>&, std::string_view prefix, int limit);

[[nodiscard]] std::string state_alarms(const std::vector<state::Alarm>&, int limit);
// Parses the `after` parameter of such a URL; nullopt: invalid.
[[nodiscard]] std::optional<state::Alarm> parse_after(std::string_view);

}  // namespace ringside::api

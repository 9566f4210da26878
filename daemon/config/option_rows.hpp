// Helpers for the files that define rows of the option table. Private to config/.
#pragma once

#include <cstdint>
#include <span>

#include "daemon/config/options.hpp"

// Initializes Option::path and Option::field, because the path of an option is that of its field in Config.
// The type of the captureless lambda selects the alternative of Field.
#define RINGSIDE_OPTION(member) #member, .field = +[](Config& c) -> auto& { return c.member; }

namespace ringside::config {

inline constexpr std::int64_t second = 1000;
inline constexpr std::int64_t minute = 60 * second;
inline constexpr std::int64_t hour = 60 * minute;

std::span<const Option> cluster_options();  // cluster, node, listen, advertise, join, gossip, ring

}  // namespace ringside::config

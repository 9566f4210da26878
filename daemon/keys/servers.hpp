// Identifies the database servers of a store. Keys are divided by hash into a fixed number of *slices*, and
// each slice lives on one server.
#pragma once

#include <array>
#include <cstdint>

#include "daemon/ring/slice.hpp"

namespace ringside::keys {

// A store server. 0 is the server that state.store names, and the others are Citus workers.
using ServerId = std::uint8_t;
inline constexpr std::size_t most_servers = 32;  // any further workers are reached through server 0
using ServerSet = std::uint32_t;                 // bit i stands for server i
using ServerMap = std::array<ServerId, ring::slice_count>;

}  // namespace ringside::keys

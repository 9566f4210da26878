// Messages and notices as an integer for the trace hash and as a readable line.
#pragma once

#include <cstdint>
#include <string>

#include "daemon/swim/notice.hpp"
#include "proto/ringpop/messages.hpp"

namespace ringside::sim {

// Covers the message's record count and checksum, so it differs between runs in which a node's state differs.
[[nodiscard]] std::uint64_t fingerprint(const ringpop::Request& request);
[[nodiscard]] std::uint64_t fingerprint(const ringpop::Response& response);

[[nodiscard]] std::string describe(const ringpop::Request& request);
[[nodiscard]] std::string describe(const ringpop::Response& response);
[[nodiscard]] std::string describe(const swim::Notice& notice);

}  // namespace ringside::sim

// The members that the ring is built from: alive or suspect (spec F.6) and verified. If several use one name,
// the one with the highest incarnation is used, so a member that returns under its name at another address
// keeps its keys. Control thread only.
#pragma once

#include <span>
#include <vector>

#include "daemon/ring/snapshot.hpp"
#include "daemon/swim/node.hpp"

namespace ringside::swim {

[[nodiscard]] std::vector<ring::Server> ring_servers(std::span<const MemberRow> members);

}  // namespace ringside::swim

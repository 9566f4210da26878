// Selects the members that the ring is built from, which are those that are verified and either alive or
// suspect (proto/spec/ringpop.md, F.6). If several have the same name, the one with the highest incarnation
// wins, so a member that comes back with the same name at a new address keeps its keys. Control thread only.
#pragma once

#include <map>
#include <span>
#include <tuple>
#include <vector>

#include "daemon/ring/snapshot.hpp"
#include "daemon/swim/node_types.hpp"

namespace ringside::swim {

[[nodiscard]] inline bool in_ring(const MemberRow& row) {
  return row.holds_place || (reachable(row.status) && !row.unverified);
}

[[nodiscard]] inline std::vector<ring::Server> ring_servers(std::span<const MemberRow> members) {
  std::map<std::string_view, const MemberRow*> holder;  // by name
  for (const MemberRow& row : members) {
    if (!in_ring(row)) continue;
    const MemberRow*& best = holder[row.name];
    const bool wins = best == nullptr ||
                      std::tie(row.incarnation, row.address) > std::tie(best->incarnation, best->address);
    if (wins) best = &row;
  }
  std::vector<ring::Server> servers;
  servers.reserve(holder.size());
  for (const auto& [name, row] : holder) servers.push_back({row->name, row->address, row->weight});
  return servers;
}

}  // namespace ringside::swim

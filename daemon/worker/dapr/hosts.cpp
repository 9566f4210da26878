#include "daemon/worker/dapr/hosts.hpp"

#include <algorithm>
#include <vector>

#include "daemon/dapr/app_config.hpp"

namespace ringside::worker {

std::optional<ActorHost> host_of_actor(const api::View& view, std::string_view key) {
  const ring::Snapshot& ring = *view.ring;
  const auto owner = ring.owner(key);
  if (!owner) return ActorHost{};
  const std::uint32_t type = dapr::hash_of_type(key);
  const auto member_of = [&](MemberId id) { return api::member_at(view, ring.server(id).address); };
  const api::MemberView* const first = member_of(*owner);
  if (first != nullptr && dapr::has_type(first->actor_types, type)) return ActorHost{first};
  if (std::ranges::none_of(view.members, [type](const api::MemberView& member) {
        return dapr::has_type(member.actor_types, type);
      }))
    return std::nullopt;
  std::vector<MemberId> all(ring.servers().size());
  all.resize(ring.owners(key, all));
  for (const MemberId id : all)
    if (const auto* member = member_of(id); member != nullptr && dapr::has_type(member->actor_types, type))
      return ActorHost{member, false};
  return std::nullopt;
}

bool hosts_actor(const api::View& view, std::string_view key) {
  const auto host = host_of_actor(view, key);
  return host && host->member != nullptr && host->member->self;
}

}  // namespace ringside::worker

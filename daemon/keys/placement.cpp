#include "daemon/keys/placement.hpp"

#include <algorithm>
#include <vector>

namespace ringside::keys {
namespace {

Member member_of(const ring::Snapshot& ring, std::optional<MemberId> id) {
  return id ? Member{ring.server(*id).name, ring.server(*id).address} : Member();
}

// Places the key in the given ring, without regard to holders, handover or whether this node has joined.
Place place_in(const ring::Snapshot& ring, std::string_view key, std::uint32_t hash, const Knowledge& known) {
  const Member owner = member_of(ring, ring.owner_of(hash));
  if (owner.address.empty()) return {known.may_stand_in ? Place::Rule::stand_in : Place::Rule::no_owner};
  if (!known.can_host || known.can_host(owner.address)) return {Place::Rule::owner, owner};
  std::vector<MemberId> all(ring.servers().size());
  all.resize(ring.owners(key, all));
  for (const MemberId id : all)
    if (const Member member = member_of(ring, id); known.can_host(member.address))
      return {Place::Rule::host, member};
  return {Place::Rule::no_host};
}

}  // namespace

Place place(std::string_view key, std::uint32_t hash, const Knowledge& known) {
  Place found = place_in(known.ring, key, hash, known);
  // No key is placed before the join. `no_host` is still returned, so that the adapter waits for a host.
  if (!known.has_joined) return {found.rule == Place::Rule::no_host ? found.rule : Place::Rule::no_owner};
  if (!known.holder.address.empty())
    return {known.holder.address == found.member.address ? found.rule : Place::Rule::holder, known.holder};
  if (const auto id = known.offered.empty() ? std::nullopt : known.ring.find_address(known.offered))
    return {Place::Rule::offered, member_of(known.ring, id)};

  // Requests wait for a handover unless each of handover_rings also places the key at this node.
  const auto was_ours = [&](const ring::SnapshotPtr& ring) {
    return ring.get() == &known.ring ||
           (ring && place_in(*ring, key, hash, known).member.address == known.self);
  };
  if (found.member.address == known.self)
    found.awaits_handover = !std::ranges::all_of(known.handover_rings, was_ours);
  return found;
}

}  // namespace ringside::keys

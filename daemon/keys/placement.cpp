#include "daemon/keys/placement.hpp"

#include <algorithm>
#include <vector>

namespace ringside::keys {
namespace {

Member member_of(const ring::Snapshot& ring, std::optional<MemberId> id) {
  return id ? Member{ring.server(*id).name, ring.server(*id).address} : Member();
}

Place next_host(std::string_view key, const Knowledge& known) {
  std::vector<MemberId> all(known.ring.servers().size());
  all.resize(known.ring.owners(key, all));
  for (const MemberId id : all)
    if (const Member member = member_of(known.ring, id); known.can_host(member.address))
      return {Place::Rule::host, member};
  return {Place::Rule::no_host};
}

}  // namespace

Place place(std::string_view key, std::uint32_t hash, const Knowledge& known) {
  const Member owner = member_of(known.ring, known.ring.owner_of(hash));
  if (!known.holder.address.empty())
    return {known.holder.address == owner.address ? Place::Rule::owner : Place::Rule::holder, known.holder};
  if (owner.address.empty()) return {known.may_stand_in ? Place::Rule::stand_in : Place::Rule::no_owner};
  if (known.can_host && !known.can_host(owner.address)) return next_host(key, known);

  // No other member can have a key that this node has owned in all rings since the members last reported.
  const auto was_ours = [&](const ring::SnapshotPtr& ring) {
    return ring.get() == &known.ring ||
           (ring && member_of(*ring, ring->owner_of(hash)).address == known.self);
  };
  const bool is_new_here =
      owner.address == known.self && !std::ranges::all_of(known.handover_rings, was_ours);
  return {Place::Rule::owner, owner, is_new_here};
}

}  // namespace ringside::keys

// Picks the member that serves a key. A *layout* is the ring plus the actor types that each member supports,
// and a *host* is a member whose app can serve the key. A *pin* keeps a key on one member, regardless of who
// owns it in the hash ring. An *adapter* implements another system's API on top of ringside.
#include "daemon/ownership/placement.hpp"

#include <algorithm>
#include <vector>

namespace ringside::ownership {
namespace {

Member member_of(const ring::Snapshot& ring, std::optional<MemberId> id) {
  return id ? Member{ring.server(*id).name, ring.server(*id).address} : Member();
}

// Places the key in the `former` layout, or in the current one if that is null. Ignores pins, handovers and
// whether this node has joined.
Place place_in(const Layout* former, std::string_view key, std::uint32_t hash, const PlacementInputs& known) {
  const ring::Snapshot& ring = former != nullptr ? *former->ring : known.ring;
  const Member owner = member_of(ring, ring.owner_of(hash));
  if (owner.address.empty()) return {known.may_stand_in ? Place::Rule::stand_in : Place::Rule::no_owner};
  if (!known.can_host || known.can_host(owner.address, former)) return {Place::Rule::owner, owner};
  std::vector<MemberId> all(ring.servers().size());
  all.resize(ring.owners(key, all));
  for (const MemberId id : all)
    if (const Member member = member_of(ring, id); known.can_host(member.address, former))
      return {Place::Rule::host, member};
  return {Place::Rule::no_host};
}

}  // namespace

Place place(std::string_view key, std::uint32_t hash, const PlacementInputs& known) {
  Place found = place_in(nullptr, key, hash, known);
  // No key is placed until this node has joined. `no_host` is still returned, so that the adapter waits for a
  // host.
  if (!known.has_joined) return {found.rule == Place::Rule::no_host ? found.rule : Place::Rule::no_owner};
  if (!known.holder.address.empty())
    return {known.holder.address == found.member.address ? found.rule : Place::Rule::holder, known.holder};
  if (const auto id = known.offered.empty() ? std::nullopt : known.ring.find_address(known.offered))
    return {Place::Rule::offered, member_of(known.ring, id)};

  const auto is_settled = [&](const Layout& former) {
    if (!former.ring) return false;
    const std::string_view former_owner = place_in(&former, key, hash, known).member.address;
    return former_owner == known.self ||
           (!known.may_be_pinned && known.awaited->reported.contains(former_owner));
  };
  if (known.awaited == nullptr || known.awaited->former.empty()) return found;
  if (found.rule == Place::Rule::stand_in && !known.awaited->stand_in_address.empty())
    return {Place::Rule::owner, {known.awaited->stand_in_name, known.awaited->stand_in_address}};
  found.awaits_handover = found.rule == Place::Rule::stand_in;
  if (found.member.address == known.self)
    found.awaits_handover = !std::ranges::all_of(known.awaited->former, is_settled);
  return found;
}

}  // namespace ringside::ownership

// Finds the slices (fixed ranges of key hashes) whose keys a member may have to serve. A member is skipped if
// it can't host a key.
#include "daemon/ring/slice.hpp"

#include <vector>

#include "daemon/ring/hash.hpp"

namespace ringside::ring {

Slice slice_of(std::string_view key) {
  return slice_of(fingerprint32(key));
}

// Walks the ring backwards, because the keys of a skipped member go to the next point on the ring. It goes
// round twice, since that next point may be past the wraparound.
Slices slices_at(const Snapshot& ring, std::string_view self,
                 const std::function<bool(std::string_view)>& may_be_skipped) {
  enum class Role : std::uint8_t { own, skipped, other };
  std::vector<Role> roles;
  for (const Server& each : ring.servers())
    roles.push_back(each.address == self           ? Role::own
                    : may_be_skipped(each.address) ? Role::skipped
                                                   : Role::other);

  Slices slices;
  const auto add = [&slices](std::uint32_t from, std::uint32_t to) {
    for (Slice slice = slice_of(from); slice <= slice_of(to); ++slice)
      slices.set(static_cast<std::size_t>(slice));
  };
  const auto points = ring.points();
  bool is_ours = false;
  for (std::size_t step = 2 * points.size(); step-- > 0;) {
    const std::size_t at = step % points.size();
    const Role role = roles[points[at].server.value];
    is_ours = role == Role::own || (role == Role::skipped && is_ours);
    if (!is_ours) continue;
    add(at == 0 ? 0 : points[at - 1].hash, points[at].hash);
    if (at == 0) add(points.back().hash, ~std::uint32_t{0});
  }
  return slices;
}

}  // namespace ringside::ring

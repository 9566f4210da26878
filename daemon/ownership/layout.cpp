#include "daemon/ownership/layout.hpp"

#include <algorithm>

#include "daemon/ring/hash.hpp"

namespace ringside::ownership {

// Uses a sum so that the order of the servers doesn't matter. That order depends on their addresses, which
// members may not agree on.
std::uint32_t Layout::digest() const {
  std::uint32_t sum = ring->digest();
  for (std::size_t i = 0; i < actor_types.size(); ++i)
    if (!actor_types[i].empty()) sum += ring::fingerprint32(ring->servers()[i].name + " " + actor_types[i]);
  return sum;
}

bool Layout::has_equal_apps() const {
  return std::ranges::adjacent_find(actor_types, std::not_equal_to()) == actor_types.end();
}

}  // namespace ringside::ownership

// What decides the places of keys, and which keys still wait after that has changed. Pure values.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "daemon/ring/snapshot.hpp"

namespace ringside::keys {

struct Layout {
  ring::SnapshotPtr ring{};
  // The actor types of each server of the ring, as gossip has them. An actor skips the servers that lack its type.
  std::vector<std::string> actor_types{};

  // Members with equal digests agree on the places of all keys that have no holder.
  [[nodiscard]] std::uint32_t digest() const;
  [[nodiscard]] bool has_equal_apps() const;  // the ring alone decides
  friend bool operator==(const Layout&, const Layout&) = default;
};

// A key that this node has gained waits until each member that had it in a layout of `former` is in `reported`.
struct AwaitedReports {
  std::vector<Layout> former{};  // empty: nothing is awaited. A null ring: any member may have had any key
  std::set<std::string, std::less<>> reported{};  // addresses
  // While the ring is empty, this other member serves all keys until it reports. An empty address: none does.
  std::string stand_in_name{}, stand_in_address{};
  friend bool operator==(const AwaitedReports&, const AwaitedReports&) = default;
};

}  // namespace ringside::keys

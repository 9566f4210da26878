// The inputs that determine where keys are placed (Layout), and the reports that keys have to wait for after
// the layout has changed (AwaitedReports). Pure: no clock, I/O or threads.
//
// A *report* is a former owner's list of the keys that it still uses. A *pinned* key stays on one member,
// regardless of the layout.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "daemon/ring/snapshot.hpp"

namespace ringside::ownership {

struct Layout {
  ring::SnapshotPtr ring{};
  // The actor types that each server in the ring supports, according to gossip. Placing an actor skips the
  // servers that don't support its type.
  std::vector<std::string> actor_types{};

  // Members with equal digests agree on the placement of every key that isn't pinned.
  [[nodiscard]] std::uint32_t digest() const;
  // All servers have the same actor types, so only the ring matters.
  [[nodiscard]] bool has_equal_apps() const;
  friend bool operator==(const Layout&, const Layout&) = default;
};

// A key that has moved to this node waits until every member that owned it in one of the `former` layouts is
// listed in `reported`.
struct AwaitedReports {
  // Empty if nothing is awaited. A layout with a null ring means that any member may have owned any key.
  std::vector<Layout> former{};
  std::set<std::string, std::less<>> reported{};  // addresses
  // While the ring is empty, this other member serves all keys until it has reported. The address is empty if
  // there is no such member.
  std::string stand_in_name{}, stand_in_address{};
  friend bool operator==(const AwaitedReports&, const AwaitedReports&) = default;
};

}  // namespace ringside::ownership

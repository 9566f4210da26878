// The settings that must be equal among the members of a ring: ring.points and the store (decision 0108).
// Each member gossips its own values as labels. A member whose value is not the ring's stays out of the ring.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "daemon/swim/node_types.hpp"

namespace ringside::swim {

enum class SharedSetting : std::uint8_t { points, store };

struct RingSettings {
  // For each setting, a member of the ring that has the ring's value. Null: no member has one.
  const MemberRow* points = nullptr;
  const MemberRow* store = nullptr;

  // Returns the setting that keeps a member with these values out of the ring. An empty store means none,
  // and nullopt means that the store is not compared.
  [[nodiscard]] std::optional<SharedSetting> excludes(int its_points,
                                                      std::optional<std::string_view> its_store) const;
};

// The ring has the value that most of its members have; in a tie, that of the oldest incarnation. A member
// without a store has no vote on the store, so that a cluster can get its first store host by host. The member
// at `newcomer` has no vote at all. `members` must be sorted by address, and the result points into it.
[[nodiscard]] RingSettings ring_settings(std::span<const MemberRow> members, std::string_view newcomer = {});

}  // namespace ringside::swim

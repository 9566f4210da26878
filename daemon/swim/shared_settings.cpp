// Finds the ring's values of ring.points and the store by a majority vote among its members. A pinned key
// stays on one member while it is in use, even if the ring changes.
#include "daemon/swim/shared_settings.hpp"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "daemon/swim/member.hpp"
#include "daemon/swim/ring_input.hpp"

namespace ringside::swim {
namespace {

// Returns the oldest voter with the most frequent value; null if there is no voter.
template <class Value>
const MemberRow* majority_voter(const std::vector<const MemberRow*>& voters,
                                Value value_of(const ringpop::Labels&)) {
  std::map<Value, int> votes;
  for (const MemberRow* row : voters) ++votes[value_of(row->labels)];
  const auto winner = std::ranges::max_element(voters, {}, [&](const MemberRow* row) {
    return std::pair(votes[value_of(row->labels)], -row->incarnation);
  });
  return winner == voters.end() ? nullptr : *winner;
}

}  // namespace

std::optional<SharedSetting> RingSettings::excludes(int its_points,
                                                    std::optional<std::string_view> its_store) const {
  // The store takes priority, because a member with a different store must not even finish serving the keys
  // pinned to it.
  if (store != nullptr && its_store && *its_store != store_of(store->labels)) return SharedSetting::store;
  if (points != nullptr && its_points != points_of(points->labels)) return SharedSetting::points;
  return std::nullopt;
}

RingSettings ring_settings(std::span<const MemberRow> members, std::string_view newcomer) {
  std::vector<const MemberRow*> voters;
  for (const MemberRow& row : members)
    if (in_ring(row) && row.address != newcomer) voters.push_back(&row);
  const MemberRow* const points = majority_voter(voters, points_of);
  // Only members with the winning ring.points vote on the store. Two independent votes could choose a
  // combination that no member has.
  std::erase_if(voters, [points](const MemberRow* row) {
    return points_of(row->labels) != points_of(points->labels) || store_of(row->labels).empty();
  });
  return {points, majority_voter(voters, store_of)};
}

}  // namespace ringside::swim

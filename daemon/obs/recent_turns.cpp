#include "daemon/obs/recent_turns.hpp"

#include <span>
#include <tuple>
#include <utility>

namespace ringside::obs {
namespace {

// The turn's request and its error, without anything that differs from one attempt to the next.
auto failure_signature(const RecentTurn& turn) {
  return std::tuple(turn.kind, turn.method.view(), turn.path.view(), turn.result.status, turn.result.error,
                    std::string_view(turn.details.response));
}

// An assignment could keep the old text in the strings' buffers.
void release_details(RecentTurn& turn) {
  const TurnDetails released = std::exchange(turn.details, {});
}

}  // namespace

void RecentTurns::add_failure(std::string_view key, const RecentTurn& turn) {
  const std::size_t hash = hash_of(key);
  std::vector<FailureEntry>& group = failure_groups_[hash % limits::failure_groups];
  const auto same = std::ranges::find_if(group, [&](const FailureEntry& each) {
    return each.hash == hash && failure_signature(each.turns.last) == failure_signature(turn);
  });
  if (same != group.end()) {
    same->turns.last = turn;
    ++same->turns.count;
    return;
  }
  if (group.size() == limits::key_failures)
    group.erase(
        std::ranges::min_element(group, {}, [](const FailureEntry& each) { return each.turns.last.ended; }));
  group.push_back({hash, {turn, turn.ended}});
}

void RecentTurns::collect(std::string_view key, std::vector<RecentTurn>& out) const {
  const std::size_t hash = hash_of(key);
  for (const bool is_read : {false, true})
    if (const std::unique_ptr<Group>& group = groups_[index_of(hash, is_read)])
      for (const Entry& each : std::span(group->entries).first(std::min(group->added, limits::key_turns)))
        if (each.hash == hash) out.push_back(each.turn);
}

void RecentTurns::collect(std::string_view key, std::vector<FailedTurns>& out) const {
  const std::size_t hash = hash_of(key);
  for (const FailureEntry& each : failure_groups_[hash % limits::failure_groups])
    if (each.hash == hash) out.push_back(each.turns);
}

void RecentTurns::erase_details(std::string_view key) {
  const std::size_t hash = hash_of(key);
  for (const bool is_read : {false, true})
    if (const std::unique_ptr<Group>& group = groups_[index_of(hash, is_read)])
      for (Entry& each : group->entries)
        if (each.hash == hash) release_details(each.turn);
  for (FailureEntry& each : failure_groups_[hash % limits::failure_groups])
    if (each.hash == hash) release_details(each.turns.last);
}

}  // namespace ringside::obs

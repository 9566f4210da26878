#include "daemon/obs/recent_turns.hpp"

#include <map>
#include <set>
#include <span>
#include <tuple>
#include <utility>

namespace ringside::obs {
namespace {

// What failed and with which status, without the response.
auto kind_of_failure(const RecentTurn& turn) {
  return std::tuple(turn.kind, turn.method.view(), turn.path.view(), turn.result.status, turn.result.error);
}

}  // namespace

// Responses that contain a timestamp or an id never repeat, so each kind of failure may only have a few variants.
void RecentTurns::add_failure(std::string_view key, const RecentTurn& turn) {
  const std::size_t hash = hash_of(key);
  std::vector<FailureEntry>& group = failure_groups_[hash % limits::failure_groups];  // oldest first
  const auto is_variant = [&](const FailureEntry& each) {
    return each.hash == hash && kind_of_failure(each.turns.last) == kind_of_failure(turn);
  };
  const auto same = std::ranges::find_if(group, [&](const FailureEntry& each) {
    return is_variant(each) && each.turns.last.details.response == turn.details.response;
  });
  FailedTurns added{turn, turn.ended};
  if (same != group.end()) {
    added.first_ended = same->turns.first_ended;
    added.count += same->turns.count;
    group.erase(same);
  } else if (std::cmp_equal(std::ranges::count_if(group, is_variant), limits::failure_variants)) {
    group.erase(std::ranges::find_if(group, is_variant));
  } else if (group.size() == limits::key_failures) {
    group.erase(group.begin());
  }
  group.push_back({hash, std::move(added)});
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

void RecentTurns::collect_newest_failures(std::vector<FailedTurns>& out) const {
  std::vector<const FailedTurns*> all;
  for (const std::vector<FailureEntry>& group : failure_groups_)
    for (const FailureEntry& each : group)
      if (each.turns.last.kind != RequestKind::message && !each.turns.last.details.key.empty())
        all.push_back(&each.turns);
  std::ranges::sort(all, std::greater(), [](const FailedTurns* each) { return each->last.ended; });
  std::map<decltype(kind_of_failure(RecentTurn())), std::set<std::string_view>> keys_by_kind;
  std::size_t listed = 0;
  for (const FailedTurns* each : all) {
    std::set<std::string_view>& keys = keys_by_kind[kind_of_failure(each->last)];
    const std::string_view key = each->last.details.key;
    if (keys.size() < limits::failure_variants && listed < limits::failures_shown && keys.insert(key).second)
      ++listed;
    if (keys.contains(key)) out.push_back(*each);
  }
}

void RecentTurns::erase_details(const ErasedKeys& keys) {
  const auto erase = [&](RecentTurn& turn) {
    // An assignment could keep the old text in the strings' buffers.
    if (keys.has(turn.details.key)) std::ignore = std::exchange(turn.details, {});
  };
  const std::size_t hash = hash_of(keys.text);
  for (std::size_t i = 0; i < groups_.size(); ++i)
    if (groups_[i] && (keys.is_prefix || i == index_of(hash, false) || i == index_of(hash, true)))
      for (Entry& each : groups_[i]->entries) erase(each.turn);
  for (std::size_t i = 0; i < failure_groups_.size(); ++i)
    if (keys.is_prefix || i == hash % limits::failure_groups)
      for (FailureEntry& each : failure_groups_[i]) erase(each.turns.last);
}

}  // namespace ringside::obs

// Detects deadlocks between handlers that call each other's keys. A *wait path* is a chain of requests, each
// of which waits for the next one.
#include "daemon/keys/deadlock.hpp"

#include <algorithm>
#include <cstddef>

#include "daemon/keys/access.hpp"

namespace ringside::keys {
namespace {

// Limits on a WaitPath's length and on the paths per request. A larger deadlock is ended only by timeouts.
constexpr std::size_t max_path_length = 16, max_paths = 8;

}  // namespace

void CallWaits::set(std::uint64_t caller, std::uint64_t call, WaitPaths paths) {
  auto [at, end] = waits_.equal_range(caller);
  while (at != end && at->second.call != call) ++at;
  if (at != end) at = waits_.erase(at);
  if (!paths.empty()) waits_.emplace_hint(at, caller, WaitingCall{call, std::move(paths)});
}

WaitPaths CallWaits::of(std::uint64_t transaction_id) const {
  WaitPaths found;
  for (auto [at, end] = waits_.equal_range(transaction_id); at != end; ++at)
    for (const WaitPath& path : at->second.paths) {
      if (found.size() == max_paths) return found;
      found.push_back(path);
    }
  return found;
}

// If there are too many paths, those of requests that aren't waiting for anything are dropped first, because
// they can't be part of a cycle.
WaitPaths CallWaits::from(std::span<const Hold> holds) const {
  WaitPaths result;
  for (const Hold& hold : holds)
    for (WaitPath& path : of(hold.transaction_id)) {
      path.erase(std::ranges::find(path, hold.transaction_id, &Hold::transaction_id), path.end());
      path.insert(path.begin(), hold);
      if (path.size() > max_path_length) path.resize(max_path_length);
      result.push_back(std::move(path));
    }
  for (const Hold& hold : holds)
    if (of(hold.transaction_id).empty()) result.push_back({hold});
  if (result.size() > max_paths) result.resize(max_paths);
  return result;
}

// All calls in a cycle must agree on which one is refused, so they pick the call whose caller has the highest
// transaction id.
Deadlock find_deadlock(const WaitPaths& paths, std::string_view callers) {
  const auto is_of_caller = [callers](const Hold& hold) { return is_caller(hold.transaction_id, callers); };
  for (const WaitPath& path : paths) {
    const auto end = std::ranges::find_if(path, is_of_caller);
    if (end == path.end()) continue;
    Deadlock deadlock{.keys = {end->key}, .is_victim = true};
    for (auto hold = path.begin(); hold != end; ++hold) {
      deadlock.keys.push_back(hold->key);
      if (hold->transaction_id > end->transaction_id) deadlock.is_victim = false;
    }
    return deadlock;
  }
  return {};
}

}  // namespace ringside::keys

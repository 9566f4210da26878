#include "daemon/worker/held_keys.hpp"

#include <algorithm>
#include <cassert>

#include "daemon/base/limits.hpp"

namespace ringside::worker {

bool HeldKeys::is_current(const Entry& entry, Instant now) {
  return !entry.given_up && (entry.open > 0 || entry.told || now - entry.used < limits::stay_idle);
}

HeldKeys::Holder HeldKeys::find(std::string_view key, Instant now) {
  const std::lock_guard lock(mutex_);
  const auto found = keys_.find(key);
  if (found == keys_.end()) return {};
  if (!is_current(found->second, now)) {
    if (found->second.open == 0) keys_.erase(found);
    return {};
  }
  found->second.used = now;
  return {found->second.member.empty(), found->second.member};
}

HeldKeys::Holder HeldKeys::peek(std::string_view key, Instant now) const {
  if (!was_used()) return {};
  const std::lock_guard lock(mutex_);
  const auto found = keys_.find(key);
  if (found == keys_.end() || !is_current(found->second, now)) return {};
  return {found->second.member.empty(), found->second.member};
}

void HeldKeys::sweep(Instant now) {
  boost::unordered::erase_if(
      keys_, [now](const auto& each) { return each.second.open == 0 && !is_current(each.second, now); });
  sweep_at_ = std::max<std::size_t>(1024, 2 * keys_.size());
}

HeldKeys::Entry& HeldKeys::entry(std::string_view key, Instant now) {
  const auto found = keys_.find(key);
  if (found != keys_.end()) return found->second;
  was_used_.store(true, std::memory_order_release);
  if (keys_.size() >= sweep_at_) sweep(now);
  return keys_[std::string(key)];
}

void HeldKeys::enter(std::string_view key, Instant now) {
  const std::lock_guard lock(mutex_);
  Entry& held = entry(key, now);
  held = {.open = held.open + 1, .used = now};
}

void HeldKeys::leave(std::string_view key, Instant now) {
  const std::lock_guard lock(mutex_);
  const auto found = keys_.find(key);
  assert(found != keys_.end() && found->second.open > 0);
  --found->second.open;
  found->second.used = now;
}

bool HeldKeys::begin_visit(std::string_view key, Instant now) {
  const std::lock_guard lock(mutex_);
  const auto found = keys_.find(key);
  if (found == keys_.end() || !found->second.member.empty() || !is_current(found->second, now)) return false;
  ++found->second.open;
  return true;
}

void HeldKeys::end_visit(std::string_view key) {
  const std::lock_guard lock(mutex_);
  const auto found = keys_.find(key);
  assert(found != keys_.end() && found->second.open > 0);
  --found->second.open;
}

void HeldKeys::learn(std::string_view key, std::string_view member, Instant now) {
  const std::lock_guard lock(mutex_);
  Entry& held = entry(key, now);
  if (held.open > 0 || held.member == member) return;
  held = {.member = std::string(member), .used = now};
}

void HeldKeys::forget(std::string_view key) {
  const std::lock_guard lock(mutex_);
  const auto found = keys_.find(key);
  if (found == keys_.end()) return;
  Entry& held = found->second;
  if (held.open == 0)
    keys_.erase(found);
  else if (!held.member.empty())
    held = {.open = held.open, .given_up = true};
}

std::vector<api::HeldBy> HeldKeys::replace_told(const std::vector<api::HeldBy>& all, Instant now) {
  const std::lock_guard lock(mutex_);
  for (auto& [key, held] : keys_) {
    if (!held.told) continue;
    const auto claim = std::ranges::find(all, held.member, &api::HeldBy::member);
    if (claim == all.end() || claim->has_answered) held = {.open = held.open, .given_up = true};
  }
  sweep(now);
  std::vector<api::HeldBy> losers(1);
  for (const api::HeldBy& claim : all) {
    losers.push_back({claim.member, {}});
    for (const auto& key : claim.keys) {
      const bool is_new = !keys_.contains(key);
      Entry& held = entry(key, now);
      const bool is_here = !is_new && held.member.empty() && is_current(held, now);
      if (held.told || (is_here && !claim.outranks_owner)) {
        losers.back().keys.push_back(key);
        continue;
      }
      if (is_here) losers.front().keys.push_back(key);
      held = {.member = claim.member, .open = held.open, .told = true};
    }
  }
  std::erase_if(losers, [](const api::HeldBy& each) { return each.keys.empty(); });
  return losers;
}

void HeldKeys::give_up(const std::vector<std::string>& keys) {
  const std::lock_guard lock(mutex_);
  for (const auto& key : keys)
    if (const auto found = keys_.find(key); found != keys_.end() && found->second.member.empty())
      found->second.given_up = true;
}

std::size_t HeldKeys::size() const {
  const std::lock_guard lock(mutex_);
  return keys_.size();
}

std::vector<std::string> HeldKeys::held_here(Instant now,
                                             const std::function<bool(std::string_view)>& wanted) const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> keys;
  for (const auto& [key, held] : keys_)
    if (held.member.empty() && is_current(held, now) && wanted(key)) keys.push_back(key);
  return keys;
}

}  // namespace ringside::worker

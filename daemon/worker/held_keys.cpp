#include "daemon/worker/held_keys.hpp"

#include <algorithm>
#include <cassert>

#include "daemon/base/limits.hpp"

namespace ringside::worker {

bool HeldKeys::is_current(const Entry& entry, Instant now) {
  return entry.open > 0 || entry.told || now - entry.used < limits::stay_idle;
}

HeldKeys::Holder HeldKeys::find(std::string_view key, Instant now) {
  const std::lock_guard lock(mutex_);
  const auto found = keys_.find(key);
  if (found == keys_.end()) return {};
  if (!is_current(found->second, now)) {
    keys_.erase(found);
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

HeldKeys::Entry& HeldKeys::entry(std::string_view key, Instant now) {
  const auto found = keys_.find(key);
  if (found != keys_.end()) return found->second;
  was_used_.store(true, std::memory_order_release);
  if (keys_.size() >= sweep_at_) {
    boost::unordered::erase_if(keys_, [now](const auto& each) { return !is_current(each.second, now); });
    sweep_at_ = std::max<std::size_t>(1024, 2 * keys_.size());
  }
  return keys_[std::string(key)];
}

void HeldKeys::enter(std::string_view key, Instant now) {
  const std::lock_guard lock(mutex_);
  Entry& held = entry(key, now);
  if (!held.member.empty()) held = {};
  ++held.open;
  held.used = now;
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
  if (found != keys_.end() && found->second.open == 0) keys_.erase(found);
}

void HeldKeys::replace_told(const std::vector<api::HeldBy>& all, Instant now) {
  const std::lock_guard lock(mutex_);
  boost::unordered::erase_if(keys_, [](const auto& each) { return each.second.told; });
  for (const auto& [member, keys] : all) {
    for (const auto& key : keys) {
      Entry& held = entry(key, now);
      // Both claim the key after members could not reach each other. The owner in the ring keeps it.
      const bool is_here = held.member.empty() && is_current(held, now);
      if (!is_here) held = {.member = member, .told = true};
    }
  }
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

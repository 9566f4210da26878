// Tracks the keys that this node still uses after they have moved, and the *releases* that tell each new
// owner when it has stopped using one.
#include "daemon/ownership/releases.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"

namespace ringside::ownership {

// An earlier release of one of these keys no longer applies, because the key has since come back to this
// node.
void Releases::on_reported(const std::string& owner, std::span<const std::string> in_use) {
  for (const std::string& key : in_use) {
    owners_[owner].in_use.insert(key);
    owners_[owner].released.erase(key);
  }
}

void Releases::on_released(const Release& release) {
  for (auto& [address, owner] : owners_)
    if (owner.in_use.erase(release.key) > 0) owner.released[release.key] = release.needs_fence;
}

void Releases::on_received(const std::string& owner, std::span<const std::string> keys) {
  if (const auto at = owners_.find(owner); at != owners_.end())
    for (const std::string& key : keys) at->second.released.erase(key);
}

void Releases::forget_owners(const std::function<bool(const std::string&)>& is_gone) {
  std::erase_if(owners_, [&](const auto& each) { return is_gone(each.first); });
}

ReleaseAnswer Releases::answer_to(const std::string& owner) const {
  const auto at = owners_.find(owner);
  if (at == owners_.end()) return {};
  const auto& [in_use, released] = at->second;
  ReleaseAnswer answer;
  for (auto next = released.begin(); next != released.end() && answer.releases.size() < limits::keys_per_call;
       ++next)
    answer.releases.push_back({next->first, next->second});
  answer.has_more = !in_use.empty() || answer.releases.size() < released.size();
  return answer;
}

bool Releases::is_in_use(const std::string& owner, const std::string& key) const {
  const auto at = owners_.find(owner);
  return at != owners_.end() && at->second.in_use.contains(key);
}

bool Releases::has_keys_in_use() const {
  return std::ranges::any_of(owners_, [](const auto& each) { return !each.second.in_use.empty(); });
}

}  // namespace ringside::ownership

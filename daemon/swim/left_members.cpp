// Schedules pings to members with status `leave`, to learn whether they are still running. A member says
// goodbye by gossiping that it no longer serves anything. A tombstone is the last status before a member is
// removed from the list.
#include "daemon/swim/left_members.hpp"

#include <algorithm>

namespace ringside::swim {

LeftMembers::LeftMembers(const Config& config)
    : max_wait_(config.left_member_max_wait),
      ping_interval_(config.left_ping_pause),
      gossiping_silence_limit_(config.reap.faulty),
      left_silence_limit_(std::min(config.left_remembered, config.reap.faulty)) {}

void LeftMembers::add(Instant now, const ringpop::Change& change, bool ping_now) {
  const Kind kind = still_gossips(change.status, change.labels) ? Kind::gossips
                    : is_gone(change.labels)                    ? Kind::gone
                                                                : Kind::left;
  const auto [at, is_new] = members_.try_emplace(change.address);
  LeftMember& left = at->second;
  if (!is_new && left.incarnation == change.incarnation && left.kind == kind) return;
  left = {.incarnation = change.incarnation, .kind = kind};
  reset_timers(now, left);
  if (ping_now && kind == Kind::left) left.next_ping = now;
}

// Resets a member's timers when there is fresh information about it. A member that has said goodbye is pinged
// only just before it would be forgotten. It may still be running for the sake of connections that pass
// through it, and a tombstone would close those.
void LeftMembers::reset_timers(Instant now, LeftMember& left) const {
  const bool gone = left.kind == Kind::gone;
  left.silent_since = gone ? std::optional(now) : std::nullopt;
  left.misses_since = never;
  left.next_ping = left.kind == Kind::gossips ? never : now + (gone ? left_silence_limit_ : ping_interval_);
}

void LeftMembers::remove(std::string_view address) {
  const auto at = members_.find(address);
  if (at != members_.end()) members_.erase(at);
}

bool LeftMembers::is_probed(std::string_view address) const {
  const auto at = members_.find(address);
  return at != members_.end() && at->second.kind == Kind::gossips && !at->second.silent_since;
}

Instant LeftMembers::next_deadline() const {
  Instant first = never;
  if (in_flight_ < limits::left_pings)
    for (const auto& [address, left] : members_) first = std::min(first, left.next_ping);
  return first;
}

// Picks the most overdue ping, so that no member is starved, however many are silent.
std::optional<std::string> LeftMembers::take_ping(Instant now) {
  if (next_deadline() > now) return std::nullopt;
  const auto due =
      std::ranges::min_element(members_, {}, [](const auto& each) { return each.second.next_ping; });
  due->second.next_ping = never;
  ++in_flight_;
  return due->first;
}

void LeftMembers::on_ping_answered(Instant now, std::string_view address) {
  const auto at = members_.find(address);
  if (at != members_.end()) reset_timers(now, at->second);
}

bool LeftMembers::on_ping_failed(Instant now, std::string_view address) {
  const auto at = members_.find(address);
  if (at == members_.end()) return false;
  LeftMember& left = at->second;
  left.next_ping = now + ping_interval_;
  if (!left.silent_since) left.silent_since = now;
  return now - *left.silent_since >=
         (left.kind == Kind::gossips ? gossiping_silence_limit_ : left_silence_limit_);
}

// A ping can fail instantly, so the retry is delayed.
bool LeftMembers::may_retry_ping(Instant now, std::string_view address) {
  const auto at = members_.find(address);
  if (at == members_.end() || at->second.silent_since) return false;
  LeftMember& left = at->second;
  left.misses_since = std::min(left.misses_since, now);
  left.next_ping = now + max_wait_ / 20;
  return now - left.misses_since < max_wait_;
}

void LeftMembers::ping_soon(Instant now, std::string_view address) {
  const auto at = members_.find(address);
  if (at == members_.end() || at->second.silent_since || at->second.next_ping == never) return;
  at->second.next_ping = std::min(at->second.next_ping, now);
}

void LeftMembers::ping_all_soon(Instant now) {
  for (const auto& [address, left] : members_) ping_soon(now, address);
}

// A request from the member doesn't clear silent_since, because the link may work in only one direction.
void LeftMembers::heard_from(Instant now, std::string_view address) {
  const auto at = members_.find(address);
  if (at == members_.end() || at->second.kind != Kind::gossips || at->second.next_ping == never) return;
  at->second.next_ping = std::min(at->second.next_ping, now);
}

bool LeftMembers::silent(std::string_view address) const {
  const auto at = members_.find(address);
  return at != members_.end() && at->second.silent_since.has_value();
}

}  // namespace ringside::swim

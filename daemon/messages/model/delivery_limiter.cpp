// Decides when each message delivery may start. An isolated retry runs a message that is suspected of
// crashing the app apart from other deliveries.
#include "daemon/messages/model/delivery_limiter.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

Instant DeliveryLimiter::earliest_start_after_isolated_retries(const Entry& isolated_retry) const {
  Instant at{};
  for (auto earlier = entries_.begin(); &*earlier != &isolated_retry; ++earlier) {
    if (earlier->kind == Kind::usual) continue;
    if (earlier->began == never || std::max(earlier->kind, isolated_retry.kind) > Kind::first_isolated)
      return never;
    at = std::max(at, earlier->began + earlier->max_wait);
  }
  return at;
}

Instant DeliveryLimiter::earliest_start_after_other_kind(const Entry& entry) const {
  const bool is_usual = entry.kind == Kind::usual;
  Instant at = is_usual ? Instant() : next_isolated_retry_at_;
  for (const Entry& other : entries_) {
    if ((other.kind == Kind::usual) == is_usual || other.number == 0 || other.number > entry.number) continue;
    if (is_usual && entry.is_urgent && other.kind != Kind::last_isolated) continue;
    if (other.began == never || other.kind == Kind::last_isolated) return never;
    at = std::max(at, other.began + (is_usual ? other : entry).max_wait);
  }
  return at;
}

Instant DeliveryLimiter::enter(Entry& entry, Instant now) {
  RINGSIDE_ASSERT(entry.began == never);
  if (!entry.is_linked()) {
    entries_.push_back(entry);
    isolated_retry_count_ += entry.kind != Kind::usual;
    ++waiting_count_;
  }
  if (const Instant at = entry.kind == Kind::usual ? now : earliest_start_after_isolated_retries(entry);
      at > now)
    return at;
  if (entry.number == 0) entry.number = ++last_number_;
  if (const Instant at = isolated_retry_count_ == 0 ? now : earliest_start_after_other_kind(entry); at > now)
    return at;
  entry.began = now;
  --waiting_count_;
  return now;
}

void DeliveryLimiter::leave(Entry& entry) {
  entries_.erase(entries_.iterator_to(entry));
  isolated_retry_count_ -= entry.kind != Kind::usual;
  waiting_count_ -= entry.began == never;
  entry.began = never;
  entry.number = 0;
}

void DeliveryLimiter::app_has_ended(Instant now) {
  next_isolated_retry_at_ = now + limits::isolated_retry_pause;
}

}  // namespace ringside::messages

#include "daemon/keys/delivery_gate.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::keys {

Instant DeliveryGate::opens_at(const Entry& entry) const {
  const bool is_usual = entry.kind == Kind::usual;
  Instant at = is_usual ? Instant() : next_trial_;
  for (auto earlier = entries_.begin(); &*earlier != &entry; ++earlier) {
    if (is_usual && earlier->kind == Kind::usual) continue;
    if (earlier->began == never || earlier->kind == Kind::strict_trial) return never;
    at = std::max(at, earlier->began + (is_usual ? limits::trial_time : entry.patience));
  }
  return at;
}

Instant DeliveryGate::enter(Entry& entry, Instant now) {
  RINGSIDE_ASSERT(entry.began == never);
  if (!entry.is_linked()) {
    entries_.push_back(entry);
    trials_ += entry.kind != Kind::usual;
    ++waiting_;
  }
  if (const Instant at = trials_ == 0 ? now : opens_at(entry); at > now) return at;
  entry.began = now;
  --waiting_;
  // Trials and the other deliveries alternate.
  const auto is_next_trial = [](const Entry& each) {
    return each.kind != Kind::usual && each.began == never;
  };
  if (entry.kind != Kind::usual)
    entries_.sort([&](const Entry& a, const Entry& b) { return !is_next_trial(a) && is_next_trial(b); });
  return now;
}

void DeliveryGate::leave(Entry& entry) {
  entries_.erase(entries_.iterator_to(entry));
  trials_ -= entry.kind != Kind::usual;
  waiting_ -= entry.began == never;
  entry.began = never;
}

void DeliveryGate::app_has_ended(Instant now) {
  next_trial_ = now + limits::trial_pause;
}

}  // namespace ringside::keys

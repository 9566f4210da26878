#include "daemon/keys/delivery_gate.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::keys {

Instant DeliveryGate::after_earlier_trials(const Entry& trial) const {
  Instant at{};
  for (auto earlier = entries_.begin(); &*earlier != &trial; ++earlier) {
    if (earlier->kind == Kind::usual) continue;
    if (earlier->began == never || std::max(earlier->kind, trial.kind) > Kind::first_trial) return never;
    at = std::max(at, earlier->began + earlier->patience);
  }
  return at;
}

Instant DeliveryGate::after_other_kind(const Entry& entry) const {
  const bool is_usual = entry.kind == Kind::usual;
  Instant at = is_usual ? Instant() : next_trial_;
  for (const Entry& other : entries_) {
    if ((other.kind == Kind::usual) == is_usual || other.number == 0 || other.number > entry.number) continue;
    if (other.began == never || other.kind == Kind::last_trial) return never;
    at = std::max(at, other.began + (is_usual ? other : entry).patience);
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
  if (const Instant at = entry.kind == Kind::usual ? now : after_earlier_trials(entry); at > now) return at;
  if (entry.number == 0) entry.number = ++last_number_;
  if (const Instant at = trials_ == 0 ? now : after_other_kind(entry); at > now) return at;
  entry.began = now;
  --waiting_;
  return now;
}

void DeliveryGate::leave(Entry& entry) {
  entries_.erase(entries_.iterator_to(entry));
  trials_ -= entry.kind != Kind::usual;
  waiting_ -= entry.began == never;
  entry.began = never;
  entry.number = 0;
}

void DeliveryGate::app_has_ended(Instant now) {
  next_trial_ = now + limits::trial_pause;
}

}  // namespace ringside::keys

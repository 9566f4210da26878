// Lets the trial of a suspect (message.hpp) run alone among the deliveries to this member's app. A pure value.
//
// An ordinary crash makes suspects of many jobs, which may each take minutes. So the first trial of a message is alone
// only for limits::trial_time. Once it has been blamed for a crash, its trials are *strict*: alone until their end.
#pragma once

#include <boost/intrusive/list.hpp>

#include "daemon/base/time.hpp"

namespace ringside::keys {

class DeliveryGate {
 public:
  enum class Kind : std::uint8_t { usual, trial, strict_trial };
  struct Entry : boost::intrusive::list_base_hook<> {
    Kind kind = Kind::usual;
    Duration patience{};    // a trial waits for a running delivery until that has run for so long
    Instant began = never;  // never: it waits
  };

  // Queues the entry unless it is queued, and lets it begin if it may. Returns `now` if it has begun. Otherwise call
  // again at the returned time, and when another entry has begun or left.
  [[nodiscard]] Instant enter(Entry&, Instant now);
  void leave(Entry&);
  // The next trial pauses, or it could be blamed for the same end.
  void app_has_ended(Instant now);

  [[nodiscard]] bool has_waiting() const { return waiting_ > 0; }
  [[nodiscard]] const boost::intrusive::list<Entry>& entries() const { return entries_; }

 private:
  [[nodiscard]] Instant opens_at(const Entry&) const;

  boost::intrusive::list<Entry> entries_;  // an entry waits only for those before it
  std::size_t trials_ = 0, waiting_ = 0;
  Instant next_trial_{};
};

}  // namespace ringside::keys

// Isolates the retry of a suspected poison message (one that crashes the app) from the other deliveries to
// this member's app, so that a crash can be attributed to it. Pure: no clock, I/O or threads.
//
// An ordinary crash puts many jobs under suspicion, and each of them may take minutes to run. So the
// isolation starts out loose, and gets stricter with each crash that the message is blamed for:
//
//   isolated retry   other isolated retries wait   ordinary deliveries wait
//   first            for its `max_wait`            for its `max_wait`
//   second           until it ends                 for its `max_wait`
//   last             until it ends                 until it ends
//
// Clients are waiting for urgent deliveries, so those only wait for a last isolated retry, which decides a message's fate.
#pragma once

#include <boost/intrusive/list.hpp>

#include "daemon/base/time.hpp"

namespace ringside::messages {

// A delivery is the request that carries a stored message to its receiving key.
class DeliveryLimiter {
 public:
  enum class Kind : std::uint8_t { usual, first_isolated, second_isolated, last_isolated };
  struct Entry : boost::intrusive::list_base_hook<> {
    Kind kind = Kind::usual;
    // How long others wait for this isolated retry (see the table above). The retry in turn waits for each
    // running delivery until that delivery has run for this long.
    Duration max_wait{};
    bool is_urgent = false;  // only matters for Kind::usual
    Instant began = never;   // never: still waiting
    // Orders isolated retries relative to ordinary deliveries. An isolated retry gets no number (0) while it
    // waits for another one, so the two kinds take turns.
    std::uint64_t number = 0;
  };

  // Queues the entry if it isn't queued yet, and starts it if possible. Returns `now` if the entry has
  // started. Otherwise, call again at the returned time, and whenever another entry starts or leaves.
  [[nodiscard]] Instant enter(Entry&, Instant now);
  void leave(Entry&);
  // Delays the next isolated retry, which could otherwise be blamed for the crash that has just happened.
  void app_has_ended(Instant now);

  [[nodiscard]] bool has_waiting() const { return waiting_count_ > 0; }
  [[nodiscard]] const boost::intrusive::list<Entry>& entries() const { return entries_; }

 private:
  [[nodiscard]] Instant earliest_start_after_isolated_retries(const Entry& isolated_retry) const;
  [[nodiscard]] Instant earliest_start_after_other_kind(const Entry&) const;

  boost::intrusive::list<Entry> entries_;  // in arrival order
  std::size_t isolated_retry_count_ = 0, waiting_count_ = 0;
  std::uint64_t last_number_ = 0;
  Instant next_isolated_retry_at_{};
};

}  // namespace ringside::messages

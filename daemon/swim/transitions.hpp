// A member's timer-driven status changes: suspect -> faulty -> tombstone -> removed (SWIM section 4.2, spec
// C.6). Each address has one timer, which applies to one incarnation and restarts when the incarnation rises.
//
// Suspicions follow Lifeguard (LHA-Suspicion). The timeout starts at suspect_factor times the configured
// value, and shrinks towards that value as other members confirm the suspicion. This keeps a single slow
// member from quickly removing a healthy one. Control thread only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/swim/settings.hpp"
#include "proto/ringpop/messages.hpp"

namespace ringside::swim {

// Returns how long a member stays suspect. The time is suspect_factor * least without confirmations, and
// falls logarithmically to `least` as `confirmations` approaches `wanted`.
[[nodiscard]] Duration suspicion_time(Duration least, int suspect_factor, int confirmations, int wanted);

// The members that accuse a suspect. Each counts once, up to `wanted` confirmations.
class Suspicion {
 public:
  // `first`: the first accuser; empty if unknown. `others`: how many members could confirm the suspicion.
  Suspicion(std::string_view first, int wanted, std::size_t others);
  bool confirm(std::string_view accuser);  // returns true if it is a new confirmation
  [[nodiscard]] int confirmations() const { return std::max(0, static_cast<int>(accusers_.size()) - 1); }
  [[nodiscard]] int wanted() const { return wanted_; }

 private:
  int wanted_;
  std::vector<std::string> accusers_;
};

class Transitions {
 public:
  // An expired timer: the member has had the status `from` for long enough.
  struct Due {
    std::string address;
    ringpop::Status from;
    std::int64_t incarnation;
  };

  explicit Transitions(const Settings& settings) : settings_(settings) {}

  struct Accusation {  // who accuses a suspect, and how many members could agree
    std::string_view accuser;
    std::size_t others = 0;  // members that could confirm the suspicion
  };
  // Sets, restarts, keeps or cancels the member's timer for its new status.
  void on_status(Instant now, std::string_view address, ringpop::Status status, std::int64_t incarnation,
                 Accusation accusation);
  void cancel(std::string_view address);
  // Records another member's accusation. Returns true if it is a new confirmation.
  bool confirm(std::string_view address, std::int64_t incarnation, std::string_view accuser);
  // Shortens the suspicion to suspect_timeout, its minimum, without waiting for confirmations.
  void confirm_all(std::string_view address, std::int64_t incarnation);
  // Called after this process was paused for `late`. Extends each suspect's timer by `late`, and to at least
  // `grace` from now, since the suspect's refutation may still be unread.
  void extend_after_pause(Instant now, Duration late, Duration grace);
  // Removes and returns a timer that is due, if any; the caller applies the transition.
  std::optional<Due> pop_due(Instant now);
  [[nodiscard]] Instant next_deadline() const {
    return by_deadline_.empty() ? never : by_deadline_.begin()->first;
  }
  [[nodiscard]] std::size_t size() const { return timers_.size(); }

 private:
  struct Timer {
    Instant deadline;
    ringpop::Status from;
    std::int64_t incarnation;
    Instant began;
    Suspicion suspicion;
  };
  using Timers = std::map<std::string, Timer, std::less<>>;
  [[nodiscard]] Duration suspect_time(const Suspicion& suspicion) const;
  [[nodiscard]] std::optional<Duration> timeout_for_status(ringpop::Status status,
                                                           const Suspicion& suspicion) const;
  [[nodiscard]] Timers::iterator find_suspect(std::string_view address, std::int64_t incarnation);
  void reschedule(Timers::iterator at, Instant deadline);

  Settings settings_;
  Timers timers_;
  std::set<std::pair<Instant, std::string>> by_deadline_;
};

}  // namespace ringside::swim

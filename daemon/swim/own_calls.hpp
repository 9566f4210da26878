// Finds out whether this member can connect to the others; own_reach.hpp has the opposite direction. Behind a rule
// against outgoing connections a member gossips over those that the others have opened. But it cannot forward.
//
// The check begins when a connection to a living member fails. This member then pings back those that call it, over
// connections of its own. One caller is not enough, because that one may be unreachable. Control thread only.
#pragma once

#include <algorithm>
#include <set>
#include <string>

#include "daemon/base/time.hpp"

namespace ringside::swim {

// A default value replaces this one when such a ping is answered.
class OwnCalls {
 public:
  void begin_check(Instant now) {
    if (next_ping_ == never) next_ping_ = now;
  }
  // Call when a member of the ring calls this node. Returns whether that member is to be pinged.
  [[nodiscard]] bool pings_back(Instant now) {
    if (now < next_ping_) return false;
    next_ping_ = now + pause;
    return true;
  }
  // `others`: the number of other members in the ring.
  void on_failed_ping(const std::string& caller, std::size_t others) {
    if (are_blocked_ || next_ping_ == never) return;
    callers_.insert(caller);
    are_blocked_ = ++failures_ >= failures_wanted &&
                   callers_.size() >= std::clamp<std::size_t>(others, 2, failures_wanted);
  }

  [[nodiscard]] bool are_blocked() const { return are_blocked_; }

 private:
  static constexpr Duration pause = std::chrono::seconds(1);
  static constexpr std::size_t failures_wanted = 5;  // after a split, connections are stuck for a moment

  Instant next_ping_ = never;  // `never`: no check runs
  std::size_t failures_ = 0;
  std::set<std::string> callers_;  // whose pings have failed
  bool are_blocked_ = false;
};

}  // namespace ringside::swim

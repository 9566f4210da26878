// Finds out whether this member can connect to the others; own_reach.hpp has the opposite direction. Behind a rule
// against outgoing connections a member answers all pings, so nobody suspects it. But it can neither forward a
// request nor take over a key.
//
// Failed probes prove nothing, because their targets may be dead. So a member whose calls all fail pings back those
// that call it. One caller is not enough, because that one may be unreachable. Control thread only.
#pragma once

#include <algorithm>
#include <string>

#include "daemon/base/time.hpp"

namespace ringside::swim {

// Any answer to a call begins anew with a default value.
class OwnCalls {
 public:
  void on_failure(Instant now) {
    if (next_ping_ == never) next_ping_ = now + patience;
  }
  // Call when a member of the ring calls this node. Returns whether that member is to be pinged.
  [[nodiscard]] bool pings_back(Instant now) {
    if (now < next_ping_) return false;
    next_ping_ = now + pause;
    return true;
  }
  void on_failed_ping_back(const std::string& caller) {
    if (failures_ == 0) first_caller_ = caller;
    failures_ = std::min(failures_ + 1, failures_wanted);
    has_two_callers_ = has_two_callers_ || caller != first_caller_;
  }

  [[nodiscard]] bool are_blocked() const { return failures_ == failures_wanted && has_two_callers_; }

 private:
  static constexpr Duration patience = std::chrono::seconds(3), pause = std::chrono::seconds(1);
  static constexpr int failures_wanted = 5;  // after a split the old connections may be stuck for a moment

  Instant next_ping_ = never;  // `never`: no call has failed
  int failures_ = 0;
  std::string first_caller_;
  bool has_two_callers_ = false;
};

}  // namespace ringside::swim

// Finds out whether this member can connect to the others; own_reach.hpp has the opposite direction. Behind a rule
// against outgoing connections a member cannot forward. Yet nobody becomes a suspect: its pings fail, but its
// ping-reqs use the connections that the others have opened. Control thread only.
#pragma once

#include <algorithm>
#include <set>
#include <string>

namespace ringside::swim {

// A default value replaces this one when any ping is answered.
class FailedPings {
 public:
  // A ping has failed, and a helper has reached its target. `others`: the number of other members in the ring.
  // One target is not enough, because only that link may be broken.
  void add(const std::string& target, std::size_t others) {
    if (are_blocked_) return;
    targets_.insert(target);
    are_blocked_ = ++failures_ >= failures_wanted &&
                   targets_.size() >= std::clamp<std::size_t>(others, 2, failures_wanted);
  }

  [[nodiscard]] bool are_blocked() const { return are_blocked_; }

 private:
  static constexpr std::size_t failures_wanted = 8;

  std::size_t failures_ = 0;
  std::set<std::string> targets_;
  bool are_blocked_ = false;
};

}  // namespace ringside::swim

// Detects that this member cannot connect to the other members (inbound_reachability.hpp checks the opposite
// direction). A member behind a firewall that blocks outgoing connections cannot forward requests, but SWIM
// alone would not notice: the member's pings fail, yet its ping-reqs succeed over the connections that the
// others opened, so nobody becomes suspect. Control thread only.
//
// A helper is a member that pings a target on this node's behalf, when asked to by a ping-req message.
#pragma once

#include <algorithm>
#include <set>
#include <string>

namespace ringside::swim {

// Counts failed pings. Node resets this object whenever any ping is answered.
class FailedPings {
 public:
  // Records that a ping to `target` failed although a helper could reach it. `others` is the number of other
  // members in the ring. Failures must involve several targets, because otherwise just one link may be
  // broken.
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

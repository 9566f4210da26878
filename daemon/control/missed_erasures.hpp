// Catches up members that missed the erasure of a key because they were unreachable (decisions/0142). Each
// member keeps details of its recent turns in memory, which may be personal data. Remembering the erased keys
// would keep personal data too, so a member that has missed any is told to erase the details of all its turns.
// Runs on the control thread.
#pragma once

#include <map>
#include <span>
#include <string>

#include "daemon/api/stats.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class ControlPlane;

class MissedErasures {
 public:
  MissedErasures(ControlPlane& plane, net::Timers& timers)
      : plane_(plane), retry_timer_(timers, [this] { catch_up(); }) {}

  // Notes the members that an erasure can't reach. Every member that learns of the erasure calls this, so
  // it doesn't matter if the one that started it restarts before they return.
  void add_unreachable();
  void add_silent(std::span<const api::MemberReport> responses);  // notes those that didn't respond
  void catch_up();  // calls the noted members that are reachable; call whenever the view changes
  void stop() { retry_timer_.cancel(); }

 private:
  void add_and_retry(const std::string& address);

  ControlPlane& plane_;
  // The id of each member's process by its address, or empty if unknown. A member is removed while a call to it is
  // in flight, and when it leaves the member list, which bounds the map.
  std::map<std::string, std::string> processes_;
  net::Timer retry_timer_;
};

}  // namespace ringside::control

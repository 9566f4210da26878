// Catches up members that missed the erasure of a key because they were unreachable (decisions/0142). Each
// member keeps details of its recent turns in memory, which may be personal data. Remembering the erased keys
// would keep personal data too, so a member that has missed any is told to erase the details of all its turns.
// Runs on the control thread.
#pragma once

#include <map>
#include <span>
#include <string>

#include "daemon/api/stats.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class ControlPlane;

class MissedErasures {
 public:
  MissedErasures(ControlPlane& plane, net::Timers& timers)
      : plane_(plane), retry_timer_(timers, [this] { catch_up(); }) {}

  // Notes the members that gossip can't reach. Every member that learns of an erasure calls this, because the
  // one that started it may restart before they return.
  void add_unreachable();
  void add_silent(std::span<const api::MemberReport> responses);  // notes those that didn't respond
  void catch_up();  // calls the noted members that are due; call whenever the view changes
  void stop() { retry_timer_.cancel(); }

 private:
  static constexpr Duration max_backoff = std::chrono::minutes(1);

  struct Note {
    Instant missed_at{};
    Instant retry_at{};  // `never` while a call is in flight
    Duration backoff = limits::member_ask_time;
  };

  void add(const api::MemberView&);
  void call(const api::MemberView&, Note&);

  ControlPlane& plane_;
  // By member name, since a member can return at another address, or after it has been removed from the
  // member list. A note outlasts the member's restart, because the restart may have preceded the erasure.
  // Holds at most limits::members notes.
  std::map<std::string, Note> notes_;
  net::Timer retry_timer_;
};

}  // namespace ringside::control

// Each owner keeps a directory of the members that its keys are pinned to (the pin holders). This class makes
// the calls that keep the directory up to date between ring changes (ownership/handover.hpp, decisions/0092).
// A pin holder announces each newly learned key to the key's owner, and an owner periodically checks that its
// entries are still valid. Runs on the control thread.
//
// A pinned key stays on one member while it is in use, even if the ring changes. A learned key is an id that
// the app generated and ringside found in a response.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "daemon/net/incoming_call.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/ownership/handover.hpp"

namespace ringside::control {

class ControlPlane;

class PinDirectory {
 public:
  PinDirectory(ControlPlane& plane, net::Timers& timers)
      : plane_(plane),
        send_timer_(timers, [this] { send_waiting_announcements(); }),
        tick_timer_(timers, [this] { tick(); }) {}

  void start() { tick(); }
  void stop();
  // Tells the key's owner that the key is pinned to this node. Calls `done` exactly once, within
  // limits::announce_time plus the duration of one call, unless stop() is called first.
  void announce(std::string key, std::function<void(ownership::Announced)> done);
  // Handles a call to learned_keys_endpoint or still_held_endpoint.
  void receive(const net::IncomingCall&) const;

 private:
  struct Announcement {
    std::string key;
    std::function<void(ownership::Announced)> done;
    Instant until;
    bool is_awaited = false;  // the owner's last response was Announced::in_use
  };
  void send_waiting_announcements();
  void send_announcements_to(const std::string& owner, std::vector<Announcement>);
  [[nodiscard]] ownership::Announced record_pin(const std::string& key, std::string_view sender,
                                                bool is_awaited, bool& is_open_here) const;
  void tick();
  // Asks `member` whether these keys are still pinned to it.
  void verify_pins(const std::string& member, std::vector<std::string> keys) const;

  ControlPlane& plane_;
  std::vector<Announcement> waiting_;  // bounded, because each is for a key that is pinned to this node
  std::set<std::string>
      owners_being_called_;  // owners with a call in flight; further keys are batched into the next call
  net::Timer send_timer_, tick_timer_;
};

}  // namespace ringside::control

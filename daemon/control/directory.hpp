// The calls that keep the directory of holders right between ring changes (keys/handover.hpp, decisions/0092):
// a holder announces a learned key to its owner, and an owner checks its registrations. Control thread.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "daemon/keys/handover.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class ControlPlane;

class Directory {
 public:
  Directory(ControlPlane& plane, net::Timers& timers)
      : plane_(plane), send_(timers, [this] { send(); }), tick_(timers, [this] { tick(); }) {}

  void start() { tick(); }
  void stop();
  // Tells the key's owner that this node holds the key. Calls `done` once, within limits::announce_time and the
  // time of one call, unless stop() comes first.
  void announce(std::string key, std::function<void(keys::Announced)> done);
  void receive(const net::IncomingCall&) const;  // a call of learned_keys_endpoint or still_held_endpoint

 private:
  struct Announcement {
    std::string key;
    std::function<void(keys::Announced)> done;
    Instant until;
    bool is_awaited = false;  // the last answer was Announced::in_use
  };
  void send();
  void send_to(const std::string& owner, std::vector<Announcement>);
  [[nodiscard]] keys::Announced record(const std::string& key, std::string_view sender, bool is_awaited,
                                       bool& is_open_here) const;
  void tick();
  void check(const std::string& member, std::vector<std::string> keys) const;

  ControlPlane& plane_;
  std::vector<Announcement> waiting_;  // each is a key that this node holds, so their number has a limit
  std::set<std::string> called_;       // the owners with a call in flight; later keys share the next call
  net::Timer send_, tick_;
};

}  // namespace ringside::control

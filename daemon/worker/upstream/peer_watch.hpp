// Pings the member at the other end of a worker's connection (forward/pulse.hpp). A member that doesn't
// respond to pings is called "silent". The checks run while a request is waiting for its response. If gossip
// doesn't consider the member alive, they also run while a response is being received.
//
// The connection's requests fail only if the member is silent and gossip has also declared it dead, because
// either signal alone may be wrong. There are two exceptions. A member that has left is never declared dead,
// so its requests fail after limits::left_silence. And if the address of either end has changed
// (Context::is_stale), silence alone is enough.
#pragma once

#include <cstdint>

#include "daemon/api/view.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/forward/pulse.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::worker {

// What gossip says about the other end of a link.
enum class Liveness : std::uint8_t {
  alive,
  unresponsive,  // the member has left the ring, and has not answered the last ping sent to it
  dead,          // declared dead, or not a member; or the link is stale (Context::is_stale)
};

// `member` is the member's entry in the current snapshot of the cluster, or null if it has none.
[[nodiscard]] inline Liveness liveness_of(const api::MemberView* member) {
  using ringpop::Status;
  if (member == nullptr || member->status == Status::faulty || member->status == Status::tombstone)
    return Liveness::dead;
  return member->silent ? Liveness::unresponsive : Liveness::alive;
}

// The error text for the requests that Link::give_up() fails.
[[nodiscard]] inline const char* why_given_up(bool is_stale) {
  return is_stale ? "an address of the connection has changed"
                  : "it is not responding, and the cluster has declared it faulty";
}

class PeerWatch {
 public:
  // The connection that is being watched.
  class Link {
   public:
    [[nodiscard]] virtual bool awaits_answer() const = 0;  // a request is waiting for its response to begin
    [[nodiscard]] virtual bool in_use() const = 0;         // a request awaits or is receiving its response
    virtual void send_ping() = 0;                          // any input counts as the answer
    virtual void give_up() = 0;                            // closes the link and fails all its requests

   protected:
    ~Link() = default;
  };

  PeerWatch(net::Timers& timers, Link& link) : link_(link), timer_(timers, [this] { on_tick(); }) {}

  // Call whenever bytes arrive from the other end.
  void heard() {
    pulse_.heard();
    silent_for_ = {};
  }
  // Starts the checks. Call when the link is open and a response is awaited.
  void begin() {
    if (!timer_.pending()) timer_.after(limits::pulse_time);
  }
  void end() { timer_.cancel(); }  // stops the checks

  void set_liveness(Liveness liveness) {
    liveness_ = liveness;
    if (liveness_ == Liveness::alive || !link_.in_use()) return;
    if (is_gone()) return link_.give_up();
    begin();
  }

  [[nodiscard]] Liveness liveness() const { return liveness_; }
  [[nodiscard]] bool silent() const { return pulse_.silent(); }
  // Whether the member may be unreachable. If so, close with a TCP reset, which discards unsent requests.
  [[nodiscard]] bool may_be_cut_off() const { return silent() || liveness_ == Liveness::dead; }
  // Sends a ping at once, unless an earlier ping is still unanswered.
  void probe_now() {
    if (pulse_.probe_now()) link_.send_ping();
  }

 private:
  void on_tick() {
    if (!(liveness_ == Liveness::alive ? link_.awaits_answer() : link_.in_use())) return;
    if (pulse_.on_tick()) link_.send_ping();
    if (pulse_.silent()) silent_for_ += limits::pulse_time;
    if (is_gone()) return link_.give_up();
    begin();
  }

  [[nodiscard]] bool is_gone() const {
    if (!pulse_.silent() || liveness_ == Liveness::alive) return false;
    return liveness_ == Liveness::dead || silent_for_ >= limits::left_silence;
  }

  Link& link_;
  forward::Pulse pulse_;
  net::Timer timer_;
  Liveness liveness_ = Liveness::alive;
  Millis silent_for_{};
};

}  // namespace ringside::worker

// Checks whether the member at the other end of an open link is alive, while a response is awaited from it
// (forward/pulse.hpp). The requests on a link end only when the member is silent and the other members have
// declared it dead: either sign alone may be wrong. Used on a worker thread.
#pragma once

#include "daemon/base/limits.hpp"
#include "daemon/forward/pulse.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::worker {

class PeerWatch {
 public:
  class Link {
   public:
    [[nodiscard]] virtual bool awaits_answer() const = 0;
    [[nodiscard]] virtual bool in_use() const = 0;  // also true while a response is still arriving
    virtual void ask() = 0;                         // requests a sign of life
    virtual void give_up() = 0;                     // ends all its requests, and the link

   protected:
    ~Link() = default;
  };

  PeerWatch(net::Timers& timers, Link& link) : link_(link), timer_(timers, [this] { on_time(); }) {}

  void heard() { pulse_.heard(); }
  // A response is awaited from now on; the link is open.
  void begin() {
    if (!timer_.pending()) timer_.after(limits::pulse_time);
  }
  void end() { timer_.cancel(); }

  // Sets whether the other members have declared the peer dead.
  void member_is_dead(bool dead) {
    dead_ = dead;
    if (!dead_ || !link_.in_use()) return;
    if (pulse_.silent()) return link_.give_up();
    begin();
  }

  [[nodiscard]] bool silent() const { return pulse_.silent(); }
  // Requests a sign of life at once, unless one is already awaited.
  void doubt() {
    if (pulse_.doubt()) link_.ask();
  }

 private:
  void on_time() {
    if (!(dead_ ? link_.in_use() : link_.awaits_answer())) return;
    if (pulse_.on_time()) link_.ask();
    if (dead_ && pulse_.silent()) return link_.give_up();
    begin();
  }

  Link& link_;
  forward::Pulse pulse_;
  net::Timer timer_;
  bool dead_ = false;
};

}  // namespace ringside::worker

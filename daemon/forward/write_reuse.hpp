// Decides whether requests that must not run twice, such as POSTs, use kept connections to the app
// (decisions/0087). A value without I/O. All workers share one, so its fields are atomic.
//
// Such a request is sent again if the app has closed the connection without reading it. It is lost if the app
// reads it and then closes the connection. So reuse begins after a trial in which the app has left its kept
// connections open, and is paused whenever the app closes one.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::forward {

// Whether this value of `Server` names a server that reads and discards requests when it renews a worker
// (a lingering close, RFC 9112 9.6). A trial cannot show that.
[[nodiscard]] inline bool discards_requests(std::string_view server) noexcept {
  return server == "Apache" || server.starts_with("Apache/") || server.starts_with("lighttpd");
}

class WriteReuse {
 public:
  enum class Verdict : std::uint8_t {
    no,     // open a connection, and ask the app to close it
    trial,  // open a connection, and keep it afterwards
    yes,    // use a kept connection
  };

  [[nodiscard]] Verdict verdict(Instant now) const noexcept {
    if (now < paused_until_.load()) return Verdict::no;
    const Instant trial_ends = trial_ends_.load();
    return trial_ends == never ? Verdict::trial : now < trial_ends ? Verdict::no : Verdict::yes;
  }

  // Records that a connection is kept. This begins a trial if one is due. It has no effect unless
  // wants_trial(), which spares the caller a look at the clock.
  [[nodiscard]] bool wants_trial() const noexcept { return trial_ends_.load() == never; }
  void kept(Instant now) noexcept {
    if (verdict(now) == Verdict::trial) trial_ends_ = now + limits::app_idle_time;
  }

  // Records that the app has closed a kept connection, or that it is impossible to tell what the app reads.
  void doubt(Instant now) noexcept { pause(now + limits::app_doubt_time); }

  // Records that a request was lost, and returns the pause that begins. Losses during that pause are of the
  // same incident, and return zero.
  [[nodiscard]] Duration lost(Instant now) noexcept {
    Instant until = lost_until_.load();
    const std::size_t before = std::min(incidents_.load(), limits::app_loss_pauses.size() - 1);
    const Duration length = limits::app_loss_pauses[before];
    if (now < until || !lost_until_.compare_exchange_strong(until, now + length)) return {};
    ++incidents_;
    pause(now + length);
    return length;
  }

  // Call while the app is down. Its end explains the closed connections, and the next app may be another one.
  void forget() noexcept {
    trial_ends_ = never;
    paused_until_ = lost_until_ = Instant();
    incidents_ = 0;
  }

 private:
  void pause(Instant until) noexcept {
    for (Instant before = paused_until_.load(); before < until;)
      if (paused_until_.compare_exchange_weak(before, until)) break;
    trial_ends_ = never;
  }

  std::atomic<Instant> trial_ends_ = never;  // never: no trial has begun since the last pause
  std::atomic<Instant> paused_until_{}, lost_until_{};
  std::atomic<std::size_t> incidents_ = 0;
};

}  // namespace ringside::forward

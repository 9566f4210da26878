// Decides whether requests that must not run twice, such as POSTs, may reuse keep-alive connections to the
// app (decisions/0087). This class does no I/O. All workers share one instance, so its fields are atomic.
//
// If the app closes the connection without reading such a request, the request can be resent. But if the app
// reads the request and then closes the connection, the request is lost. Reuse therefore begins only after a
// trial period in which the app has left idle connections open, and it is paused whenever the app closes one.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::forward {

// Whether this value of the `Server` header names a server that reads and discards requests when it recycles
// a worker process (a lingering close, RFC 9112 9.6). The trial period cannot detect that behaviour.
[[nodiscard]] inline bool discards_requests(std::string_view server) noexcept {
  return server == "Apache" || server.starts_with("Apache/") || server.starts_with("lighttpd");
}

class WriteReuse {
 public:
  enum class Verdict : std::uint8_t {
    no,     // open a new connection, and ask the app to close it
    trial,  // open a new connection, and keep it open afterwards
    yes,    // reuse a keep-alive connection
  };

  [[nodiscard]] Verdict verdict(Instant now) const noexcept {
    if (now < paused_until_.load()) return Verdict::no;
    const Instant trial_ends = trial_ends_.load();
    return trial_ends == never ? Verdict::trial : now < trial_ends ? Verdict::no : Verdict::yes;
  }

  // Whether kept() could start a trial. Checking this first saves the caller from reading the clock.
  [[nodiscard]] bool wants_trial() const noexcept { return trial_ends_.load() == never; }
  // Records that a connection is being kept open, which starts a trial if one is due.
  void kept(Instant now) noexcept {
    if (verdict(now) == Verdict::trial) trial_ends_ = now + limits::app_idle_time;
  }

  // Pauses reuse, because the app has closed an idle connection or we cannot tell what the app has read.
  void doubt(Instant now) noexcept { pause(now + limits::app_doubt_time); }

  // Records that a request was lost, and returns how long reuse is now paused. Further losses during that
  // pause count as the same incident, and return zero.
  [[nodiscard]] Duration lost(Instant now) noexcept {
    Instant until = incident_ends_at_.load();
    const std::size_t before = std::min(incidents_.load(), limits::app_loss_pauses.size() - 1);
    const Duration length = limits::app_loss_pauses[before];
    if (now < until || !incident_ends_at_.compare_exchange_strong(until, now + length)) return {};
    ++incidents_;
    pause(now + length);
    return length;
  }

  // Call while the app is down. That explains any closed connections, and the next app may behave
  // differently.
  void forget() noexcept {
    trial_ends_ = never;
    paused_until_ = incident_ends_at_ = Instant();
    incidents_ = 0;
  }

 private:
  void pause(Instant until) noexcept {
    for (Instant before = paused_until_.load(); before < until;)
      if (paused_until_.compare_exchange_weak(before, until)) break;
    trial_ends_ = never;
  }

  std::atomic<Instant> trial_ends_ = never;  // never: no trial has begun since the last pause
  std::atomic<Instant> paused_until_{}, incident_ends_at_{};
  std::atomic<std::size_t> incidents_ = 0;
};

}  // namespace ringside::forward

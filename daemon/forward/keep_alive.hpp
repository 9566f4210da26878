// Decides when a keep-alive connection to an HTTP/1 app is reused. This class does no I/O;
// worker/upstream/app_pool carries out its decisions (decisions/0052).
//
// Keeping a connection open carries two risks. The app may close an idle connection at any time (RFC 9112
// 9.5), which loses a request that is in transit. And if the app dedicates a process or thread to each
// connection, an idle connection can prevent it from accepting a new one. Therefore:
// - A request that is safe to run twice uses a keep-alive connection. For all other requests, WriteReuse
//   decides (write_reuse.hpp).
// - A connection is kept open only if its response is certainly complete.
// - It may stay idle for at most one second, and at most half of the timeout that the app announces.
// - If a request on a new connection waits longer than responses usually take, one idle connection is closed.
//   If that helps repeatedly, reuse is paused. Reuse is also paused if the app repeatedly closes reused
//   connections while a request is in flight.
#pragma once

#include <algorithm>
#include <chrono>
#include <optional>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::forward {

// Describes a completed request and its response.
struct Answered {
  bool whole = false;       // the whole request was sent, and no bytes followed the response
  bool persistent = false;  // the app has not said that it will close the connection
  // The response has a delimited body, possibly empty. False for HEAD, 204 and 304, because some apps wrongly
  // send a body with those.
  bool bounded = false;
  std::optional<std::chrono::seconds> timeout = std::nullopt;  // the app's "Keep-Alive: timeout=" value
};

class KeepAlive {
 public:
  // Returns how long the connection may stay idle before its next request. Zero means close it now.
  [[nodiscard]] static Duration idle_time(const Answered& answered) noexcept {
    if (!answered.whole || !answered.persistent || !answered.bounded) return {};
    if (!answered.timeout) return limits::app_idle_time;
    return std::min<Duration>(limits::app_idle_time, Duration(*answered.timeout) / 2);
  }

  // How long a request on a new connection waits for its response before we close an idle connection to
  // unblock it. The timeout doubles each time in a row that we do so, which quickly distinguishes slow
  // requests from blocked ones.
  [[nodiscard]] Duration unblock_timeout() const noexcept {
    const int streak = std::max(blocked_streak_, needless_close_streak_);
    return std::min<Duration>((limits::app_unblock_time + 4 * usual_response_time_) * (1 << streak),
                              limits::app_unblock_time_max);
  }

  // Returns the number of the current trial. A trial tests whether closing an idle connection unblocks a new
  // one. Requests that wait during the same trial count only once, because a single short stall of the app
  // delays them all.
  [[nodiscard]] int trial() const noexcept { return blocked_streak_; }

  // Records a response on a reused connection. `took` is the time to the first byte, if it was measured.
  void served(std::optional<Duration> took) noexcept {
    closed_streak_ = 0;
    if (took) usual_response_time_ += (*took - usual_response_time_) / 4;
  }

  // Records that the app closed a reused connection during a request. Returns true to pause reuse.
  [[nodiscard]] bool found_closed() noexcept { return extend_streak(closed_streak_, closed_streak_limit); }

  // Records a response on a new connection while other connections were idle. `waited` is the time since an
  // idle connection was closed to unblock the request, or nullopt if none was closed. `trial` is the value
  // that trial() had when the request began to wait. Returns true to pause reuse.
  [[nodiscard]] bool served_on_new_connection(std::optional<Duration> waited, int trial) noexcept {
    if (waited && *waited <= limits::app_unblock_time / 2 + 2 * usual_response_time_) {
      needless_close_streak_ = 0;
      return trial == blocked_streak_ && extend_streak(blocked_streak_, blocked_streak_limit);
    }
    blocked_streak_ = 0;
    if (waited) needless_close_streak_ = std::min(needless_close_streak_ + 1, needless_close_streak_max);
    return false;
  }

 private:
  static constexpr int closed_streak_limit = 3;
  static constexpr int blocked_streak_limit = 5;  // the fifth trial waits at least 160 ms, ruling out chance
  static constexpr int needless_close_streak_max = 3;

  // Counts an event in `streak`. Returns true if the event has now occurred at least `limit` times.
  static bool extend_streak(int& streak, int limit) noexcept {
    if (streak + 1 == limit) return true;
    ++streak;
    return false;
  }

  Duration usual_response_time_{};  // typical time to the first response byte on reused connections
  int closed_streak_ = 0;  // consecutive times that the app closed a reused connection during a request
  int blocked_streak_ =
      0;  // consecutive times that a new connection was served only after closing an idle one
  int needless_close_streak_ =
      0;  // consecutive times that closing an idle connection did not unblock a new one
};

}  // namespace ringside::forward

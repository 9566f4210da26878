// Decides when a connection to an HTTP/1 app is reused. A value without I/O: worker/upstream/app_pool carries
// out its decisions (decisions/0052).
//
// A kept connection has two risks. The app may close it at any time while it is idle (RFC 9112 9.5), which
// loses a request in transit. And an app with one process or thread per connection cannot accept another
// connection meanwhile. Therefore:
// - A request that may run twice uses a kept connection. For any other request WriteReuse decides
//   (write_reuse.hpp).
// - A connection is kept only if its response is certainly complete.
// - It is kept for at most one second, and at most half of the timeout that the app announces.
// - If a request on a new connection waits longer than responses usually take, one kept connection is closed.
//   If that helps repeatedly, reuse is paused. Reuse is also paused if the app repeatedly closes kept
//   connections that have a request in flight.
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
  bool persistent = false;  // the app says that it keeps the connection, or does not say otherwise
  bool bounded = false;     // the response has a delimited body, possibly empty. False for HEAD, 204 and 304,
                            // because some apps wrongly send a body after such a head
  std::optional<std::chrono::seconds> timeout = std::nullopt;  // the app's "Keep-Alive: timeout=" value
};

class KeepAlive {
 public:
  // How long the connection may wait for its next request; zero: it is to be closed.
  [[nodiscard]] static Duration idle_time(const Answered& answered) noexcept {
    if (!answered.whole || !answered.persistent || !answered.bounded) return {};
    if (!answered.timeout) return limits::app_idle_time;
    return std::min<Duration>(limits::app_idle_time, Duration(*answered.timeout) / 2);
  }

  // How long a request on a new connection waits for its response before a kept connection is closed. The
  // time doubles with each consecutive closing, which quickly tells a slow request from a blocked one.
  [[nodiscard]] Duration room_timeout() const noexcept {
    const int times = std::max(blocked_, needless_);
    return std::min<Duration>((limits::app_room_time + 4 * usual_) * (1 << times), limits::app_room_time_max);
  }

  // A trial tests whether closing a kept connection unblocks a new one. Returns the current trial's number.
  // Requests that wait in the same trial count as one, because one short stall of the app delays them all.
  [[nodiscard]] int trial() const noexcept { return blocked_; }

  // A request on a kept connection got its response. `took`: the time to the first byte, if measured.
  void served(std::optional<Duration> took) noexcept {
    closed_ = 0;
    if (took) usual_ += (*took - usual_) / 4;
  }

  // Records that a request found its kept connection closed. If this returns true, the caller pauses reuse.
  [[nodiscard]] bool found_closed() noexcept { return once_more(closed_, closed_in_a_row); }

  // Records a response on a new connection while other connections were kept. `waited`: the time since a
  // kept connection was closed to unblock the request; nullopt: none was closed. `trial`: the value of
  // trial() when the request began to wait. Returns true to pause reuse.
  [[nodiscard]] bool served_beside(std::optional<Duration> waited, int trial) noexcept {
    if (waited && *waited <= limits::app_room_time / 2 + 2 * usual_) {
      needless_ = 0;
      return trial == blocked_ && once_more(blocked_, blocked_in_a_row);
    }
    blocked_ = 0;
    if (waited) needless_ = std::min(needless_ + 1, needless_max);
    return false;
  }

 private:
  static constexpr int closed_in_a_row = 3;
  static constexpr int blocked_in_a_row = 5;  // the fifth trial waits 160 ms or more, so it is no accident
  static constexpr int needless_max = 3;

  // Counts an event in `times`. Returns true if the event has now occurred at least `in_a_row` times.
  static bool once_more(int& times, int in_a_row) noexcept {
    if (times + 1 == in_a_row) return true;
    ++times;
    return false;
  }

  Duration usual_{};  // typical time to the first response byte on kept connections
  int closed_ = 0;    // consecutive times that the app closed a kept connection during a request
  int blocked_ = 0;   // consecutive times that a new connection was served only after closing a kept one
  int needless_ = 0;  // consecutive times that closing a kept connection did not unblock a new one
};

}  // namespace ringside::forward

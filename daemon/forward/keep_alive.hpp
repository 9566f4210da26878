// When a connection to an HTTP/1 app serves more than one request. A value: worker/upstream/app_pool asks it
// and does what it says (decisions/0052).
//
// A kept connection has two risks. The app may close it at any moment while it is idle (RFC 9112 9.5), and a
// request that is on its way then is lost; and an app that serves each connection by a process or thread of
// its own cannot take another one meanwhile. So:
// - Only a request that may run twice uses a kept connection. Every other one gets a new one, and the app is
//   asked to close it after the answer.
// - A connection is kept only if it is certain that its answer is over.
// - It is kept for a second at most, and for half of what the app announces.
// - A request that waits on a new connection for longer than answers usually take has one kept connection
//   closed for it. When that helps again and again, nothing is kept for a while; nor is it when the app goes
//   on closing kept connections under requests.
#pragma once

#include <algorithm>
#include <chrono>
#include <optional>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::forward {

// A request and its answer, once both are over.
struct Answered {
  bool whole = false;       // all of the request was sent, and nothing came behind the answer
  bool persistent = false;  // the app says that it keeps the connection, or does not say otherwise
  bool bounded = false;  // the answer has a body, be it empty, with an end of its own. Behind the head that
                         // answers a HEAD, and behind a 204 or 304, some apps send a body all the same
  std::optional<std::chrono::seconds> timeout = std::nullopt;  // Keep-Alive: timeout=
};

class KeepAlive {
 public:
  // How long the connection may wait for its next request; zero: it is to be closed.
  [[nodiscard]] static Duration idle_time(const Answered& answered) noexcept {
    if (!answered.whole || !answered.persistent || !answered.bounded) return {};
    if (!answered.timeout) return limits::app_idle_time;
    return std::min<Duration>(limits::app_idle_time, Duration(*answered.timeout) / 2);
  }

  // How long a request on a new connection waits for its answer until a kept connection is closed for it.
  // Longer after each time, so that a request that takes long anyway is soon told from one that finds no
  // room.
  [[nodiscard]] Duration patience() const noexcept {
    const int times = std::max(blocked_, needless_);
    return std::min<Duration>((limits::app_room_time + 4 * usual_) * (1 << times), limits::app_room_time_max);
  }

  // Requests that wait at the same time count once: a short stall of the app delays all of them.
  [[nodiscard]] int trial() const noexcept { return blocked_; }

  // A request over a kept connection was answered. `took`: until the first byte, where it was measured.
  void served(std::optional<Duration> took) noexcept {
    closed_ = 0;
    if (took) usual_ += (*took - usual_) / 4;
  }

  // The app had closed the kept connection that a request was sent on. True: keep none for a while.
  [[nodiscard]] bool found_closed() noexcept { return once_more(closed_, closed_in_a_row); }

  // A request on a new connection was answered while others were kept. `waited`: since a kept one was closed
  // for it; nothing: none had to be. `trial`: trial() when it began to wait. True: keep none for a while.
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
  static constexpr int blocked_in_a_row = 5;  // the last one for 160 ms: no machine is so busy by chance
  static constexpr int needless_max = 3;

  // After a pause one more time is enough.
  static bool once_more(int& times, int in_a_row) noexcept {
    if (times + 1 == in_a_row) return true;
    ++times;
    return false;
  }

  Duration usual_{};  // until the first byte of an answer, over kept connections
  int closed_ = 0;    // times in a row: a kept connection was closed under a request, ...
  int blocked_ = 0;   // ... a new one was served only when a kept one had been closed, ...
  int needless_ = 0;  // ... or that did not help
};

}  // namespace ringside::forward

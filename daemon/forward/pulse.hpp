// Detects whether the other end of a connection is still alive. While a response is outstanding, the caller
// invokes on_tick() at regular intervals. After one interval without input, the peer is probed with an HTTP/2
// PING, and after a second silent interval it is considered gone. A vanished host is thus detected within two
// to three intervals, however long its requests may take, and a slow host is not mistaken for a dead one.
#pragma once

#include <cstdint>

namespace ringside::forward {

class Pulse {
 public:
  void heard() noexcept { state_ = State::heard; }  // call whenever bytes are read from the connection

  // Returns true if a probe must be sent now.
  [[nodiscard]] bool on_tick() noexcept {
    switch (state_) {
      case State::heard: state_ = State::quiet; return false;
      case State::quiet: state_ = State::probed; return true;
      case State::probed: state_ = State::silent; return false;
      case State::silent: return false;
    }
    return false;
  }

  // Requests a probe without waiting for on_tick(). Returns true if the caller must send the probe, and false
  // if one is already outstanding.
  [[nodiscard]] bool probe_now() noexcept {
    if (state_ >= State::probed) return false;
    state_ = State::probed;
    return true;
  }

  [[nodiscard]] bool silent() const noexcept { return state_ == State::silent; }

 private:
  // Input arrived in this interval, none has arrived yet, a probe is outstanding, or the probe went
  // unanswered.
  enum class State : std::uint8_t { heard, quiet, probed, silent };
  State state_ = State::heard;
};

}  // namespace ringside::forward

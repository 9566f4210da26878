// Lifeguard's local health awareness (Dadgar, Phillips, Currey: "Lifeguard: Local Health Awareness for More
// Accurate Failure Detection", 2018). A member tracks its own condition, so that it doesn't accuse healthy
// members when it is slow itself. Lifeguard's suspicion timeouts are in transitions.hpp, and its buddy system
// is in node_probe.cpp. The arithmetic is in integers, because floating-point results differ between
// compilers. Control thread only.
#pragma once

#include <algorithm>

#include "daemon/base/time.hpp"

namespace ringside::swim {

// The local health multiplier, where 0 is healthy. Failures that may be this node's fault raise the score,
// and successful probes lower it. The protocol period and the timeouts are multiplied by 1 + score.
class LocalHealth {
 public:
  explicit LocalHealth(int max) : max_(max) {}
  void add(int points) { score_ = std::clamp(score_ + points, 0, max_); }
  [[nodiscard]] int score() const { return score_; }
  [[nodiscard]] Duration stretch(Duration time) const { return time * (1 + score_); }

 private:
  int max_;
  int score_ = 0;
};

// Detects that this process was not scheduled for a while, because it was stopped or its host was overloaded.
// Timeouts that expired during such a pause are not the other members' fault. This is an addition to the
// paper.
class PauseDetector {
 public:
  PauseDetector(Instant now, Duration tolerance) : last_input_at_(now), tolerance_(tolerance) {}
  // Call for each input of the node. `due` is the latest time at which the node expected an input. Returns
  // how late this input is; zero if within the tolerance.
  Duration measure_lateness(Instant now, Instant due) {
    const Instant expected = std::max(last_input_at_, due);
    last_input_at_ = now;
    const Duration late = now > expected ? now - expected : Duration{};
    if (late <= tolerance_) return Duration{};
    resumed_at_ = now;
    return late;
  }
  // Whether the process was paused after `sent`. If so, the failure of a call sent then proves nothing.
  [[nodiscard]] bool paused_since(Instant sent) const { return sent < resumed_at_; }

 private:
  Instant last_input_at_;
  Duration tolerance_;
  Instant resumed_at_ = Instant::min();
};

}  // namespace ringside::swim

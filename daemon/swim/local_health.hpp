// Lifeguard (Dadgar, Phillips, Currey: "Lifeguard: Local Health Awareness for More Accurate Failure
// Detection", 2018): what a member knows about its own condition, so that a slow member does not accuse
// healthy ones. The suspicion part of Lifeguard is in transitions.hpp, the buddy system in node_probe.cpp.
// Integers only: floats would make compilers disagree. Control thread only.
#pragma once

#include <algorithm>

#include "daemon/base/time.hpp"

namespace ringside::swim {

// The local health multiplier: 0 is healthy. Failures that may be this node's fault raise the score, answers
// lower it, and the protocol period and timeouts are multiplied by 1 + score.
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

// Detects that this process was not scheduled: stopped, or on an overloaded host. Timeouts that passed
// meanwhile are not the other members' fault. (An addition to the paper.)
class PauseDetector {
 public:
  PauseDetector(Instant now, Duration tolerance) : last_(now), tolerance_(tolerance) {}
  // Call for each input of the node. `due` is the latest time at which the node expected an input. Returns
  // how late this input is; zero if within the tolerance.
  Duration late(Instant now, Instant due) {
    const Instant expected = std::max(last_, due);
    last_ = now;
    const Duration late = now > expected ? now - expected : Duration{};
    if (late <= tolerance_) return Duration{};
    resumed_ = now;
    return late;
  }
  // Whether the process was paused after `sent`. If so, the failure of a call sent then proves nothing.
  [[nodiscard]] bool paused_since(Instant sent) const { return sent < resumed_; }

 private:
  Instant last_;
  Duration tolerance_;
  Instant resumed_ = Instant::min();
};

}  // namespace ringside::swim

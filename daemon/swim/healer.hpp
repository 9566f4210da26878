// Merges the sides of a network partition once it has ended (proto/spec/ringpop.md, H). After a long
// partition, each side considers the other side's members faulty, and in a plain merge `faulty` would
// override `alive`. So each side first suspects its own members at the incarnation at which the other side
// considers them faulty. Those members refute the suspicion with a higher incarnation, after which the lists
// can be merged safely.
//
// This file decides the timing, and node_heal.cpp compares the lists and sends the calls. Control thread
// only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>

#include "daemon/base/rng.hpp"
#include "daemon/swim/node_types.hpp"

namespace ringside::swim {

// Schedules checks for partitions. Each member checks at random, so that the cluster as a whole checks about
// heal_base_probability times per period, whatever its size. A member that sees more faulty peers than live
// ones is called "lonely", and has most likely been cut off. It checks every heal.lonely_period at first, and
// then gradually backs off.
class HealClock {
 public:
  explicit HealClock(const Config& config)
      : period_(std::max(config.heal.period, Millis(1))),
        lonely_period_(config.heal.lonely_period),
        base_probability_(config.heal_base_probability) {}
  void start(Instant now) { next_check_ = now + period_; }
  [[nodiscard]] Instant next_deadline() const { return next_check_; }
  // Call at next_deadline(). Returns whether to check now. `members`: live members, including this node.
  bool should_check_now(Instant now, std::size_t members, Rng& rng) {
    if (lonely_since_) {
      const Duration backoff = (now - *lonely_since_) / 10;
      next_check_ = now + std::clamp<Duration>(backoff, lonely_period_, std::max(lonely_period_, period_));
      return true;
    }
    next_check_ = now + period_;
    const std::size_t cluster_size = std::max({std::size_t{1}, members, seed_count_});
    return rng.below(cluster_size) < static_cast<std::size_t>(std::max(base_probability_, 0));
  }
  void set_lonely(Instant now, bool lonely) {
    if (next_check_ == never || lonely_period_ == Millis{} || lonely == lonely_since_.has_value()) return;
    if (!lonely) return lonely_since_.reset();
    lonely_since_ = now;
    next_check_ = std::min(next_check_, now + lonely_period_);
  }
  // Whether this member sees more faulty peers than live ones.
  [[nodiscard]] bool lonely() const { return lonely_since_.has_value(); }
  // Call after a heal has suspected members. They will refute soon, so a lonely member retries the merge
  // early.
  void on_suspicions_sent(Instant now) {
    if (lonely_since_) next_check_ = std::min<Instant>(next_check_, now + Millis(300));
  }
  void set_seed_count(std::size_t hosts) { seed_count_ = hosts; }  // records the number of seeds

 private:
  Millis period_;
  Millis lonely_period_;
  std::optional<Instant> lonely_since_;
  int base_probability_;
  std::size_t seed_count_ = 0;
  Instant next_check_ = never;
};

}  // namespace ringside::swim

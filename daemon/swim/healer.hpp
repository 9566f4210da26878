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
  void start(Instant now) { next_ = now + period_; }
  [[nodiscard]] Instant next_deadline() const { return next_; }
  // Call at next_deadline(). Returns whether to check now. `members`: live members, including this node.
  bool take(Instant now, std::size_t members, Rng& rng) {
    if (lonely_since_) {
      const Duration slower = (now - *lonely_since_) / 10;
      next_ = now + std::clamp<Duration>(slower, lonely_period_, std::max(lonely_period_, period_));
      return true;
    }
    next_ = now + period_;
    const std::size_t of = std::max({std::size_t{1}, members, hosts_});
    return rng.below(of) < static_cast<std::size_t>(std::max(base_probability_, 0));
  }
  void set_lonely(Instant now, bool lonely) {
    if (next_ == never || lonely_period_ == Millis{} || lonely == lonely_since_.has_value()) return;
    if (!lonely) return lonely_since_.reset();
    lonely_since_ = now;
    next_ = std::min(next_, now + lonely_period_);
  }
  [[nodiscard]] bool lonely() const { return lonely_since_.has_value(); }
  // Call after a heal has suspected members. They will refute soon, so a lonely member retries the merge
  // early.
  void repaired(Instant now) {
    if (lonely_since_) next_ = std::min<Instant>(next_, now + Millis(300));
  }
  void saw_hosts(std::size_t hosts) { hosts_ = hosts; }  // records the number of seeds

 private:
  Millis period_;
  Millis lonely_period_;
  std::optional<Instant> lonely_since_;
  int base_probability_;
  std::size_t hosts_ = 0;
  Instant next_ = never;
};

}  // namespace ringside::swim

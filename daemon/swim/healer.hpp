// Merges partitions that have lost each other (spec H). After a long cut each side considers the other side's
// members faulty, and in a plain merge `faulty` would override `alive`. So each side first suspects its own
// members at the incarnation at which the other side considers them faulty. They refute with a higher
// incarnation. Then the lists are merged.
//
// The timing is decided here; node_heal.cpp compares the lists and sends. Control thread only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>

#include "daemon/base/rng.hpp"
#include "daemon/swim/node_types.hpp"

namespace ringside::swim {

// Schedules checks for lost partitions. Each member checks at random, so that the whole cluster checks about
// heal_base_probability times in a period, whatever its size. A member that sees more faulty than live peers
// is "lonely": most likely it was cut off. It checks every heal.lonely_period, and less often over time.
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
  void repaired(Instant now) {  // call after a heal suspects members: they refute soon, allowing the merge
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

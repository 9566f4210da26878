// Merges partitions that have lost each other (spec H). After a long cut each side considers the other one
// faulty, at incarnations that the other side would not accept as alive. So each side first suspects these
// members at the incarnation at which they are considered faulty. They refute with a higher one. Then the
// lists are merged.
//
// Timing and comparison of lists are decided here; node_heal.cpp sends. Control thread only.
#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/swim/membership.hpp"

namespace ringside::swim {

// Schedules checks for lost partitions. Each member checks at random, so that the whole cluster checks about
// heal_base_probability times in a period, whatever its size. A member that considers more others faulty than
// alive was most likely cut off itself. It checks every heal.lonely_period, and less often over time.
class HealClock {
 public:
  explicit HealClock(const Config& config);
  void start(Instant now) { next_ = now + period_; }
  [[nodiscard]] Instant next_deadline() const { return next_; }
  // At next_deadline(): whether to check now. `members`: those that gossip, including this node.
  bool take(Instant now, std::size_t members, Rng& rng);
  void set_lonely(Instant now, bool lonely);
  [[nodiscard]] bool lonely() const { return lonely_since_.has_value(); }
  void repaired(Instant now);                            // members are about to refute: check again soon
  void saw_hosts(std::size_t hosts) { hosts_ = hosts; }  // number of seeds

 private:
  Millis period_;
  Millis lonely_period_;
  std::optional<Instant> lonely_since_;
  int base_probability_;
  std::size_t hosts_ = 0;
  Instant next_ = never;
};

// One attempt: the targets that are still to be tried.
class Heal {
 public:
  // Targets are the hosts that are unknown, faulty or gone.
  Heal(const Membership& members, std::span<const std::string> hosts, int failures_max, Rng& rng);
  // Returns the next target; empty: the attempt is over.
  [[nodiscard]] std::string take_target();
  // The members that a reached target can ping itself need no attempt.
  void reached(const std::string& target, std::span<const ringpop::Change> its_members);
  void failed(std::string error);

  [[nodiscard]] const std::vector<std::string>& targets_reached() const { return reached_; }
  [[nodiscard]] std::size_t failures() const { return failures_; }
  [[nodiscard]] const std::string& last_error() const { return last_error_; }

 private:
  std::vector<std::string> targets_;  // taken from the back
  std::vector<std::string> reached_;
  std::size_t failures_ = 0;
  std::size_t failures_max_;
  std::string last_error_;
};

// The members that each side has to suspect before the two lists can be merged. The changes have no source:
// gossip is not sent back to its source.
struct Repair {
  std::vector<ringpop::Change> for_us;
  std::vector<ringpop::Change> for_them;
  [[nodiscard]] bool needed() const { return !for_us.empty() || !for_them.empty(); }
};
[[nodiscard]] Repair repair(const Membership& ours, std::span<const ringpop::Change> theirs);

}  // namespace ringside::swim

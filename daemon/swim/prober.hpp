// SWIM's failure detector (section 3.1 of the paper). Each protocol period probes one member, first with a
// ping and, if that fails, with ping-reqs through other members (helpers). This file decides targets, timing
// and verdicts, and node_probe.cpp sends the calls and applies the results. Control thread only.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"

namespace ringside::swim {

// Round-robin selection of probe targets (SWIM section 4.3, spec E.2). It walks through a shuffled list, so
// each node probes every member equally often and at least once within two rounds.
class Rotation {
 public:
  // Inserts the member at a random position, so that it is probed in this round or the next. No other member
  // is skipped or probed twice as a result.
  void add(std::string address, Rng& rng) {
    const std::size_t place = rng.below(order_.size() + 1);
    order_.push_back(std::move(address));
    if (place < next_) {
      std::swap(order_.back(), order_[next_]);
      ++next_;
    } else {
      std::swap(order_.back(), order_[place]);
    }
  }

  void remove(std::string_view address) {
    const auto at = std::find(order_.begin(), order_.end(), address);
    if (at == order_.end()) return;
    if (static_cast<std::size_t>(at - order_.begin()) < next_) --next_;
    order_.erase(at);
  }

  // The next member for which `wanted` is true; nullptr if there is none.
  template <class Wanted>
  const std::string* next(Rng& rng, Wanted wanted) {
    const std::size_t steps =
        order_.size() - next_ + order_.size();  // the rest of this round and a whole one
    for (std::size_t step = 0; step < steps; ++step) {
      if (next_ == order_.size()) {
        rng.shuffle(std::span(order_));
        next_ = 0;
      }
      const std::string& candidate = order_[next_++];
      if (wanted(candidate)) return &candidate;
    }
    return nullptr;
  }

 private:
  std::vector<std::string> order_;
  std::size_t next_ = 0;
};

// What a helper reports about the target of a ping-req.
enum class HelperReport : std::uint8_t {
  reachable,
  refused,      // the target's host refused the helper's connection
  unreachable,  // the target did not answer the helper
  gone,         // the helper itself refuses connections
  nothing,      // no usable response from the helper, for example because of a timeout
};

class Prober {
 public:
  enum class Outcome : std::uint8_t { reachable, unreachable, inconclusive };
  struct Target {
    std::string address;
    std::int64_t incarnation = 0;  // the verdict applies only to this incarnation of the target
  };

  explicit Prober(Millis min_period);

  void start(Instant first_period);
  void stop() { started_ = false; }  // a probe in progress still completes
  [[nodiscard]] bool started() const { return started_; }
  // Whether no probe is in progress.
  [[nodiscard]] bool resting() const { return phase_ == Phase::resting; }
  // When the next period starts or overdue() becomes true. Returns `never` if the current probe has to end
  // first.
  [[nodiscard]] Instant next_deadline() const;

  // Starts a probe. Call it only while resting(). Returns the probe's number, which is used to recognize late
  // responses.
  std::uint64_t begin(Instant now, Target target, Instant answer_due);
  // These two say whether the probe with this number is waiting for its ping, or for its helpers.
  [[nodiscard]] bool pinging(std::uint64_t probe) const {
    return phase_ == Phase::pinging && probe == probe_number_;
  }
  [[nodiscard]] bool asking(std::uint64_t probe) const {
    return phase_ == Phase::asking && probe == probe_number_;
  }
  // Records that the ping failed and that `helpers` ping-reqs were sent.
  void on_helpers_asked(Instant now, std::size_t helpers, Instant answers_due);
  [[nodiscard]] Instant answer_due() const { return phase_ == Phase::resting ? never : answer_due_; }
  // Records a helper's report, and returns the verdict as soon as it is certain. If no helper reports on the
  // target, the probe is inconclusive, because the network may have lost their responses.
  std::optional<Outcome> on_helper(Instant now, const std::string& helper, HelperReport report);
  // Whether to stop waiting for the remaining helpers, which may be down too. Once one helper reports the
  // target unreachable, the others get as much time again as that helper took, and at least min_period_.
  [[nodiscard]] bool overdue(Instant now) const {
    return phase_ == Phase::asking && now >= helpers_deadline_;
  }
  void stop_waiting() { silent_helpers_ += static_cast<int>(helpers_left_); }
  [[nodiscard]] const Target& target() const { return target_; }
  // The latest probe's results: how many helpers were silent, and which could not reach the target either.
  [[nodiscard]] int silent_helpers() const { return silent_helpers_; }
  [[nodiscard]] const std::vector<std::string>& witnesses() const { return witnesses_; }
  // Ends the period. The next one starts after delay(), but no sooner than `stretch` minimum periods.
  // `reached`: the target is alive. Only then does the period's duration count as a latency sample.
  void end(Instant now, bool reached, int stretch = 1);
  // Call instead of end() while this node is cut off. The next period starts after only min_period_.
  void end_while_cut_off(Instant now);
  [[nodiscard]] std::span<const Duration> times() const {
    return period_times_;
  }  // durations of recent periods
  // Median duration of the recent periods in period_times_; the minimum period until three have been
  // recorded.
  [[nodiscard]] Duration usual_time() const;
  [[nodiscard]] Duration last_time() const { return last_period_time_; }
  [[nodiscard]] Duration delay() const { return delay_; }

 private:
  enum class Phase : std::uint8_t { resting, pinging, asking };
  static constexpr std::chrono::seconds delay_update_interval{1};
  [[nodiscard]] Duration median(std::size_t periods) const;  // over period_times_[0, periods)

  Millis min_period_;
  bool started_ = false;
  Phase phase_ = Phase::resting;
  Instant next_period_ = never;

  std::uint64_t probe_number_ = 0;
  Target target_;
  std::size_t helpers_left_ = 0;
  int silent_helpers_ = 0;
  std::vector<std::string> witnesses_;
  Instant answer_due_ = never;
  Instant helpers_asked_at_{},
      helpers_deadline_ = never;  // when the ping-reqs were sent; when waiting for them ends

  // Durations of the most recent periods in which the target was reached. The delay between periods is twice
  // their median, recomputed once a second (spec E.1), so that a slow network is probed less often.
  std::array<Duration, 10> period_times_;
  std::size_t periods_measured_ =
      0;  // periods recorded so far; each replaces the oldest item of period_times_
  Instant began_{};
  Duration last_period_time_{};
  Instant next_delay_update_{};
  Duration delay_;
};

}  // namespace ringside::swim

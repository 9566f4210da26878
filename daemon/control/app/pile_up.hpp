// Detects that requests are queueing inside the app, and estimates how many it can handle at once. Pure.
//
// Many open requests prove nothing, because they may be long polls, or the app may be handling them all
// concurrently. A queue has two more signs. It delays every request, so even the fastest responses take
// several times as long as responses did before. And the app's workers are all busy, so by Little's law, the
// throughput times that earlier response time is the number of workers, which can't be much less than one.
#pragma once

#include <deque>
#include <optional>

#include "daemon/base/time.hpp"
#include "daemon/obs/metric.hpp"

namespace ringside::control {

// The app's load at one moment. The response times are running totals.
struct AppLoad {
  std::int64_t open = 0;  // requests at the app, not counting streams
  std::array<std::uint64_t, obs::Histogram::buckets> responses{};  // by their time, as in obs::Histogram
  std::uint64_t response_us = 0;                                   // the sum of those times
};

struct PileUp {
  std::int64_t requests = 0;  // how many were at the app, on average
  std::int64_t capacity = 0;  // how many the app seems to handle at once

  friend bool operator==(const PileUp&, const PileUp&) = default;
};

class PileUpDetector {
 public:
  static constexpr std::chrono::seconds sample_interval{1};

  // Call at least once per sample_interval while requests are open. Returns whether found() has changed.
  bool on_sample(Instant now, const AppLoad&);
  // Set once a pile-up has lasted for five seconds, and until a minute after it has ended.
  [[nodiscard]] const std::optional<PileUp>& found() const { return found_; }

 private:
  // The responses between two samples. Times are in seconds.
  struct Window {
    double count = 0, per_second = 0, mean = 0;
    double fastest = 0;  // the 10th percentile
  };

  [[nodiscard]] Window window_until(Instant now, const AppLoad&) const;
  [[nodiscard]] std::optional<PileUp> pile_up_in(const Window&) const;

  Instant window_start_ = never;
  AppLoad at_window_start_;
  std::deque<double> usual_times_;  // the response times of the latest windows without a pile-up
  Instant piled_since_ = never, last_piled_{};
  std::optional<PileUp> found_;
};

}  // namespace ringside::control

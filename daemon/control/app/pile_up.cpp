#include "daemon/control/app/pile_up.hpp"

#include <algorithm>
#include <cmath>
#include <vector>

namespace ringside::control {
namespace {

constexpr int pile_min_requests = 8;       // also the fewest responses from which a window is judged
constexpr double pile_min_seconds = 0.25;  // a shorter wait isn't worth a warning
constexpr double pile_slowdown = 4;
constexpr std::size_t usual_times_kept = 300;
constexpr std::chrono::seconds pile_reported_after{5}, pile_reported_for{60};

}  // namespace

PileUpDetector::Window PileUpDetector::window_until(Instant now, const AppLoad& load) const {
  const auto in_bucket = [&](std::size_t i) {
    return static_cast<double>(load.responses[i] - at_window_start_.responses[i]);
  };
  Window window;
  for (std::size_t i = 0; i < load.responses.size(); ++i) window.count += in_bucket(i);
  if (window.count == 0) return window;
  window.per_second = window.count / std::chrono::duration<double>(now - window_start_).count();
  window.mean = static_cast<double>(load.response_us - at_window_start_.response_us) / 1e6 / window.count;
  std::size_t bucket = 0;
  for (double seen = in_bucket(0); seen < window.count / 10;) seen += in_bucket(++bucket);
  window.fastest = 0.75 * static_cast<double>(obs::Histogram::bound_us(bucket)) / 1e6;  // the bucket's middle
  return window;
}

std::optional<PileUp> PileUpDetector::pile_up_in(const Window& window) const {
  const double requests = window.per_second * window.mean;
  if (requests < pile_min_requests || window.fastest < pile_min_seconds) return std::nullopt;
  std::vector<double> capacities;
  for (const double usual : usual_times_)
    if (usual * pile_slowdown <= window.fastest && usual * window.per_second >= 0.5)
      capacities.push_back(usual * window.per_second);
  if (capacities.empty()) return std::nullopt;
  std::ranges::sort(capacities);
  return PileUp{std::llround(requests), std::llround(capacities[(capacities.size() - 1) / 2])};
}

bool PileUpDetector::on_sample(Instant now, const AppLoad& load) {
  const bool was_found = found_.has_value();
  if (window_start_ != never) {
    if (now - window_start_ < sample_interval) return false;
    const Window window = window_until(now, load);
    const bool is_busy = load.open >= pile_min_requests;
    if (is_busy && window.count < pile_min_requests) return false;
    if (const auto pile_up = is_busy ? pile_up_in(window) : std::nullopt) {
      piled_since_ = std::min(piled_since_, now);
      last_piled_ = now;
      if (!found_ && now - piled_since_ >= pile_reported_after) found_ = pile_up;
    } else {
      piled_since_ = never;
      // While a queue is building up, only the first responses show the time without it.
      if (window.count > 0) usual_times_.push_back(is_busy ? window.fastest : window.mean);
      if (usual_times_.size() > usual_times_kept) usual_times_.pop_front();
    }
  }
  window_start_ = now;
  at_window_start_ = load;
  if (found_ && now - last_piled_ >= pile_reported_for) found_.reset();
  return was_found != found_.has_value();
}

}  // namespace ringside::control

#include "daemon/swim/prober.hpp"

#include <cassert>

namespace ringside::swim {

Prober::Prober(Millis min_period) : min_period_(std::max(min_period, Millis(1))), delay_(min_period_) {
  period_times_.fill(min_period_);
}

void Prober::start(Instant first_period) {
  started_ = true;
  next_period_ = first_period;
  next_delay_update_ = first_period + delay_update_interval;
}

Instant Prober::next_deadline() const {
  if (phase_ == Phase::asking) return helpers_deadline_;
  return started_ && phase_ == Phase::resting ? next_period_ : never;
}

std::uint64_t Prober::begin(Instant now, Target target, Instant answer_due) {
  assert(phase_ == Phase::resting);
  phase_ = Phase::pinging;
  began_ = now;
  target_ = std::move(target);
  witnesses_.clear();
  silent_helpers_ = 0;
  answer_due_ = answer_due;
  return ++probe_number_;
}

void Prober::on_helpers_asked(Instant now, std::size_t helpers, Instant answers_due) {
  assert(phase_ == Phase::pinging && helpers > 0);
  phase_ = Phase::asking;
  helpers_asked_at_ = now;
  helpers_deadline_ = never;
  helpers_left_ = helpers;
  answer_due_ = answers_due;
}

std::optional<Prober::Outcome> Prober::on_helper(Instant now, const std::string& helper,
                                                 HelperReport report) {
  assert(phase_ == Phase::asking && helpers_left_ > 0);
  --helpers_left_;
  switch (report) {
    case HelperReport::reachable: return Outcome::reachable;
    case HelperReport::refused:
    case HelperReport::unreachable:
      if (witnesses_.empty())
        helpers_deadline_ = now + std::max<Duration>(now - helpers_asked_at_, min_period_);
      witnesses_.push_back(helper);
      break;
    case HelperReport::gone:
    case HelperReport::nothing: ++silent_helpers_; break;
  }
  if (helpers_left_ > 0) return std::nullopt;
  return witnesses_.empty() ? Outcome::inconclusive : Outcome::unreachable;
}

void Prober::end(Instant now, bool reached, int stretch) {
  if (phase_ != Phase::resting) last_period_time_ = now - began_;
  if (phase_ != Phase::resting && reached)
    period_times_[periods_measured_++ % period_times_.size()] = last_period_time_;
  if (now >= next_delay_update_) {
    delay_ = std::max<Duration>(2 * median(period_times_.size()), min_period_);
    next_delay_update_ = now + delay_update_interval;
  }
  phase_ = Phase::resting;
  next_period_ = now + std::max<Duration>(delay_, min_period_ * stretch);
}

void Prober::end_while_cut_off(Instant now) {
  phase_ = Phase::resting;
  next_period_ = now + min_period_;
}

Duration Prober::usual_time() const {
  constexpr std::size_t min_samples = 3;
  return periods_measured_ < min_samples ? min_period_
                                         : median(std::min(periods_measured_, period_times_.size()));
}

Duration Prober::median(std::size_t periods) const {
  assert(periods > 0);
  auto sorted = period_times_;
  const auto end = sorted.begin() + static_cast<std::ptrdiff_t>(periods);
  // Not std::sort: GCC 14 warns about its code for more than 16 elements.
  std::partial_sort(sorted.begin(), sorted.begin() + static_cast<std::ptrdiff_t>(periods / 2 + 1), end);
  return (sorted[(periods - 1) / 2] + sorted[periods / 2]) / 2;
}

}  // namespace ringside::swim

#include "daemon/messages/model/alarm_polls.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

void AlarmPolls::tick(Now now, const ring::Slices& slices, bool has_backlog) {
  const bool has_new_slices = (slices & ~std::exchange(slices_, slices)).any();
  if (slices.none()) return;
  // The current scan starts over if there are new slices, after a failure or a stall, and if the clock was
  // set back.
  const WallTime until = now.wall + limits::alarm_ahead;
  if (has_new_slices || covered_until_ < now.wall || covered_until_ > until + limits::alarm_poll)
    covered_until_ = now.wall;
  if (!current_scan_ && covered_until_ < until)
    current_scan_ = {slices, std::exchange(covered_until_, until), until};

  excess_sweep_pages_ = std::max(0, excess_sweep_pages_ - 10);
  is_sweep_wanted_ = is_sweep_wanted_ || has_new_slices;
  if (sweep_) return;
  const bool is_postponed =
      has_backlog && ++postponed_polls_ < limits::backlog_sweep_pause / limits::alarm_poll;
  if ((is_postponed || excess_sweep_pages_ > 0) && !is_sweep_wanted_) return;
  sweep_ = {slices, {}, current_scan_ ? std::min(current_scan_->from, now.wall) : now.wall};
  excess_sweep_pages_ = postponed_polls_ = 0;
  if (!std::exchange(is_sweep_wanted_, false) || has_new_slices) return;

  // The room may not be enough for all alarms, and it goes to the slices that are read first. So those take turns.
  first_slice_ = (first_slice_ + ring::slice_count * 5 / 8 + 1) % ring::slice_count;
  const ring::Slices first = slices & ring::all_slices << first_slice_;
  if (first.none() || first == slices) return;
  rest_of_sweep_ = {slices ^ first, {}, sweep_->until};
  sweep_->slices = first;
}

std::optional<keys::AlarmScan> AlarmPolls::next(std::size_t untried) {
  if (scan_in_flight_ != ScanInFlight::nothing) return std::nullopt;
  if (current_scan_ && untried < 2 * limits::alarms_untried) {
    scan_in_flight_ = ScanInFlight::current;
    return current_scan_;
  }
  if (!sweep_ || untried >= limits::alarms_untried) return std::nullopt;
  scan_in_flight_ = ScanInFlight::sweep;
  ++excess_sweep_pages_;
  return sweep_;
}

void AlarmPolls::read(const keys::AlarmPage& page) {
  RINGSIDE_ASSERT(scan_in_flight_ != ScanInFlight::nothing);
  auto& scan =
      std::exchange(scan_in_flight_, ScanInFlight::nothing) == ScanInFlight::sweep ? sweep_ : current_scan_;
  if (page.last)
    scan->after = page.last;
  else
    scan = &scan == &sweep_ ? std::exchange(rest_of_sweep_, std::nullopt) : std::nullopt;
}

void AlarmPolls::failed() {
  read({});
  covered_until_ = {};
}

}  // namespace ringside::messages

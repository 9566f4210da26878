#include "daemon/messages/model/alarm_polls.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

void AlarmPolls::tick(Now now, const ring::Slices& slices, Instant next_due) {
  const bool has_gained = (slices & ~std::exchange(slices_, slices)).any();
  if (slices.none()) return;
  // The current scan starts over if there are new slices, after a failure or a stall, and if the clock was
  // set back.
  const WallTime until = now.wall + limits::alarm_ahead;
  if (has_gained || covered_ < now.wall || covered_ > until + limits::alarm_poll) covered_ = now.wall;
  if (!current_ && covered_ < until) current_ = {slices, std::exchange(covered_, until), until};

  swept_pages_ = has_gained || !is_slow_ ? 0 : std::max(0, swept_pages_ - 10);
  if (sweep_ || swept_pages_ > 0) return;
  if (!next_sweep_ || next_due > now.steady)
    next_sweep_ = {now.steady, current_ ? std::min(current_->from, now.wall) : now.wall};
  if (next_due > next_sweep_->steady) sweep_ = {slices, {}, std::exchange(next_sweep_, std::nullopt)->wall};
}

std::optional<keys::AlarmScan> AlarmPolls::next(std::size_t untried) {
  if (reading_ != Reading::nothing) return std::nullopt;
  if (current_ && untried < 2 * limits::alarms_untried) {
    reading_ = Reading::current;
    return current_;
  }
  if (!sweep_ || untried >= limits::alarms_untried) return std::nullopt;
  reading_ = Reading::sweep;
  ++swept_pages_;
  return sweep_;
}

void AlarmPolls::read(const keys::AlarmPage& page) {
  RINGSIDE_ASSERT(reading_ != Reading::nothing);
  auto& scan = std::exchange(reading_, Reading::nothing) == Reading::sweep ? sweep_ : current_;
  if (page.last)
    scan->after = page.last;
  else
    scan.reset();
}

void AlarmPolls::failed() {
  read({});
  covered_ = {};
}

}  // namespace ringside::messages

#include "daemon/keys/timers.hpp"

#include <algorithm>
#include <cassert>

#include "daemon/base/limits.hpp"
#include "daemon/keys/key.hpp"

namespace ringside::keys {

// An overdue alarm is queued with the current time, so that it cannot overtake alarms that already wait.
void AlarmTimer::schedule(WallTime due, Now now) {
  if (due == due_) return;
  if (in_flight_) {
    next_ = due;
    return;
  }
  due_ = due;
  failures_ = 0;
  set(now.steady + std::max(due - now.wall, Millis::zero()));
}

std::optional<Due> AlarmTimer::fire(Now) {
  in_flight_ = true;
  return Due{key().name, due_};
}

bool AlarmTimer::ended(AlarmEnd end, Now now) {
  constexpr std::chrono::seconds longest_pause = std::chrono::minutes(5);
  assert(in_flight_);
  in_flight_ = false;
  if (next_)
    schedule(*std::exchange(next_, std::nullopt), now);
  else if (end == AlarmEnd::failed)
    set(now.steady + std::min(std::chrono::seconds(1 << std::min(failures_++, 10)), longest_pause));
  else if (end == AlarmEnd::again)
    set(now.steady);
  return queued();
}

Instant SendWindow::opens_at() const {
  if (recent_.size() < slots_) return Instant::min();
  return slow() == slow_max_ ? never : recent_.begin()->first + limits::alarm_slow_time;
}

SendWindow::Slot SendWindow::begin(Instant now) {
  assert(opens_at() <= now);
  if (recent_.size() == slots_) recent_.erase(recent_.begin());
  ++in_flight_;
  return *recent_.emplace(now, ++last_).first;
}

void SendWindow::end(Slot slot) {
  --in_flight_;
  recent_.erase(slot);
}

void AlarmPolls::tick(Now now, const Slices& slices, Instant next_due) {
  const bool has_gained = (slices & ~std::exchange(slices_, slices)).any();
  if (slices.none()) return;
  // The current scan starts again for new slices, after a failure or a pause, and if the clock was set back.
  const WallTime until = now.wall + limits::alarm_ahead;
  if (has_gained || covered_ < now.wall || covered_ > until + limits::alarm_poll) covered_ = now.wall;
  if (!current_ && covered_ < until) current_ = {slices, std::exchange(covered_, until), until};

  if (sweep_) return;
  if (!next_sweep_ || next_due > now.steady)
    next_sweep_ = {now.steady, current_ ? std::min(current_->from, now.wall) : now.wall};
  if (next_due > next_sweep_->steady) sweep_ = {slices, {}, std::exchange(next_sweep_, std::nullopt)->wall};
}

std::optional<AlarmScan> AlarmPolls::next(std::size_t untried) {
  if (reading_ != Reading::nothing) return std::nullopt;
  if (current_ && untried < 2 * limits::alarms_untried) {
    reading_ = Reading::current;
    return current_;
  }
  if (!sweep_ || untried >= limits::alarms_untried) return std::nullopt;
  reading_ = Reading::sweep;
  return sweep_;
}

void AlarmPolls::read(const AlarmPage& page) {
  assert(reading_ != Reading::nothing);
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

}  // namespace ringside::keys

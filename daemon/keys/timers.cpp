#include "daemon/keys/timers.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/keys/key.hpp"
#include "daemon/keys/retry_policy.hpp"

namespace ringside::keys {

// --- OutboxTimer

// Sets the timer to fire no later than `latest`. A timer that is already queued for an earlier time keeps its
// position, so an overdue timer can't overtake those that are already waiting.
void OutboxTimer::set_no_later_than(Instant latest) {
  if (!pause_.alarm) latest = std::max(latest, pause_.until);
  if (!is_checking_row_ && (!queued() || latest < at())) set(latest);
}

// If the cached row doesn't have the due time that the store reports, the row is stale. The exception is a
// row with a pending write, which will detect any conflict itself. Sweeps list a failing alarm over and over,
// and that must not cause a read each time.
void OutboxTimer::listed(WallTime due, Now now) {
  Key& record = key();
  const bool is_repeat = std::exchange(listed_, due) == due;
  if (record.known &&
      (record.has_unstored() || due == record.row.alarm || due == next_due(record.row.outbox)))
    return plan(now);
  record.invalidate_cache();
  if (record.known || !is_repeat) set_no_later_than(now.steady + std::max(due - now.wall, Millis::zero()));
}

void OutboxTimer::stored(Now now) {
  if (!pause_.alarm) pause_ = {};
  plan(now);
}

// A message isn't delivered until it is stored, because the change that sent it may still be dropped. The
// same goes for a cancellation, so a cancelled message holds back the messages after it until the
// cancellation is stored.
OutboxTimer::Next OutboxTimer::next(Now now) const {
  const Key& record = key();
  const auto to_others =
      std::ssize(in_flight_) - std::ranges::count(in_flight_, record.name, &Message::receiver);
  const auto is_free = [&](const std::string& receiver) {
    return (std::cmp_less(to_others, limits::outbox_in_flight) || receiver == record.name) &&
           std::ranges::find(in_flight_, receiver, &Message::receiver) == in_flight_.end();
  };
  const auto time_of = [now](WallTime due) {
    return now.steady + std::clamp<Millis>(due - now.wall, -limits::timeout_max, limits::timeout_max);
  };
  const std::vector<MessagePtr> changed = only_in(record.stored_outbox(), record.row.outbox);
  const auto is_blocked = [&](const Message& message) {
    return message.keeps_order && std::ranges::any_of(changed, [&](const MessagePtr& earlier) {
             return earlier->number < message.number && earlier->keeps_order &&
                    earlier->order_key() == message.order_key() &&
                    !record.activity->writes.was_delivered(earlier->id);
           });
  };
  const auto is_stored = [stored = messages_of(record.stored_outbox())](const Message& message) {
    const auto at = std::ranges::lower_bound(stored, message.number, {}, &Message::number);
    return at != stored.end() && (*at)->id == message.id;
  };
  Next first;
  if (const WallTime alarm = record.row.alarm; alarm != WallTime{} && is_free(record.name))
    first.at = std::max(time_of(alarm_due(record.row)),
                        pause_.alarm == alarm_id(alarm) ? pause_.until : Instant::min());
  for_each_ready(record.row.outbox, [&](const MessagePtr& message) {
    // Socket opens wait for a closing socket's last events, so those events go ahead of any backlog of jobs.
    const bool is_urgent = message->due <= now.wall && is_untried_event(*message);
    const Instant at = is_urgent ? Instant::min() : time_of(message->due);
    if (paused_.has(message->path()))
      first.has_paused = true;
    else if (at < first.at && is_free(message->receiver) && !is_blocked(*message) && is_stored(*message))
      first = {at, message, first.has_paused};
  });
  return first;
}

// A message that is due more than limits::alarm_ahead from now usually needs no timer, because a later poll
// of the store will find it. But a poll only sees each key's first message, so the timer is set anyway if a
// delivery is running, has failed or is paused.
void OutboxTimer::plan(Now now) {
  if (pause_.alarm && pause_.alarm != alarm_id(key().row.alarm)) pause_ = {};
  const Next first = next(now);
  const Instant due = first.at == Instant::min() ? urgent_time : std::max(first.at, now.steady);
  if (queued() && due > std::max(at(), now.steady)) cancel();
  if (due != never &&
      (due <= now.steady + limits::alarm_ahead || is_busy() || has_failed() || first.has_paused))
    set_no_later_than(due);
}

std::optional<Due> OutboxTimer::fire(Now) {
  is_checking_row_ = true;
  return Due{key().name};
}

MessagePtr OutboxTimer::claim(Now now) {
  RINGSIDE_ASSERT(is_checking_row_ && key().known);
  is_checking_row_ = false;
  const Next first = next(now);
  MessagePtr message = first.at > now.steady ? nullptr : first.message;
  if (first.at <= now.steady && !message) {
    Message alarm = alarm_of(key().name, key().row.alarm, key().row.alarm_trace);
    if (pause_.alarm == alarm.id) alarm.failures = pause_.failures;
    alarm.attempts.runs = std::max(alarm.attempts.runs, alarm.failures);
    message = std::make_shared<const Message>(std::move(alarm));
  }
  if (message) in_flight_.push_back(message);
  plan(now);
  return message;
}

void OutboxTimer::ended(const Due& due, DueEnd end, Now now) {
  const MessagePtr& message = due.message;
  RINGSIDE_ASSERT(message ? std::ranges::count(in_flight_, message) == 1 : is_checking_row_);
  if (message)
    std::erase(in_flight_, message);
  else
    is_checking_row_ = false;
  if (end == DueEnd::elsewhere) return;
  if (end == DueEnd::failed) {
    const RepeatId alarm = message && message->is_alarm() ? message->id : RepeatId();
    const std::int64_t failures = pause_.alarm == alarm ? pause_.failures + 1 : 1;
    pause_ = {alarm, failures,
              now.steady + (due.pause > Millis::zero() ? due.pause : backoff_after(failures))};
    cancel();
  } else if (message && message->id == alarm_id(key().row.alarm)) {
    pause_ = {message->id, 0, now.steady + limits::alarm_poll};  // the handler has echoed Ringside-Alarm
  }
  if (message && key().known) return plan(now);
  set_no_later_than(now.steady);
}

// --- Destinations, SendWindow and AlarmPolls

bool Destinations::grant(const std::string& name, Destination& destination, Due& due) {
  const bool is_extra = due.permits.empty() && destination.in_flight > 0;
  if (destination.in_flight == destination.most || (is_extra && (extra_left_ == 0 || destination.is_slow)))
    return false;
  ++destination.in_flight;
  extra_left_ -= is_extra;
  due.permits.push_back(name);
  return true;
}

Destinations::Taken Destinations::take(Due& due, std::span<const Limit> limits) {
  while (due.permits.size() < limits.size()) {
    const Limit& limit = limits[due.permits.size()];
    Destination& destination = all_[limit.name];
    destination.most = limit.in_flight;
    if (grant(limit.name, destination, due)) continue;
    if (waiting_ == limits::deliveries_waiting) return Taken::too_many_wait;
    ++waiting_;
    destination.waiting.push_back(due);
    return Taken::waits;
  }
  return Taken::all;
}

void Destinations::release(const Due& due) {
  for (const std::string& name : due.permits) {
    const auto at = all_.find(name);
    Destination& destination = at->second;
    ++destination.released;
    if (--destination.in_flight > 0 && name == due.permits.front()) ++extra_left_;
    while (!destination.waiting.empty() && grant(name, destination, destination.waiting.front())) {
      --waiting_;
      resumed_.splice(resumed_.end(), destination.waiting, destination.waiting.begin());
    }
    if (destination.in_flight == 0) all_.erase(at);
  }
}

std::size_t Destinations::count_stalled() {
  constexpr std::size_t polls = std::chrono::minutes(1) / limits::alarm_poll;
  std::size_t count = 0;
  for (auto& [name, each] : all_) {
    // A destination is considered slow if none of its deliveries has ended since the last poll. To recover,
    // it must finish more deliveries than were in flight at that poll, because those may simply have timed
    // out.
    each.is_slow = each.polled > 0 && each.released <= (each.is_slow ? each.polled : 0);
    each.polled = each.in_flight;
    count += each.waiting.size() - std::min(each.waiting.size(), polls * std::exchange(each.released, 0));
  }
  return count;
}

Due Destinations::resume() {
  Due due = std::move(resumed_.front());
  resumed_.pop_front();
  return due;
}

Instant SendWindow::opens_at() const {
  if (recent_.size() < slots_) return Instant::min();
  return slow() == slow_max_ ? never
                             : std::max(recent_.begin()->first, queue_moved_) + limits::alarm_slow_time;
}

SendWindow::Slot SendWindow::begin(Instant now) {
  RINGSIDE_ASSERT(opens_at() <= now);
  if (recent_.size() == slots_) recent_.erase(recent_.begin());
  ++in_flight_;
  return *recent_.emplace(now, ++last_).first;
}

void SendWindow::end(Slot slot, Instant now) {
  const bool is_oldest = slow() == 0 && slot == *recent_.begin();
  if (is_oldest && now - slot.first >= limits::alarm_queued_time) queue_moved_ = now;
  --in_flight_;
  recent_.erase(slot);
}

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

std::optional<AlarmScan> AlarmPolls::next(std::size_t untried) {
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

void AlarmPolls::read(const AlarmPage& page) {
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

}  // namespace ringside::keys

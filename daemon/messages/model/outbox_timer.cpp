// Chooses a key's next message, and sets the timer for it. A poll asks the store for messages that are due
// soon, and a sweep for overdue ones. A key's row is everything that is stored for it.
#include "daemon/messages/model/outbox_timer.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/messages/limits.hpp"
#include "daemon/messages/model/retry_policy.hpp"

namespace ringside::messages {

// Sets the timer to fire no later than `latest`. A timer that is already queued for an earlier time keeps its
// position, so an overdue timer can't overtake those that are already waiting.
void OutboxTimer::set_no_later_than(Instant latest) {
  if (!backoff_.alarm) latest = std::max(latest, backoff_.until);
  if (!is_checking_row_ && (!queued() || latest < at())) set(latest);
}

// If the cached row doesn't have the due time that the store reports, the row is stale. The exception is a
// row with a pending write, which will detect any conflict itself. Sweeps list a failing alarm over and over,
// and that must not cause a read each time.
void OutboxTimer::listed(WallTime due, Now now) {
  keys::Key& record = key();
  const bool is_repeat = std::exchange(listed_due_, due) == due;
  if (record.known &&
      (record.has_unstored() || due == record.row.alarm || due == next_due(outbox_of(record.row.parts))))
    return set_for_next_message(now);
  record.invalidate_cache();
  if (record.known || !is_repeat) set_no_later_than(now.steady + std::max(due - now.wall, Millis::zero()));
}

void OutboxTimer::stored(Now now) {
  if (!backoff_.alarm) backoff_ = {};
  set_for_next_message(now);
}

// A message isn't delivered until it is stored, because the change that sent it may still be dropped. The
// same goes for a cancellation, so a cancelled message holds back the messages after it until the
// cancellation is stored.
OutboxTimer::NextMessage OutboxTimer::choose_next_message(Now now) const {
  const keys::Key& record = key();
  const OutboxPtr outbox = outbox_of(record.row.parts), stored_outbox = outbox_of(record.stored_parts());
  const PausedPathsPtr paused = context_.paused();
  const auto to_others =
      std::ssize(in_flight_) - std::ranges::count(in_flight_, record.name, &Message::receiver);
  const auto has_capacity_for = [&](const std::string& receiver) {
    return (std::cmp_less(to_others, limits::outbox_in_flight) || receiver == record.name) &&
           std::ranges::find(in_flight_, receiver, &Message::receiver) == in_flight_.end();
  };
  const auto time_of = [now](WallTime due) {
    return now.steady + std::clamp<Millis>(due - now.wall, -limits::timeout_max, limits::timeout_max);
  };
  const std::vector<MessagePtr> changed = only_in(stored_outbox, outbox);
  const auto is_blocked = [&](const Message& message) {
    return message.keeps_order && std::ranges::any_of(changed, [&](const MessagePtr& earlier) {
             return earlier->number < message.number && earlier->keeps_order &&
                    earlier->order_key() == message.order_key() && !outbox->was_delivered(earlier->id);
           });
  };
  const auto is_stored = [stored = messages_of(stored_outbox)](const Message& message) {
    const auto at = std::ranges::lower_bound(stored, message.number, {}, &Message::number);
    return at != stored.end() && (*at)->id == message.id;
  };
  NextMessage first;
  if (const WallTime alarm = record.row.alarm; alarm != WallTime{} && has_capacity_for(record.name))
    first.at = std::max(time_of(alarm_due(record.row)),
                        backoff_.alarm == alarm_id(alarm) ? backoff_.until : Instant::min());
  for_each_ready(outbox, [&](const MessagePtr& message) {
    const bool is_urgent = message->due <= now.wall && context_.events.is_urgent(*message);
    const Instant at = is_urgent ? Instant::min() : time_of(message->due);
    if (paused->has(message->path()))
      first.has_paused = true;
    else if (at < first.at && has_capacity_for(message->receiver) && !is_blocked(*message) &&
             is_stored(*message))
      first = {at, message, first.has_paused};
  });
  return first;
}

// A message that is due more than limits::alarm_ahead from now usually needs no timer, because a later poll
// of the store will find it. But a poll only sees each key's first message, so the timer is set anyway if a
// delivery is running, has failed or is paused.
void OutboxTimer::set_for_next_message(Now now) {
  if (backoff_.alarm && backoff_.alarm != alarm_id(key().row.alarm)) backoff_ = {};
  const NextMessage first = choose_next_message(now);
  const Instant due = first.at == Instant::min() ? urgent_time : std::max(first.at, now.steady);
  if (queued() && due > std::max(at(), now.steady)) cancel();
  if (due != never &&
      (due <= now.steady + limits::alarm_ahead || is_busy() || has_failed() || first.has_paused))
    set_no_later_than(due);
}

std::optional<keys::FiredTimer> OutboxTimer::fire(Now) {
  // The delivery would only wait for the handover, while occupying a slot that other keys could use.
  if (key().handover == keys::Handover::awaited) {
    awaits_release_ = true;
    update_counts(true);
    return std::nullopt;
  }
  is_checking_row_ = true;
  return keys::FiredTimer{key().name};
}

void OutboxTimer::resume(Now now) {
  awaits_release_ = false;
  listed_due_ = {};  // or this could be mistaken for a repeated listing, which is ignored
  listed(now.wall, now);
}

void OutboxTimer::update_counts(bool is_kept) {
  const bool has_work = is_kept && (!awaits_release_ || is_busy());
  std::atomic<std::size_t>* const count = !has_work      ? nullptr
                                          : has_failed() ? &context_.failing
                                                         : &context_.untried;
  if (count == counted_in_) return;
  if (counted_in_ != nullptr) --*counted_in_;
  if (count != nullptr) ++*count;
  counted_in_ = count;
}

MessagePtr OutboxTimer::claim(Now now) {
  RINGSIDE_ASSERT(is_checking_row_ && key().known);
  is_checking_row_ = false;
  const NextMessage first = choose_next_message(now);
  MessagePtr message = first.at > now.steady ? nullptr : first.message;
  if (first.at <= now.steady && !message) {
    Message alarm = alarm_of(key().name, key().row.alarm, key().row.alarm_trace);
    if (backoff_.alarm == alarm.id) alarm.failures = backoff_.failures;
    alarm.attempts.runs = std::max(alarm.attempts.runs, alarm.failures);
    message = std::make_shared<const Message>(std::move(alarm));
  }
  if (message) in_flight_.push_back(message);
  set_for_next_message(now);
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
    const keys::RepeatId alarm = message && message->is_alarm() ? message->id : keys::RepeatId();
    const std::int64_t failures = backoff_.alarm == alarm ? backoff_.failures + 1 : 1;
    backoff_ = {alarm, failures,
                now.steady + (due.pause > Millis::zero() ? due.pause : backoff_after(failures))};
    cancel();
  } else if (message && message->id == alarm_id(key().row.alarm)) {
    backoff_ = {message->id, 0, now.steady + limits::alarm_poll};  // the handler has echoed Ringside-Alarm
  }
  if (message && key().known) return set_for_next_message(now);
  set_no_later_than(now.steady);
}

}  // namespace ringside::messages

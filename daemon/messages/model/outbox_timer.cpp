// Chooses a key's next message, and sets the timer for it. A poll asks the store for messages that are due
// soon, and a sweep for overdue ones. A key's row is everything that is stored for it.
#include "daemon/messages/model/outbox_timer.hpp"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>

#include "daemon/base/assert.hpp"
#include "daemon/base/text_hash.hpp"
#include "daemon/messages/limits.hpp"
#include "daemon/messages/model/retry_policy.hpp"

namespace ringside::messages {
namespace {

// A key waits only once in a queue of events, although its events may be from several clients.
bool is_same_queue(std::string_view a, std::string_view b) {
  const auto without_flow = [](std::string_view name) {
    return name.starts_with(own_queue_prefix) ? name.substr(0, name.find(event_flow_separator)) : name;
  };
  return without_flow(a) == without_flow(b);
}

bool has_queue(const std::vector<std::string>& queues, std::string_view queue) {
  return std::ranges::any_of(queues, [queue](const std::string& each) { return is_same_queue(each, queue); });
}

bool is_resident(const OutboxPtr& outbox, const Message& message) {
  const auto resident = messages_of(outbox);
  const auto at = std::ranges::lower_bound(resident, message.number, {}, &Message::number);
  return at != resident.end() && (*at)->id == message.id;
}

bool has_one_attempt_left(const Message& message) {
  const std::int64_t most = message.options().most_runs;
  return most > 0 && message.attempts.runs + 1 >= most;
}

// A few ordered messages aren't a backlog, and still go before the delayed ones that were sent with them.
bool has_backlog_behind(const Outbox& outbox, const MessagePtr& message) {
  const MessagePtr* next = &message;
  for (std::size_t count = 0; next != nullptr && count < limits::refill_min / 2; ++count)
    next = outbox.successor_of(**next);
  return next != nullptr;
}

}  // namespace

// Sets the timer to fire no later than `latest`. If it is already set for another queue, only the row can tell which of
// the two comes first.
void OutboxTimer::set_no_later_than(Instant latest, std::string_view queue) {
  if (!backoff_.alarm) latest = std::max(latest, backoff_.until);
  next_queue_ = queued() && !is_same_queue(next_queue_, queue) ? std::string_view() : queue;
  if (!queued() || latest < at()) set(latest);
}

void OutboxTimer::stop_waiting_in(std::string_view queue) {
  [[maybe_unused]] const std::size_t erased = std::erase(waits_in_, queue);
  RINGSIDE_ASSERT(erased == 1);
}

// If the cached row doesn't have the due time that the store reports, the row is stale. The exception is a
// row with a pending write, which will detect any conflict itself. Sweeps list a failing alarm over and over,
// and that must not cause a read each time.
void OutboxTimer::listed(WallTime due, std::string_view queue, Now now) {
  refused_by_.clear();
  keys::Key& record = key();
  const bool is_repeat = std::exchange(listed_due_, due) == due;
  if (record.known &&
      (record.has_unstored() || due == record.row.alarm || due == next_due(outbox_of(record.row.parts))))
    return set_for_next_message(now);
  record.invalidate_cache();
  if (record.known || !is_repeat)
    set_no_later_than(now.steady + std::max(due - now.wall, Millis::zero()), queue);
}

void OutboxTimer::stored(Now now) {
  refused_by_.clear();
  if (!backoff_.alarm) backoff_ = {};
  set_for_next_message(now);
}

// Once a queue has used up the outbox's limit, each of the others can still have one delivery in flight. The queues of
// one group could take all of those places, so there are as many again for other groups.
bool OutboxTimer::has_capacity_in(std::string_view queue) const {
  if (in_flight_.size() + parked_.size() < limits::outbox_in_flight) return true;
  const auto group_of = [](std::string_view name) {
    const std::size_t separator = name.find(queue_group_separator);
    return separator == name.npos ? name : name.substr(0, separator + 1);
  };
  const std::string_view group = group_of(queue);
  std::size_t to_others = 0, of_queue = 0;
  bool has_group = false;
  for (const MessagePtr& each : in_flight_) {
    if (each->receiver == key().name) continue;
    ++to_others;
    of_queue += each->queue == queue;
    has_group = has_group || group_of(each->queue) == group;
  }
  const auto parked = static_cast<std::size_t>(std::ranges::count(parked_, queue, &Message::queue));
  to_others += parked;
  const std::size_t reserves = of_queue + parked > 0 ? 0 : has_group ? 1 : 2;
  return to_others < limits::outbox_in_flight + reserves * limits::queue_reserve;
}

bool OutboxTimer::has_capacity_for(std::string_view receiver, std::string_view queue) const {
  const auto blocks = [&](const MessagePtr& each) {
    return each->receiver == receiver && each->queue == queue;
  };
  return (receiver == key().name ? own_unconfirmed_ < limits::receiver_unconfirmed
                                 : has_capacity_in(queue)) &&
         std::ranges::find(in_flight_, receiver, &Message::receiver) == in_flight_.end() &&
         std::ranges::none_of(parked_, blocks);
}

// A lost commit costs each of its messages an attempt, and must not dead-letter a whole run of them. A message doesn't
// wait for every unconfirmed one, because a steady stream of those would starve it.
bool OutboxTimer::would_share_commit(const Message& message) const {
  if (message.keeps_order && message.receiver != key().name)
    return false;  // its predecessor is in the outbox
  return std::ranges::any_of(unconfirmed_, [&](const auto& each) {
    const Message& other = *each.second.message;
    return other.receiver == message.receiver &&
           ((other.keeps_order && message.keeps_order) || has_one_attempt_left(other));
  });
}

// A key's own message leaves the outbox with its turn. So if it is both unconfirmed and still there, its commit was lost.
const MessagePtr* OutboxTimer::skip_unconfirmed(const Outbox& outbox, const MessagePtr& ready) const {
  const MessagePtr* next = &ready;
  for (std::size_t skipped = 0; next != nullptr && skipped < limits::receiver_unconfirmed; ++skipped) {
    const Message& message = **next;
    const auto found = unconfirmed_.find(message.id);
    if (found == unconfirmed_.end()) {
      if (skipped > 0 && outbox.may_have_spilled_before(message)) return nullptr;
      return has_one_attempt_left(message) && (skipped > 0 || would_share_commit(message)) ? nullptr : next;
    }
    if (!message.keeps_order || message.receiver == key().name || !found->second.may_be_followed)
      return nullptr;
    next = outbox.successor_of(message);
  }
  return nullptr;
}

std::vector<MessagePtr> OutboxTimer::in_flight() const {
  std::vector<MessagePtr> all = in_flight_;
  for (const auto& [id, each] : unconfirmed_) all.push_back(each.message);
  return all;
}

bool OutboxTimer::has_own_delivery() const {
  return own_unconfirmed_ > 0 || std::ranges::count(in_flight_, key().name, &Message::receiver) > 0;
}

// Group commit waits for these changes, so messages that may be hours away must not count. A backlog only counts if its
// queue has an unconfirmed delivery, or if it is ordered and its receiver has one. Any other may be waiting for a rate
// limit or a slow handler. We stop counting once there are enough changes for a group commit.
std::size_t OutboxTimer::expected_changes() const {
  if (unconfirmed_.empty()) return 0;
  boost::unordered_flat_set<std::string_view, TextHash> queues, receivers;
  for (const auto& [id, each] : unconfirmed_) {
    queues.insert(each.message->queue);
    if (each.message->keeps_order) receivers.insert(each.message->receiver);
  }
  const auto is_moving = [&](const Message& first) {
    return queues.contains(first.queue) || (first.keeps_order && receivers.contains(first.receiver));
  };
  const OutboxPtr outbox = outbox_of(key().row.parts);
  const PausedPathsPtr paused = context_.paused();
  const auto can_run = [&](const Message& message) {
    return message.due <= last_handled_ && (paused->patterns.empty() || !paused->has(message));
  };
  std::size_t count = 0;
  for_each_ready(outbox, [&](const MessagePtr& ready) {
    if (count >= limits::commit_siblings || !is_moving(*ready)) return;
    for (const MessagePtr* next = &ready;
         count < limits::commit_siblings && next != nullptr && can_run(**next);
         next = outbox->successor_of(**next))
      ++count;
  });
  return count;
}

bool OutboxTimer::is_awaited() const {
  return key().activity &&
         std::ranges::any_of(key().activity->queue.waiting, &keys::TurnQueue::Waiting::awaits_condition);
}

// A message isn't delivered until it is stored, because the change that sent it may still be dropped. The
// same goes for a cancellation, so a cancelled message holds back the messages after it until the
// cancellation is stored, even if it was spilled.
//
// An unconfirmed message may run again at its receiver. If it has been replaced or cancelled, the next one can't name it
// as its predecessor, and so has to wait for its end. A key's own message only runs while it is in the outbox.
OutboxTimer::NextMessage OutboxTimer::choose_next_message(Now now,
                                                          std::optional<std::string_view> queue) const {
  const keys::Key& record = key();
  const OutboxPtr outbox = outbox_of(record.row.parts), stored_outbox = outbox_of(record.stored_parts());
  const PausedPathsPtr paused = context_.paused();
  const auto is_wanted = [&](std::string_view name) {
    return queue ? is_same_queue(name, *queue) : !has_queue(waits_in_, name) && !has_queue(refused_by_, name);
  };
  const auto time_of = [now](WallTime due) {
    return now.steady + std::clamp<Millis>(due - now.wall, -limits::timeout_max, limits::timeout_max);
  };
  std::optional<std::vector<MessagePtr>> changed;
  const auto is_blocked = [&](const Message& message) {
    const auto is_unsettled = [&](const auto& each) {
      const Message& earlier = *each.second.message;
      return earlier.receiver == message.receiver && !is_resident(outbox, earlier);
    };
    if (message.receiver != record.name && std::ranges::any_of(unconfirmed_, is_unsettled)) return true;
    if (stored_outbox && stored_outbox->may_have_spilled_before(message)) return true;
    if (!changed) changed = only_in(stored_outbox, outbox);
    return message.keeps_order && std::ranges::any_of(*changed, [&](const MessagePtr& earlier) {
             return earlier->number < message.number && earlier->keeps_order &&
                    earlier->order_key() == message.order_key() && !outbox->was_delivered(earlier->id);
           });
  };
  const auto is_stored = [&](const Message& message) { return is_resident(stored_outbox, message); };
  const auto ahead_of_backlog = [&](const std::string& receiver, Instant at) {
    return at <= now.steady && backlog_went_last_.contains(receiver) ? at - 2 * limits::timeout_max : at;
  };
  NextMessage first;
  if (const WallTime alarm = record.row.alarm;
      alarm != WallTime{} && is_wanted(alarm_queue) && has_capacity_for(record.name, alarm_queue))
    first.at = ahead_of_backlog(
        record.name, std::max(time_of(alarm_due(record.row)),
                              backoff_.alarm == alarm_id(alarm) ? backoff_.until : Instant::min()));
  std::optional<std::string_view> full_queue;  // saves checking the same queue for each receiver of a fan-out
  // This runs several times for each delivery, so most of a fan-out has to be ruled out cheaply.
  const std::string_view only_queue =
      outbox && paused->patterns.empty() ? outbox->only_queue() : std::string_view();
  const auto cannot_be_next = [&](const MessagePtr& ready) {
    if (only_queue.empty()) return false;
    if (first.message)
      return ready->keeps_order == first.message->keeps_order && ready->due >= first.message->due;
    return full_queue ? ready->receiver != record.name
                      : std::ranges::find(in_flight_, ready) != in_flight_.end();
  };
  const auto consider = [&](const MessagePtr& ready) {
    if (cannot_be_next(ready)) return;
    const MessagePtr* const next = skip_unconfirmed(*outbox, ready);
    if (next == nullptr) return;
    const MessagePtr& message = *next;
    if (paused->has(*message)) return void(first.has_held_back = true);
    const bool is_urgent = message->due <= now.wall && context_.events.is_urgent(*message);
    const Instant at = is_urgent              ? Instant::min()
                       : message->keeps_order ? time_of(message->due)
                                              : ahead_of_backlog(message->receiver, time_of(message->due));
    // Otherwise a client who joins a room would wait for the close events of all other rooms.
    const std::string_view name =
        is_urgent && is_awaited() ? awaited_queue : std::string_view(message->queue);
    const bool is_of_other_queue = first.at != never && name != first.queue;
    if ((at >= first.at && (first.has_other_queues || !is_of_other_queue)) || !is_wanted(name)) return;
    if (message->receiver != record.name &&
        (message->queue == full_queue || !has_capacity_in(message->queue)))
      return void(full_queue = message->queue);
    if (!has_capacity_for(message->receiver, message->queue) || is_blocked(*message) || !is_stored(*message))
      return;
    first.has_other_queues = first.has_other_queues || is_of_other_queue;
    if (at < first.at) std::tie(first.at, first.message, first.queue) = std::tie(at, message, name);
  };
  // The scan of a fan-out ends as soon as cannot_be_next() is true for all the remaining messages.
  const auto scan_fan_out = [&] {
    const bool may_have_own = outbox->may_fan_out_to(record.name);
    for (const MessagePtr& each : outbox->messages) {
      if (first.message ? each->due >= first.message->due : full_queue && !may_have_own) break;
      consider(each);
    }
  };
  if (only_queue.empty() || is_wanted(only_queue))
    !only_queue.empty() && outbox->is_fan_out() ? scan_fan_out() : for_each_ready(outbox, consider);
  if (first.message) first.flow = context_.events.flow_of(*first.message);
  if (!outbox || !is_wanted(refill_queue)) return first;

  const Outbox::NextRefill refill = outbox->next_refill(*paused, now.wall);
  first.has_held_back = first.has_held_back || refill.is_held_back;
  if (refill.at == WallTime::max()) return first;
  first.has_other_queues = first.at != never;
  if (const Instant at = time_of(refill.at); at < first.at)
    first = {at, nullptr, refill_queue, {}, first.has_held_back, first.has_other_queues};
  return first;
}

// A message that is due more than limits::alarm_ahead from now usually needs no timer, because a later poll
// of the store will find it. But a poll only sees each key's first message, so the timer is set anyway if a
// delivery is running, has failed or is held back.
void OutboxTimer::set_for_next_message(Now now) {
  if (backoff_.alarm && backoff_.alarm != alarm_id(key().row.alarm)) backoff_ = {};
  const NextMessage first = choose_next_message(now);
  const Instant due = std::max(first.at, now.steady);
  if (queued() && (due > std::max(at(), now.steady) || !is_same_queue(next_queue_, first.queue))) cancel();
  has_other_queues_ = first.has_other_queues;
  if (due == never ||
      (due > now.steady + limits::alarm_ahead && !is_busy() && !has_failed() && !first.has_held_back))
    return;
  set_no_later_than(due, first.queue);
  if (!first.flow.empty()) (next_queue_ += event_flow_separator) += first.flow;
}

std::optional<keys::FiredTimer> OutboxTimer::fire(Now now) {
  // The delivery would only wait for the handover, while occupying a slot that other keys could use.
  if (key().handover == keys::Handover::awaited) {
    awaits_release_ = true;
    update_counts(true);
    return std::nullopt;
  }
  std::string queue = std::move(next_queue_);
  const bool is_new = !has_queue(waits_in_, queue);
  if (is_new) waits_in_.push_back(queue);
  if (std::exchange(has_other_queues_, false) && !queue.empty())
    key().known ? set_for_next_message(now) : set_no_later_than(now.steady, {});
  return is_new ? std::optional(keys::FiredTimer{key().name, std::move(queue)}) : std::nullopt;
}

void OutboxTimer::resume(Now now) {
  awaits_release_ = false;
  listed_due_ = {};  // or this could be mistaken for a repeated listing, which is ignored
  listed(now.wall, {}, now);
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

MessagePtr OutboxTimer::claim(std::string_view queue, Now now) {
  RINGSIDE_ASSERT(key().known && queue != refill_queue);
  stop_waiting_in(queue);
  const NextMessage first = choose_next_message(now, queue);
  MessagePtr message = first.at > now.steady ? nullptr : first.message;
  if (first.at <= now.steady && !message) {
    Message alarm = alarm_of(key().name, key().row.alarm, key().row.alarm_trace);
    if (backoff_.alarm == alarm.id) alarm.failures = backoff_.failures;
    alarm.attempts.runs = std::max(alarm.attempts.runs, alarm.failures);
    message = std::make_shared<const Message>(std::move(alarm));
  }
  if (message) {
    in_flight_.push_back(message);
    if (message->keeps_order && has_backlog_behind(*outbox_of(key().row.parts), message))
      backlog_went_last_.insert(message->receiver);
    else
      backlog_went_last_.erase(message->receiver);
  }
  set_for_next_message(now);
  return message;
}

void OutboxTimer::park(const MessagePtr& message, Now now) {
  RINGSIDE_ASSERT(std::ranges::count(in_flight_, message) == 1 && message->receiver != key().name);
  std::erase(in_flight_, message);
  parked_.push_back(message);
  key().known ? set_for_next_message(now) : set_no_later_than(now.steady, {});
}

bool OutboxTimer::unpark(const MessagePtr& message) {
  RINGSIDE_ASSERT(std::ranges::count(parked_, message) == 1);
  std::erase(parked_, message);
  // A schedule that was declared again in another queue may have run there under the same id.
  const bool has_capacity =
      has_capacity_for(message->receiver, message->queue) && !unconfirmed_.contains(message->id);
  (has_capacity ? in_flight_ : parked_).push_back(message);
  return has_capacity;
}

void OutboxTimer::handled(const MessagePtr& message, Now now) {
  RINGSIDE_ASSERT(std::ranges::count(in_flight_, message) == 1 && !unconfirmed_.contains(message->id));
  std::erase(in_flight_, message);
  unconfirmed_.emplace(message->id, Unconfirmed{message});
  last_handled_ = now.wall;
  own_unconfirmed_ += message->receiver == key().name;
  key().known ? set_for_next_message(now) : set_no_later_than(now.steady, {});
}

void OutboxTimer::ended(const Due& due, DueEnd end, Now now) {
  const MessagePtr& message = due.message;
  if (!message) {
    stop_waiting_in(due.queue);
  } else if (due.is_unconfirmed) {
    RINGSIDE_ASSERT(unconfirmed_.contains(message->id));
    unconfirmed_.erase(message->id);
    own_unconfirmed_ -= message->receiver == key().name;
  } else {
    std::vector<MessagePtr>& claimed = due.is_parked ? parked_ : in_flight_;
    RINGSIDE_ASSERT(std::ranges::count(claimed, message) == 1);
    std::erase(claimed, message);
  }
  if (const auto predecessor = unconfirmed_.find(due.after); predecessor != unconfirmed_.end())
    predecessor->second.may_be_followed = end != DueEnd::postponed;
  if (end == DueEnd::elsewhere) {
    refused_by_.push_back(due.queue);
    if (refused_by_.size() >= limits::queue_refusals) return cancel();  // each try scans the whole outbox
    if (queued() && key().known) set_for_next_message(now);             // it may be set for the same queue
    return;
  }
  refused_by_.clear();
  if (end == DueEnd::failed) {
    const keys::RepeatId alarm = message && message->is_alarm() ? message->id : keys::RepeatId();
    const std::int64_t failures = backoff_.alarm == alarm ? backoff_.failures + 1 : 1;
    backoff_ = {alarm, failures,
                now.steady + (due.pause > Millis::zero() ? due.pause : backoff_after(failures))};
    cancel();
  } else if (end == DueEnd::goes_on && message && message->id == alarm_id(key().row.alarm)) {
    backoff_ = {message->id, 0, now.steady + limits::alarm_poll};  // the handler has echoed Ringside-Alarm
  }
  if (message && key().known) return set_for_next_message(now);
  set_no_later_than(now.steady, {});
}

}  // namespace ringside::messages

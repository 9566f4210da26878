// Schedules, alarms and dead letters of stored messages. An isolated retry runs a message that is suspected
// of crashing the app apart from other deliveries.
#include "daemon/messages/model/message.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/calendar/cron.hpp"
#include "daemon/messages/limits.hpp"
#include "daemon/messages/model/retry_policy.hpp"

namespace ringside::messages {
namespace {

std::int64_t take_next_number(std::string_view& text) {
  return integer_or(take_until(text, ','), 0);
}

// After the clock is set back, a schedule passes times for which it has already had runs. Their ids must differ,
// or the receiver would take the new runs for duplicates. This counts in the bits that the id's slice leaves unused.
keys::RepeatId with_next_generation(keys::RepeatId id) {
  constexpr std::uint64_t slice_field = 0xffff;
  static_assert(ring::slice_count <= slice_field / 2);
  return {(id.high & ~slice_field) | ((id.high + ring::slice_count) & slice_field), id.low};
}

// How far the clock can be set back without affecting a message that is `wait` away. A smaller step only
// delays it, whereas planning it again could repeat a run.
Millis clock_tolerance(Millis wait) {
  return std::clamp<Millis>(wait, limits::clock_step_min, limits::clock_step_max);
}

}  // namespace

std::string default_queue(std::string_view target) {
  take_prefix(target, "/");
  const std::string_view segment =
      target.substr(0, std::min(target.find_first_of("/?"), limits::queue_name_bytes));
  return std::string(segment.empty() || segment.starts_with(own_queue_prefix) ? "default" : segment);
}

std::string to_string(const Attempts& attempts) {
  std::string text = std::to_string(static_cast<int>(attempts.poison_status));
  for (const std::int64_t number :
       {attempts.runs, attempts.crashes, attempts.without_handler.count(),
        attempts.last.time_since_epoch().count(), attempts.closed,
        attempts.waits_since.time_since_epoch().count(), std::int64_t{attempts.lacks_handler}})
    text.append(",").append(std::to_string(number));
  return text;
}

Attempts parse_attempts(std::string_view text) {
  return {static_cast<PoisonStatus>(take_next_number(text)),
          take_next_number(text),
          take_next_number(text),
          Millis(take_next_number(text)),
          WallTime(Millis(take_next_number(text))),
          take_next_number(text),
          WallTime(Millis(take_next_number(text))),
          take_next_number(text) != 0};
}

const MessageOptions& Message::options() const {
  static const MessageOptions none;
  return own_options ? *own_options : none;
}

std::string_view Message::order_key() const {
  const std::string_view event = options().event;
  return event.empty() ? receiver : event.substr(0, event.find(' ', event.find(' ') + 1));
}

void Message::set_options(MessageOptions given) {
  own_options =
      given == MessageOptions() ? nullptr : std::make_shared<const MessageOptions>(std::move(given));
}

std::size_t Message::bytes() const {
  std::size_t sum = sizeof(Message) + receiver.size() + name.size() + target.size() + trace.size() +
                    body->bytes().size() + body->type().size();
  if (response) sum += response->bytes().size();
  if (const MessageOptions* const given = own_options.get())
    sum += sizeof(*given) + given->cron.size() + given->on_dead.size() + given->tracestate.size() +
           given->baggage.size() + given->event.size();
  return sum;
}

bool Message::replaces(const Message& former) const {
  return !name.empty() && name == former.name && receiver == former.receiver && !is_detached &&
         !former.is_detached;
}

bool Message::has_schedule_of(const Message& former) const {
  return replaces(former) && repeats() && every == former.every && options().cron == former.options().cron;
}

WallTime Message::deadline() const {
  return own_options && own_options->deadline ? scheduled_at() + *own_options->deadline : WallTime::max();
}

bool Message::is_premature(WallTime now) const {
  if (options().cron.empty()) return false;
  const Message moved = with_current_zone_rules();
  return moved.id != id && moved.due > now;
}

void Message::set_valid_from(WallTime now) {
  valid_from = now - clock_tolerance(every != Millis::zero() ? every : due - now);
}

Message Message::without_schedule() const {
  Message run = *this;
  run.is_detached = is_detached || repeats();
  run.every = {};
  MessageOptions rest = options();
  rest.cron.clear();
  run.set_options(std::move(rest));
  return run;
}

Message Message::without_deadline() const {
  Message copy = *this;
  MessageOptions rest = options();
  rest.deadline.reset();
  copy.set_options(std::move(rest));
  return copy;
}

// A run that may have reached the app must keep its id, by which the receiver recognises a duplicate.
Message Message::with_current_zone_rules() const {
  if (options().cron.empty() || attempts.runs > 0 || needs_isolated_retry(attempts.poison_status))
    return *this;
  const auto time = calendar::nearest_time(options().cron, scheduled_at());
  if (!time || *time == scheduled_at()) return *this;
  Message moved = retried(*time);
  moved.id = keys::with_time(id, *time);
  moved.valid_from = valid_from;
  return moved;
}

// An interval keeps its phase, and what remains of a delayed start.
Message Message::with_corrected_clock(WallTime now) const {
  Message corrected = *this;
  if (repeats() && failures == 0 && attempts.runs == 0) {
    const auto time = every != Millis::zero()
                          ? scheduled_at() - ((valid_from + clock_tolerance(every) - now) / every + 1) * every
                          : calendar::next_time(options().cron, now);
    if (!time) return corrected;
    corrected.due = *time;
    corrected.id = with_next_generation(keys::with_time(id, *time));
  } else {
    corrected.due = now;
    corrected.failing_since = std::min(failing_since, now);
  }
  corrected.attempts.waits_since = {};
  corrected.set_valid_from(now);
  return corrected;
}

Message Message::extra_run(keys::RepeatId new_id) const {
  Message run = without_schedule().without_deadline().retried(keys::time_of(new_id));
  run.id = new_id;
  return run;
}

// The message keeps its id, because an attempt whose response was lost may have taken effect. A suspected
// poison message also remains under suspicion.
Message Message::retried(WallTime now) const {
  Message next = *this;
  next.keeps_order = keeps_order && !is_dead();
  next.failures = 0;
  next.failing_since = {};
  next.cause.clear();
  next.response = nullptr;
  next.attempts = {attempts.poison_status};
  next.due = now;
  next.valid_from = {};
  return next;
}

// Missed repetitions are skipped, because the current one stands in for all of them. The time zone is known
// here, since the scheduler never sends a message whose zone this host lacks.
std::optional<Message> Message::next_repetition(WallTime now) const {
  if (!repeats()) return std::nullopt;
  // A schedule that keeps crashing the app backs off like an alarm, and each further run gets a single
  // isolated retry.
  const bool is_poisoned = is_dead() && needs_isolated_retry(attempts.poison_status) &&
                           attempts.crashes >= limits::message_crashes;
  const WallTime planned_at = std::max(now, scheduled_at());
  if (is_poisoned) now += backoff_after_crashes(attempts.crashes);
  // After an outage, a later run may still be within its own deadline.
  const bool has_expired = is_dead() && cause == deadline_cause;
  if (has_expired) now -= options().deadline.value_or(Millis());
  const WallTime last = keys::time_of(id);
  WallTime from = std::max(now, last);
  // If new zone rules have moved this run to a later time, it must not be repeated then.
  if (every == Millis::zero())
    if (const auto moved = calendar::nearest_time(options().cron, last)) from = std::max(from, *moved);
  const auto time = every != Millis::zero() ? last + ((from - last) / every + 1) * every
                                            : calendar::next_time(options().cron, from);
  Message next = retried(time ? *time : from + limits::timeout_max);
  next.id = keys::with_time(id, next.due);
  next.valid_from = planned_at - clock_tolerance(every != Millis::zero() ? every : next.due - last);
  if (!is_dead()) next.attempts = {};
  // Without its crashes, a schedule with a short deadline could crash the app forever and never back off.
  if (is_poisoned || has_expired) next.attempts.crashes = attempts.crashes;
  next.attempts.lacks_handler = is_dead() && attempts.lacks_handler;
  if (next.attempts.lacks_handler) next.cause = cause;
  return next;
}

// --- alarms
//
// Row::alarm_trace holds the alarm's trace. Once the alarm has been suspected of crashing the app, a second
// line holds its `due` time and its attempts.

keys::RepeatId alarm_id(WallTime time) {
  return keys::with_time({}, time);
}

Message alarm_of(std::string_view key, WallTime time, const keys::ValuePtr& alarm_trace) {
  std::string_view rest = alarm_trace ? alarm_trace->bytes() : "";
  Message alarm{.id = alarm_id(time),
                .receiver = std::string(key),
                .name = std::string(alarm_name),
                .queue = std::string(alarm_queue),
                .trace = std::string(take_until(rest, '\n')),
                .due = time};
  if (rest.empty()) return alarm;
  alarm.due = std::max(time, WallTime(Millis(take_next_number(rest))));
  alarm.attempts = parse_attempts(rest);
  alarm.failures = alarm.attempts.crashes;
  if (alarm.failures > 0) alarm.cause = "app_ended";
  return alarm;
}

keys::ValuePtr alarm_trace_of(const Message& alarm) {
  return keys::Value::make(alarm.trace + "\n" + std::to_string(alarm.due.time_since_epoch().count()) + "," +
                           to_string(alarm.attempts));
}

WallTime alarm_due(const keys::Row& row) {
  return row.alarm_trace && row.alarm != WallTime{} ? alarm_of({}, row.alarm, row.alarm_trace).due
                                                    : row.alarm;
}

// --- paths

bool matches_path(std::string_view pattern, std::string_view path) {
  return pattern.ends_with('*') ? path.starts_with(pattern.substr(0, pattern.size() - 1)) : path == pattern;
}

bool PausedPaths::has(std::string_view path) const {
  return std::ranges::any_of(patterns, [&](const auto& each) { return matches_path(each, path); });
}

bool PausedPaths::has_queue(std::string_view queue) const {
  return !queue.empty() && std::ranges::any_of(patterns, [&](std::string_view each) {
    return take_prefix(each, queue_prefix) && matches_queue(each, queue);
  });
}

std::vector<std::string> PausedPaths::paths() const {
  std::vector<std::string> found;
  for (const std::string& each : patterns)
    if (!each.starts_with(queue_prefix)) found.push_back(each);
  return found;
}

std::vector<std::string> PausedPaths::queues() const {
  std::vector<std::string> found;
  for (std::string_view each : patterns)
    if (take_prefix(each, queue_prefix)) found.emplace_back(each);
  return found;
}

}  // namespace ringside::messages

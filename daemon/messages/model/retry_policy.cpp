// Chooses between a retry and a dead letter after a failed delivery. An isolated retry runs a message that is
// suspected of crashing the app apart from other deliveries. An attempt marker is stored before such an
// attempt and cleared by its result, so a crash leaves evidence.
#include "daemon/messages/model/retry_policy.hpp"

#include <algorithm>

#include "daemon/base/retry_after.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {
namespace {

bool may_have_run(FailedAttempt::Outcome outcome) {
  return outcome >= FailedAttempt::Outcome::failed;
}

// `status` is the message's current status in the outbox, which may be an attempt marker. A timeout doesn't
// clear a suspicion, because the handler may still go on to crash the app.
PoisonStatus poison_status_after(const FailedAttempt& attempt, PoisonStatus status) {
  using enum FailedAttempt::Outcome;
  using enum PoisonStatus;
  if (!may_have_run(attempt.outcome))
    return attempt.before == none && status == watched ? inherited : attempt.before;
  return attempt.outcome == app_ended ||
                 (attempt.outcome == timed_out && needs_isolated_retry(attempt.before))
             ? suspect
             : none;
}

// The counters in `message` must already include this attempt.
bool is_last_attempt(const Message& message, const FailedAttempt& attempt) {
  using enum FailedAttempt::Outcome;
  const Attempts& attempts = message.attempts;
  if (message.target.empty() || attempt.outcome == unavailable) return false;
  if (attempt.outcome == app_ended) return attempts.crashes >= limits::message_crashes;
  if (attempt.outcome == refused || attempt.outcome == expired) return true;
  if (attempt.outcome == no_handler && attempts.without_handler >= limits::message_rollout_time) return true;
  if (const std::int64_t most = message.options().most_runs; most > 0) return attempts.runs >= most;
  return attempt.ended - message.failing_since >= limits::message_retry_time;
}

}  // namespace

Millis backoff_after(std::int64_t failures) {
  return std::min<Millis>(std::chrono::seconds(1 << std::clamp<std::int64_t>(failures - 1, 0, 10)),
                          limits::message_pause_max);
}

Millis backoff_after_crashes(std::int64_t crashes) {
  return std::chrono::seconds(2 << 2 * std::min<std::int64_t>(crashes - 1, 5));
}

std::optional<MessageChange> drop_or_move(Message message, const FailedAttempt& attempt) {
  using enum FailedAttempt::Outcome;
  const auto outcome = attempt.outcome;
  message.attempts.poison_status = poison_status_after(attempt, message.attempts.poison_status);
  if (outcome == premature) return MessageChange{message.id, message.with_current_zone_rules()};
  const bool is_dropped = outcome == expired
                              ? message.options().on_dead.empty()
                              : outcome == no_handler && message.repeats() && message.attempts.lacks_handler;
  if (!is_dropped) return std::nullopt;
  message.due = {};
  message.cause = attempt.cause;
  return MessageChange{message.handle(), message.next_repetition(attempt.ended)};
}

bool is_excess_dead_letter(const Message& message, const OutboxPtr& outbox) {
  return message.is_dead() && message.repeats() && message.options().on_dead.empty() &&
         outbox->dead >= limits::schedule_dead_letters;
}

Message after_attempt(Message message, const FailedAttempt& attempt, Rng& rng, const EventProducer& events) {
  using enum FailedAttempt::Outcome;
  Attempts& attempts = message.attempts;
  const auto outcome = attempt.outcome;
  const bool has_run = may_have_run(outcome);
  const bool is_crash = outcome == app_ended && attempts.poison_status == PoisonStatus::isolated;
  const bool is_failure = outcome == app_ended ? is_crash : outcome != busy;

  attempts.poison_status = poison_status_after(attempt, attempts.poison_status);
  attempts.waits_since = outcome == busy ? message.due_since() : WallTime{};
  if (has_run) attempts.closed = outcome == closed ? attempts.closed + 1 : 0;
  if (has_run && outcome != no_handler) attempts.lacks_handler = false;
  attempts.runs += has_run;
  attempts.crashes += is_crash;
  if (message.failures > 0) message.failing_since += std::max(attempt.began - message.due, Millis::zero());
  if (is_failure) {
    if (message.failures++ == 0) message.failing_since = has_run ? attempt.ended : attempt.began;
    message.cause = attempt.cause.substr(0, limits::message_field_bytes);
    message.response = attempt.response.empty() ? nullptr : keys::Value::make(attempt.response);
    attempts.last = attempt.ended;
  }
  if (is_failure && is_last_attempt(message, attempt)) {
    if (outcome != closed || attempt.before == PoisonStatus::cut_off) {
      attempts.lacks_handler = attempts.lacks_handler || outcome == no_handler ||
                               (outcome == expired && attempts.without_handler > Millis::zero());
      message.due = {};
      return message;
    }
    attempts.poison_status = PoisonStatus::cut_off;
  }

  // A busy receiver gets no exponential backoff, because the app would then sit idle between bursts of
  // attempts. Neither does an urgent event: clients are waiting for it, so it
  // must be delivered soon after the app is back.
  const Millis backoff = events.is_urgent(message) ? backoff_after(1)
                         : is_crash                ? backoff_after_crashes(attempts.crashes)
                         : is_failure              ? backoff_after(message.failures)
                         : outcome == busy         ? backoff_after(1) + Millis(rng.below(600))
                                                   : Millis::zero();
  // A closed connection may mean that one of the app server's workers died, along with all its requests.
  const Millis worker_restart_backoff =
      outcome == closed ? backoff_after_crashes(attempts.closed) / 2 : Millis::zero();
  const Millis pause = with_jitter(std::max({backoff, worker_restart_backoff, attempt.retry_after}), rng);
  // Waiting beyond the deadline would only hold up the ordered messages behind this one.
  // A message with on_dead is still sent after its deadline, to ask the receiver whether it has been handled.
  message.due = attempt.began < message.deadline()
                    ? std::clamp(message.deadline(), attempt.ended, attempt.ended + pause)
                    : attempt.ended + pause;
  message.set_valid_from(attempt.ended);
  if (outcome == no_handler) attempts.without_handler += pause;
  if (!has_run && message.failures > 0) message.failing_since += message.due - attempt.began;
  return message;
}

}  // namespace ringside::messages

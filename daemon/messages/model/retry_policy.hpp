// Decides what happens after a failed attempt to deliver a message, alarm or reminder: when to retry it, or
// whether to dead-letter it (decisions/0114). Pure.
#pragma once

#include "daemon/messages/model/outbox.hpp"

namespace ringside::messages {

struct FailedAttempt {
  enum class Outcome : std::uint8_t {
    // --- the request didn't reach an app
    busy,         // the receiving key, its app or its member was at capacity
    unavailable,  // the app, its member or the store could not be reached
    expired,      // the message's deadline has passed
    premature,    // see Message::is_premature()
    // --- an app may have run the request
    failed,     // another attempt may succeed
    timed_out,  // like `failed`, but the handler may still be running, and crash the app later
    // Like `failed`, but without a valid response, because the handler panicked or one of the app server's
    // workers died.
    closed,
    no_handler,  // the app has no such path, for example an old version during a rollout
    refused,     // the app would refuse it again
    app_ended,   // the app or its member died before responding
  };

  Outcome outcome;
  std::string_view cause{};
  WallTime began{}, ended{};
  Millis retry_after{};                      // the delay that the app has asked for
  PoisonStatus before = PoisonStatus::none;  // the message's status before this attempt began
  std::string_view response{};               // the start of the error response; may be empty
};

// Returns the change to the outbox if the attempt leads to neither a retry nor a dead letter:
//
// - A message is dropped at its deadline. One with on_dead isn't, since its sender may have to compensate.
// - A schedule whose missing handler has already caused a dead letter just skips the run.
// - A premature run moves to its new time.
//
// Otherwise, call after_attempt(). Pass the message as it is currently stored.
[[nodiscard]] std::optional<MessageChange> drop_or_move(Message, const FailedAttempt&);

// Returns the message either with the time of its next attempt, or as a dead letter. Pass the message as it
// is currently stored. Alarms and reminders are never dead-lettered.
[[nodiscard]] Message after_attempt(Message message, const FailedAttempt&, Rng&, const EventProducer& = {});

// Whether this result of after_attempt() is a dead run of a schedule that should be dropped, because its key has
// limits::schedule_dead_letters. One with on_dead is always kept, since its sender may have to compensate.
[[nodiscard]] bool is_excess_dead_letter(const Message&, const OutboxPtr&);

// The backoff after this many consecutive failures, before jitter is added: 1, 2, 4 ... 240 seconds.
[[nodiscard]] Millis backoff_after(std::int64_t failures);
// The backoff after this many crashes. A crash affects all of the app's keys, so this backoff grows faster
// and has a higher cap: 2 s, 8 s ... 34 minutes.
[[nodiscard]] Millis backoff_after_crashes(std::int64_t crashes);

}  // namespace ringside::messages

// Decides what happens after an attempt to deliver a message or an alarm. These functions are pure; the
// Scheduler acts on their results.
//
// A message stays in the sending key's outbox until it has been handled. An attempt marker is stored there
// before an attempt that may crash the app, so that a crash leaves evidence.
#pragma once

#include <functional>

#include "daemon/messages/model/retry_policy.hpp"
#include "proto/http/message.hpp"

namespace ringside::messages {

// The outcome of a request that this node has made itself (OwnRequest).
struct OwnResult {
  using Outcome = FailedAttempt::Outcome;
  enum class End : std::uint8_t {
    done,    // the app responded with a success status
    failed,  // any other outcome; `cause` says why
    stale,   // the timer or the message was cancelled or replaced
    moved,   // the key has another owner
  };
  End end = End::failed;
  std::string cause = "the response was cut off";
  std::string_view remedy{};          // empty: none is known
  Outcome outcome = Outcome::failed;  // only meaningful with End::failed
  Millis retry_after{};
  std::string field{};           // value of the response header named by Delivery::send()'s `field`
  bool is_rate_limited = false;  // the app responded with 429
  std::string response{};        // the start of the error response. It may be personal data, so never log it

  // Whether the receiver had no capacity for the request, which therefore hasn't run.
  [[nodiscard]] bool is_busy() const { return end == End::failed && outcome == Outcome::busy; }
  // Whether the request failed, and certainly did not reach the app.
  [[nodiscard]] bool was_not_run() const {
    return end == End::failed && (outcome == Outcome::busy || outcome == Outcome::unavailable);
  }
};

[[nodiscard]] OwnResult result_of(const http::ResponseHead&, const std::function<WallTime()>& now);
// `status` is the grpc-status of a complete response, or empty if it has none.
[[nodiscard]] OwnResult result_of_grpc(std::string_view status);

// Returns the result for a message that must not be sent at this time, although it is due.
[[nodiscard]] std::optional<OwnResult> result_without_attempt(const Message&, WallTime now);

// What the scheduler must do after a delivery, the request that carries a message to its receiver.
enum class DeliveryEnd : std::uint8_t {
  cancelled,                // the message was gone before it ran
  cancelled_after_attempt,  // likewise, but an earlier attempt has run and stored nothing
  elsewhere,                // another member serves the outbox now
  removed_by_turn,          // the key has handled its own message, whose commit removed it
  alarm_failed,             // only the in-memory timer records this, as a backoff
  remove,                   // another key has handled the message
  record_failure,           // after_attempt() replaces the message
};

// `key` is the key of the outbox, and OwnResult::field must hold Ringside-Forward-Attempts. `is_marked` says
// that the attempt may have stored an attempt marker (PoisonStatus). `is_served()` returns whether this
// node still serves the key.
//
// A former owner records nothing, because its write would make a request fail at the new owner. That does not
// apply to a key's message to itself, because the key is not released until the result is recorded.
[[nodiscard]] DeliveryEnd end_of_delivery(std::string_view key, const Message& message,
                                          const OwnResult& result, bool is_marked, const auto& is_served) {
  using enum DeliveryEnd;
  const bool is_to_self = message.receiver == key, is_done = result.end == OwnResult::End::done;
  if (result.end == OwnResult::End::stale)
    return is_to_self && result.field != "1" && !message.is_alarm() ? cancelled_after_attempt : cancelled;
  if (!is_to_self) return !is_served() ? elsewhere : is_done ? remove : record_failure;
  if (is_done) return removed_by_turn;
  if (is_marked || result.outcome == OwnResult::Outcome::app_ended) return record_failure;
  return result.end == OwnResult::End::moved ? elsewhere : message.is_alarm() ? alarm_failed : record_failure;
}

}  // namespace ringside::messages

// Decides what follows the delivery of a message or an alarm. Pure: the Scheduler carries the result out.
#pragma once

#include <algorithm>

#include "daemon/api/problem.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/keys/outbox.hpp"

namespace ringside::worker {

// The outcome of an OwnRequest.
struct OwnResult {
  enum class End : std::uint8_t {
    done,    // the app responded with a success status
    failed,  // any other outcome; `cause` says why
    stale,   // the timer or the message was cancelled or replaced
    moved,   // the key has another owner
  };
  End end = End::failed;
  std::string cause = "the response broke off";
  std::string_view remedy{};   // empty: none is known
  bool was_not_run = false;    // the request failed, and certainly did not reach the app
  bool found_no_room = false;  // with `was_not_run`: the app or this node was full
  bool is_final = false;       // the app has refused the request, and would do so again
  std::string field{};         // value of the response field named by Delivery::send()'s `field`
};

enum class DeliveryEnd : std::uint8_t {
  cancelled,                // the message was gone before it ran
  cancelled_after_attempt,  // likewise, but an earlier attempt has run and stored nothing
  elsewhere,                // another member serves the outbox now
  removed_by_turn,          // the key has handled its own message
  alarm_failed,             // the row cannot record that, so the timer pauses
  remove,                   // another key has handled the message
  record_failure,           // after_failure() replaces the message
};

// `key` is that of the outbox. OwnResult::field must be Ringside-Attempts. `is_served()` says whether this node
// still serves the key. A former owner records nothing, because its write would fail a request at the new one.
// But a key is not released before the result of its own message is recorded.
[[nodiscard]] DeliveryEnd end_of_delivery(std::string_view key, const keys::Message& message,
                                          const OwnResult& result, const auto& is_served) {
  using enum DeliveryEnd;
  const bool is_own = message.receiver == key, is_done = result.end == OwnResult::End::done;
  if (is_own && result.end == OwnResult::End::stale)
    return result.field != "1" && !message.is_alarm() ? cancelled_after_attempt : cancelled;
  if (is_own && result.end == OwnResult::End::moved) return elsewhere;
  if (message.is_alarm() || (is_own && is_done)) return is_done ? removed_by_turn : alarm_failed;
  if (!is_own && !is_served()) return elsewhere;
  return is_done ? remove : record_failure;
}

// Returns the message with its failure and the time of its next attempt. It may be dead.
[[nodiscard]] inline keys::Message after_failure(const keys::Message& message, const OwnResult& result,
                                                 WallTime now, Rng& rng) {
  keys::Message next =
      message.failed(result.cause.substr(0, limits::message_field_bytes), result.is_final, now);
  // With growing pauses an overloaded app would be idle between bursts of retries.
  if (result.cause == api::row(api::Code::overloaded).name && !next.is_dead()) {
    next.due = now + keys::pause_after(1) + Millis(rng.next() % 1000);
    next.failures = std::max<std::int64_t>(message.failures, 1);
  }
  return next;
}

}  // namespace ringside::worker

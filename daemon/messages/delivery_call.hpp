// Serves the internal calls with which members coordinate message deliveries (proto/spec/forwarding.md).
// These paths are not reachable through client listeners.
//
// A delivery is the request that carries a stored message to its receiving key. The message stays in the
// sending key's outbox until it has been handled. An isolated retry runs a message that is suspected of
// crashing the app apart from other deliveries. An attempt marker is stored before such an attempt and
// cleared by its result, so a crash leaves evidence. A receipt is the receiver's stored record that it has
// handled a message.
#pragma once

#include "daemon/messages/model/outbox.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::messages {

// POST with ?id=, routed by the outbox's key. Stores the attempt marker PoisonStatus::isolated, or responds
// with 412 if the message is gone.
inline constexpr std::string_view isolated_retry_path = "/v1/deliveries/trial";
// POST to a member, to abort a cancelled message. ?id= and ?callers= are the fields of Cancelled.
inline constexpr std::string_view abort_path = "/v1/deliveries/abort";
// POST, routed by a key. Responds as soon as it has the key's turn (TurnReservation).
inline constexpr std::string_view turn_path = "/v1/deliveries/turn";
// GET from a member. Returns the ids of the messages that its app is handling, one per line.
inline constexpr std::string_view running_path = "/v1/deliveries/running";
// GET from a member. Returns its QueueActivities.
inline constexpr std::string_view activity_path = "/v1/deliveries/queues";
// GET from a member. Returns the MessageCounts that it has read from the store itself, or else 204.
inline constexpr std::string_view counts_path = "/v1/deliveries/counts";
// GET that makes a member reread the paused paths from the store.
inline constexpr std::string_view paused_path = "/v1/deliveries/paused";
// POST, routed by the outbox's key. Corrects the times of its messages that a wrong clock has planned.
inline constexpr std::string_view replan_path = "/v1/deliveries/replan";

// Members tell each other about a delivery with these two headers. The first is absent on a first attempt.
inline constexpr std::string_view attempt_field = "Ringside-Attempt", isolated_retry_field = "Ringside-Trial";
// The message's queue, by which its receiver shares out the app's capacity.
inline constexpr std::string_view queue_field = "Ringside-Job-Queue";
// The deadline of a message that has one, in milliseconds since 1970.
inline constexpr std::string_view start_by_field = "Ringside-Start-By";
// The interval or the cron expression of a message that repeats, which the receiver shows in the key's recent turns.
inline constexpr std::string_view schedule_field = "Ringside-Job-Schedule";
// How many milliseconds a delivery may wait for its key before it is refused with key_queue_full. Absent: no limit.
// The suffix lets a delivery that has already waited its turn go to the front of the key's queue.
inline constexpr std::string_view key_wait_field = "Ringside-Key-Wait", goes_first_suffix = " first";
// The id of a message that the receiver must have handled before this one, or no_predecessor. Either way, the header
// asks for an interim response with handled_field if the turn succeeds and its commit is still to come.
inline constexpr std::string_view after_field = "Ringside-After", no_predecessor = "-";
inline constexpr std::string_view handled_field = "Ringside-Handled";

// The header Ringside-Trial marks a delivery as an isolated retry. Its value is one of these words, which
// says which of the message's isolated retries this is, followed by the encoded key of the outbox. "lost"
// means that the previous isolated retry left an attempt marker but no result, so the app must have died
// during it, unless the receiver has a receipt for the message.
inline constexpr std::array<std::string_view, limits::message_crashes> isolated_retry_words{"first", "second",
                                                                                            "last"};
inline constexpr std::string_view lost_isolated_retry = "lost";
// The word for the extra attempt of a message whose last attempt ended in a closed connection (PoisonStatus::cut_off).
inline constexpr std::string_view cut_off_isolated_retry = "closed";

[[nodiscard]] inline api::Problem message_is_gone() {
  return {api::Code::state_differs, "the message has been cancelled or replaced"};
}

// Returns an edit that stores an attempt marker for the message. `is_gone` is set if the message no longer
// exists, and must outlive the edit.
[[nodiscard]] worker::RowEdit::Edit store_attempt_marker(std::string key, keys::RepeatId, PoisonStatus,
                                                         bool& is_gone);

class TurnReservation;

class DeliveryCall final : public worker::KeyCall {
 public:
  explicit DeliveryCall(worker::HttpExchange& owner)
      : worker::KeyCall(owner), row_edit_(context_, handoff_test()) {}

  void start(const worker::IncomingRequest&, bool end) override;
  void cancel() override;

 private:
  void replan(const std::string& key);
  void reserve_turn(std::string_view key);

  worker::RowEdit row_edit_;
  TurnReservation* reservation_ = nullptr;  // set while it waits for the turn
  // The message was cancelled or replaced before the marker could be stored.
  bool is_message_gone_ = false;
};

}  // namespace ringside::messages

// Messages: stored requests that one key sends to another, or to itself (decisions/0093). Pure.
//
// A message belongs to the outbox of one key, which is part of that key's row. So it is stored in the same write as
// the key's value, and the row's version guards it. The receiver stores a receipt with its change: a StoredResponse
// without content, whose id is that of the message.
#pragma once

#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <functional>
#include <span>

#include "daemon/keys/row.hpp"

namespace ringside::keys {

inline constexpr std::string_view alarm_name = "alarm";

// An id has 48 bits for the time for which the message was sent, 16 for the slice of its outbox, and 64 random bits.
// So the ids in an index are close to each other, and the id alone finds its message in any store.
[[nodiscard]] RepeatId message_id(WallTime, std::string_view outbox_key, Rng&);
[[nodiscard]] WallTime time_of(RepeatId message);
[[nodiscard]] Slice slice_of(RepeatId message);
// Whether the message is so old that its receipt may have expired, or may have been deleted after the message.
[[nodiscard]] bool is_late(RepeatId message, WallTime now);
[[nodiscard]] StoredResponsePtr receipt_of(RepeatId message, WallTime now);
// The pause after this many failures in a row: 1, 2, 4 ... 300 seconds.
[[nodiscard]] Millis pause_after(std::int64_t failures);

struct Message {
  RepeatId id;
  std::string receiver{}, name{};  // an empty name: the message has none
  std::string target{};            // path and query of the POST; empty: an alarm, or an adapter sends it
  ValuePtr body{};                 // with its Content-Type; null only for an alarm
  std::string trace{};             // the span that has sent it, as a W3C traceparent; empty: none
  bool has_sender = false;         // a turn of the outbox's key has sent it
  bool keeps_order = false;        // it waits for the earlier such messages to its receiver
  Millis every{};                  // 0: it is not repeated
  WallTime due{};                  // of the next attempt; the epoch: the message is dead
  std::int64_t failures = 0;
  WallTime failing_since{};
  std::string cause{};      // of the last failure
  std::int64_t number = 0;  // the position in the outbox; set by Outbox::with()

  [[nodiscard]] bool is_alarm() const { return id.low == 0; }
  [[nodiscard]] bool is_repetition_of(RepeatId other) const { return id.low == other.low; }  // or the same
  [[nodiscard]] bool is_dead() const { return due == WallTime{}; }
  [[nodiscard]] std::size_t bytes() const;  // of memory
  // These three return the message that replaces this one. `is_final`: no later attempt would do better.
  [[nodiscard]] Message failed(std::string why, bool is_final, WallTime now) const;
  [[nodiscard]] Message retried(WallTime now) const;
  [[nodiscard]] std::optional<Message> delivered(WallTime now) const;  // nullopt: it is not repeated
};
using MessagePtr = std::shared_ptr<const Message>;

// The alarm of a key is its message to itself with alarm_name. Only its time and trace are stored, in the row.
[[nodiscard]] RepeatId alarm_id(WallTime due);
[[nodiscard]] MessagePtr alarm_of(std::string_view key, WallTime due, const ValuePtr& trace);  // null: none

// Replaces the message `id` if the outbox has it, or removes it in whichever repetition. Without an id, `message` is
// appended, and replaces any message of its name.
struct MessageChange {
  RepeatId id{};
  std::optional<Message> message{};
};

// The messages of one key, by Message::number. Immutable, so threads may share it. Null stands for an empty outbox.
class Outbox : public boost::intrusive_ref_counter<Outbox> {
 public:
  [[nodiscard]] static OutboxPtr make(std::vector<MessagePtr> ascending);
  [[nodiscard]] static OutboxPtr with(const OutboxPtr&, std::span<const MessageChange>, WallTime now);

  std::vector<MessagePtr> messages;
  std::size_t bytes = 0;
};

[[nodiscard]] std::span<const MessagePtr> messages_of(const OutboxPtr&);
[[nodiscard]] MessagePtr find_message(const OutboxPtr&, RepeatId);               // null: none
[[nodiscard]] MessagePtr find_message(const OutboxPtr&, std::string_view name);  // null: none
// Visits the messages that are neither dead nor behind another one.
void for_each_ready(const OutboxPtr&, const std::function<void(const MessagePtr&)>&);
// When the first of those is due. The epoch: the outbox is empty. WallTime::max(): all its messages are dead.
[[nodiscard]] WallTime next_due(const OutboxPtr&);
// False if the changes grow the outbox beyond `factor` times limits::outbox_messages or limits::outbox_bytes.
[[nodiscard]] bool has_room(const OutboxPtr&, std::span<const MessageChange>, std::size_t factor = 1);
// Whether each message that the changes remove is in the outbox, or is added by them.
[[nodiscard]] bool has_all_removed(const OutboxPtr&, std::span<const MessageChange>);
// Returns the messages of `some` that `others` does not have in the same form.
[[nodiscard]] std::vector<MessagePtr> only_in(const OutboxPtr& some, const OutboxPtr& others);

}  // namespace ringside::keys

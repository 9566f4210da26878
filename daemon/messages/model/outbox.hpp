// The messages that are stored under one key (decisions/0093, 0114). Pure.
//
// The outbox is part of the key's row (everything that is stored for the key), so it is stored in the same
// write as the key's value and is protected by the row's version. Dead letters are only kept in the store.
// The outbox just counts them.
#pragma once

#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <functional>
#include <span>

#include "daemon/keys/access.hpp"
#include "daemon/messages/model/message.hpp"

namespace ringside::messages {

// The Message::number of a dead letter is derived from its id or handle, and is higher than that of any live
// message.
inline constexpr std::int64_t first_dead_number = std::int64_t{1} << 62;
[[nodiscard]] std::int64_t dead_number(keys::RepeatId);

// A change to one message in an outbox. What it does depends on which fields are set:
//
//   id          message   effect
//   none        any       appends the message, replacing any with the same name and receiver
//   an id       live      replaces the message with that id, if the outbox still has it
//   an id       dead      likewise, but the dead letter is dropped from memory. A schedule continues
//   a handle    none      removes the message
struct MessageChange {
  keys::RepeatId id{};
  std::optional<Message> message{};
  bool aborts = false;  // for a removal: also abort a delivery in progress
  // If set, `id` refers to a dead letter that was found in the store at this version of the row, or a later
  // one. The dead letter is removed, and `message` (if any) is appended.
  std::optional<keys::Version> dead_since{};
};

class Outbox;
using OutboxPtr = boost::intrusive_ptr<const Outbox>;  // null stands for an empty outbox

class Outbox final : public keys::Part {
 public:
  struct DeadChange {
    keys::RepeatId id;
    MessagePtr message;     // null: the dead letter is removed
    keys::Version version;  // the first version of the row that includes this change
  };

  // In make() and with(), `version` is the version of the row that will contain the resulting outbox.
  [[nodiscard]] static OutboxPtr make(std::vector<MessagePtr> ascending, std::int64_t dead = 0,
                                      keys::Version version = {});
  [[nodiscard]] static OutboxPtr with(const OutboxPtr&, std::span<const MessageChange>, WallTime now,
                                      keys::Version version = {});
  // Removes a message that has been delivered, or replaces it with its next repetition. `stored` is the
  // version of the row that the store has.
  [[nodiscard]] static OutboxPtr after_delivery(const OutboxPtr&, const Message&, WallTime now, keys::Version,
                                                keys::Version stored);

  [[nodiscard]] std::size_t cached_bytes() const override;  // counts towards state.memory
  // Drops the `dead_changes` that have been stored.
  [[nodiscard]] keys::PartPtr trimmed(const keys::Parts&, keys::Version stored) const override;
  // The number of messages that erasing the key would discard.
  [[nodiscard]] std::int64_t undelivered() const override { return std::ssize(messages) + dead; }
  // For a message that the store still has: whether it is gone because it was delivered, rather than
  // cancelled.
  [[nodiscard]] bool was_delivered(keys::RepeatId) const;

  std::vector<MessagePtr> messages;      // the live messages, sorted by Message::number
  std::size_t bytes = 0;                 // memory used by `messages`
  std::int64_t dead = 0;                 // the number of dead letters
  std::vector<DeadChange> dead_changes;  // changes not stored yet; only the last one for each id
  keys::Version last_dead_removal{};     // no version after this one has removed a dead letter

 private:
  // Computes `bytes` and makes the outbox immutable. Returns null if it is empty.
  [[nodiscard]] static OutboxPtr seal(std::unique_ptr<Outbox>);
  void apply(const MessageChange&, WallTime now, keys::Version);
  void append(Message, WallTime now);
  void add_or_replace_by_name(Message, WallTime now);
  void replace(Message, keys::RepeatId id, WallTime now, keys::Version);
  // Returns false if the change removes a dead letter that has already been removed.
  bool record_dead_letter_change(DeadChange);

  // Delivered messages whose removal may not be stored yet, each with the row version that removes it.
  std::vector<std::pair<keys::RepeatId, keys::Version>> delivered_;
};

[[nodiscard]] inline OutboxPtr outbox_of(const keys::Parts& parts) {
  return parts.get<Outbox>();
}
// Returns the message or alarm of `key` that has this id, or nullopt if it no longer exists.
[[nodiscard]] std::optional<Message> message_in(const keys::StateSnapshot&, std::string_view key,
                                                keys::RepeatId);
[[nodiscard]] bool has_message(const keys::StateSnapshot&, keys::RepeatId);

[[nodiscard]] std::span<const MessagePtr> messages_of(const OutboxPtr&);
[[nodiscard]] MessagePtr find_message(const OutboxPtr&, keys::RepeatId);  // null: none
// Visits the messages that don't have to wait for an earlier message (Message::keeps_order).
void for_each_ready(const OutboxPtr&, const std::function<void(const MessagePtr&)>&);
// The earliest Message::due_since() of the messages that for_each_ready() visits. Returns the epoch if the
// outbox is empty, and WallTime::max() if it only has dead letters.
[[nodiscard]] WallTime next_due(const OutboxPtr&);
// False if the changes grow the outbox beyond `factor` times limits::outbox_messages or limits::outbox_bytes.
[[nodiscard]] bool has_room(const OutboxPtr&, std::span<const MessageChange>, std::size_t factor = 1);
// Whether every message that the changes remove is known to be in the outbox, or is added by the changes
// themselves.
[[nodiscard]] bool can_remove_all(const OutboxPtr&, std::span<const MessageChange>);
// Returns the live messages of `some` that are missing from `others`, or are different there.
[[nodiscard]] std::vector<MessagePtr> only_in(const OutboxPtr& some, const OutboxPtr& others);

}  // namespace ringside::messages

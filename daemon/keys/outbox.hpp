// The messages that are stored under one key (decisions/0093, 0114). Pure.
//
// The outbox is part of the key's row. So it is stored in the same write as the key's value, and the row's version
// guards it. Dead messages are only in the store, and the outbox counts them.
#pragma once

#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <functional>
#include <span>

#include "daemon/keys/message.hpp"

namespace ringside::keys {

// Message::number of a dead message. It follows from the id or the handle, and is above those of living ones.
inline constexpr std::int64_t first_dead_number = std::int64_t{1} << 62;
[[nodiscard]] std::int64_t dead_number(RepeatId);

//   id          message   effect
//   none        any       it is appended, or replaces the one with its name and receiver
//   an id       living    it replaces that repetition, if the outbox has it
//   an id       dead      likewise, but it leaves the memory. A schedule goes on
//   a handle    none      the message is removed
struct MessageChange {
  RepeatId id{};
  std::optional<Message> message{};
  bool aborts = false;  // a removal also ends the message's delivery
  // If set, `id` is that of a dead message, which the store had with this version of the row, or later. It is removed,
  // and `message` is appended.
  std::optional<Version> dead_since{};
};

// Immutable, so threads may share it. Null stands for an empty outbox.
class Outbox : public boost::intrusive_ref_counter<Outbox> {
 public:
  struct DeadChange {
    RepeatId id;
    MessagePtr message;  // null: it is removed
    Version version;     // of the row that has this change first
  };

  // `version` is that of the row which has the result.
  [[nodiscard]] static OutboxPtr make(std::vector<MessagePtr> ascending, std::int64_t dead = 0,
                                      Version version = {});
  [[nodiscard]] static OutboxPtr with(const OutboxPtr&, std::span<const MessageChange>, WallTime now,
                                      Version version = {});
  [[nodiscard]] static OutboxPtr trimmed(const OutboxPtr&, Version stored);  // without stored dead_changes

  std::vector<MessagePtr> messages;  // the living ones, by Message::number
  std::size_t bytes = 0;             // of these
  std::int64_t dead = 0;
  std::vector<DeadChange> dead_changes;  // the last one for each id, until it is stored
  Version keeps_dead_since{};            // no later version has removed a dead message

 private:
  [[nodiscard]] static OutboxPtr finish(std::unique_ptr<Outbox>);
  void append(Message, WallTime now);
  void add(Message, WallTime now);
  void replace(Message, RepeatId id, WallTime now, Version);
  bool change_dead(DeadChange);
};

[[nodiscard]] std::span<const MessagePtr> messages_of(const OutboxPtr&);
[[nodiscard]] std::int64_t count_messages(const OutboxPtr&);        // with the dead ones
[[nodiscard]] MessagePtr find_message(const OutboxPtr&, RepeatId);  // null: none
// Visits the messages that are not behind another one.
void for_each_ready(const OutboxPtr&, const std::function<void(const MessagePtr&)>&);
// The first Message::due_since() of those. The epoch: the outbox is empty. WallTime::max(): all its messages are dead.
[[nodiscard]] WallTime next_due(const OutboxPtr&);
// False if the changes grow the outbox beyond `factor` times limits::outbox_messages or limits::outbox_bytes.
[[nodiscard]] bool has_room(const OutboxPtr&, std::span<const MessageChange>, std::size_t factor = 1);
// Whether each message that the changes remove is certainly in the outbox, or is added by them.
[[nodiscard]] bool has_all_removed(const OutboxPtr&, std::span<const MessageChange>);
// Returns the living messages of `some` that `others` does not have in the same form.
[[nodiscard]] std::vector<MessagePtr> only_in(const OutboxPtr& some, const OutboxPtr& others);

}  // namespace ringside::keys

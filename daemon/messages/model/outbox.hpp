// The messages that are stored under one key (decisions/0093, 0114). Pure.
//
// The outbox is part of the key's row (everything that is stored for the key), so it is stored in the same
// write as the key's value and is protected by the row's version. Dead letters are only kept in the store,
// and so is most of a long backlog (spill.hpp). The outbox just counts them.
#pragma once

#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <functional>
#include <map>
#include <span>

#include "daemon/keys/access.hpp"
#include "daemon/messages/model/spill.hpp"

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

// A set of handles, for comparing many of them with many messages (Message::has_handle).
class HandleSet {
 public:
  void add(keys::RepeatId handle) { by_low_.emplace(handle.low, handle); }
  void remove(const Message&);  // removes the handles that refer to the message
  [[nodiscard]] bool has(const Message&) const;
  [[nodiscard]] bool empty() const { return by_low_.empty(); }

 private:
  std::multimap<std::uint64_t, keys::RepeatId> by_low_;  // all handles of a message have the same low half
};

// An operation that removes a message which another key has handled, if the outbox still has it.
struct Delivered {
  keys::RepeatId id;
};

// Which of an outbox's limits some changes would exceed.
enum class Room : std::uint8_t {
  enough,
  lacks_memory,  // limits::outbox_messages or limits::outbox_bytes, for messages that can't be spilled
  lacks_store,   // state.outbox_max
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

  struct Usage {
    std::size_t count = 0, bytes = 0;

    void add(const Message& message) {
      ++count;
      bytes += message.bytes();
    }
  };
  struct NextRefill {
    WallTime at = WallTime::max();  // when `page` should be read; max: no list has room
    WantedPage page{};
    bool is_held_back = false;  // a queue has no room for its spilled messages
  };

  // In these functions, `version` is the version of the row that will contain the resulting outbox.
  [[nodiscard]] static OutboxPtr make(std::vector<MessagePtr> ascending, std::int64_t dead = 0,
                                      keys::Version version = {},
                                      std::vector<SpillList> ascending_lists = {});
  // Requires is_current().
  [[nodiscard]] static OutboxPtr refilled(const OutboxPtr&, const Refill&, WallTime now, keys::Version);
  [[nodiscard]] static OutboxPtr with(const OutboxPtr&, std::span<const MessageChange>, WallTime now,
                                      keys::Version version = {});
  // Removes the messages that have been delivered, or replaces them with their next repetitions. Returns its first
  // argument if that has none of them. `stored` is the version of the row that the store has.
  [[nodiscard]] static OutboxPtr after_deliveries(const OutboxPtr&, std::span<const Delivered>, WallTime now,
                                                  keys::Version, keys::Version stored);

  [[nodiscard]] std::size_t cached_bytes() const override;  // counts towards state.memory
  // Drops the `dead_changes` and the entries of `spill_log` that have been stored.
  [[nodiscard]] keys::PartPtr trimmed(const keys::Parts&, keys::Version stored) const override;
  // The number of messages that erasing the key would discard.
  [[nodiscard]] std::int64_t undelivered() const override;
  [[nodiscard]] Duration commit_interval(std::size_t queued) const override;
  // For a message that the store still has: whether it is gone because it was delivered, rather than
  // cancelled.
  [[nodiscard]] bool was_delivered(keys::RepeatId) const;
  // The next ordered message with the same order_key() as this resident one; null: none is resident.
  [[nodiscard]] const MessagePtr* successor_of(const Message&) const;
  // The last resident message that must be delivered before this one; null: none.
  [[nodiscard]] MessagePtr predecessor_of(const Message&) const;
  // Whether a spill list may have a message that must be delivered before this resident one.
  [[nodiscard]] bool may_have_spilled_before(const Message&) const;
  // Whether the resident messages that could have been spilled have reached limits::outbox_messages or resident_bytes_max.
  [[nodiscard]] bool is_full() const;
  // The queue of all resident messages. Empty: there are several, or it is one of ringside's own.
  [[nodiscard]] std::string_view only_queue() const {
    return has_one_queue_ ? messages.front()->queue : std::string_view();
  }
  // Whether there are many resident messages, and all are ordinary jobs in one queue that haven't failed, each for a different
  // receiver. They are then all ready and sorted by their due times, so a search needn't look at each one.
  [[nodiscard]] bool is_fan_out() const { return !fan_out_receivers_.empty(); }
  // Whether a message of a fan-out may be for this key. Requires is_fan_out().
  [[nodiscard]] bool may_fan_out_to(std::string_view receiver) const;
  [[nodiscard]] NextRefill next_refill(const PausedPaths&, WallTime now) const;

  std::vector<MessagePtr> messages;      // the resident live messages, sorted by Message::number
  std::size_t bytes = 0;                 // memory used by `messages`
  std::int64_t dead = 0;                 // the number of dead letters
  std::vector<DeadChange> dead_changes;  // changes not stored yet; only the last one for each id
  keys::Version last_dead_removal{};     // no version after this one has removed a dead letter
  std::vector<SpillList> lists;          // sorted by id; none is empty
  SpillLog spill_log;
  keys::Version last_spill_removal{};  // no version after this one has taken a message out of a list

 private:
  friend void for_each_ready(const OutboxPtr&, const std::function<void(const MessagePtr&)>&);
  friend WallTime next_due(const OutboxPtr&);
  friend bool is_current(const OutboxPtr&, const Refill&);
  friend Room room_for(const OutboxPtr&, std::span<const MessageChange>, std::size_t, std::size_t);

  // Updates `bytes` and the index, and makes the outbox immutable. Returns null if it is empty.
  [[nodiscard]] static OutboxPtr seal(std::unique_ptr<Outbox>);
  void apply(const MessageChange&, WallTime now, keys::Version);
  void remove_all(HandleSet);
  void build_index();
  void index_fan_out();
  [[nodiscard]] std::int64_t next_number(WallTime now) const;
  void add(Message, WallTime now, keys::Version);  // spills the message if there are enough resident ones
  void append(Message, WallTime now);              // makes it resident
  void insert(MessagePtr);                         // likewise, for a message that has its number
  void add_or_replace_by_name(Message, WallTime now);
  void replace(Message, keys::RepeatId id, WallTime now, keys::Version);
  // Returns false if the change removes a dead letter that has already been removed.
  bool record_dead_letter_change(DeadChange);

  // --- spill.cpp
  [[nodiscard]] bool is_crowded() const;  // see limits::resident_messages
  // The first place in any `queue` list; the maximum if there are none.
  [[nodiscard]] std::int64_t first_queue_place() const;
  [[nodiscard]] bool has_list(SpillList::Kind) const;
  [[nodiscard]] SpillList* find_list(SpillList::Kind, std::string_view name);
  [[nodiscard]] SpillList* find_list(std::int64_t id);
  [[nodiscard]] bool belongs_in_receiver_list(const Message&);
  [[nodiscard]] bool has_enough_receivers(std::string_view queue) const;
  // nullopt: the message stays resident.
  [[nodiscard]] std::optional<SpillList::Kind> choose_list_kind(const Message&);
  void spill(const MessagePtr&, SpillList::Kind, std::int64_t from, keys::Version);
  void leave_list(const SpilledMessage&, keys::Version);
  void make_resident(const SpilledMessage&, bool is_out_of_turn, keys::Version);
  void unspill_if_new(keys::RepeatId, keys::Version);
  void unspill(std::span<const SpilledMessage>, keys::Version);
  [[nodiscard]] bool was_unspilled(const Message&) const;
  void take_page(const Refill&, WallTime now, keys::Version);
  void update_queue_checks(const Refill&);
  void unblock_after(std::int64_t place);
  void drop_empty_lists();
  [[nodiscard]] WantedPage page_of(const SpillList&, WallTime now) const;

  // The index. It is only built again if the resident messages or the set of lists have changed.
  bool is_index_stale_ = true, has_one_queue_ = false;
  std::vector<std::uint32_t> ready_;        // the positions in `messages` that for_each_ready() visits
  std::vector<std::uint32_t> successors_;   // for each message: the position of its successor_of(), or 0
  std::vector<std::uint32_t> unchecked_;    // the positions of the first messages that wait for a QueueCheck
  std::vector<std::size_t> ahead_of_list_;  // for a receiver's list: how many resident messages precede it
  Usage spillable_, unspillable_;           // of `messages`. Events count towards neither
  // The hashes of the messages' receivers. Empty unless is_fan_out().
  std::vector<std::size_t> fan_out_receivers_;

  // Unless this is empty, these are the only messages that have left a list after version `unspilled_since_`. All were
  // looked up by id. A refill that was read in that time can leave them out, so cancellations don't invalidate it.
  std::vector<keys::RepeatId> unspilled_;
  keys::Version unspilled_since_{};

  // Delivered messages whose removal may not be stored yet, each with the row version that removes it.
  std::vector<std::pair<keys::RepeatId, keys::Version>> delivered_;
};

[[nodiscard]] inline OutboxPtr outbox_of(const keys::Parts& parts) {
  return parts.get<Outbox>();
}
// Returns the resident message or alarm of `key` that has this id, or nullopt if it no longer exists.
[[nodiscard]] std::optional<Message> message_in(const keys::StateSnapshot&, std::string_view key,
                                                keys::RepeatId);
[[nodiscard]] bool has_message(const keys::StateSnapshot&, keys::RepeatId);

[[nodiscard]] std::span<const MessagePtr> messages_of(const OutboxPtr&);  // the resident ones
// The messages that an open turn has sent, and that its view of the outbox has spilled.
[[nodiscard]] std::vector<MessagePtr> spilled_in_turn(const OutboxPtr&);
// Whether the refill can still be applied, because the outbox knows which of its messages have left their list since.
[[nodiscard]] bool is_current(const OutboxPtr&, const Refill&);
[[nodiscard]] MessagePtr find_message(const OutboxPtr&, keys::RepeatId);  // null: none
// Visits the messages that don't have to wait for an earlier message (Message::keeps_order).
void for_each_ready(const OutboxPtr&, const std::function<void(const MessagePtr&)>&);
// The earliest Message::due_since() of the messages that for_each_ready() visits, or could visit after a
// refill. Returns the epoch if the outbox is empty, and WallTime::max() if it only has dead letters.
[[nodiscard]] WallTime next_due(const OutboxPtr&);
// Whether the changes grow the outbox beyond `factor` times one of its limits. `most_bytes` is state.outbox_max.
[[nodiscard]] Room room_for(const OutboxPtr&, std::span<const MessageChange>, std::size_t most_bytes,
                            std::size_t factor = 1);
// Whether every message that the changes remove is known to be in the outbox, or is added by the changes
// themselves.
[[nodiscard]] bool can_remove_all(const OutboxPtr&, std::span<const MessageChange>);
// Returns the resident messages of `some` that are missing from `others`, or are different there.
[[nodiscard]] std::vector<MessagePtr> only_in(const OutboxPtr& some, const OutboxPtr& others);

}  // namespace ringside::messages

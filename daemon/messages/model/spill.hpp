// A long outbox spills most of its messages to the store, and is refilled from there as it drains
// (decisions/0130). These types describe what it has spilled. Pure.
//
// A key's outbox holds the messages that it has yet to deliver. A message is either *resident*, which means
// that it is loaded with the key, or it is in one spill list. Only resident messages are delivered, and they
// never spill again.
#pragma once

#include <limits>

#include "daemon/messages/model/message.hpp"

namespace ringside::messages {

// Whether an outbox may spill this message. Named messages must be resident so that a later one can replace them,
// and the features that store events look for them in memory.
[[nodiscard]] inline bool is_spillable(const Message& message) {
  return message.name.empty() && message.every == Millis::zero() && !message.is_detached &&
         (!message.own_options || (message.options().event.empty() && !message.repeats()));
}

// A sequence of messages that are only in the store, sorted by place_of().
struct SpillList {
  enum class Kind : std::uint8_t {  // the numbers are stored, and tables.cpp uses 3 for an erased list
    // Ordered messages that wait for earlier ones to the same receiver. They come before any that a `queue` list has
    // for that receiver.
    receiver,
    queue,    // ordered messages of one queue, to any receivers
    delayed,  // unordered messages of one queue
  };

  // What the store keeps about the list.
  struct Totals {
    std::int64_t messages = 0, bytes = 0;
    std::int64_t first_place = 0;  // no message has a lower place
    std::int64_t last_number = 0;  // no message has a higher Message::number
    WallTime due{};                // when the first message is due, or earlier
    // Only for a `queue` list: each message before this place is waiting for an earlier one in another list, so the next
    // page starts here.
    std::int64_t blocked_before = 0;

    friend bool operator==(const Totals&, const Totals&) = default;
  };

  std::int64_t id = 0;  // positive and random, so that it differs from those of the key's erased lists
  Kind kind{};
  std::string name{};  // the receiver or the queue. Empty: any queues that have no list of their own
  Totals totals{};

  // --- only in memory
  keys::Version last_added{}, last_refill{};  // the latest versions of the key's row that did so
  WallTime added_due = WallTime::max();       // the earliest due time added since the last refill

  [[nodiscard]] std::int64_t place_of(const Message& message) const {
    return kind == Kind::delayed ? message.due.time_since_epoch().count() : message.number;
  }
};

struct SpilledMessage {
  MessagePtr message;
  std::int64_t list = 0;  // SpillList::id
  // Whether another `queue` list has an earlier message for the same receiver. Only set in a page of a `queue` list.
  bool is_blocked = false;
};

// Says which page to read from the store. The outbox may change before the query runs, and these fields don't account
// for the messages that it spills in the meantime.
struct WantedPage {
  std::int64_t list = 0, first_place = 0;  // list 0: no page, just the checks
  int size = 0;                            // the page also ends once it has limits::resident_bytes
  keys::Version since{};                   // the list was as described here at this version of the key's row
  std::int64_t last_place = std::numeric_limits<std::int64_t>::max();  // the page ends before any higher one
  // If set, SpilledMessage::is_blocked is needed, and no other `queue` list has a place before this one.
  std::optional<std::int64_t> others_first_place{};
  std::vector<MessagePtr> to_check{};  // resident messages with QueueCheck::needed
  std::int64_t checks_from = 0;        // no `queue` list has a place before this one
};

// An operation that makes spilled messages resident. It takes as many of a page as the outbox has room for, but all
// of those that were looked up by id.
struct Refill {
  std::int64_t list = 0;  // the list that `messages` are a page of; 0: they were looked up by id
  // A page of a `queue` list may include messages from other such lists, which lie between its own to the same receiver.
  std::vector<SpilledMessage> messages{};
  MessagePtr next{};  // the message after the page; null: the list ends here
  // The store had at least this version of the key's row when they were read. A page may lack what was spilled later.
  keys::Version since{};
  std::vector<std::pair<keys::RepeatId, QueueCheck>> checked{};  // the results for WantedPage::to_check
};

// The changes to spilled messages that the store hasn't confirmed yet, oldest first. Copies share full pages, because
// a turn that sends thousands of messages copies its outbox for each one.
class SpillLog {
 public:
  struct Entry {
    MessagePtr message;
    std::int64_t from, to;  // the ids of the lists that it leaves and enters; 0: none
    keys::Version version;  // the first version of the key's row that includes the change; 0: in an open turn
  };

  void add(Entry);
  [[nodiscard]] SpillLog after(keys::Version stored) const;  // the entries with a later version
  // Visits the entries, newest first, until `visit` returns false.
  void visit_backwards(const auto& visit) const {
    for (auto entry = tail_.rbegin(); entry != tail_.rend(); ++entry)
      if (!visit(*entry)) return;
    for (auto page = pages_.rbegin(); page != pages_.rend(); ++page)
      for (auto entry = (*page)->rbegin(); entry != (*page)->rend(); ++entry)
        if (!visit(*entry)) return;
  }

  [[nodiscard]] bool empty() const { return pages_.empty() && tail_.empty(); }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }  // memory used by the messages

 private:
  std::vector<std::shared_ptr<const std::vector<Entry>>> pages_;
  std::vector<Entry> tail_;
  std::size_t bytes_ = 0;
};

}  // namespace ringside::messages

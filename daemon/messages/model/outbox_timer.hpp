// Decides when each of a key's messages is delivered. Pure: no clock, I/O or threads.
//
// A lane is a class of timers. Lane::stored is for the messages and alarms in a key's row, which is
// everything that is stored for the key.
#pragma once

#include <any>
#include <atomic>
#include <boost/unordered/unordered_flat_map.hpp>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "daemon/keys/key.hpp"
#include "daemon/messages/model/outbox.hpp"

namespace ringside::messages {

// A timer that has fired and needs a request to be sent.
struct Due {
  std::string key;
  // With Lane::stored: the queue in which the key has a due message. Empty: the row must be read to find out.
  // The queue of an event may have a suffix (event_flow_separator).
  std::string queue{};
  MessagePtr message{};  // with Lane::stored: null until OutboxTimer::claim() has chosen one
  std::any what{};       // with other lanes: FiredTimer::what
  std::vector<std::string> destinations{};  // the names whose slots it holds in Destinations
  bool is_expired = false;                  // its deadline has passed, so it won't run and needs no permit
  bool is_parked = false;                   // see OutboxTimer::park()
  bool is_first_for_receiver = false;       // see Destinations::take_first_place()
  // Whether it holds a permit of its limited queue, and whether its request has been let through to the receiver.
  bool has_permit = false, has_started = false;
  // Whether the outbox has other messages that could start as soon as this one's turn ends, and whether it has ended.
  bool has_others = false, is_unconfirmed = false;
  keys::RepeatId after{};  // an unconfirmed message that the receiver must have handled first; zero: none
  std::uint32_t limits_version = 0;  // of the configuration under which it got the permit
  Millis pause{};  // with DueEnd::failed: the delay before the next attempt; 0: the usual backoff
};

// How the handling of a Due of Lane::stored has ended.
enum class DueEnd : std::uint8_t {
  goes_on,    // the delivery's result, if any, is recorded in the row. Continue with the key's next message
  postponed,  // the receiver was busy, so nothing has changed. Try again
  failed,     // a failure that the row doesn't record, because the store or an alarm failed. Back off
  elsewhere,  // another member serves the key, or this one has no room for it. A later poll will find it again
};

// What the timers of all keys share.
struct TimerContext {
  std::function<PausedPathsPtr()> paused;  // called on any thread
  EventProducer events{};
  // How many timers are waiting to retry after a failure, and how many others have work to do.
  std::atomic<std::size_t> failing = 0, untried = 0;
};

// Chooses the next message to deliver for a key that this node serves. The timer exists from shortly before a
// message is due until no more messages are due.
//
// The cached row may be stale or evicted, so firing doesn't pick a message yet. The key joins the queue of its next
// message, and waits there for its turn. The scheduler then reads the row as a request would, and calls claim(). That
// yields one message, after which the key joins the queue again behind the other keys. A key can wait in several queues
// at once, so a backlog in one doesn't hide its messages in another.
//
// The next message to a receiver starts when the turn of the previous one ends, so that they can share a commit
// (decisions/0131). That commit may still be lost, so the receiver checks the order again.
class OutboxTimer final : public keys::Timer, public keys::Attachment {
 public:
  OutboxTimer(keys::TimerQueue& queue, keys::Key& key, TimerContext& context)
      : keys::Timer(queue, keys::Lane::stored, key), context_(context) {}

  // A poll has found that a message or alarm of the key is due then, in this queue (empty: unknown).
  void listed(WallTime due, std::string_view queue, Now);
  void stored(Now);  // this node has written the key's row
  // Ends the key's wait in this queue, and returns the message that is now in flight, or null if none is due there. The
  // row must be in memory.
  [[nodiscard]] MessagePtr claim(std::string_view queue, Now);
  // Call when a claimed message goes back to waiting for its queue's limits, which can take hours. Until unpark() or
  // ended(), it only holds back the key's other messages in that queue.
  void park(const MessagePtr&, Now);
  // Puts the message in flight again. Returns false, and leaves it parked, if other deliveries have taken its place.
  [[nodiscard]] bool unpark(const MessagePtr&);
  // Call when the turn of a message in flight has succeeded. It stays unconfirmed until ended().
  void handled(const MessagePtr&, Now);
  void ended(const Due&, DueEnd, Now);  // ends a delivery, or ends a wait without calling claim()

  // Whether the key is waiting in a queue, or a delivery (the request that carries a message) is in progress.
  [[nodiscard]] bool is_busy() const {
    return !waits_in_.empty() || !in_flight_.empty() || !parked_.empty() || !unconfirmed_.empty();
  }
  [[nodiscard]] std::vector<MessagePtr> in_flight() const;  // including the unconfirmed ones
  [[nodiscard]] bool has_own_delivery() const;              // whether one of them is for the key itself
  [[nodiscard]] std::size_t expected_changes() const override;
  [[nodiscard]] bool has_failed() const { return backoff_.failures > 0; }

  // The timer came due while the key's former owner was still using the key. It stays idle until resume().
  [[nodiscard]] bool awaits_release() const { return awaits_release_; }
  void resume(Now);
  // Called when the timer is due. FiredTimer::what is the queue to join, as a std::string. Returns nullopt if the key is
  // in that queue already, or awaits its release.
  std::optional<keys::FiredTimer> fire(Now) override;

  // Updates the timer's share of the counts in TimerContext. Pass false before destroying it.
  void update_counts(bool is_kept);
  [[nodiscard]] bool counts_as_failing() const { return counted_in_ == &context_.failing; }

 private:
  struct NextMessage {
    Instant at = never;
    MessagePtr message{};  // null: the alarm, or a refill
    std::string_view queue = alarm_queue;
    std::string_view flow{};     // EventProducer::flow_of()
    bool has_held_back = false;  // a due message was skipped because it is paused, or stays spilled for now
    bool has_other_queues = false;  // a message of another queue could also be sent, now or later
  };
  struct Unconfirmed {
    MessagePtr message;
    bool may_be_followed = true;  // false: the receiver has already turned its successor away
  };
  struct IdHash {
    std::size_t operator()(keys::RepeatId id) const { return id.high ^ id.low; }
  };
  struct Backoff {
    keys::RepeatId alarm{};  // the alarm that is backing off; zero: all of the key's messages are
    std::int64_t failures = 0;
    Instant until{};
  };

  // Looks in this queue, or else in all those in which the key isn't waiting yet.
  [[nodiscard]] NextMessage choose_next_message(Now, std::optional<std::string_view> queue = {}) const;
  // Returns the message that is next once those that are unconfirmed are passed over; null: none.
  [[nodiscard]] const MessagePtr* skip_unconfirmed(const Outbox&, const MessagePtr& ready) const;
  // Whether a message on its last attempt could lose its commit together with an unconfirmed one, and so has to wait.
  [[nodiscard]] bool would_share_commit(const Message&) const;
  [[nodiscard]] bool has_capacity_in(std::string_view queue) const;  // for a message to another key
  [[nodiscard]] bool has_capacity_for(std::string_view receiver, std::string_view queue) const;
  [[nodiscard]] bool is_awaited() const;  // whether a request for the key is waiting for its events
  void stop_waiting_in(std::string_view queue);
  void set_for_next_message(Now);  // sets the timer for the next message
  void set_no_later_than(Instant, std::string_view queue);

  TimerContext& context_;
  std::atomic<std::size_t>* counted_in_ = nullptr;  // the TimerContext counter that includes this timer
  bool awaits_release_ = false;
  bool has_other_queues_ = false;  // NextMessage::has_other_queues when the timer was set
  // The receivers whose last message had a backlog of ordered ones behind it. A due alarm or unordered message for them goes
  // next, or it would wait for their whole backlog.
  std::set<std::string> backlog_went_last_;
  std::string next_queue_;  // the queue to join when the timer fires; see Due::queue
  std::vector<std::string> waits_in_;
  // The queues that have ended with DueEnd::elsewhere. Asking them again before something has changed would be a busy loop.
  std::vector<std::string> refused_by_;
  std::vector<MessagePtr> in_flight_, parked_;
  boost::unordered_flat_map<keys::RepeatId, Unconfirmed, IdHash> unconfirmed_;
  std::size_t own_unconfirmed_ = 0;  // how many of those are for the key itself
  WallTime last_handled_{};          // the time of the latest call of handled()
  WallTime listed_due_{};            // the due time that a poll of the store has reported
  Backoff backoff_;
};

}  // namespace ringside::messages

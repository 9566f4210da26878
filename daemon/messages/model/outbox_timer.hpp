// Decides when each of a key's messages is delivered. Pure: no clock, I/O or threads.
//
// A lane is a class of timers. Lane::stored is for the messages and alarms in a key's row, which is
// everything that is stored for the key.
#pragma once

#include <any>
#include <atomic>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "daemon/keys/key.hpp"
#include "daemon/messages/model/outbox.hpp"

namespace ringside::messages {

// A timer that has fired and needs a request to be sent.
struct Due {
  std::string key;
  MessagePtr message{};                // with Lane::stored: null until OutboxTimer::claim() has chosen one
  std::any what{};                     // with other lanes: FiredTimer::what
  std::vector<std::string> permits{};  // the permits taken from Destinations
  Millis pause{};  // with DueEnd::failed: the delay before the next attempt; 0: the usual backoff
};

// How the handling of a Due of Lane::stored has ended.
enum class DueEnd : std::uint8_t {
  goes_on,    // the delivery's result, if any, is recorded in the row. Continue with the key's next message
  failed,     // a failure that the row doesn't record, because the store or an alarm failed. Back off
  elsewhere,  // another member serves the key
};

// The time of a timer whose message is urgent. It sorts before all others.
inline constexpr Instant urgent_time{};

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
// The cached row may be stale or evicted, so firing doesn't pick a message yet. It starts a *check*, in which
// the scheduler reads the row as a request would, and then calls claim(). Each check yields one message,
// after which the timer queues behind the timers of other keys.
class OutboxTimer final : public keys::Timer, public keys::Attachment {
 public:
  OutboxTimer(keys::TimerQueue& queue, keys::Key& key, TimerContext& context)
      : keys::Timer(queue, keys::Lane::stored, key), context_(context) {}

  void listed(WallTime due, Now);  // a poll has found that a message or alarm of the key is due then
  void stored(Now);                // this node has written the key's row
  // Ends the check, and returns the message that is now in flight, or null if none is due. The row must be in
  // memory.
  [[nodiscard]] MessagePtr claim(Now);
  void ended(const Due&, DueEnd, Now);  // ends a delivery, or ends a check without calling claim()

  // Whether a check or a delivery (the request that carries a message) is in progress.
  [[nodiscard]] bool is_busy() const { return is_checking_row_ || !in_flight_.empty(); }
  [[nodiscard]] std::span<const MessagePtr> in_flight() const { return in_flight_; }
  [[nodiscard]] bool has_failed() const { return backoff_.failures > 0; }

  // The timer came due while the key's former owner was still using the key. It stays idle until resume().
  [[nodiscard]] bool awaits_release() const { return awaits_release_; }
  void resume(Now);
  // Called when the timer is due. Starts a check, or returns nullopt if the key awaits its release.
  std::optional<keys::FiredTimer> fire(Now) override;

  // Updates the timer's share of the counts in TimerContext. Pass false before destroying it.
  void update_counts(bool is_kept);
  [[nodiscard]] bool counts_as_failing() const { return counted_in_ == &context_.failing; }

 private:
  struct NextMessage {
    Instant at = never;
    MessagePtr message{};     // null: the alarm
    bool has_paused = false;  // a message was skipped because its path is paused
  };
  struct Backoff {
    keys::RepeatId alarm{};  // the alarm that is backing off; zero: all of the key's messages are
    std::int64_t failures = 0;
    Instant until{};
  };

  [[nodiscard]] NextMessage choose_next_message(Now) const;
  void set_for_next_message(Now);  // sets the timer for the next message
  void set_no_later_than(Instant);

  TimerContext& context_;
  std::atomic<std::size_t>* counted_in_ = nullptr;  // the TimerContext counter that includes this timer
  bool is_checking_row_ = false, awaits_release_ = false;
  std::vector<MessagePtr> in_flight_;
  WallTime listed_due_{};  // the due time that a poll of the store has reported
  Backoff backoff_;
};

}  // namespace ringside::messages

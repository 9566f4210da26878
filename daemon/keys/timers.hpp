// The timers of keys, and the limits and polling that decide when their messages are delivered. Pure: no
// clock, I/O or threads.
//
// A timer belongs to a key's record (key.hpp), and tracks either the key's messages or an adapter's deadline.
// If a timer needs to call the app when it fires, it produces a Due, which worker/state/scheduler.hpp sends
// like any other request.
#pragma once

#include <any>
#include <array>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "daemon/base/deadline_queue.hpp"
#include "daemon/keys/outbox.hpp"

namespace ringside::keys {

struct Key;

// A class of timers. Each has its own SendWindow, so a backlog of messages does not delay the other timers.
enum class Lane : std::uint8_t {
  stored,  // the messages of a key, with its alarm; they are in the store, so they outlive this node
  memory,  // the timers of pins and adapters, except for those in the next two lanes
  moved,   // timers that end an adapter's use of a key that has moved; thousands can fire at once
  // Like `moved`, but a request is waiting for the timer. This lane has a large window, because the waiting
  // requests may be calls made by the very handlers that fill the other lanes' windows.
  awaited,
};
inline constexpr std::array lanes{Lane::stored, Lane::memory, Lane::moved, Lane::awaited};

template <class T>
struct PerLane : std::array<T, lanes.size()> {
  [[nodiscard]] T& of(Lane lane) { return (*this)[static_cast<std::size_t>(lane)]; }
  [[nodiscard]] const T& of(Lane lane) const { return (*this)[static_cast<std::size_t>(lane)]; }
};

using TimerQueue = PerLane<DeadlineQueue>;

// A timer that has fired and needs a request to be sent.
struct Due {
  std::string key;
  MessagePtr message{};                // with Lane::stored: null until OutboxTimer::claim() has chosen one
  std::any what{};                     // with other lanes: opaque data for the adapter that has set the timer
  std::vector<std::string> permits{};  // the permits taken from Destinations
  Millis pause{};  // with DueEnd::failed: the delay before the next attempt; 0: the usual backoff
};

// A timer of one key. Destroying it cancels it. The queue and the key must outlive it.
class Timer : public DeadlineQueue::Item {
 public:
  Timer(TimerQueue& queue, Lane lane, Key& key) : queue_(&queue.of(lane)), key_(key) {}
  virtual ~Timer() { cancel(); }

  void set(Instant at) { queue_->set(*this, at); }
  void cancel() { queue_->cancel(*this); }
  void change_lane(TimerQueue& queue, Lane lane) {  // also cancels the timer
    cancel();
    queue_ = &queue.of(lane);
  }
  [[nodiscard]] Key& key() const { return key_; }

  // Called when due; may set the timer again or destroy it. Returns the request to send; nullopt: none.
  [[nodiscard]] virtual std::optional<Due> fire(Now) = 0;

 private:
  DeadlineQueue* queue_;
  Key& key_;
};

// How the handling of a Due of Lane::stored has ended.
enum class DueEnd : std::uint8_t {
  goes_on,    // the delivery's result, if any, is recorded in the row. Continue with the key's next message
  failed,     // a failure that the row doesn't record, because the store or an alarm failed. Back off
  elsewhere,  // another member serves the key
};

// The time of a timer whose message is urgent. It sorts before all others.
inline constexpr Instant urgent_time{};

// Chooses the next message to deliver for a key that this node serves. The timer exists from shortly before a
// message is due until no more messages are due.
//
// The cached row may be stale or evicted, so firing doesn't pick a message yet. It starts a *check*, in which
// the scheduler reads the row as a request would, and then calls claim(). Each check yields one message,
// after which the timer queues behind the timers of other keys.
class OutboxTimer final : public Timer {
 public:
  OutboxTimer(TimerQueue& queue, Key& key, const PausedPaths& paused)
      : Timer(queue, Lane::stored, key), paused_(paused) {}

  void listed(WallTime due, Now);  // a poll has found that a message or alarm of the key is due then
  void stored(Now);                // this node has written the key's row
  // Ends the check, and returns the message that is now in flight, or null if none is due. The row must be in
  // memory.
  [[nodiscard]] MessagePtr claim(Now);
  void ended(const Due&, DueEnd, Now);  // ends a delivery, or ends a check without calling claim()

  [[nodiscard]] bool is_busy() const { return is_checking_row_ || !in_flight_.empty(); }
  [[nodiscard]] std::span<const MessagePtr> in_flight() const { return in_flight_; }
  [[nodiscard]] bool has_failed() const { return pause_.failures > 0; }

  std::optional<Due> fire(Now) override;

 private:
  struct Next {
    Instant at = never;
    MessagePtr message{};     // null: the alarm
    bool has_paused = false;  // a message was skipped because its path is paused
  };
  struct Pause {
    RepeatId alarm{};  // the alarm that is backing off; zero: all of the key's messages are
    std::int64_t failures = 0;
    Instant until{};
  };

  [[nodiscard]] Next next(Now) const;
  void plan(Now);
  void set_no_later_than(Instant);

  const PausedPaths& paused_;
  bool is_checking_row_ = false;
  std::vector<MessagePtr> in_flight_;
  WallTime listed_{};
  Pause pause_;
};

// Limits the number of requests in flight for one lane. A request that has no response after
// limits::alarm_slow_time is considered slow and gives up its slot, so that hanging handlers don't block the
// timers of other keys. Slots aren't freed in this way while the app is working through a queue of requests,
// because additional requests would only time out in that queue.
class SendWindow {
 public:
  using Slot = std::pair<Instant, std::uint64_t>;

  SendWindow(std::size_t slots, std::size_t slow_max) : slots_(slots), slow_max_(slow_max) {}

  // Returns when the next request may begin. `never`: not until end() has been called.
  [[nodiscard]] Instant opens_at() const;
  [[nodiscard]] Slot begin(Instant now);  // requires opens_at() <= now
  void end(Slot, Instant now);
  void resize(std::size_t slots) { slots_ = slots; }  // requires that `slow_max` is 0

  [[nodiscard]] std::size_t in_flight() const { return in_flight_; }
  [[nodiscard]] std::size_t slow() const { return in_flight_ - recent_.size(); }

 private:
  std::size_t slots_, slow_max_, in_flight_ = 0;
  std::uint64_t last_ = 0;
  Instant queue_moved_ = Instant::min();  // when the oldest request last ended after a long wait
  std::set<Slot> recent_;                 // the requests that are in flight and not slow yet
};

// Limits the concurrent deliveries to each key and to each member. A delivery that waits here doesn't occupy
// a SendWindow slot, so a destination that hangs only delays its own messages.
//
// A delivery first takes a permit for its receiving key. A key handles one message at a time, so any further
// concurrent deliveries to it are *extra*. They allow commits to be batched, but spend most of their time
// waiting for the key's turn, so all receivers share a small pool of them.
class Destinations {
 public:
  struct Limit {
    std::string name;
    std::size_t in_flight;
  };
  enum class Taken : std::uint8_t { all, waits, too_many_wait };

  explicit Destinations(std::size_t extra) : extra_left_(extra) {}

  // Takes the permits that `due` doesn't have yet, in order. If the result is `waits`, resume() later returns
  // a copy of `due` that has one more permit.
  [[nodiscard]] Taken take(Due& due, std::span<const Limit>);
  void release(const Due&);
  [[nodiscard]] bool can_resume() const { return !resumed_.empty(); }
  [[nodiscard]] Due resume();
  // Call once per limits::alarm_poll. Counts the deliveries that would wait over a minute at the present rates.
  [[nodiscard]] std::size_t count_stalled();

 private:
  struct Destination {
    std::size_t in_flight = 0, most = 0;
    std::size_t released = 0;  // permits released since the last count_stalled()
    std::size_t polled = 0;    // `in_flight` at the last count_stalled()
    bool is_slow = false;      // a slow destination gets no extra deliveries, so it can't use up the pool
    std::list<Due> waiting;
  };

  [[nodiscard]] bool grant(const std::string& name, Destination&, Due&);

  std::map<std::string, Destination> all_;
  std::list<Due> resumed_;
  std::size_t extra_left_, waiting_ = 0;
};

// Decides which page of alarms to read next from one store server, with one query in flight at a time. A
// second instance does the same for the due time of each key's next message.
//
// There are two scans. The *current scan* reads each alarm once, limits::alarm_ahead before it is due. A
// *sweep* reads overdue alarms, which have either failed or were stored by another member too late for the
// current scan. A sweep doesn't start until the known alarms in its range have been sent, because it would
// otherwise read the same backlog over and over. Both scans pause while many alarms are waiting for their
// first attempt, and the sweep pauses first. As a result, neither failing alarms nor a backlog can hide later
// alarms.
class AlarmPolls {
 public:
  // Call once per limits::alarm_poll, with the server's slices in which this node may have keys. `next_due`:
  // the time of the earliest timer of Lane::stored.
  void tick(Now, const ring::Slices&, Instant next_due);
  // Returns the page to read; nullopt: none now. `untried`: Table::Counts::untried_alarms of all shards.
  [[nodiscard]] std::optional<AlarmScan> next(std::size_t untried);
  // Call one of these two with the result of reading the page that next() returned.
  void read(const AlarmPage&);
  void failed();
  // Every sweep wastes effort reading the keys whose messages are paused. So while there may be such
  // messages, sweeps are limited to an average of ten pages per poll. Call when the paused paths change.
  void set_slow(bool is_slow) {
    is_slow_ = is_slow;
    swept_pages_ = 0;
  }

 private:
  enum class Reading : std::uint8_t { nothing, sweep, current };

  std::optional<AlarmScan> sweep_, current_;  // the next page of each scan; nullopt: that scan is complete
  Reading reading_ = Reading::nothing;
  ring::Slices slices_;
  bool is_slow_ = false;
  int swept_pages_ = 0;  // pages read in excess of that average
  WallTime covered_{};   // the current scans have covered slices_ until this time
  // The next sweep will cover alarms up to `wall`. Those that have already been read have timers that are due
  // by `steady`.
  std::optional<Now> next_sweep_;
};

}  // namespace ringside::keys

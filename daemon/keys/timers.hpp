// The timer queue of keys. A pure value: it has no clock or thread.
//
// A timer belongs to the record of a key (key.hpp): that of its messages, or an adapter's deadline.
// A timer that needs the app becomes a Due, which worker/state/scheduler.hpp sends like any other request.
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
  memory,  // the timers of stays and of adapters, except the following
  moved,   // those that end the use of a key that has left; they come by the thousand
  // Those of `moved` that a request waits for. Their window is wide, because those requests may be calls of the
  // handlers that fill the other windows.
  awaited,
};
inline constexpr std::array lanes{Lane::stored, Lane::memory, Lane::moved, Lane::awaited};

template <class T>
struct PerLane : std::array<T, lanes.size()> {
  [[nodiscard]] T& of(Lane lane) { return (*this)[static_cast<std::size_t>(lane)]; }
  [[nodiscard]] const T& of(Lane lane) const { return (*this)[static_cast<std::size_t>(lane)]; }
};

using TimerQueue = PerLane<DeadlineQueue>;

// A timer that needs a request.
struct Due {
  std::string key;
  MessagePtr message{};                // with Lane::stored: null until OutboxTimer::claim() has chosen one
  std::any what{};                     // with other lanes: opaque data for the adapter that has set the timer
  std::vector<std::string> permits{};  // those that it has taken from Destinations
  Millis pause{};  // with DueEnd::failed: until the next attempt; 0: by the number of failures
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
  goes_on,    // the row has the result of the delivery, if there was one. The key's next message follows
  failed,     // the row cannot tell of the failure: it is the store's, or an alarm's. A pause follows
  elsewhere,  // another member serves the key
};

// The time of a timer whose message is urgent. It sorts before all others.
inline constexpr Instant urgent_time{};

// Chooses the next message of a key that this node serves. Exists from shortly before one is due until none is.
//
// The cached row may be stale or evicted, so a Due only begins a *look*: the scheduler reads the row as a request
// would, and calls claim(). Each look yields one message, and the timer then queues behind those of other keys.
class OutboxTimer final : public Timer {
 public:
  OutboxTimer(TimerQueue& queue, Key& key, const PausedPaths& paused)
      : Timer(queue, Lane::stored, key), paused_(paused) {}

  void listed(WallTime due, Now);  // the store has a message or an alarm of the key with this time
  void stored(Now);                // this node has written the key's row
  // Ends the look, and returns the message that is now in flight; null: none is due. The row must be in memory.
  [[nodiscard]] MessagePtr claim(Now);
  void ended(const Due&, DueEnd, Now);  // ends a delivery, or else the look in place of claim()

  [[nodiscard]] bool is_busy() const { return is_looking_ || !in_flight_.empty(); }
  [[nodiscard]] std::span<const MessagePtr> in_flight() const { return in_flight_; }
  [[nodiscard]] bool has_failed() const { return pause_.failures > 0; }

  std::optional<Due> fire(Now) override;

 private:
  struct Next {
    Instant at = never;
    MessagePtr message{};     // null: the alarm
    bool has_paused = false;  // a message was skipped for its path
  };
  struct Pause {
    RepeatId alarm{};  // zero: all messages wait
    std::int64_t failures = 0;
    Instant until{};
  };

  [[nodiscard]] Next next(Now) const;
  void plan(Now);
  void set_by(Instant);

  const PausedPaths& paused_;
  bool is_looking_ = false;
  std::vector<MessagePtr> in_flight_;
  WallTime listed_{};
  Pause pause_;
};

// Limits the requests in flight of one lane. A request without a response after limits::alarm_slow_time is
// slow: it frees its slot, so that hanging handlers do not block the timers of other keys. That does not happen
// while the app works through a queue, because more requests would only time out in it.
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

// Limits the deliveries to one key and to one member. A delivery that waits here has no slot of a SendWindow, so a
// destination that hangs delays only its own messages.
//
// The first permit of a delivery is that of its receiver. A receiver handles one message at a time. Its *extra*
// deliveries let it share commits, but mostly wait for its turn. So all receivers together have only a few of them.
class Destinations {
 public:
  struct Limit {
    std::string name;
    std::size_t in_flight;
  };
  enum class Taken : std::uint8_t { all, waits, too_many_wait };

  explicit Destinations(std::size_t extra) : extra_left_(extra) {}

  // Takes the permits that `due` lacks, in order. If it `waits`, resume() later returns a copy with one more.
  [[nodiscard]] Taken take(Due& due, std::span<const Limit>);
  void release(const Due&);
  [[nodiscard]] bool can_resume() const { return !resumed_.empty(); }
  [[nodiscard]] Due resume();
  // Call once per limits::alarm_poll. Counts the deliveries that would wait over a minute at the present rates.
  [[nodiscard]] std::size_t count_stalled();

 private:
  struct Destination {
    std::size_t in_flight = 0, most = 0;
    std::size_t released = 0;  // permits, since count_stalled()
    std::size_t polled = 0;    // `in_flight` at that time
    bool is_slow = false;      // it gets no extra deliveries, which it would keep from the other receivers
    std::list<Due> waiting;
  };

  [[nodiscard]] bool grant(const std::string& name, Destination&, Due&);

  std::map<std::string, Destination> all_;
  std::list<Due> resumed_;
  std::size_t extra_left_, waiting_ = 0;
};

// Decides which page of alarms is read from one server of the store next; one query is in flight at a time. The
// times of the keys' next messages are read in the same way, by a second instance.
//
// The current scan reads each alarm once, limits::alarm_ahead before it is due. A sweep reads the overdue
// alarms: those that have failed, or that another member has stored too late for the current scan. A sweep
// waits until the alarms that it covers have been sent, or it would read a backlog again and again. Both pause
// while many alarms wait for their first attempt, the sweep first. So neither failing alarms nor a backlog can
// hide later ones.
class AlarmPolls {
 public:
  // Call once per limits::alarm_poll, with the server's slices in which this node may have keys. `next_due`:
  // the time of the earliest timer of Lane::stored.
  void tick(Now, const Slices&, Instant next_due);
  // Returns the page to read; nullopt: none now. `untried`: Table::Counts::untried_alarms of all shards.
  [[nodiscard]] std::optional<AlarmScan> next(std::size_t untried);
  // One of these two reports the result of next()'s page.
  void read(const AlarmPage&);
  void failed();
  // Each sweep reads the keys of paused messages in vain. So while there may be any, it reads ten pages a poll on
  // average. Call when the paused paths change.
  void set_slow(bool is_slow) {
    is_slow_ = is_slow;
    swept_pages_ = 0;
  }

 private:
  enum class Reading : std::uint8_t { nothing, sweep, current };

  std::optional<AlarmScan> sweep_, current_;  // the next page of each scan; nullopt: that scan is complete
  Reading reading_ = Reading::nothing;
  Slices slices_;
  bool is_slow_ = false;
  int swept_pages_ = 0;  // beyond that average
  WallTime covered_{};   // the current scans have covered slices_ until this time
  // The next sweep ends at `wall`. The alarms before that which have been read are timers up to `steady`.
  std::optional<Now> next_sweep_;
};

}  // namespace ringside::keys

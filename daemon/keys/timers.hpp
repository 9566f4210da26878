// The timer queue of keys. A pure value: it has no clock or thread.
//
// A timer belongs to the record of a key (key.hpp): its alarm, or an adapter's deadline.
// A timer that needs the app becomes a Due, which worker/state/scheduler.hpp sends like any other request.
#pragma once

#include <any>
#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "daemon/base/deadline_queue.hpp"
#include "daemon/keys/row.hpp"

namespace ringside::keys {

struct Key;

// A class of timers. Each has its own SendWindow, so a backlog of alarms does not delay the other timers.
enum class Lane : std::uint8_t {
  stored,  // the alarm in a key's row; it is in the store, so it outlives this node
  memory,  // all other timers
};
inline constexpr std::array lanes{Lane::stored, Lane::memory};

template <class T>
struct PerLane : std::array<T, lanes.size()> {
  [[nodiscard]] T& of(Lane lane) { return (*this)[static_cast<std::size_t>(lane)]; }
  [[nodiscard]] const T& of(Lane lane) const { return (*this)[static_cast<std::size_t>(lane)]; }
};

using TimerQueue = PerLane<DeadlineQueue>;

// A request that this node has to send to its app.
struct Due {
  std::string key;
  WallTime alarm{};  // with Lane::stored: the time of the row's alarm
  std::any what{};   // with Lane::memory: opaque data for the adapter that has set the timer
};

// A timer of one key. Destroying it cancels it. The queue and the key must outlive it.
class Timer : public DeadlineQueue::Entry {
 public:
  Timer(TimerQueue& queue, Lane lane, Key& key) : queue_(queue.of(lane)), key_(key) {}
  virtual ~Timer() { cancel(); }

  void set(Instant at) { queue_.set(*this, at); }
  void cancel() { queue_.cancel(*this); }
  [[nodiscard]] Key& key() const { return key_; }

  // Called when due; may set the timer again or destroy it. Returns the request to send; nullopt: none.
  [[nodiscard]] virtual std::optional<Due> fire(Now) = 0;

 private:
  DeadlineQueue& queue_;
  Key& key_;
};

// How the request for an alarm has ended.
enum class AlarmEnd : std::uint8_t {
  over,    // the alarm was delivered, cancelled or set to another time, or the key has another owner
  failed,  // the app did not accept the alarm, which is retried after a pause
  again,   // the alarm is due again at once, e.g. because its key's stay at another member has ended
};

// The alarm of a key that this node serves. Exists from shortly before it is due until the app accepts it.
// A failed alarm is retried indefinitely, after 1, 2, 4 ... 300 seconds.
class AlarmTimer final : public Timer {
 public:
  AlarmTimer(TimerQueue& queue, Key& key) : Timer(queue, Lane::stored, key) {}

  // Sets the alarm's time; an unchanged time is ignored. During a delivery, a new time applies in ended().
  void schedule(WallTime due, Now);
  // Reports the end of the request for the last Due. Returns false if the alarm is over.
  [[nodiscard]] bool ended(AlarmEnd, Now);
  [[nodiscard]] bool has_failed() const { return failures_ > 0; }

  std::optional<Due> fire(Now) override;

 private:
  WallTime due_{};
  int failures_ = 0;
  bool in_flight_ = false;
  std::optional<WallTime> next_;  // a new time that was set while the request is in flight
};

// Limits the requests in flight of one lane. A request without a response after limits::alarm_slow_time is
// slow: it frees its slot, so that hanging handlers do not block the timers of other keys.
class SendWindow {
 public:
  using Slot = std::pair<Instant, std::uint64_t>;

  SendWindow(std::size_t slots, std::size_t slow_max) : slots_(slots), slow_max_(slow_max) {}

  // Returns when the next request may begin. `never`: not until end() has been called.
  [[nodiscard]] Instant opens_at() const;
  [[nodiscard]] Slot begin(Instant now);  // requires opens_at() <= now
  void end(Slot);

  [[nodiscard]] std::size_t in_flight() const { return in_flight_; }
  [[nodiscard]] std::size_t slow() const { return in_flight_ - recent_.size(); }

 private:
  std::size_t slots_, slow_max_, in_flight_ = 0;
  std::uint64_t last_ = 0;
  std::set<Slot> recent_;  // the requests that are in flight and not slow yet
};

// Decides which page of alarms is read from one server of the store next; one query is in flight at a time.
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

 private:
  enum class Reading : std::uint8_t { nothing, sweep, current };

  std::optional<AlarmScan> sweep_, current_;  // the next page of each scan; nullopt: that scan is complete
  Reading reading_ = Reading::nothing;
  Slices slices_;
  WallTime covered_{};  // the current scans have covered slices_ until this time
  // The next sweep ends at `wall`. The alarms before that which have been read are timers up to `steady`.
  std::optional<Now> next_sweep_;
};

}  // namespace ringside::keys

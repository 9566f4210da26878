// Limits how many deliveries a member has in flight: in total, and to each key and member. Pure: no clock,
// I/O or threads.
//
// A delivery is the request that carries a stored message to its receiving key.
#pragma once

#include <list>
#include <map>
#include <set>
#include <span>
#include <string>

#include "daemon/messages/model/outbox_timer.hpp"

namespace ringside::messages {

// Limits the number of requests in flight for one class of timers (a keys::Lane). A request that has no
// response after limits::alarm_slow_time is considered slow and gives up its slot, so that hanging handlers
// don't block the timers of other keys. Slots aren't freed in this way while the app is working through a
// queue of requests, because additional requests would only time out in that queue.
class SendWindow {
 public:
  // Identifies a request in flight: when it began, and a serial number.
  using Slot = std::pair<Instant, std::uint64_t>;

  SendWindow(std::size_t slots, std::size_t slow_max) : slots_(slots), slow_max_(slow_max) {}

  // Returns when the next request may begin. `never`: not until end() has been called.
  [[nodiscard]] Instant opens_at() const;
  [[nodiscard]] Slot begin(Instant now);  // requires opens_at() <= now
  void end(Slot, Instant now);
  void resize(std::size_t slots) { slots_ = slots; }  // requires that `slow_max` is 0

  [[nodiscard]] std::size_t in_flight() const { return in_flight_; }
  [[nodiscard]] std::size_t slow() const { return in_flight_ - occupied_slots_.size(); }

 private:
  std::size_t slots_, slow_max_, in_flight_ = 0;
  std::uint64_t last_slot_number_ = 0;
  Instant queue_moved_at_ = Instant::min();  // when the oldest request last ended after a long wait
  std::set<Slot> occupied_slots_;            // the requests that are in flight and not slow yet
};

// Limits the concurrent deliveries to each key and to each member. A delivery that waits here doesn't occupy
// a SendWindow slot, so a destination that hangs only delays its own messages.
//
// A delivery first takes a permit for its receiving key. A key handles one message at a time, so any further
// concurrent deliveries to it are *extra*. They allow commits to be batched, but spend most of their time
// waiting for exclusive access to the key, so all receivers share a small pool of them.
class Destinations {
 public:
  struct Limit {
    std::string name;
    std::size_t in_flight;
  };
  // The result of take(); `all`: the delivery has every permit and may start.
  enum class Taken : std::uint8_t { all, waits, too_many_wait };

  explicit Destinations(std::size_t extra) : extra_permits_left_(extra) {}

  // Takes the permits that `due` doesn't have yet, in order. If the result is `waits`, resume() later returns
  // a copy of `due` that has one more permit.
  [[nodiscard]] Taken take(Due& due, std::span<const Limit>);
  // Returns the delivery's permits, and passes them on to waiting deliveries.
  void release(const Due&);
  [[nodiscard]] bool can_resume() const { return !resumed_.empty(); }
  [[nodiscard]] Due resume();
  // Call once per limits::alarm_poll. Counts the deliveries that would wait over a minute at the present
  // rates.
  [[nodiscard]] std::size_t count_stalled();

 private:
  struct Destination {
    std::size_t in_flight = 0, most = 0;
    std::size_t released = 0;                // permits released since the last count_stalled()
    std::size_t in_flight_at_last_poll = 0;  // `in_flight` at the last count_stalled()
    bool is_slow = false;  // a slow destination gets no extra deliveries, so it can't use up the pool
    std::list<Due> waiting;
  };

  // Returns false if the destination is at its limit, or can't get an extra delivery.
  [[nodiscard]] bool try_grant_permit(const std::string& name, Destination&, Due&);

  std::map<std::string, Destination> by_name_;
  std::list<Due> resumed_;  // got the permit that they waited for; resume() returns them
  std::size_t extra_permits_left_, waiting_count_ = 0;
};

}  // namespace ringside::messages

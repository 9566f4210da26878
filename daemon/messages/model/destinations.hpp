// Limits how many deliveries a member has in flight to each key and to each other member, so that a destination that hangs
// only delays its own messages. Pure: no clock, I/O or threads.
//
// A delivery is the request that carries a stored message to its receiving key.
#pragma once

#include <deque>
#include <map>

#include "daemon/base/fair_queue.hpp"
#include "daemon/messages/model/outbox_timer.hpp"

namespace ringside::messages {

// A delivery needs a slot of its receiving key. If that key is at another member, it also needs a slot of that member, and
// one of those for all other members together. Queues take turns at the first two, and members at the last.
//
// A key handles one message at a time. Further deliveries to it let commits be batched, but mostly just wait, so all keys
// share a limited number of those.
class Destinations {
 public:
  enum class Taken : std::uint8_t {
    all,  // the delivery has every slot and may start
    waits,
    too_many_wait,
  };

  // Takes the slots that `due` doesn't have yet, in order. `member` is the receiver's address, or empty for this member. If
  // the result is `waits`, resume() later returns a copy of `due` that has one more slot.
  [[nodiscard]] Taken take(Due& due, std::string_view member);
  // For a limited queue, call this before take(). A key only runs one job at a time, so the queue's further deliveries to
  // it wait here, where they need no permit. If the result is `waits`, release the permit and park the message. resume()
  // later returns a parked copy of `due` that needs a new permit.
  [[nodiscard]] Taken take_first_place(Due& due);
  void release(Due&);  // returns the delivery's slots, and passes them on to waiting deliveries

  [[nodiscard]] std::optional<Due> resume();
  [[nodiscard]] bool is_busy(
      const std::string& key) const;  // whether a delivery has or awaits a slot of the key
  [[nodiscard]] std::size_t waiting() const { return waiting_; }

 private:
  [[nodiscard]] bool is_full(const FairQueue<Due>& line, const std::string& flow) const;
  [[nodiscard]] Taken take_slot(Due&, std::string name, FairLimits);
  [[nodiscard]] FairLimits limits_of_key() const;

  // The first letter of a name says whether it is that of a key or a member. An idle destination has no entry.
  std::map<std::string, FairQueue<Due>> by_name_;
  FairQueue<Due> first_places_{{.per_flow = 1}};  // its flows are pairs of a queue and a receiver
  std::deque<Due> resumed_;
  std::size_t waiting_ = 0;
  std::size_t extra_ = 0;  // the slots that keys hold beyond their first
};

}  // namespace ringside::messages

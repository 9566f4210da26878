// The keys that have a message due, waiting for their turn to send it (decisions/0126). Queues take turns, so a backlog in
// one doesn't delay the others. Pure: no clock, I/O or threads.
//
// An entry is only a key and a queue. The message stays in the store until its turn comes, and memory is limited by simply
// not remembering further keys. A sweep, which is a scan of the store for overdue messages, finds those again.
#pragma once

#include <map>

#include "daemon/base/fair_queue.hpp"
#include "daemon/messages/model/outbox_timer.hpp"

namespace ringside::messages {

class Backlog {
 public:
  // A slot lets a key read its row and hand one message to the receiver. `capacity` is the most entries that may wait.
  explicit Backlog(FairLimits limits, std::size_t capacity = limits::deliveries_waiting)
      : slots_(limits), capacity_(capacity) {}

  // Takes a slot, unless the queue has to wait for one.
  [[nodiscard]] bool try_start(std::string_view queue) { return slots_.try_acquire(queue); }
  void release(std::string_view queue) { slots_.release(queue); }

  // Reserves a place for an entry, which may wait for something else before its push(). Returns false if there is none.
  //
  // A queue can only grow while it is shorter than the free space, so there is always room for the others (Choudhury and
  // Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches", 1998). A queue that has overflowed stays
  // full until it has shrunk by half, so that new messages don't keep overtaking those that were left in the store.
  // Limited queues can keep their places for hours, so a queue's first entry may exceed the capacity, up to twice.
  [[nodiscard]] bool admit(std::string_view queue);
  [[nodiscard]] bool is_full(std::string_view queue) const;
  void push(Due);  // requires an earlier admit()
  // Gives a slot to the entry whose turn it is, and frees its place. nullopt: no entry can start now.
  [[nodiscard]] std::optional<Due> pop();

  // Whether a queue that has overflowed has got room again since the last call.
  [[nodiscard]] bool take_sweep_request() { return std::exchange(wants_sweep_, false); }
  [[nodiscard]] std::size_t size() const { return size_; }  // the places that are taken

 private:
  struct Length {
    std::size_t places = 0;
    std::optional<std::size_t> reopens_at{};  // set while the queue is full
  };

  FairQueue<Due> slots_;
  const std::size_t capacity_;
  std::map<std::string, Length, std::less<>> lengths_;  // only of queues that have taken places
  std::size_t size_ = 0;
  bool wants_sweep_ = false;
};

}  // namespace ringside::messages

// Enforces the `concurrency` and `rate` of queues across the cluster. A delivery in a limited queue needs a permit, which
// the scheduler gets here. Only the scheduler's worker has this object.
#pragma once

#include "daemon/messages/model/outbox_timer.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::messages {

class Node;

class QueuePermits {
 public:
  // Gets each delivery that acquire() has queued, always asynchronously. `has_permit` is false if the queue is no longer
  // limited, or if this member is about to exit.
  using OnGranted = std::function<void(Due, bool has_permit)>;

  QueuePermits(worker::Context&, Node&, OnGranted) {}

  [[nodiscard]] bool is_limited(std::string_view /*queue*/) const { return false; }
  void acquire(const std::string& /*queue*/, Due) {
  }  // requires is_limited(). Deliveries of one queue keep their order
  // Returns a permit. `pause` is the Retry-After of a 429 response, which pauses the whole queue; 0: none.
  void release(const std::string& /*queue*/, Millis /*pause*/) {}
  void on_view() {}  // call when the ring, the members or the configuration may have changed
};

}  // namespace ringside::messages

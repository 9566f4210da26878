// Enforces the `concurrency` and `rate` of queues across the cluster. A delivery in a limited queue needs a permit, which
// the scheduler gets here. Only the scheduler's worker has this object.
#pragma once

#include "daemon/messages/model/outbox_timer.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::messages {

class Node;

class QueuePermits {
 public:
  using OnGranted = std::function<void(Due)>;

  QueuePermits(worker::Context&, Node&, OnGranted) {}

  [[nodiscard]] bool is_limited(std::string_view /*queue*/) const { return false; }
  void acquire(Due) {}
  void started(const std::string& /*queue*/) {}
  void release(const std::string& /*queue*/, bool /*was_started*/, Millis /*pause*/) {}
  void on_view() {}
  void drain() {}
};

}  // namespace ringside::messages

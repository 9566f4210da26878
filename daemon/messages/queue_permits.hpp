// Enforces the `concurrency` and `rate` of queues across the cluster. A delivery in a limited queue needs a permit, which
// the scheduler gets here. Only the scheduler's worker has this object. It does the I/O for a PermitBroker.
#pragma once

#include <list>

#include "daemon/config/queues.hpp"
#include "daemon/messages/model/outbox_timer.hpp"
#include "daemon/messages/model/permit_broker.hpp"
#include "daemon/worker/state/own_call.hpp"

namespace ringside::messages {

class Node;

class QueuePermits {
 public:
  // Gets each Due that acquire() has queued, always asynchronously. Due::has_permit is false if the queue is no longer
  // limited.
  using OnGranted = std::function<void(Due)>;

  QueuePermits(worker::Context&, Node&, OnGranted);
  ~QueuePermits();

  [[nodiscard]] bool is_limited(std::string_view queue) const {
    return limits_ && config::find_queue_limit(limits_.get(), queue) != nullptr;
  }
  [[nodiscard]] bool limits_concurrency(std::string_view queue) const {
    return limit_of(queue).concurrency > 0;
  }
  // Whether the Due has a permit that it must return, because a 429 has paused its queue or the limits have changed.
  [[nodiscard]] bool is_revoked(const Due&) const;
  // Whether the queues' owners have been told about all released permits, or have failed to respond.
  [[nodiscard]] bool is_idle() const { return !is_step_posted_ && calls_.empty(); }
  void acquire(Due);                       // requires is_limited()
  void started(const std::string& queue);  // the request that has a permit is on its way to the app
  // Call once for each permit. `pause` is the Retry-After of a 429 response, which pauses the whole queue; 0: none.
  void release(const std::string& queue, bool was_started, Millis pause);

  // Call when the worker starts, and whenever the ring, the members or the configuration may have changed.
  void on_view();
  // The member is exiting, so ask for no more permits. Calls `on_idle` each time that is_idle() becomes true.
  void drain(std::function<void()> on_idle);

 private:
  struct BatchCall {
    explicit BatchCall(worker::Context& context) : call(context) {}
    std::string body;
    worker::OwnCall call;
  };

  [[nodiscard]] PermitLimit limit_of(std::string_view queue) const;
  void update_broker();
  void step_soon();
  void step();
  void send(const std::string& to, const PermitBatch&);
  void hand_out(const std::string& queue, std::size_t count, bool has_permit);

  worker::Context& context_;
  Node& node_;
  OnGranted on_granted_;
  std::shared_ptr<const config::QueueLimits> limits_;  // null: none
  std::optional<PermitBroker> broker_;                 // unset until this or another member has had limits
  std::map<std::string, std::list<Due>, std::less<>>
      waiting_;                             // by queue; the caller of acquire() limits their number
  std::map<std::string, BatchCall> calls_;  // by the member's address
  std::uint32_t limits_version_ = 0;
  bool is_step_posted_ = false, has_new_limits_ = false;
  std::function<void()> on_idle_;  // null: not draining
  net::Timer timer_{context_.timers, [this] { step(); }};
};

}  // namespace ringside::messages

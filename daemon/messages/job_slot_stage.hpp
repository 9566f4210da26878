// Makes a delivery (the request that carries a stored message) wait until its receiver has a slot for it. The rules are in
// model/job_slots.hpp. Waiting here is the backpressure that senders feel, and it costs no writes.
//
// A stage is a step in the handling of a request. A turn is a request's exclusive access to its key.
#pragma once

#include <mutex>

#include "daemon/keys/turn.hpp"
#include "daemon/messages/model/job_slots.hpp"
#include "daemon/worker/stages/timing.hpp"
#include "daemon/worker/upstream/wakeups.hpp"

namespace ringside::messages {

// The slots that all workers of a member share.
struct SharedJobSlots {
  explicit SharedJobSlots(int max_concurrency);

  std::mutex mutex;  // guards the other members, and the entries in them
  JobSlots jobs;
  // For messages that are events of another feature. Clients are waiting for those, so they don't compete with jobs.
  JobSlots events;
  obs::LogThrottle slow_log_throttle;
};

class JobSlotStage;

// The part that belongs to one worker.
class WorkerJobSlots {
 public:
  WorkerJobSlots(SharedJobSlots& shared, net::WriteBatch& batch) : shared_(shared), wakeups_(batch) {}

  void reroute_moved_keys();  // call when the ring has changed

 private:
  friend class JobSlotStage;

  SharedJobSlots& shared_;
  worker::Wakeups wakeups_;
  std::list<JobSlotStage*> waiting_;
};

class JobSlotStage final : public worker::Stage, JobSlots::Entry, worker::Wakeups::Waiter {
 public:
  JobSlotStage(worker::HttpExchange& exchange, const keys::Turn& turn, worker::TimingStage& timing,
               WorkerJobSlots& worker)
      : Stage(exchange), turn_(turn), timing_(timing), worker_(worker) {}
  ~JobSlotStage() override { release(); }

  void release();      // gives up the slot, or the place in the queue for one
  void release_key();  // keeps the slot, but lets the key's next delivery have one too

  worker::Next on_app() override;
  void on_send(worker::UpstreamHead&) override {
    was_sent_ = true;
    key_wait_timer_.cancel();
  }
  void on_forward(worker::UpstreamHead&) override;
  worker::Next on_action(const forward::Action&) override;
  void on_end() override { release(); }

 private:
  friend class WorkerJobSlots;

  void on_wake() override;  // the waiting delivery has got its slot, or now waits for its key
  void stop_waiting();
  void reclaim_slot_if_slow();
  void limit_key_wait();
  void end_key_wait();
  void start_others(Instant now);  // requires the mutex

  const keys::Turn& turn_;
  worker::TimingStage& timing_;
  WorkerJobSlots& worker_;
  JobSlots* slots_ = nullptr;  // where the delivery waits or runs; null: it does neither
  bool was_sent_ = false;      // to this member's app, since the delivery got its slot
  std::optional<std::list<JobSlotStage*>::iterator> waits_at_;  // its place in WorkerJobSlots::waiting_
  net::Timer slow_timer_{context_.timers, [this] { reclaim_slot_if_slow(); }};
  net::Timer key_wait_timer_{context_.timers, [this] { end_key_wait(); }};
};

}  // namespace ringside::messages

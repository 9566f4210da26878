// The state of messages in one worker thread. Any worker may receive a message, but only the first one sends
// them.
#pragma once

#include "daemon/messages/clock_repair.hpp"
#include "daemon/messages/node.hpp"
#include "daemon/messages/scheduler.hpp"
#include "daemon/messages/shared_counts.hpp"
#include "daemon/messages/turn_reservation.hpp"

namespace ringside::messages {

class Worker final : public worker::FeatureWorker {
 public:
  Worker(Node&, worker::WorkerSetup);

  [[nodiscard]] Scheduler& scheduler() { return *scheduler_; }  // only on the first worker

  Node& node;
  WorkerDeliveries deliveries;
  TurnReservation::List reservations;

 private:
  // Adds the stages (steps in the handling of a request) that a request needs if it delivers a message.
  void choose_stages(worker::FeatureStages&) override;
  // Called just before a request's changes are committed. Attaches its trace to the messages that it sends.
  void before_commit(const worker::IncomingRequest&, keys::Change&) override;
  void start() override;
  // Called when the view (this member's picture of the cluster) has changed.
  void on_view(const worker::ViewChange&) override;
  void drain() override;
  void cut(worker::Cut) override;  // aborts the selected kind of requests in flight
  [[nodiscard]] bool is_idle() const override { return !scheduler_ || scheduler_->idle(); }

  WorkerJobSlots job_slots_;
  std::function<void()> on_idle_;
  std::optional<Scheduler> scheduler_;
  std::optional<ClockRepair> clock_repair_;
  std::optional<SharedCounts> shared_counts_;
};

[[nodiscard]] inline Node& node_of(const worker::Context& context) {
  return context.features->get<Worker>().node;
}

}  // namespace ringside::messages

// The state of messages in one worker thread. Any worker may receive a message, but only the first one sends
// them.
#pragma once

#include "daemon/messages/node.hpp"
#include "daemon/messages/scheduler.hpp"

namespace ringside::messages {

class Worker final : public worker::FeatureWorker {
 public:
  Worker(Node&, worker::WorkerSetup);

  [[nodiscard]] Scheduler& scheduler() { return *scheduler_; }  // only on the first worker

  Node& node;
  WorkerDeliveries deliveries;

 private:
  void choose_stages(worker::FeatureStages&) override;
  void before_commit(const worker::IncomingRequest&, keys::Change&) override;
  void start() override;
  void on_view(const worker::ViewChange&) override;
  void drain() override;
  void cut(worker::Cut) override;  // aborts the selected kind of requests in flight
  [[nodiscard]] bool is_idle() const override { return !scheduler_ || scheduler_->idle(); }

  std::function<void()> on_idle_;
  std::optional<Scheduler> scheduler_;
};

[[nodiscard]] inline Node& node_of(const worker::Context& context) {
  return context.features->get<Worker>().node;
}

}  // namespace ringside::messages

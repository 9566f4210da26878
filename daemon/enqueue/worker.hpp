// This feature's state in one worker thread. Any worker may import jobs, but only the first one looks for them.
#pragma once

#include "daemon/enqueue/importer.hpp"
#include "daemon/messages/delivery_log.hpp"

namespace ringside::enqueue {

class Worker final : public worker::FeatureWorker {
 public:
  explicit Worker(const worker::WorkerSetup& setup) : FeatureWorker(type_tag<Worker>), log(setup.context) {
    if (setup.index == 0 && setup.context.store != nullptr) importer_.emplace(setup.context);
  }

  messages::DeliveryLog log;  // for the jobs that are dead-lettered because they are invalid
  obs::LogThrottle full_outbox_throttle;

 private:
  void start() override {
    if (importer_) importer_->start();
  }
  void on_view(const worker::ViewChange& change) override {
    if (importer_ && change.has_new_ring) importer_->on_ring();
  }
  void drain() override {
    if (importer_) importer_->stop();
  }

  std::optional<Importer> importer_;
};

}  // namespace ringside::enqueue

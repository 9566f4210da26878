// Adds the handling of messages to a worker thread. A turn is a request's exclusive access to its key, and
// its changes are committed together.
#include "daemon/messages/worker.hpp"

#include "daemon/messages/message_edit.hpp"
#include "daemon/messages/order_stage.hpp"
#include "daemon/messages/schedule_stage.hpp"
#include "daemon/messages/stages.hpp"
#include "daemon/worker/stages/feature_stages.hpp"

namespace ringside::messages {

Worker::Worker(Node& shared, worker::WorkerSetup setup)
    : FeatureWorker(type_tag<Worker>),
      node(shared),
      deliveries(shared.deliveries,
                 [&batch = setup.context.batch](std::function<void()> task) { batch.post(std::move(task)); }),
      job_slots_(shared.job_slots, setup.context.batch),
      on_idle_(std::move(setup.on_idle)) {
  if (setup.index == 0) scheduler_.emplace(setup.context, node, deliveries);
  if (setup.index == 0) clock_repair_.emplace(setup.context, node);
  if (setup.index == 0) shared_counts_.emplace(setup.context, node);
}

void Worker::choose_stages(worker::FeatureStages& stages) {
  if (!stages.has_turn() || !stages.request().is_delivery()) return;
  if (auto& request = stages.request(); !request.event) request.flow = request.feature_field(queue_field);
  stages.request().schedule = stages.request().feature_field(schedule_field);
  using enum worker::FeatureStages::Position;
  const keys::Turn& turn = stages.turn_stage().turn();
  auto& slot = stages.add<JobSlotStage>(before_turn, turn, stages.turn_stage().timing(), job_slots_);
  stages.add<DeliveryStage>(before_turn, stages.turn_stage(), slot, deliveries);  // also at the sender
  stages.add<OrderStage>(in_turn, stages.turn_stage());
  stages.add<ScheduleStage>(in_turn);
  stages.add<IsolatedRetryStage>(in_turn, stages.turn_stage(), node, slot);
}

// The messages that a turn sends continue the turn's own span, rather than that of the call that sent them.
void Worker::before_commit(const worker::IncomingRequest& request, keys::Change& change) {
  if (change.span.empty()) return;
  for (MessageChange& sent : change.operations.of<MessageChange>()) {
    if (sent.id) continue;
    sent.message->trace = change.span;
    MessageOptions options = sent.message->options();
    inherit_trace_context(options, request.http());
    sent.message->set_options(std::move(options));
  }
}

void Worker::start() {
  if (scheduler_) scheduler_->start();
}

void Worker::on_view(const worker::ViewChange& change) {
  if (scheduler_ && change.has_new_ring) scheduler_->on_ring();
  if (scheduler_) scheduler_->on_view();
  if (!change.keys_may_move) return;
  job_slots_.reroute_moved_keys();
  deliveries.wake();
}

void Worker::drain() {
  if (scheduler_) scheduler_->drain(on_idle_);
}

void Worker::cut(worker::Cut what) {
  if (scheduler_) scheduler_->cut(what);
}

}  // namespace ringside::messages

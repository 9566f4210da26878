#include "daemon/messages/job_slot_stage.hpp"

#include "daemon/base/text.hpp"
#include "daemon/messages/delivery_call.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/stages/app.hpp"

namespace ringside::messages {

SharedJobSlots::SharedJobSlots(int max_concurrency)
    : jobs(job_limits(max_concurrency)), events(event_limits(max_concurrency)) {}

// Rerouting one request may end others, so each is checked again. The pointers stay valid, because requests are only
// destroyed at the end of the event loop's iteration.
void WorkerJobSlots::reroute_moved_keys() {
  for (JobSlotStage* stage : std::vector(waiting_.begin(), waiting_.end())) {
    if (!stage->waits_at_) continue;
    const forward::Facts facts = stage->exchange_.facts();
    if (stage->forwarding_.routing().is_ours(facts.cluster)) continue;
    stage->release();
    stage->act(stage->forwarding_.key_free(facts));
  }
}

worker::Next JobSlotStage::on_app() {
  if (slots_ != nullptr) return worker::Next::go;
  SharedJobSlots& shared = worker_.shared_;
  JobSlots& slots = request_.event ? shared.events : shared.jobs;
  const Instant now = Clock::now();
  std::unique_lock lock(shared.mutex);
  slots.enter(*this, request_.feature_field(queue_field), request_.key, now);
  const JobSlots::State entered = state();
  const bool is_behind_key = waits_for_key();
  lock.unlock();

  using enum JobSlots::State;
  if (entered == outside) return answer({api::Code::overloaded, "too many jobs are waiting for the app"});
  slots_ = &slots;
  limit_key_wait();
  if (entered != queued) exchange_.downstream().admitted();
  if (entered == running) {
    slow_timer_.at(now + limits::job_slow_time);
    return worker::Next::go;
  }
  waits_at_ = worker_.waiting_.insert(worker_.waiting_.end(), this);
  timing_.enter(is_behind_key ? obs::Step::turn : obs::Step::queue);
  forwarding_.key_awaited(now);
  return act(forward::CountAsQueued{});  // or a backlog could use up forward.in_flight
}

// A delivery that has to wait for its key is admitted too, or it would hold up its queue at the sender.
void JobSlotStage::on_wake() {
  std::unique_lock lock(worker_.shared_.mutex);
  const bool has_slot = state() == JobSlots::State::running;
  lock.unlock();
  exchange_.downstream().admitted();
  if (!has_slot) return;
  stop_waiting();
  limit_key_wait();
  slow_timer_.after(limits::job_slow_time);
  act(forwarding_.key_free(exchange_.facts()));
}

void JobSlotStage::on_forward(worker::UpstreamHead& head) {
  for (const std::string_view name : {queue_field, key_wait_field})
    if (const std::string_view value = request_.feature_field(name); !value.empty()) head.add(name, value);
  exchange_.downstream().admitted();
}

// A delivery keeps its slot while it backs off before trying the same app again. An isolated retry still holds other
// deliveries back then, and they would otherwise take all slots while they wait for it.
worker::Next JobSlotStage::on_action(const forward::Action& action) {
  if (worker::leaves_app(action) && !(was_sent_ && std::holds_alternative<forward::Wait>(action))) release();
  return worker::Next::go;
}

void JobSlotStage::release_key() {
  if (slots_ == nullptr) return;
  const std::lock_guard lock(worker_.shared_.mutex);
  slots_->release_key(*this);
  start_others(Clock::now());
}

void JobSlotStage::release() {
  if (slots_ == nullptr) return;
  was_sent_ = false;
  slow_timer_.cancel();
  key_wait_timer_.cancel();
  {
    const Instant now = Clock::now();
    const std::lock_guard lock(worker_.shared_.mutex);
    slots_->leave(*this, now);
    start_others(now);
  }
  slots_ = nullptr;
  if (waits_at_) stop_waiting();
}

void JobSlotStage::stop_waiting() {
  worker_.waiting_.erase(*std::exchange(waits_at_, std::nullopt));
  worker_.wakeups_.cancel(*this);
}

void JobSlotStage::start_others(Instant now) {
  while (auto* const next = static_cast<JobSlotStage*>(slots_->start_next(now)))
    next->worker_.wakeups_.wake(*next);
}

void JobSlotStage::limit_key_wait() {
  std::string_view field = request_.feature_field(key_wait_field);
  const std::string_view time = take_until(field, ' ');
  if (!time.empty() && !forwarding_.routing().executed_maybe())
    key_wait_timer_.after(Millis(integer_or(time, 0)));
}

// A delivery that is only waiting for the app stays, because it would lose its place among the other queues.
void JobSlotStage::end_key_wait() {
  std::unique_lock lock(worker_.shared_.mutex);
  const bool is_behind_key = waits_for_key();
  lock.unlock();
  if (!is_behind_key && !turn_.is(keys::Turn::State::waiting)) return limit_key_wait();
  answer(
      {api::Code::key_queue_full, "the key is busy, so the job returns its queue's permit while it waits"});
}

// An app with app.max_concurrency has said how much it can take, so there a slot is only reclaimed from a delivery that
// is still waiting for its key.
void JobSlotStage::reclaim_slot_if_slow() {
  if (context_.config.app.max_concurrency > 0 && !turn_.is(keys::Turn::State::waiting)) return;
  const Instant now = Clock::now();
  const std::lock_guard lock(worker_.shared_.mutex);
  if (const Instant again = slots_->reclaim(*this, now); again != never) return slow_timer_.at(again);
  if (slots_->queued() > 0 && worker_.shared_.slow_log_throttle.due(now))
    obs::log(obs::Level::warn, "alarms_slow",
             {{"count", std::uint64_t{slots_->slow()}},
              {"cause", "the app has not responded to these within " + print_duration(limits::job_slow_time) +
                            ", so other alarms and messages are late"},
              {"remedy",
               "make the handler respond sooner; if the app can only handle a few requests at once, set "
               "app.max_concurrency"}});
  start_others(now);
}

}  // namespace ringside::messages

#include "daemon/messages/queue_permits.hpp"

#include "daemon/messages/node.hpp"
#include "daemon/messages/permit_call.hpp"

namespace ringside::messages {
namespace {

// A member that has left the ring still counts, because its last deliveries to other members may be running.
PermitBroker::Cluster cluster_for_permits(const api::View& view) {
  PermitBroker::Cluster cluster{view.address, view.ring, {}, view.cache_valid_since};
  for (const api::MemberView& member : view.members)
    if (api::is_running_peer(member)) cluster.members.push_back(member.address);
  return cluster;
}

}  // namespace

QueuePermits::QueuePermits(worker::Context& context, Node& node, OnGranted on_granted)
    : context_(context), node_(node), on_granted_(std::move(on_granted)) {
  node_.set_permit_receiver([this](PermitBatch received) {
    boost::asio::post(context_.io, [this, batch = std::move(received)] {
      if (!broker_) update_broker();
      broker_->receive(batch, Clock::now());
      step_soon();
    });
  });
}

QueuePermits::~QueuePermits() {
  node_.set_permit_receiver(nullptr);
}

PermitLimit QueuePermits::limit_of(std::string_view queue) const {
  const config::QueueLimit* const limit = config::find_queue_limit(limits_.get(), queue);
  if (limit == nullptr) return {};
  return {limit->concurrency, limit->rate == 0 ? Duration() : Duration(limit->period) / limit->rate};
}

bool QueuePermits::is_revoked(const Due& due) const {
  return due.has_permit &&
         (due.limits_version != limits_version_ || broker_->is_paused(due.queue, Clock::now()));
}

void QueuePermits::acquire(Due due) {
  if (!on_idle_) broker_->want(due.queue);
  std::list<Due>& line = waiting_[due.queue];
  // One that has been through the line already, and has then waited for its receiver, is older than the rest.
  line.insert(due.is_first_for_receiver ? line.begin() : line.end(), std::move(due));
  step_soon();
}

void QueuePermits::started(const std::string& queue) {
  broker_->started(queue);
  step_soon();
}

void QueuePermits::release(const std::string& queue, bool was_started, Millis pause) {
  const Instant now = Clock::now();
  pause = std::min<Millis>(pause, limits::queue_pause_max);
  if (pause > Millis::zero()) node_.meter_throttle(queue, now + pause);
  broker_->release(queue, was_started, pause, now);
  step_soon();
}

void QueuePermits::on_view() {
  if (broker_ || context_.view->queue_limits) update_broker();
}

void QueuePermits::update_broker() {
  const api::View& view = *context_.view;
  if (broker_)
    broker_->set_cluster(cluster_for_permits(view));
  else
    broker_.emplace(cluster_for_permits(view), view.started, std::bind_front(&QueuePermits::limit_of, this));
  if (std::exchange(limits_, view.queue_limits) != view.queue_limits) {
    has_new_limits_ = true;
    ++limits_version_;
  }
  step_soon();
}

void QueuePermits::drain(std::function<void()> on_idle) {
  on_idle_ = std::move(on_idle);
  for (const auto& [queue, line] : waiting_) broker_->withdraw(queue);
  if (!waiting_.empty()) step_soon();
}

// Deferring the step puts all changes of one pass through the event loop into the same batches.
void QueuePermits::step_soon() {
  if (std::exchange(is_step_posted_, true)) return;
  boost::asio::post(context_.io, [this] {
    is_step_posted_ = false;
    step();
  });
}

void QueuePermits::step() {
  std::vector<std::string> unlimited;
  if (std::exchange(has_new_limits_, false)) {
    for (const auto& [queue, line] : waiting_)
      if (!is_limited(queue)) broker_->withdraw(unlimited.emplace_back(queue));
    broker_->limits_changed();
  }
  const PermitBroker::Output output = broker_->step(Clock::now());
  output.wake_at == never ? timer_.cancel() : timer_.at(output.wake_at);
  for (const auto& [to, batch] : output.batches) send(to, batch);
  for (const auto& [queue, count] : output.granted) hand_out(queue, static_cast<std::size_t>(count), true);
  for (const std::string& queue : unlimited)
    if (const auto line = waiting_.find(queue);
        line != waiting_.end())  // the grants may have served everyone
      hand_out(queue, line->second.size(), false);
  if (on_idle_ && is_idle()) on_idle_();
}

void QueuePermits::send(const std::string& to, const PermitBatch& batch) {
  BatchCall& sending = calls_.try_emplace(to, context_).first->second;
  sending.body = to_string(batch);
  sending.call.send({.method = "POST",
                     .target = permits_path,
                     .body = sending.body,
                     .timeout = limits::permit_call_time,
                     .node = to},
                    [this, to](const worker::OwnCall::Answer& answer) {
                      // The status isn't enough, because a call to a member that seems to be down gets a 404 too.
                      if (answer.error == api::row(worker::no_store().code).name)
                        broker_->has_no_store(to);
                      else
                        broker_->sent(to, answer.status == 204, Clock::now());
                      calls_.erase(to);
                      step_soon();
                    });
}

void QueuePermits::hand_out(const std::string& queue, std::size_t count, bool has_permit) {
  for (; count > 0; --count) {
    const auto line = waiting_.find(queue);
    Due due = std::move(line->second.front());
    line->second.pop_front();
    if (line->second.empty()) waiting_.erase(line);
    due.has_permit = has_permit;
    due.limits_version = limits_version_;
    on_granted_(std::move(due));
  }
}

}  // namespace ringside::messages

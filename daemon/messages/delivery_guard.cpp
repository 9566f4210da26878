// Admits and cancels deliveries, the requests that carry stored messages to their receiving keys.
#include "daemon/messages/delivery_guard.hpp"

#include <utility>

namespace ringside::messages {

void SharedDeliveries::cancel(const Cancelled& message) const {
  const std::lock_guard lock(mutex_);
  for (WorkerDeliveries* worker : workers_) worker->post_([worker, message] { worker->cancel(message); });
}

std::vector<keys::RepeatId> SharedDeliveries::running() const {
  std::vector<keys::RepeatId> ids;
  const std::lock_guard lock(mutex_);
  for (const DeliveryLimiter::Entry& each : limiter_.entries())
    if (const auto& entry = static_cast<const Entry&>(each); entry.is_at_app) ids.push_back(entry.id);
  return ids;
}

// Requires the lock.
void SharedDeliveries::wake_workers() const {
  if (!limiter_.has_waiting()) return;
  for (WorkerDeliveries* worker : workers_)
    if (!worker->is_wake_scheduled_.exchange(true)) worker->post_([worker] { worker->wake(); });
}

// --- one worker

WorkerDeliveries::WorkerDeliveries(SharedDeliveries& shared, Post post)
    : shared_(shared), post_(std::move(post)) {
  const std::lock_guard lock(shared_.mutex_);
  shared_.workers_.push_back(this);
}

WorkerDeliveries::~WorkerDeliveries() {
  const std::lock_guard lock(shared_.mutex_);
  std::erase(shared_.workers_, this);
}

// A callback may end other requests, so each guard is checked again before its call. The pointers stay valid,
// because requests are only destroyed at the end of the event loop iteration.
void WorkerDeliveries::call_listeners(const auto& is_wanted, const auto& call) {
  std::vector<DeliveryGuard*> wanted;
  for (DeliveryGuard& guard : guards_)
    if (is_wanted(guard)) wanted.push_back(&guard);
  for (DeliveryGuard* guard : wanted)
    if (guard->is_linked() && is_wanted(*guard)) call(guard->listener_);
}

void WorkerDeliveries::wake() {
  is_wake_scheduled_ = false;
  call_listeners(std::mem_fn(&DeliveryGuard::is_waiting),
                 std::mem_fn(&DeliveryGuard::Listener::on_limiter_change));
}

void WorkerDeliveries::cancel(const Cancelled& message) {
  call_listeners([&](const DeliveryGuard& guard) { return guard.entry_.id == message.id; },
                 [&](DeliveryGuard::Listener& listener) { listener.on_cancelled(message); });
  if (on_cancelled) on_cancelled(message);
}

// --- one delivery

DeliveryGuard::DeliveryGuard(WorkerDeliveries& worker, Listener& listener)
    : worker_(worker), shared_(worker.shared_), listener_(listener) {}

void DeliveryGuard::begin(keys::RepeatId message) {
  entry_.id = message;
  worker_.guards_.push_back(*this);
}

Instant DeliveryGuard::enter(DeliveryLimiter::Kind kind, Duration max_wait, bool is_urgent, Instant now) {
  if (state_ == State::admitted) return now;
  const std::lock_guard lock(shared_.mutex_);
  entry_.kind = kind;
  entry_.max_wait = max_wait;
  entry_.is_urgent = is_urgent;
  const Instant admitted_at = shared_.limiter_.enter(entry_, now);
  state_ = admitted_at == now ? State::admitted : State::waiting;
  if (state_ == State::admitted) shared_.wake_workers();
  return admitted_at;
}

void DeliveryGuard::record_app_crash() {
  const std::lock_guard lock(shared_.mutex_);
  shared_.limiter_.app_has_ended(Clock::now());
}

void DeliveryGuard::leave() {
  if (std::exchange(state_, State::outside) == State::outside) return;
  const std::lock_guard lock(shared_.mutex_);
  entry_.is_at_app = false;
  shared_.limiter_.leave(entry_);
  shared_.wake_workers();
}

void DeliveryGuard::end() {
  leave();
  unlink();
}

}  // namespace ringside::messages

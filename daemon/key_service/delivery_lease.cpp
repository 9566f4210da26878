#include "daemon/key_service/delivery_lease.hpp"

#include <utility>

namespace ringside::keys {

void SharedDeliveries::cancel(const std::vector<Cancelled>& all) const {
  const std::lock_guard lock(mutex_);
  for (WorkerDeliveries* worker : workers_)
    worker->post_([worker, all] {
      for (const Cancelled& each : all) worker->cancel(each);
    });
}

std::vector<RepeatId> SharedDeliveries::running() const {
  std::vector<RepeatId> ids;
  const std::lock_guard lock(mutex_);
  for (const DeliveryGate::Entry& each : gate_.entries())
    if (const auto& entry = static_cast<const Entry&>(each); entry.is_at_app) ids.push_back(entry.id);
  return ids;
}

// Requires the lock.
void SharedDeliveries::wake_workers() const {
  if (!gate_.has_waiting()) return;
  for (WorkerDeliveries* worker : workers_)
    if (!worker->wakes_soon_.exchange(true)) worker->post_([worker] { worker->wake(); });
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

// A call may end other requests. They are destroyed only at the end of the event loop's iteration.
void WorkerDeliveries::visit(const auto& is_wanted, const auto& call) {
  std::vector<DeliveryLease*> wanted;
  for (DeliveryLease& lease : leases_)
    if (is_wanted(lease)) wanted.push_back(&lease);
  for (DeliveryLease* lease : wanted)
    if (lease->is_linked() && is_wanted(*lease)) call(lease->listener_);
}

void WorkerDeliveries::wake() {
  wakes_soon_ = false;
  visit(std::mem_fn(&DeliveryLease::is_waiting), std::mem_fn(&DeliveryLease::Listener::on_gate));
}

void WorkerDeliveries::cancel(const Cancelled& message) {
  visit([&](const DeliveryLease& lease) { return lease.entry_.id == message.id; },
        [&](DeliveryLease::Listener& listener) { listener.on_cancelled(message); });
  if (on_cancelled) on_cancelled(message);
}

// --- one delivery

DeliveryLease::DeliveryLease(WorkerDeliveries& worker, Listener& listener)
    : worker_(worker), shared_(worker.shared_), listener_(listener) {}

void DeliveryLease::begin(RepeatId message) {
  entry_.id = message;
  worker_.leases_.push_back(*this);
}

Instant DeliveryLease::enter(DeliveryGate::Kind kind, Duration patience, Instant now) {
  if (state_ == State::admitted) return now;
  const std::lock_guard lock(shared_.mutex_);
  entry_.kind = kind;
  entry_.patience = patience;
  const Instant opens = shared_.gate_.enter(entry_, now);
  state_ = opens == now ? State::admitted : State::waiting;
  if (state_ == State::admitted) shared_.wake_workers();
  return opens;
}

void DeliveryLease::note_end_of_app() {
  const std::lock_guard lock(shared_.mutex_);
  shared_.gate_.app_has_ended(Clock::now());
}

void DeliveryLease::leave() {
  if (std::exchange(state_, State::outside) == State::outside) return;
  const std::lock_guard lock(shared_.mutex_);
  entry_.is_at_app = false;
  shared_.gate_.leave(entry_);
  shared_.wake_workers();
}

void DeliveryLease::end() {
  leave();
  unlink();
}

}  // namespace ringside::keys

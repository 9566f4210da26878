// Queues requests for a slot, one of the app.max_concurrency requests that the app may handle at once. The
// "share" is the portion of the slots that uploads, event streams and unread responses may use. The "reserve"
// is one extra slot for a request that completes a key's move to another member.
#include "daemon/worker/upstream/app_queue.hpp"

#include <algorithm>
#include <cassert>

namespace ringside::worker {

AppSlots::Acquired AppSlots::acquire(Claim& claim, Wakeups& wakeups, bool may_wait) {
  const std::lock_guard lock(mutex_);
  if (policy_.try_acquire(claim.workload_, claim.flow_)) {
    if (!claim.flow_.empty()) claim.granted_at_ = Clock::now();
    return Acquired::at_once;
  }
  record_wait(Clock::now());
  if (!may_wait) return Acquired::refused;
  const bool is_busy_with_other_work = policy_.is_busy_with_other_work();
  claim.wakeups_ = &wakeups;
  claim.ticket_ = policy_.push(claim.workload_, &claim, claim.flow_);
  grant_free_slots();
  return is_busy_with_other_work ? Acquired::waits_for_other_work : Acquired::waits;
}

// The next request starts later, from the event loop, because this one is still ending and still occupies its
// connection to the app.
void AppSlots::release(Claim& claim) {
  const std::lock_guard lock(mutex_);
  if (claim.ticket_)
    policy_.remove(*std::exchange(claim.ticket_, std::nullopt));
  else
    policy_.release(claim.workload_, claim.flow_,
                    claim.flow_.empty() ? Duration() : Clock::now() - claim.granted_at_);
  grant_free_slots();
}

void AppSlots::add_blocked_calls(std::string_view caller, int change) {
  const std::lock_guard lock(mutex_);
  policy_.add_blocked_calls(caller, change);
  grant_free_slots();
}

void AppSlots::admit_overdue(forward::Workload workload) {
  const std::lock_guard lock(mutex_);
  policy_.admit_overdue(workload);
  grant_free_slots();
}

bool AppSlots::may_be_deadlocked(const Claim& waiting) const {
  const std::lock_guard lock(mutex_);
  return waiting.ticket_ && policy_.may_be_deadlocked();
}

void AppSlots::grant_free_slots() {
  while (const auto next = policy_.pop()) {
    (*next)->ticket_.reset();
    (*next)->granted_at_ = Clock::now();
    (*next)->wakeups_->wake(**next);
  }
}

AppQueue::Verdict AppQueue::enter(Request& request, std::optional<std::uint32_t> key_hash) {
  if (key_hash && request.key_counter_ == 0) {
    const std::size_t counter_index = *key_hash % key_counters;
    if (requests_per_key_[counter_index] >= context_.config.forward.queue_per_key) return Verdict::key_full;
    ++requests_per_key_[counter_index];
    request.key_counter_ = static_cast<std::uint16_t>(counter_index + 1);
  }
  if (!slots_ || request.has_slot_) return Verdict::go;
  // Only requests count towards app.queue. Whoever sends the other kinds limits them, and would just send them again.
  const bool is_request = !forward::can_wait(request.workload_);
  const auto acquired =
      slots_->acquire(request, wakeups_,
                      !is_request || request.completes_move_ || queued_requests_ < context_.config.app.queue);
  if (acquired == AppSlots::Acquired::refused) return Verdict::queue_full;
  if (acquired == AppSlots::Acquired::at_once) {
    give_slot(request);
    return Verdict::go;
  }
  request.queued_in_ = this;
  ++queued_;
  queued_requests_ += is_request;
  update_queue_metric();
  if (request.completes_move_) {
    queued_moves_.push_back(request);
    context_.batch.flush(*this);
  }
  return is_request && acquired == AppSlots::Acquired::waits ? Verdict::wait : Verdict::wait_longer;
}

bool AppQueue::enter_share(Request& request, bool is_event_stream) {
  if (!slots_ || request.share_ == Share::entered) return true;
  assert(request.share_ == Share::none && request.queued_in_ == nullptr);
  request.is_event_stream_ = is_event_stream;
  request.share_ = slots_->enter_share(is_event_stream) ? Share::entered : Share::awaited;
  if (request.share_ == Share::entered) return true;
  share_queues_[is_event_stream].push_back(request);
  update_queue_metric();
  if (!share_timer_.pending()) share_timer_.after({});
  return false;
}

bool AppQueue::enter_unread(Request& request) {
  if (!slots_) return true;
  leave_share(request);
  if (slots_->add_unread()) request.share_ = Share::unread;
  return request.share_ == Share::unread;
}

void AppQueue::leave_share(Request& request) {
  auto& queue = share_queues_[request.is_event_stream_];
  switch (std::exchange(request.share_, Share::none)) {
    case Share::none: break;
    case Share::awaited:
      queue.erase(queue.iterator_to(request));
      update_queue_metric();
      break;
    case Share::unread: slots_->remove_unread(); break;
    case Share::entered:
      slots_->leave_share(request.is_event_stream_);
      if (share_timer_.pending()) share_timer_.after({});
  }
}

// The timer keeps polling while requests are waiting, because other workers don't notify this one when they
// free up part of the share.
void AppQueue::admit_to_share() {
  for (auto& queue : share_queues_)
    while (!queue.empty() && slots_->enter_share(queue.front().is_event_stream_)) {
      Request& request = queue.front();
      queue.pop_front();
      update_queue_metric();
      request.share_ = Share::entered;
      request.on_share();
    }
  if (share_queues_[0].empty() && share_queues_[1].empty()) return;
  slots_->record_wait(Clock::now());
  share_timer_.after(limits::slot_check_pause);
}

void AppQueue::leave(Request& request) {
  leave_key(request);
  leave_share(request);
  if (request.queued_in_ != nullptr) withdraw(request);
  if (!std::exchange(request.has_slot_, false)) return;
  context_.metrics.at_app.add(-1);
  context_.key_move_requests_at_app -= request.completes_move_;
  if (reserve_holder_ == &request) {
    reserve_holder_ = nullptr;
    context_.batch.flush(*this);
  } else {
    slots_->release(request);
  }
}

void AppQueue::give_slot(Request& request) {
  request.has_slot_ = true;
  context_.metrics.at_app.add(1);
  context_.key_move_requests_at_app += request.completes_move_;
}

void AppQueue::on_granted(Request& request) {
  dequeue(request);
  give_slot(request);
  request.on_slot();
}

// Another worker may have granted the request a slot just now, which is then passed on.
void AppQueue::withdraw(Request& request) {
  slots_->release(request);
  wakeups_.cancel(request);
  dequeue(request);
}

void AppQueue::update_queue_metric() {
  context_.metrics.app_queue.set(queued_ + std::ssize(share_queues_[0]) + std::ssize(share_queues_[1]));
}

void AppQueue::dequeue(Request& request) {
  request.queued_in_ = nullptr;
  --queued_;
  queued_requests_ -= !forward::can_wait(request.workload_);
  if (request.completes_move_) queued_moves_.erase(queued_moves_.iterator_to(request));
  update_queue_metric();
}

void AppQueue::flush() {
  while (!queued_moves_.empty() && reserve_holder_ == nullptr) {
    Request& request = queued_moves_.front();
    withdraw(request);
    reserve_holder_ = &request;
    give_slot(request);
    request.on_slot();
  }
}

}  // namespace ringside::worker

// Queues requests for a slot, one of the app.max_concurrency requests that the app may handle at once. The
// "share" is the portion of the slots that uploads, event streams and unread responses may use. The "reserve"
// is one extra slot for a request that completes a key's move to another member.
#include "daemon/worker/upstream/app_queue.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <cassert>

namespace ringside::worker {

AppQueue::AppQueue(Context& context, std::shared_ptr<AppSlots> slots, std::size_t worker)
    : context_(context), slots_(std::move(slots)), worker_(worker) {
  if (slots_)
    slots_->register_worker(worker_,
                            [this] { boost::asio::post(context_.io, [this] { keep_returned_slot(); }); });
}

AppQueue::~AppQueue() {
  if (slots_) slots_->stop_waiting(worker_);  // other workers must not hand slots to this one
}

AppQueue::Verdict AppQueue::enter(Request& request, std::optional<std::uint32_t> key_hash) {
  if (key_hash && request.key_counter_ == 0) {
    const std::size_t counter_index = *key_hash % key_counters;
    if (requests_per_key_[counter_index] >= context_.config.forward.queue_per_key) return Verdict::key_full;
    ++requests_per_key_[counter_index];
    request.key_counter_ = static_cast<std::uint16_t>(counter_index + 1);
  }
  if (!slots_ || request.has_slot_) return Verdict::go;
  if (queue_.empty() && (spare_slots_ > 0 || slots_->take_free_slot())) {
    if (spare_slots_ > 0) --spare_slots_;
    give_slot(request);
    return Verdict::go;
  }
  slots_->record_wait(Clock::now());
  if (request.completes_move_) {  // exempt from app.queue, because the scheduler limits these requests
    ++moves_queued_;
    context_.batch.flush(*this);
  } else if (std::ssize(queue_) >= context_.config.app.queue) {
    return Verdict::queue_full;
  }
  queue_.push_back(request);
  update_queue_metric();
  if (slots_->start_waiting(worker_)) keep_returned_slot();
  return Verdict::wait;
}

bool AppQueue::enter_share(Request& request, bool is_event_stream) {
  if (!slots_ || request.share_ == Share::entered) return true;
  assert(request.share_ == Share::none && !request.is_linked());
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
  if (request.is_linked()) {
    dequeue(request);
    if (queue_.empty()) slots_->stop_waiting(worker_);
  }
  if (!std::exchange(request.has_slot_, false)) return;
  context_.metrics.at_app.add(-1);
  context_.key_move_requests_at_app -= request.completes_move_;
  if (reserve_holder_ == &request) {
    reserve_holder_ = nullptr;
    context_.batch.flush(*this);
  } else if (slots_->release_slot(worker_)) {
    keep_returned_slot();
  }
}

void AppQueue::give_slot(Request& request) {
  request.has_slot_ = true;
  context_.metrics.at_app.add(1);
  context_.key_move_requests_at_app += request.completes_move_;
}

void AppQueue::give_reserve_slot() {
  Request& request = *std::ranges::find_if(queue_, &Request::completes_move_);
  dequeue(request);
  reserve_holder_ = &request;
  give_slot(request);
  request.on_slot();
}

void AppQueue::update_queue_metric() {
  context_.metrics.app_queue.set(std::ssize(queue_) + std::ssize(share_queues_[0]) +
                                 std::ssize(share_queues_[1]));
}

void AppQueue::dequeue(Request& request) {
  queue_.erase(queue_.iterator_to(request));
  moves_queued_ -= request.completes_move_;
  update_queue_metric();
}

// Keeps a returned slot until flush() gives it to a queued request. The slot is not reused at once, because
// the request that returned it is still ending and still occupies its connection to the app.
void AppQueue::keep_returned_slot() {
  ++spare_slots_;
  context_.batch.flush(*this);
}

void AppQueue::flush() {
  for (;;) {
    while (spare_slots_ > 0 && !queue_.empty()) {
      Request& request = queue_.front();
      dequeue(request);
      --spare_slots_;
      give_slot(request);
      request.on_slot();
    }
    while (moves_queued_ > 0 && reserve_holder_ == nullptr) give_reserve_slot();
    if (queue_.empty()) break;
    if (!slots_->start_waiting(worker_)) return;
    ++spare_slots_;
  }
  slots_->stop_waiting(worker_);
  for (; spare_slots_ > 0; --spare_slots_)
    (void)slots_->release_slot(worker_);  // never true after stop_waiting()
}

}  // namespace ringside::worker

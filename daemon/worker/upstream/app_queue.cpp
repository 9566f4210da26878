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
    slots_->connect(worker_, [this] { boost::asio::post(context_.io, [this] { slot_came_back(); }); });
}

AppQueue::~AppQueue() {
  if (slots_) slots_->wait_no_more(worker_);  // other workers must not hand slots to this one
}

AppQueue::Verdict AppQueue::enter(Request& request, std::optional<std::uint32_t> key_hash) {
  if (key_hash && request.key_ == 0) {
    const std::size_t place = *key_hash % keys;
    if (keys_[place] >= context_.config.forward.queue_per_key) return Verdict::key_full;
    ++keys_[place];
    request.key_ = static_cast<std::uint16_t>(place + 1);
  }
  if (!slots_ || request.has_slot_) return Verdict::go;
  if (queue_.empty() && (spare_ > 0 || slots_->take())) {
    if (spare_ > 0) --spare_;
    give_slot(request);
    return Verdict::go;
  }
  slots_->missed(Clock::now());
  if (request.completes_move_) {  // exempt from app.queue, because the scheduler limits these requests
    ++moves_queued_;
    context_.batch.flush(*this);
  } else if (std::ssize(queue_) >= context_.config.app.queue) {
    return Verdict::queue_full;
  }
  queue_.push_back(request);
  count_waiting();
  if (slots_->wait(worker_)) slot_came_back();
  return Verdict::wait;
}

bool AppQueue::enter_share(Request& request, bool for_events) {
  if (!slots_ || request.share_ == Share::entered) return true;
  assert(request.share_ == Share::none && !request.is_linked());
  request.for_events_ = for_events;
  request.share_ = slots_->enter_share(for_events) ? Share::entered : Share::awaited;
  if (request.share_ == Share::entered) return true;
  share_queues_[for_events].push_back(request);
  count_waiting();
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
  auto& queue = share_queues_[request.for_events_];
  switch (std::exchange(request.share_, Share::none)) {
    case Share::none: break;
    case Share::awaited:
      queue.erase(queue.iterator_to(request));
      count_waiting();
      break;
    case Share::unread: slots_->remove_unread(); break;
    case Share::entered:
      slots_->leave_share(request.for_events_);
      if (share_timer_.pending()) share_timer_.after({});
  }
}

// The timer keeps polling while requests are waiting, because other workers don't notify this one when they
// free up part of the share.
void AppQueue::give_share() {
  for (auto& queue : share_queues_)
    while (!queue.empty() && slots_->enter_share(queue.front().for_events_)) {
      Request& request = queue.front();
      queue.pop_front();
      count_waiting();
      request.share_ = Share::entered;
      request.on_share();
    }
  if (share_queues_[0].empty() && share_queues_[1].empty()) return;
  slots_->missed(Clock::now());
  share_timer_.after(limits::slot_check_pause);
}

void AppQueue::leave(Request& request) {
  leave_key(request);
  leave_share(request);
  if (request.is_linked()) {
    unlink(request);
    if (queue_.empty()) slots_->wait_no_more(worker_);
  }
  if (!std::exchange(request.has_slot_, false)) return;
  context_.metrics.at_app.add(-1);
  context_.key_move_requests_at_app -= request.completes_move_;
  if (in_reserve_ == &request) {
    in_reserve_ = nullptr;
    context_.batch.flush(*this);
  } else if (slots_->give_back(worker_)) {
    slot_came_back();
  }
}

void AppQueue::give_slot(Request& request) {
  request.has_slot_ = true;
  context_.metrics.at_app.add(1);
  context_.key_move_requests_at_app += request.completes_move_;
}

void AppQueue::give_reserve() {
  Request& request = *std::ranges::find_if(queue_, &Request::completes_move_);
  unlink(request);
  in_reserve_ = &request;
  give_slot(request);
  request.on_slot();
}

void AppQueue::count_waiting() {
  context_.metrics.app_queue.set(std::ssize(queue_) + std::ssize(share_queues_[0]) +
                                 std::ssize(share_queues_[1]));
}

void AppQueue::unlink(Request& request) {
  queue_.erase(queue_.iterator_to(request));
  moves_queued_ -= request.completes_move_;
  count_waiting();
}

// Keeps a returned slot until flush() gives it to a queued request. The slot is not reused at once, because
// the request that returned it is still ending and still occupies its connection to the app.
void AppQueue::slot_came_back() {
  ++spare_;
  context_.batch.flush(*this);
}

void AppQueue::flush() {
  for (;;) {
    while (spare_ > 0 && !queue_.empty()) {
      Request& request = queue_.front();
      unlink(request);
      --spare_;
      give_slot(request);
      request.on_slot();
    }
    while (moves_queued_ > 0 && in_reserve_ == nullptr) give_reserve();
    if (queue_.empty()) break;
    if (!slots_->wait(worker_)) return;
    ++spare_;
  }
  slots_->wait_no_more(worker_);
  for (; spare_ > 0; --spare_) (void)slots_->give_back(worker_);  // never true after wait_no_more()
}

}  // namespace ringside::worker

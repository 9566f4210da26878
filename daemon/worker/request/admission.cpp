#include "daemon/worker/request/admission.hpp"

#include <boost/asio/post.hpp>
#include <cassert>
#include <utility>

#include "daemon/ring/hash.hpp"

namespace ringside::worker {

Admission::Admission(Context& context, std::shared_ptr<AppSlots> slots, std::size_t worker)
    : context_(context), slots_(std::move(slots)), worker_(worker) {
  if (slots_) slots_->connect(worker_, [this] { hand_over(); });
}

Admission::~Admission() {
  if (slots_) slots_->wait_no_more(worker_);  // the other workers may live a little longer
}

bool Admission::enter(Request& request) {
  auto& in_flight = context_.metrics.in_flight;
  if (in_flight.value() >= context_.config.forward.in_flight) return false;
  in_flight.add(1);
  request.in_flight_ = true;
  return true;
}

Admission::Entry Admission::enter_app(Request& request, std::string_view key) {
  if (!key.empty() && request.key_ == 0) {
    const std::size_t place = ring::fingerprint32(key) % keys;
    if (keys_[place] >= context_.config.forward.queue_per_key) return Entry::key_full;
    ++keys_[place];
    request.key_ = static_cast<std::uint16_t>(place + 1);
  }
  if (!slots_ || request.at_app_) return Entry::go;  // a retry keeps its slot
  if (first_ == nullptr && (spare_ > 0 || slots_->take())) {
    if (spare_ > 0) --spare_;
    request.at_app_ = true;
    context_.metrics.at_app.add(1);
    return Entry::go;
  }
  if (queued_ >= context_.config.app.queue) return Entry::queue_full;
  request.queued_ = true;
  request.before_ = last_;
  (last_ != nullptr ? last_->after_ : first_) = &request;
  last_ = &request;
  context_.metrics.app_queue.set(++queued_);
  if (slots_->wait(worker_)) place_came_back();
  return Entry::wait;
}

void Admission::leave_key(Request& request) {
  if (request.key_ != 0) forget_key(request);
}

bool Admission::become_stream(Request& request) {
  if (!request.stream_ && streams_ >= context_.config.forward.streams) return false;
  if (!std::exchange(request.stream_, true)) context_.metrics.streams.set(++streams_);
  if (std::exchange(request.in_flight_, false)) context_.metrics.in_flight.add(-1);
  leave_app(request);
  return true;
}

void Admission::leave(Request& request) {
  leave_app(request);
  if (std::exchange(request.in_flight_, false)) context_.metrics.in_flight.add(-1);
  if (std::exchange(request.stream_, false)) context_.metrics.streams.set(--streams_);
}

void Admission::give_up_app(Request& request) {
  if (request.key_ != 0) forget_key(request);
  if (request.queued_) {
    unlink(request);
    if (first_ == nullptr) slots_->wait_no_more(worker_);
  }
  if (!std::exchange(request.at_app_, false)) return;
  context_.metrics.at_app.add(-1);
  if (slots_->give_back(worker_)) place_came_back();
}

void Admission::forget_key(Request& request) {
  auto& waiting = keys_[std::exchange(request.key_, std::uint16_t{0}) - 1U];
  assert(waiting > 0);
  --waiting;
}

void Admission::unlink(Request& request) {
  assert(request.queued_ && queued_ > 0);
  request.queued_ = false;
  (request.before_ != nullptr ? request.before_->after_ : first_) = request.after_;
  (request.after_ != nullptr ? request.after_->before_ : last_) = request.before_;
  request.before_ = request.after_ = nullptr;
  context_.metrics.app_queue.set(--queued_);
}

// The slot is not reused at once. The request that returns it is still ending, and its connection to the app
// is not free yet.
void Admission::place_came_back() {
  ++spare_;
  context_.batch.flush(*this);
}

void Admission::hand_over() {
  boost::asio::post(context_.io, [this] { place_came_back(); });
}

void Admission::flush() {
  for (;;) {
    while (spare_ > 0 && first_ != nullptr) {
      Request& request = *first_;
      unlink(request);
      --spare_;
      request.at_app_ = true;
      context_.metrics.at_app.add(1);
      request.its_turn();
    }
    if (first_ == nullptr) break;
    if (!slots_->wait(worker_)) return;
    ++spare_;
  }
  slots_->wait_no_more(worker_);
  for (; spare_ > 0; --spare_) (void)slots_->give_back(worker_);  // always false: no request waits here
}

}  // namespace ringside::worker

#include "daemon/worker/exchange/restart_queue.hpp"

#include <vector>

namespace ringside::worker {
namespace {

constexpr std::size_t first_batch = 16;  // requests released to a restarted app before its first response

}  // namespace

using api::AppState;

RestartQueue::RestartQueue(Context& context)
    : context_(context), next_(context.timers, [this] { release(); }) {}

bool RestartQueue::may_wait(const AppWaiter& waiter, bool nobody_listens) {
  const AppState state = context_.view->app.state;
  const bool may_return = state == AppState::up || state == AppState::restarting;
  if (!may_return || context_.config.app.grace == Millis::zero()) return false;
  if (nobody_listens) hold();
  return holding_ || waiter.restart_position.where_ == RestartQueuePosition::Where::released;
}

void RestartQueue::hold() {
  if (holding_ && !releasing_) return;
  holding_ = true;
  releasing_ = false;
  answers_seen_ = context_.view->app.answers;
  context_.control->check_app();
}

bool RestartQueue::enter(AppWaiter& waiter, std::size_t bytes) {
  // A waiter that was released but has to wait again keeps its original position in the queue.
  const bool again = waiter.restart_position.where_ == RestartQueuePosition::Where::released;
  released_ -= again;
  if (again && releasing_) next_.at(Clock::now());
  waiter.restart_position.where_ = RestartQueuePosition::Where::outside;
  if (!context_.waiting_limit.take(bytes)) {
    context_.metrics.app_wait_refused.add();
    return false;
  }
  if (!again) waiter.restart_position.sequence_ = ++last_sequence_;
  waiter.restart_position.where_ = RestartQueuePosition::Where::waiting;
  waiter.restart_position.bytes_ = bytes;
  waiting_.emplace(waiter.restart_position.sequence_, &waiter);
  context_.metrics.app_waiting.set(static_cast<std::int64_t>(waiting_.size()));
  return true;
}

void RestartQueue::give_up_place(AppWaiter& waiter) {
  const bool was_inside = waiter.restart_position.where_ == RestartQueuePosition::Where::waiting;
  waiter.restart_position.where_ = RestartQueuePosition::Where::outside;
  if (was_inside) {
    waiting_.erase(waiter.restart_position.sequence_);
    context_.waiting_limit.give_back(waiter.restart_position.bytes_);
    context_.metrics.app_waiting.set(static_cast<std::int64_t>(waiting_.size()));
  } else {
    --released_;
    ++released_max_;
  }
  if (releasing_) next_.at(Clock::now());
}

void RestartQueue::release() {
  while (releasing_ && !waiting_.empty() && released_ < released_max_) {
    AppWaiter& waiter = *waiting_.begin()->second;
    give_up_place(waiter);
    waiter.restart_position.where_ = RestartQueuePosition::Where::released;
    ++released_;
    released_max_ += !waiter.paces_others();
    waiter.app_is_back();
  }
  if (!releasing_ || !waiting_.empty()) return;
  releasing_ = holding_ = false;  // new requests need not wait
}

// Calls `tell` for each current waiter. Iterates over a copy, because `tell` may make other waiters leave.
template <class Tell>
void RestartQueue::for_each_waiting(Tell tell) {
  std::vector<std::uint64_t> sequences;
  sequences.reserve(waiting_.size());
  for (const auto& item : waiting_) sequences.push_back(item.first);
  for (const std::uint64_t sequence : sequences) {
    const auto at = waiting_.find(sequence);
    if (at != waiting_.end()) tell(*at->second);
  }
}

void RestartQueue::on_view(bool ring_moved) {
  const api::AppView& app = context_.view->app;
  if (ring_moved)  // this must precede release(), so that the app gets no request whose key has moved
    for_each_waiting([](AppWaiter& waiter) { waiter.on_ring_change(); });
  switch (app.state) {
    case AppState::up:
      if (!holding_ || releasing_ || app.answers == answers_seen_) break;
      releasing_ = true;
      // Requests that an earlier restart has released may still be open.
      released_max_ = released_ + first_batch;
      release();
      break;
    case AppState::restarting:
      if (context_.config.app.grace == Millis::zero()) break;
      holding_ = true;
      releasing_ = false;
      answers_seen_ = app.answers;
      break;
    case AppState::down:
    case AppState::starting:
    case AppState::none: holding_ = releasing_ = false; break;
  }
  if (!holding_ && !waiting_.empty()) for_each_waiting([](AppWaiter& waiter) { waiter.app_is_gone(); });
}

}  // namespace ringside::worker

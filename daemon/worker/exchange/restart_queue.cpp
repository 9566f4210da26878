// Holds requests while this node's app restarts, and releases them gradually once it is back.
//
// A view is a snapshot of the cluster's members and hash ring.
#include "daemon/worker/exchange/restart_queue.hpp"

#include <vector>

namespace ringside::worker {
namespace {

constexpr std::size_t first_release_count =
    16;  // requests released to a restarted app before its first response

}  // namespace

using api::AppState;

RestartQueue::RestartQueue(Context& context)
    : context_(context), release_timer_(context.timers, [this] { release_waiters(); }) {}

bool RestartQueue::may_wait(const AppWaiter& waiter, bool nobody_listens) {
  const AppState state = context_.view->app.state;
  const bool may_return = state == AppState::up || state == AppState::restarting;
  if (!may_return || context_.config.app.grace == Millis::zero()) return false;
  if (nobody_listens) start_holding();
  return holding_ || waiter.restart_position.state_ == RestartQueuePosition::State::released;
}

void RestartQueue::start_holding() {
  if (holding_ && !releasing_) return;
  holding_ = true;
  releasing_ = false;
  app_answers_at_hold_ = context_.view->app.answers;
  context_.control->check_app();
}

bool RestartQueue::enter(AppWaiter& waiter, std::size_t bytes) {
  // A waiter that was released but has to wait again keeps its original position in the queue.
  const bool was_released = waiter.restart_position.state_ == RestartQueuePosition::State::released;
  released_count_ -= was_released;
  if (was_released && releasing_) release_timer_.at(Clock::now());
  waiter.restart_position.state_ = RestartQueuePosition::State::outside;
  if (!context_.waiting_limit.take(bytes)) {
    context_.metrics.app_wait_refused.add();
    return false;
  }
  if (!was_released) waiter.restart_position.sequence_ = ++last_sequence_;
  waiter.restart_position.state_ = RestartQueuePosition::State::waiting;
  waiter.restart_position.bytes_ = bytes;
  waiting_.emplace(waiter.restart_position.sequence_, &waiter);
  context_.metrics.app_waiting.set(static_cast<std::int64_t>(waiting_.size()));
  return true;
}

void RestartQueue::remove_waiter(AppWaiter& waiter) {
  const bool was_waiting = waiter.restart_position.state_ == RestartQueuePosition::State::waiting;
  waiter.restart_position.state_ = RestartQueuePosition::State::outside;
  if (was_waiting) {
    waiting_.erase(waiter.restart_position.sequence_);
    context_.waiting_limit.give_back(waiter.restart_position.bytes_);
    context_.metrics.app_waiting.set(static_cast<std::int64_t>(waiting_.size()));
  } else {
    --released_count_;
    ++released_max_;
  }
  if (releasing_) release_timer_.at(Clock::now());
}

void RestartQueue::release_waiters() {
  while (releasing_ && !waiting_.empty() && released_count_ < released_max_) {
    AppWaiter& waiter = *waiting_.begin()->second;
    remove_waiter(waiter);
    waiter.restart_position.state_ = RestartQueuePosition::State::released;
    ++released_count_;
    released_max_ += !waiter.paces_others();
    waiter.app_is_back();
  }
  if (!releasing_ || !waiting_.empty()) return;
  releasing_ = holding_ = false;  // new requests need not wait
}

// Calls `callback` for each current waiter. Iterates over a copy, because `callback` may make other waiters
// leave.
template <class Callback>
void RestartQueue::for_each_waiting(Callback callback) {
  std::vector<std::uint64_t> sequences;
  sequences.reserve(waiting_.size());
  for (const auto& item : waiting_) sequences.push_back(item.first);
  for (const std::uint64_t sequence : sequences) {
    const auto at = waiting_.find(sequence);
    if (at != waiting_.end()) callback(*at->second);
  }
}

void RestartQueue::on_view(bool ring_moved) {
  const api::AppView& app = context_.view->app;
  if (ring_moved)  // this must precede release_waiters(), so that the app gets no request whose key has moved
    for_each_waiting([](AppWaiter& waiter) { waiter.on_ring_change(); });
  switch (app.state) {
    case AppState::up:
      if (!holding_ || releasing_ || app.answers == app_answers_at_hold_) break;
      releasing_ = true;
      // Requests that an earlier restart has released may still be open.
      released_max_ = released_count_ + first_release_count;
      release_waiters();
      break;
    case AppState::restarting:
      if (context_.config.app.grace == Millis::zero()) break;
      holding_ = true;
      releasing_ = false;
      app_answers_at_hold_ = app.answers;
      break;
    case AppState::down:
    case AppState::starting:
    case AppState::none: holding_ = releasing_ = false; break;
  }
  if (!holding_ && !waiting_.empty()) for_each_waiting([](AppWaiter& waiter) { waiter.app_is_gone(); });
}

}  // namespace ringside::worker

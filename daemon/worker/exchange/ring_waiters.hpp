// Holds requests and calls that are waiting because their key has no owner yet, or because its owner isn't
// responding. They are woken when the ring changes, and each has its own timeout. They share a per-worker
// limit (limits::waiting and limits::waiting_bytes) with the requests that are waiting for this node's app to
// restart (RestartQueue). Only the worker's thread may use these classes.
#pragma once

#include <cassert>
#include <cstddef>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/obs/catalog.hpp"

namespace ringside::worker {

// Limits the number of waiting requests on a worker, and the memory that they hold.
class WaitingLimit {
 public:
  // Counts one more waiting request that holds `bytes`. Returns false if that would exceed a limit.
  [[nodiscard]] bool take(std::size_t bytes) {
    if (requests_ >= limits::waiting || bytes_ + bytes > limits::waiting_bytes) return false;
    ++requests_;
    bytes_ += bytes;
    return true;
  }
  void give_back(std::size_t bytes) {
    assert(requests_ > 0 && bytes_ >= bytes);
    --requests_;
    bytes_ -= bytes;
  }

 private:
  std::size_t requests_ = 0, bytes_ = 0;
};

// A waiter's position in RingWaiters.
class RingWaiterPosition {
 private:
  friend class RingWaiters;
  static constexpr std::size_t not_waiting = static_cast<std::size_t>(-1);
  std::size_t index_ = not_waiting;
  std::size_t bytes_ = 0;
};

class RingWaiter {
 public:
  // Called when the ring or this node's join state has changed. Must not destroy any waiter.
  virtual void ring_changed() = 0;

  RingWaiterPosition ring_position;

 protected:
  ~RingWaiter() = default;
};

class RingWaiters {
 public:
  RingWaiters(WaitingLimit& limit, obs::WorkerMetrics& metrics) : limit_(limit), metrics_(metrics) {}

  // Adds a waiter that holds at most `bytes` of memory. Returns false if the WaitingLimit is reached.
  [[nodiscard]] bool enter(RingWaiter& waiter, std::size_t bytes) {
    assert(!contains(waiter));
    if (!limit_.take(bytes)) {
      metrics_.owner_wait_refused.add();
      return false;
    }
    waiter.ring_position.bytes_ = bytes;
    waiter.ring_position.index_ = waiters_.size();
    waiters_.push_back(&waiter);
    metrics_.owner_waiting.add(1);
    return true;
  }
  // A no-op if the waiter is not waiting.
  void leave(RingWaiter& waiter) {
    if (!contains(waiter)) return;
    RingWaiterPosition& place = waiter.ring_position;
    assert(waiters_[place.index_] == &waiter);
    waiters_[place.index_] = waiters_.back();
    waiters_[place.index_]->ring_position.index_ = place.index_;
    waiters_.pop_back();
    place.index_ = RingWaiterPosition::not_waiting;
    limit_.give_back(place.bytes_);
    metrics_.owner_waiting.add(-1);
  }
  // Iterates over a copy, because waking one waiter may remove it and others from the list.
  void wake() {
    const auto woken = waiters_;
    for (RingWaiter* waiter : woken)
      if (contains(*waiter)) waiter->ring_changed();
  }
  [[nodiscard]] static bool contains(const RingWaiter& waiter) {
    return waiter.ring_position.index_ != RingWaiterPosition::not_waiting;
  }

 private:
  WaitingLimit& limit_;
  obs::WorkerMetrics& metrics_;
  std::vector<RingWaiter*> waiters_;
};

}  // namespace ringside::worker

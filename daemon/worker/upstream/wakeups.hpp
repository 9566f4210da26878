// Lets any thread wake a request that is waiting on one worker, for example because another worker has freed the slot
// that it needs. A plain posted callback wouldn't do, because the request may end before the callback runs.
#pragma once

#include <boost/intrusive/list.hpp>
#include <mutex>

#include "daemon/net/write_batch.hpp"

namespace ringside::worker {

class Wakeups {
 public:
  class Waiter : public boost::intrusive::list_base_hook<boost::intrusive::tag<Wakeups>> {
   public:
    virtual void on_wake() = 0;  // called on the worker's thread, and never from within wake()

   protected:
    virtual ~Waiter() = default;
  };

  explicit Wakeups(net::WriteBatch& batch) : batch_(batch) {}

  // Thread-safe. Does nothing if the waiter already has a wakeup pending.
  void wake(Waiter& waiter) {
    const std::lock_guard lock(mutex_);
    if (!waiter.is_linked()) pending_.push_back(waiter);
    if (!std::exchange(is_posted_, true)) batch_.post([this] { run(); });
  }

  // Withdraws the waiter's wakeup, if it has one. Call on the worker's thread.
  void cancel(Waiter& waiter) {
    const std::lock_guard lock(mutex_);
    if (waiter.is_linked()) pending_.erase(pending_.iterator_to(waiter));
  }

 private:
  // Takes one waiter at a time, because on_wake() may end other requests.
  void run() {
    for (std::unique_lock lock(mutex_);; lock.lock()) {
      if (pending_.empty()) return void(is_posted_ = false);
      Waiter& waiter = pending_.front();
      pending_.pop_front();
      lock.unlock();
      waiter.on_wake();
    }
  }

  net::WriteBatch& batch_;
  std::mutex mutex_;
  boost::intrusive::list<
      Waiter, boost::intrusive::base_hook<boost::intrusive::list_base_hook<boost::intrusive::tag<Wakeups>>>>
      pending_;
  bool is_posted_ = false;
};

}  // namespace ringside::worker

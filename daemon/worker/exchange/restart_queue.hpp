// Queues requests in arrival order while this node's app restarts (app.grace). When the app refuses a
// connection, the queue starts holding every request and asks the control thread to probe the app. The result
// arrives in a new view (the worker's snapshot of the cluster). If the app is back, requests are released in
// order, a few at first and then more with every response, so that the restarted app isn't overloaded. New
// requests queue up behind them. If the app is declared down, each request is told to go elsewhere.
//
// Context::waiting_limit bounds the queue. Only the worker's thread may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

// A waiter's position in the queue. Only RestartQueue accesses the fields.
class RestartQueuePosition {
  friend class RestartQueue;
  enum class State : std::uint8_t { outside, waiting, released };
  State state_ = State::outside;
  std::uint64_t sequence_ = 0;
  std::size_t bytes_ = 0;
};

// A request that can wait for the app. Its callbacks must not destroy another waiter.
class AppWaiter {
 public:
  virtual void app_is_back() = 0;     // try the app now
  virtual void app_is_gone() = 0;     // the app is not expected back soon
  virtual void on_ring_change() = 0;  // check whether this node still owns the key
  // Whether the queue waits for this request's response before releasing more requests. Job deliveries return
  // false, because they may take hours and the scheduler already limits their number.
  [[nodiscard]] virtual bool paces_others() const { return true; }
  RestartQueuePosition restart_position;

 protected:
  ~AppWaiter() = default;
};

class RestartQueue {
 public:
  explicit RestartQueue(Context& context);

  // Whether new requests must queue.
  [[nodiscard]] bool holding() const { return holding_; }
  // Whether this waiter must wait instead of trying the app now.
  [[nodiscard]] bool must_wait(const AppWaiter& waiter) const {
    return holding_ && waiter.restart_position.state_ != RestartQueuePosition::State::released;
  }
  // Call when connecting to the app has failed. Returns true if the request should wait for a restart.
  [[nodiscard]] bool may_wait(const AppWaiter&, bool nobody_listens);
  // Returns false if the queue is full. `bytes` is the memory that the waiter holds.
  [[nodiscard]] bool enter(AppWaiter&, std::size_t bytes);
  // Called when the waiter stops waiting or its attempt has ended. A no-op if it never waited.
  void leave(AppWaiter& waiter) {
    if (waiter.restart_position.state_ != RestartQueuePosition::State::outside) remove_waiter(waiter);
  }
  // Call after context.view has been replaced.
  void on_view(bool ring_moved);

 private:
  void start_holding();
  void release_waiters();
  void remove_waiter(AppWaiter&);
  template <class Callback>
  void for_each_waiting(Callback);

  Context& context_;
  std::map<std::uint64_t, AppWaiter*> waiting_;  // keyed by arrival number (RestartQueuePosition::sequence_)
  std::uint64_t last_sequence_ = 0;
  bool holding_ = false;    // new requests must queue
  bool releasing_ = false;  // the app is back, and the queue is being emptied
  std::uint64_t app_answers_at_hold_ =
      0;  // AppView::answers when holding began; a change means the app is back
  // The number of released requests that are still in flight, and the current limit on that number.
  std::size_t released_count_ = 0, released_max_ = 0;
  net::Timer release_timer_;  // defers releases to the next loop iteration, when a connection may be free
};

}  // namespace ringside::worker

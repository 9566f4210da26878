// Tracks the message deliveries in progress on this member, across all workers. It shares one DeliveryLimiter
// (messages/model/delivery_limiter.hpp) among them, and lets a cancellation find the delivery that it
// affects.
//
// A delivery is the request that carries a stored message to its receiving key. The limiter holds deliveries
// back while a message that is suspected of crashing the app is retried.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>

#include "daemon/messages/model/delivery_limiter.hpp"
#include "daemon/messages/model/message.hpp"

namespace ringside::messages {

class WorkerDeliveries;

// The state that all workers share. Thread-safe.
class SharedDeliveries {
 public:
  void cancel(const Cancelled&) const;
  [[nodiscard]] std::vector<keys::RepeatId> running() const;  // the messages that the app is handling

 private:
  friend class DeliveryGuard;
  friend class WorkerDeliveries;
  struct Entry : DeliveryLimiter::Entry {
    keys::RepeatId id{};
    std::atomic<bool> is_at_app = false;
  };

  // Lets the deliveries that are waiting for the limiter try again.
  void wake_workers() const;

  std::vector<WorkerDeliveries*> workers_;
  mutable std::mutex mutex_;
  DeliveryLimiter limiter_;
};

// Represents one delivery, from begin() to end().
class DeliveryGuard
    : public boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
 public:
  class Listener {
   public:
    virtual void
    on_limiter_change() = 0;  // the limiter may admit the delivery now, or the key may have moved
    virtual void on_cancelled(const Cancelled&) = 0;

   protected:
    ~Listener() = default;
  };

  DeliveryGuard(WorkerDeliveries&, Listener&);
  ~DeliveryGuard() { end(); }

  void begin(keys::RepeatId message);
  // Asks the limiter for admission. See DeliveryLimiter::enter() for the result.
  [[nodiscard]] Instant enter(DeliveryLimiter::Kind, Duration max_wait, bool is_urgent, Instant now);
  void mark_sent_to_app() { entry_.is_at_app = true; }
  void record_app_crash();  // the app has died during this delivery
  void leave();             // leaves the limiter, but can still be cancelled
  void end();

  [[nodiscard]] bool is_waiting() const { return state_ == State::waiting; }

 private:
  friend class WorkerDeliveries;
  enum class State : std::uint8_t { outside, waiting, admitted };

  WorkerDeliveries& worker_;
  SharedDeliveries& shared_;
  Listener& listener_;
  SharedDeliveries::Entry entry_;  // guarded by the lock unless the state is `outside`
  State state_ = State::outside;
};

// The delivery guards of one worker.
class WorkerDeliveries {
 public:
  using Post = std::function<void(std::function<void()>)>;  // runs a function on the worker's thread
  WorkerDeliveries(SharedDeliveries&, Post);
  ~WorkerDeliveries();
  WorkerDeliveries(const WorkerDeliveries&) = delete;
  WorkerDeliveries& operator=(const WorkerDeliveries&) = delete;

  void wake();  // calls Listener::on_limiter_change() for each waiting delivery
  std::function<void(const Cancelled&)> on_cancelled;  // set only on the worker that runs the scheduler

 private:
  friend class DeliveryGuard;
  friend class SharedDeliveries;

  void cancel(const Cancelled&);
  void call_listeners(const auto& is_wanted, const auto& call);  // calls the listener of each matching guard

  SharedDeliveries& shared_;
  const Post post_;
  std::atomic<bool> is_wake_scheduled_ = false;
  boost::intrusive::list<DeliveryGuard, boost::intrusive::constant_time_size<false>> guards_;
};

}  // namespace ringside::messages

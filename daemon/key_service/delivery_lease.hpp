// The deliveries of messages at this member, across its workers: their gate (keys/delivery_gate.hpp), and the way by
// which a cancellation finds them.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>

#include "daemon/keys/delivery_gate.hpp"
#include "daemon/keys/message.hpp"

namespace ringside::keys {

class WorkerDeliveries;

// Thread-safe.
class SharedDeliveries {
 public:
  void cancel(const std::vector<Cancelled>&) const;
  [[nodiscard]] std::vector<RepeatId> running() const;  // the messages that the app has

 private:
  friend class DeliveryLease;
  friend class WorkerDeliveries;
  struct Entry : DeliveryGate::Entry {
    RepeatId id{};
    std::atomic<bool> is_at_app = false;
  };

  void wake_workers() const;

  std::vector<WorkerDeliveries*> workers_;
  mutable std::mutex mutex_;
  DeliveryGate gate_;
};

// One delivery, from begin() to end().
class DeliveryLease
    : public boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
 public:
  class Listener {
   public:
    virtual void on_gate() = 0;  // the gate may have opened, or the key may have moved
    virtual void on_cancelled(const Cancelled&) = 0;

   protected:
    ~Listener() = default;
  };

  DeliveryLease(WorkerDeliveries&, Listener&);
  ~DeliveryLease() { end(); }

  void begin(RepeatId message);
  [[nodiscard]] Instant enter(DeliveryGate::Kind, Duration patience,
                              Instant now);  // as DeliveryGate::enter()
  void note_sent() { entry_.is_at_app = true; }
  void note_end_of_app();
  void leave();  // the gate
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

// The leases of one worker.
class WorkerDeliveries {
 public:
  using Post = std::function<void(std::function<void()>)>;  // runs a function on the worker's thread
  WorkerDeliveries(SharedDeliveries&, Post);
  ~WorkerDeliveries();
  WorkerDeliveries(const WorkerDeliveries&) = delete;
  WorkerDeliveries& operator=(const WorkerDeliveries&) = delete;

  void wake();                                         // calls Listener::on_gate() of those that wait
  std::function<void(const Cancelled&)> on_cancelled;  // of the scheduler; null at other workers

 private:
  friend class DeliveryLease;
  friend class SharedDeliveries;

  void cancel(const Cancelled&);
  void visit(const auto& is_wanted, const auto& call);

  SharedDeliveries& shared_;
  const Post post_;
  std::atomic<bool> wakes_soon_ = false;
  boost::intrusive::list<DeliveryLease, boost::intrusive::constant_time_size<false>> leases_;
};

}  // namespace ringside::keys

// Multiplexes any number of timers of one thread onto a single operating system timer. Setting or cancelling
// a timer only updates a heap. The system timer is rearmed only when there is a new earliest deadline, so a
// request's timeout usually costs no system call.
#pragma once

#include <boost/asio/basic_waitable_timer.hpp>
#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>

#include "daemon/base/deadline_queue.hpp"
#include "daemon/base/time.hpp"

namespace ringside::net {

class Timer;

class Timers {
 public:
  explicit Timers(boost::asio::io_context&);
  ~Timers();
  Timers(const Timers&) = delete;
  Timers& operator=(const Timers&) = delete;

 private:
  friend class Timer;
  using SystemTimer = boost::asio::basic_waitable_timer<Clock, boost::asio::wait_traits<Clock>,
                                                        boost::asio::io_context::executor_type>;
  // arm() sets the system timer to the earliest deadline, and fire() runs the timers that are due.
  void arm();
  void fire();
  DeadlineQueue queue_;
  SystemTimer system_timer_;
  Instant armed_for_ = never;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

// Calls `fire` once at the deadline, unless the timer is reset, cancelled or destroyed first. The callback
// may set the timer again or destroy it.
class Timer : private DeadlineQueue::Item {
 public:
  Timer(Timers& timers, std::function<void()> fire) : timers_(timers), fire_(std::move(fire)) {}
  ~Timer() { cancel(); }
  void at(Instant when) {
    timers_.queue_.set(*this, when);
    if (when < timers_.armed_for_) timers_.arm();
  }
  void after(Duration delay) { at(Clock::now() + delay); }
  void cancel() { timers_.queue_.cancel(*this); }
  [[nodiscard]] bool pending() const { return queued(); }
  [[nodiscard]] Instant due() const { return Item::at(); }  // the most recently set deadline

 private:
  friend class Timers;
  Timers& timers_;
  std::function<void()> fire_;
};

}  // namespace ringside::net

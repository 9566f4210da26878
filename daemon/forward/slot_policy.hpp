// Decides who gets the next of the app's slots, the app.max_concurrency requests that it may handle at once
// (decisions/0126). Pure: no clock, I/O or threads.
//
// Three kinds of work compete. Somebody is waiting for requests and for events on connections, so those two share the
// slots equally. Jobs get whatever is left, and about a ninth of the slots when nothing is. Jobs and events also leave
// one slot free, because a handler can't be interrupted when a request arrives.
#pragma once

#include <algorithm>

#include "daemon/base/fair_queue.hpp"

namespace ringside::forward {

enum class Workload : std::uint8_t {
  request,  // from a client or from a handler
  event,    // something has happened on a connection that ringside holds for the app
  job,      // stored work, which can wait
};

template <class Entry>
class SlotPolicy {
 public:
  using Ticket = typename FairQueue<Entry, Workload>::Ticket;

  explicit SlotPolicy(std::size_t slots) : slots_(slots), queue_({.slots = slots}) {
    queue_.declare(Workload::request, 1);
    queue_.declare(Workload::event, 1);
    queue_.declare(Workload::job, 8);
    update_limits();
  }

  // These five work like the functions of FairQueue.
  [[nodiscard]] bool try_acquire(Workload workload) {
    if (!queue_.try_acquire(workload)) return false;
    if (workload != Workload::request) update_limits();
    return true;
  }
  [[nodiscard]] Ticket push(Workload workload, Entry entry) {
    return queue_.push(workload, std::move(entry));
  }
  void remove(Ticket ticket) { queue_.remove(ticket); }
  [[nodiscard]] std::optional<Entry> pop() {
    auto entry = queue_.pop();
    if (entry) update_limits();
    return entry;
  }
  void release(Workload workload) {
    queue_.release(workload);
    if (workload != Workload::request) update_limits();
  }

  // Whether a request that has to wait now would mainly be waiting for jobs or events. Refusing it wouldn't shed any
  // load then. If many requests are waiting already, they are overloading the app by themselves.
  [[nodiscard]] bool is_busy_with_other_work() const {
    const std::size_t others =
        queue_.running() - queue_.running(Workload::request) + queue_.waiting(Workload::job);
    return others > 0 && queue_.waiting(Workload::request) < 2 * slots_;
  }

  [[nodiscard]] std::size_t running() const { return queue_.running(); }
  [[nodiscard]] std::size_t waiting() const { return queue_.waiting(); }

 private:
  // Events can always have one slot, or long jobs could silence every connection. They also leave one for jobs, unless the
  // app has too few for that.
  void update_limits() {
    const std::size_t most = std::max<std::size_t>(1, slots_ - 1);
    const auto left_by = [&](std::size_t taken) { return most - std::min(most, taken); };
    const std::size_t for_jobs = std::max<std::size_t>(slots_ > 4 ? 1 : 0, queue_.running(Workload::job));
    queue_.set_flow_limit(Workload::job, left_by(queue_.running(Workload::event)));
    queue_.set_flow_limit(Workload::event, std::max<std::size_t>(1, left_by(for_jobs)));
  }

  const std::size_t slots_;
  FairQueue<Entry, Workload> queue_;
};

}  // namespace ringside::forward

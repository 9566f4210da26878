// Decides who gets the next of the app's slots, the app.max_concurrency requests that it may handle at once
// (decisions/0126). Pure: no clock, I/O or threads.
//
// Somebody is waiting for requests and for events on connections, so those two share the slots equally. Jobs get whatever
// is left, and about a ninth of the slots when nothing is. Jobs and events also leave one slot free, because a handler
// can't be interrupted when a request arrives. A call from a handler goes first, because its caller is holding a slot.
//
// Within each kind of work, flows such as the queues of jobs take turns. The flow of a call must identify its caller.
#pragma once

#include <algorithm>
#include <array>

#include "daemon/base/fair_queue.hpp"
#include "daemon/base/queue_names.hpp"

namespace ringside::forward {

enum class Workload : std::uint8_t {
  request,      // from a client
  event,        // something has happened on a connection that ringside holds for the app
  job,          // stored work, which can wait
  call,         // a request from the handler of one of the above
  nested_call,  // a request from the handler of a call
};

// Whether the sender limits how much of this work it sends, and tries again after a failure.
[[nodiscard]] constexpr bool can_wait(Workload workload) {
  return workload == Workload::event || workload == Workload::job;
}

[[nodiscard]] constexpr bool is_call(Workload workload) {
  return workload == Workload::call || workload == Workload::nested_call;
}

template <class Entry>
class SlotPolicy {
 public:
  struct Ticket {
    Workload workload;
    typename FairQueue<Entry>::Ticket in_flow;
  };

  explicit SlotPolicy(std::size_t slots) : slots_(slots), queue_({.slots = slots}) {
    queue_.declare(request, 1);
    queue_.declare(event, 1);
    queue_.declare(job, job_cost);
    queue_.declare(call, 0);  // without a cost, calls go before any kind that already holds a slot
    queue_.declare(nested_call, 0);
    for (Kind& each : kinds_) each.flows.declare("", 1);
    update_limits();
  }

  // These five work like the functions of FairQueue. `flow` may be empty. Always call pop() after push(),
  // because the limits depend on who is waiting.
  [[nodiscard]] bool try_acquire(Workload workload, std::string_view flow = {}) {
    if (!queue_.try_acquire(workload)) return false;
    const bool has_slot = kind(workload).flows.try_acquire(flow);
    RINGSIDE_ASSERT(has_slot);
    if (is_call(workload)) count_calls_of(flow, 1);
    update_limits_after(workload);
    return true;
  }
  [[nodiscard]] Ticket push(Workload workload, Entry entry, std::string_view flow = {}) {
    const Ticket ticket{workload, kind(workload).flows.push(flow, std::move(entry))};
    if (is_call(workload)) count_calls_of(flow, 1);
    update_place(workload);
    return ticket;
  }
  void remove(Ticket ticket) {
    if (is_call(ticket.workload)) count_calls_of(ticket.in_flow.flow->first, -1);
    kind(ticket.workload).flows.remove(ticket.in_flow);
    update_place(ticket.workload);
  }
  [[nodiscard]] std::optional<Entry> pop() {
    const auto workload = queue_.pop();
    if (!workload) return std::nullopt;
    auto entry = kind(*workload).flows.pop();
    kind(*workload).place.reset();
    if (*workload == request) is_request_overdue_ = false;
    if (*workload == job) is_job_overdue_ = false;
    update_place(*workload);
    return entry;
  }
  void release(Workload workload, std::string_view flow = {}, Duration used = {}) {
    queue_.release(workload);
    kind(workload).flows.release(flow, used);
    if (is_call(workload)) count_calls_of(flow, -1);
    update_limits_after(workload);
  }

  // Changes the number of this caller's calls that are waiting for their key's turn. Call pop() afterwards.
  void add_blocked_calls(std::string_view caller, int change) {
    blocked_calls_ += change;
    count_calls_of(caller, change);
    update_limits();
  }
  // Call when a request or a job has waited for a long time, and call pop() afterwards.
  //
  // The next request may then have the slot that is being kept for calls. The requests before it may never make a call, or
  // it may be their call and not say so. The next job competes on equal terms with other work if its queue holds no slot.
  void admit_overdue(Workload workload) {
    (workload == job ? is_job_overdue_ : is_request_overdue_) = waiting(workload) > 0;
    update_limits();
  }

  // Whether a request that has to wait now would mainly be waiting for jobs or events. Refusing it wouldn't shed any
  // load then. If many requests are waiting already, they are overloading the app by themselves.
  [[nodiscard]] bool is_busy_with_other_work() const {
    return running(job) + running(event) + waiting(job) > 0 && waiting(request) < 2 * slots_;
  }
  // Whether every handler may be waiting for a call. A caller can be on another member, but as long as every member has
  // fewer callers than handlers, some handler in the cluster can finish.
  [[nodiscard]] bool may_be_deadlocked() const { return calls_by_caller_.size() >= running(); }

  [[nodiscard]] std::size_t running() const { return queue_.running(); }
  [[nodiscard]] std::size_t waiting() const {
    std::size_t all = 0;
    for (const Kind& each : kinds_) all += each.flows.waiting();
    return all;
  }

 private:
  using enum Workload;
  static constexpr std::size_t job_cost = 8;

  struct Kind {
    FairQueue<Entry> flows{{.group_separator = queue_group_separator}};
    // While it has waiting entries, a kind has one place in queue_. Which entry gets the slot is decided later.
    std::optional<FairQueue<Workload, Workload>::Ticket> place;
  };

  [[nodiscard]] Kind& kind(Workload workload) { return kinds_[static_cast<std::size_t>(workload)]; }
  [[nodiscard]] std::size_t running(Workload workload) const {
    return kinds_[static_cast<std::size_t>(workload)].flows.running();
  }
  [[nodiscard]] std::size_t waiting(Workload workload) const {
    return kinds_[static_cast<std::size_t>(workload)].flows.waiting();
  }
  [[nodiscard]] std::size_t calls() const {
    return running(call) + running(nested_call) + waiting(call) + waiting(nested_call);
  }

  void count_calls_of(std::string_view caller, int change) {
    const auto calls = calls_by_caller_.try_emplace(std::string(caller)).first;
    calls->second += change;
    RINGSIDE_ASSERT(calls->second >= 0);
    if (calls->second == 0) calls_by_caller_.erase(calls);
  }

  void update_place(Workload workload) {
    Kind& changed = kind(workload);
    if (changed.flows.waiting() == 0 && changed.place)
      queue_.remove(*std::exchange(changed.place, std::nullopt));
    else if (changed.flows.waiting() > 0 && !changed.place)
      changed.place = queue_.push(workload, workload);
    if (waiting(request) == 0) is_request_overdue_ = false;
    if (waiting(job) == 0) is_job_overdue_ = false;
    update_limits_after(workload);
  }

  void update_limits_after(Workload workload) {
    app_makes_calls_ = app_makes_calls_ || is_call(workload);
    if (workload != request || app_makes_calls_) update_limits();
  }

  void update_limits() {
    const std::size_t most = std::max<std::size_t>(1, slots_ - 1);
    const auto left_by = [&](std::size_t taken) { return most - std::min(most, taken); };
    const auto at_least_one = [](std::size_t limit) { return std::max<std::size_t>(1, limit); };
    const auto without_last_slot = [&](Workload each) {
      return at_least_one(left_by(running() - running(each)));
    };

    // A few long handlers may have used up the share of their kind. Other queues and clients must still get their turn.
    const auto job_load = kind(job).flows.load_for_newcomer(),
               event_load = kind(event).flows.load_for_newcomer();
    queue_.cap_load(job, job_load ? *job_load * (is_job_overdue_ ? 1 : job_cost) : FairLimits::none);
    queue_.cap_load(event, event_load.value_or(FairLimits::none));

    // A queue or client that already has a slot leaves a spare one for those that have none, unless the app has too few.
    const std::size_t spare = slots_ > 4 ? 1 : 0;

    // Events can always have one slot, or long jobs could silence every connection. They also leave one for jobs.
    const std::size_t for_jobs = std::max(spare, running(job));
    std::size_t events = at_least_one(left_by(std::max(for_jobs, event_load ? 0 : 2 * spare)));
    std::size_t jobs = left_by(running(event));
    std::size_t requests = slots_, first_calls = slots_;

    // Jobs and events can hold their slots for a long time, and leave few for the rest. If requests took all of those, their
    // own calls would be stuck, and if calls did, requests would be. So the last slot is for a kind that has none. But we
    // hold nothing back while a call is waiting for its key, whose turn may belong to the very work that we'd hold back.
    if (app_makes_calls_ && blocked_calls_ == 0 && running(job) + running(event) > 0) {
      if (!is_request_overdue_) requests = without_last_slot(request);
      // We can't tell whose calls are whose, so all of them count against jobs and events. A backlog also leaves room for
      // a call that hasn't been made yet, or that call would have to take the spare slot.
      events = std::min(events, at_least_one(left_by(for_jobs + calls())));
      const std::size_t kept_from_jobs = job_load ? calls() : at_least_one(calls()) + spare;
      jobs = std::min(jobs, at_least_one(left_by(running(event) + kept_from_jobs)));
      // If the calls are those of just one or two queues or clients, they must not keep out the others.
      const bool admits_job = job_load.value_or(2) < 2, admits_event = event_load.value_or(2) < 2;
      if (admits_job) jobs = std::max(jobs, left_by(running() - running(job)));
      if (admits_event) events = std::max(events, std::min(without_last_slot(event), left_by(for_jobs)));
      // Calls leave the spare slot alone, unless one of them would otherwise be refused.
      first_calls = without_last_slot(call);
      if (!may_be_deadlocked()) {
        if (admits_job || admits_event) --first_calls;
        first_calls = at_least_one(std::min(first_calls, left_by(running(job) + running(event) + spare)));
      }
      if (waiting(request) > 0) {  // or they would take the slot that the request has to leave free
        events = std::min(events, without_last_slot(event));
        jobs = std::min(jobs, without_last_slot(job));
      }
    }
    queue_.set_flow_limit(request, requests);
    queue_.set_flow_limit(event, events);
    queue_.set_flow_limit(job, jobs);
    queue_.set_flow_limit(call, first_calls);
  }

  const std::size_t slots_;
  FairQueue<Workload, Workload> queue_;
  std::array<Kind, 5> kinds_;                   // indexed by Workload
  std::map<std::string, int> calls_by_caller_;  // those that are running, waiting for a slot or blocked
  int blocked_calls_ = 0;                       // waiting for their key's turn
  bool app_makes_calls_ = false, is_request_overdue_ = false, is_job_overdue_ = false;
};

}  // namespace ringside::forward

#include "daemon/forward/slot_policy.hpp"

#include <catch2/catch.hpp>
#include <deque>

namespace ringside::slot_policy_test {
namespace {

using enum forward::Workload;

struct Slots : forward::SlotPolicy<forward::Workload> {
  using SlotPolicy::SlotPolicy;

  void add(forward::Workload workload, int count) {
    for (int i = 0; i < count; ++i) (void)push(workload, workload);
  }
  // Returns how many requests, events and jobs have started.
  std::array<int, 3> pop_all() {
    std::array<int, 3> started{};
    while (const auto next = pop()) ++started.at(static_cast<std::size_t>(*next));
    return started;
  }
  // The policy only keeps a slot for calls once it has seen one.
  void complete_a_call() {
    start(forward::Workload::call, 1);
    release(forward::Workload::call);
  }
  void start(forward::Workload workload, int count) {
    for (int i = 0; i < count; ++i) REQUIRE(try_acquire(workload));
  }
};

}  // namespace

TEST_CASE("when everything competes, requests and events share the slots, and jobs get a small part") {
  Slots slots(17);
  for (const auto workload : {job, event, request}) slots.add(workload, 50);
  CHECK(slots.pop_all() == std::array{8, 8, 1});
}

TEST_CASE("jobs and events leave a slot for requests") {
  Slots slots(4);
  for (const auto workload : {job, event}) slots.add(workload, GENERATE(0, 9));
  slots.pop_all();
  CHECK(slots.try_acquire(request));
}

TEST_CASE("an event can start while long jobs hold all the slots that they may") {
  Slots slots(2);
  slots.add(job, 2);
  REQUIRE(slots.pop_all() == std::array{0, 0, 1});
  CHECK(slots.try_acquire(event));
}

TEST_CASE("a job and a request can start while long events hold all the slots that they may") {
  Slots slots(8);
  for (int client = 0; client < 9; ++client) (void)slots.push(event, event, std::to_string(client));
  REQUIRE(slots.pop_all() == std::array{0, 6, 0});
  CHECK((slots.try_acquire(job) && slots.try_acquire(request)));
}

TEST_CASE("the kinds of work take turns at an app with one slot") {
  Slots slots(1);
  for (const auto workload : {request, event, job}) slots.add(workload, 2);
  for (const auto expected : {request, event, job, request, event, job}) {
    REQUIRE(slots.pop() == expected);
    REQUIRE_FALSE(slots.pop());
    slots.release(expected);
  }
}

TEST_CASE("requests wait longer for jobs than for each other, unless they overload the app") {
  Slots slots(2);
  REQUIRE(slots.try_acquire(request));
  CHECK_FALSE(slots.is_busy_with_other_work());
  REQUIRE(slots.try_acquire(job));
  CHECK(slots.is_busy_with_other_work());
  slots.add(request, 4);
  CHECK_FALSE(slots.is_busy_with_other_work());
}

TEST_CASE("a job of another queue gets the next slot for jobs, ahead of a backlog that came first") {
  forward::SlotPolicy<char> slots(1);
  REQUIRE(slots.try_acquire(job, "export:a"));
  for (const char* queue : {"export:a", "export:b", "export:c"}) (void)slots.push(job, 'e', queue);
  slots.remove(slots.push(job, 'x', "cancelled"));
  (void)slots.push(job, 'c', "code");
  CHECK(slots.waiting() == 4);
  slots.release(job, "export:a");
  CHECK(slots.pop() == 'c');
}

TEST_CASE("an overdue job gets a slot although long jobs of other queues have used up the share of jobs") {
  forward::SlotPolicy<char> slots(8);
  for (const char* queue : {"a", "b"}) REQUIRE(slots.try_acquire(job, queue));
  for (int i = 0; i < 9; ++i)
    if (!slots.try_acquire(event, "message:flood")) (void)slots.push(event, 'e', "message:flood");
  (void)slots.push(job, 'c', "code");
  slots.release(event, "message:flood");
  REQUIRE(slots.pop() == 'e');
  slots.admit_overdue(job);
  slots.release(event, "message:flood");
  CHECK(slots.pop() == 'c');
}

TEST_CASE("a client's slow events of one kind don't keep out those of other clients") {
  forward::SlotPolicy<char> slots(8);
  for (const char* flow : {"message:1", "message:1", "message:1", "open:1", "open:1"})
    REQUIRE(slots.try_acquire(event, flow));
  (void)slots.push(event, 'o', "open:1");
  (void)slots.push(event, 'v', "message:2");
  slots.release(event, "open:1");
  CHECK(slots.pop() == 'v');
}

TEST_CASE("a job of another queue doesn't wait until all the calls of a backlog have run") {
  forward::SlotPolicy<char> slots(8);
  for (int i = 0; i < 6; ++i) REQUIRE(slots.try_acquire(job, "export"));
  REQUIRE(slots.try_acquire(call, "0"));
  for (const char* caller : {"1", "2", "3", "4", "5"}) (void)slots.push(call, 'c', caller);
  (void)slots.push(job, 'v', "code");
  slots.release(call, "0");
  std::string started(1, slots.pop().value_or('-'));
  slots.release(job, "export");
  while (const auto next = slots.pop()) started += *next;
  CHECK((started == "cv" || started == "vc"));
}

TEST_CASE(
    "a backlog of jobs that make slow calls always leaves a slot for another queue and one for a request") {
  forward::SlotPolicy<forward::Workload> slots(8);
  REQUIRE(slots.try_acquire(call));
  slots.release(call);
  for (int i = 0; i < 20; ++i) (void)slots.push(job, job, "export");
  // Each job makes its call once every job that can start has done so, and ends together with that call.
  const int rounds = GENERATE(range(0, 8));
  for (int callers = 0, round = 0; round <= rounds; ++round) {
    if (round > 0) {
      slots.release(call, std::to_string(round));
      slots.release(job, "export");
    }
    int new_jobs = 0;
    while (const auto next = slots.pop()) new_jobs += *next == job;
    while (new_jobs-- > 0) (void)slots.push(call, call, std::to_string(++callers));
    while (slots.pop()) continue;
  }
  (void)slots.push(job, job, "code");
  CHECK(slots.pop() == job);
  CHECK(slots.try_acquire(request));
}

TEST_CASE("a call from another member takes the spare slot instead of being refused") {
  Slots slots(8);
  slots.start(job, 5);
  for (const char* caller : {"a", "b", "c", "d", "e", "f"}) (void)slots.push(call, call, caller);
  while (slots.pop()) continue;
  CHECK_FALSE(slots.may_be_deadlocked());
  CHECK(slots.try_acquire(request));
}

TEST_CASE("one client's slow events leave a slot for another client") {
  forward::SlotPolicy<char> slots(8);
  for (int i = 0; i < 9; ++i) (void)slots.push(event, 's', "message:1");
  while (slots.pop()) continue;
  (void)slots.push(event, 'v', "message:2");
  CHECK(slots.pop() == 'v');
}

TEST_CASE("a new queue's job doesn't take the last slot of a small app that makes calls") {
  Slots slots(4);
  slots.complete_a_call();
  slots.start(event, 3);
  slots.add(job, 1);
  CHECK_FALSE(slots.pop());
}

TEST_CASE("the calls of jobs leave the last slot to a request or to a call of their own") {
  Slots slots(8);
  slots.start(job, 6);
  slots.start(call, 1);
  slots.add(call, 5);
  CHECK_FALSE(slots.pop());
  CHECK(slots.try_acquire(GENERATE(request, nested_call)));
}

TEST_CASE("no job starts while calls need the slots") {
  Slots slots(8);
  slots.start(job, 4);
  slots.start(call, 2);
  slots.add(job, 9);
  slots.add(call, 1);
  slots.release(job);
  CHECK(slots.pop() == call);
  CHECK_FALSE(slots.pop());
}

TEST_CASE("beside jobs, the requests to an app that makes calls leave a slot for those") {
  Slots slots(8);
  slots.start(job, 6);
  slots.complete_a_call();
  slots.start(request, 1);
  CHECK_FALSE(slots.try_acquire(request));
  CHECK(slots.try_acquire(call));
}

TEST_CASE("an overdue request may take the slot that is kept for calls") {
  Slots slots(8);
  slots.start(job, 6);
  slots.complete_a_call();
  slots.start(request, 1);
  slots.add(request, 2);
  REQUIRE_FALSE(slots.pop());
  slots.admit_overdue(request);
  CHECK(slots.pop() == request);
  slots.release(request);
  CHECK_FALSE(slots.pop());
}

TEST_CASE("requests win their share back from jobs and events although a slot is kept for calls") {
  const auto [other, share] = GENERATE(std::pair{job, 6}, std::pair{event, 3});
  Slots slots(8);
  slots.complete_a_call();
  slots.start(other, 5);
  std::deque<forward::Workload> running(5, other);
  for (const auto workload : {other, request}) slots.add(workload, 100);
  for (int step = 0; step < 50; ++step) {
    slots.release(running.front());
    running.pop_front();
    while (const auto next = slots.pop()) running.push_back(*next);
  }
  CHECK(std::ranges::count(running, request) >= share);
  CHECK(running.size() == 7);
}

TEST_CASE("there may be a deadlock once there are as many callers as handlers") {
  Slots slots(3);
  slots.start(request, 3);
  for (const char* caller : {"a", "a", "a", "a"}) (void)slots.push(call, call, caller);
  const auto ticket = slots.push(call, call, "b");
  CHECK_FALSE(slots.may_be_deadlocked());
  slots.add_blocked_calls("c", 1);
  CHECK(slots.may_be_deadlocked());
  slots.remove(ticket);
  CHECK_FALSE(slots.may_be_deadlocked());
}

}  // namespace ringside::slot_policy_test

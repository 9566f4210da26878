// The slots at the app that workers share, stressed by threads that act as the workers.
#include <atomic>
#include <catch2/catch.hpp>
#include <thread>
#include <vector>

#include "daemon/worker/upstream/app_queue.hpp"

namespace app_slots_test {

using namespace ringside;
using Acquired = worker::AppSlots::Acquired;

struct Claim : worker::AppSlots::Claim {
  void on_wake() override { has_slot = true; }
  bool has_slot = false;
};

struct Thread {
  boost::asio::io_context io;
  net::WriteBatch batch{io};
  worker::Wakeups wakeups{batch};
};

TEST_CASE("a slot that was granted to a request that has left meanwhile goes to the next one") {
  worker::AppSlots slots(1);
  Thread thread;
  Claim first, second, third;
  REQUIRE(slots.acquire(first, thread.wakeups, true) == Acquired::at_once);
  CHECK(slots.acquire(second, thread.wakeups, false) == Acquired::refused);
  for (Claim* each : {&second, &third})
    REQUIRE(slots.acquire(*each, thread.wakeups, true) == Acquired::waits);
  slots.release(first);
  slots.release(second);
  thread.wakeups.cancel(second);
  thread.io.poll();
  CHECK((!second.has_slot && third.has_slot));
}

TEST_CASE("concurrent workers never exceed the slots, lose none, and never wait for ever") {
  constexpr int all = 2;
  worker::AppSlots slots(all);
  std::array<Thread, 4> workers;
  std::atomic<int> held = 0, too_many = 0;
  std::vector<std::jthread> threads;
  for (Thread& thread : workers)
    threads.emplace_back([&] {
      const auto keeps_running = boost::asio::make_work_guard(thread.io);
      for (int job = 0; job < 2000; ++job) {
        Claim claim;
        claim.has_slot = slots.acquire(claim, thread.wakeups, true) == Acquired::at_once;
        while (!claim.has_slot && job % 5 != 0) thread.io.run_one();  // every fifth gives up
        if (claim.has_slot) {
          too_many += ++held > all;
          --held;
        }
        slots.release(claim);
        thread.wakeups.cancel(claim);
      }
    });
  threads.clear();
  CHECK(too_many == 0);
  CHECK_FALSE(slots.progress());
}

}  // namespace app_slots_test

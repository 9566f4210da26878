// Requests that wait for another ring.
#include "daemon/worker/exchange/ring_waiters.hpp"

#include <catch2/catch.hpp>
#include <functional>
#include <list>

namespace ring_waiters_test {

using namespace ringside;
using namespace ringside::worker;

namespace {

struct Waiter final : RingWaiter {
  int woken = 0;
  std::function<void()> then;
  void ring_changed() override {
    ++woken;
    if (then) then();
  }
};

}  // namespace

TEST_CASE("each ring waiter is woken once, even if it leaves and re-enters during the wake-up") {
  WaitingLimit limit;
  obs::WorkerMetrics metrics;
  RingWaiters waiters(limit, metrics);
  std::list<Waiter> all(5);
  for (Waiter& waiter : all) {
    REQUIRE(waiters.enter(waiter, 1));
    waiter.then = [&] {
      waiters.leave(waiter);
      REQUIRE(waiters.enter(waiter, 1));
    };
  }
  waiters.wake();
  for (const Waiter& waiter : all) CHECK(waiter.woken == 1);
  CHECK(metrics.owner_waiting.value() == 5);

  waiters.leave(all.front());
  waiters.leave(all.front());  // it does not wait any more
  waiters.wake();
  CHECK(all.front().woken == 1);
  CHECK(all.back().woken == 2);
  for (Waiter& waiter : all) waiters.leave(waiter);
  CHECK(metrics.owner_waiting.value() == 0);
}

}  // namespace ring_waiters_test

// The slots at the app that workers share, stressed by threads that act as the workers.
#include <atomic>
#include <catch2/catch.hpp>
#include <semaphore>
#include <thread>
#include <vector>

#include "daemon/worker/upstream/app_queue.hpp"

namespace app_slots_test {

using namespace ringside::worker;

TEST_CASE("a released slot goes to the next waiting worker, or else becomes free") {
  AppSlots slots(1, 3);
  std::vector<int> handed(3);
  for (std::size_t i = 0; i < 3; ++i) slots.register_worker(i, [&handed, i] { ++handed[i]; });
  CHECK(slots.take_free_slot());
  CHECK_FALSE(slots.take_free_slot());
  CHECK_FALSE(slots.start_waiting(0));
  CHECK_FALSE(slots.start_waiting(1));
  CHECK_FALSE(slots.release_slot(0));  // 1 is next
  CHECK(handed == std::vector<int>{0, 1, 0});
  CHECK_FALSE(slots.release_slot(1));
  CHECK(handed == std::vector<int>{1, 1, 0});
  CHECK_FALSE(slots.start_waiting(0));
  CHECK(slots.release_slot(0));  // nobody else waits: 0 keeps it
  CHECK_FALSE(slots.start_waiting(2));
  slots.stop_waiting(2);
  CHECK_FALSE(slots.release_slot(0));
  CHECK(handed == std::vector<int>{1, 1, 0});
  CHECK(slots.start_waiting(2));  // the slot was free
}

TEST_CASE("concurrent workers never exceed the slots, lose none, and never wait for ever") {
  constexpr int places_in_all = 2, jobs = 5000;
  constexpr std::size_t workers = 4;
  AppSlots slots(places_in_all, workers);
  std::vector<std::unique_ptr<std::counting_semaphore<>>> handed;
  for (std::size_t i = 0; i < workers; ++i) {
    handed.push_back(std::make_unique<std::counting_semaphore<>>(0));
    slots.register_worker(i, [semaphore = handed.back().get()] { semaphore->release(); });
  }
  std::atomic<int> held = 0, too_many = 0, kept = 0;
  std::vector<std::thread> threads;
  for (std::size_t worker = 0; worker < workers; ++worker)
    threads.emplace_back([&, worker] {
      for (int job = 0; job < jobs; ++job) {
        if (!slots.take_free_slot()) {
          if (slots.start_waiting(worker)) {
            slots.stop_waiting(worker);
          } else {
            handed[worker]->acquire();
          }
        }
        if (++held > places_in_all) ++too_many;
        --held;
        if (slots.release_slot(worker)) ++kept;
        while (handed[worker]->try_acquire())
          (void)slots.release_slot(worker);  // handed over after this worker had got one
      }
    });
  for (auto& thread : threads) thread.join();
  for (std::size_t worker = 0; worker < workers; ++worker)
    while (handed[worker]->try_acquire()) (void)slots.release_slot(worker);
  CHECK(too_many == 0);
  CHECK(kept == 0);  // nobody waited while it gave one back
  for (int i = 0; i < places_in_all; ++i) CHECK(slots.take_free_slot());
  CHECK_FALSE(slots.take_free_slot());
}

}  // namespace app_slots_test

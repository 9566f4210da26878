// How workers make room for each other's connections at the app.
#include <catch2/catch.hpp>
#include <vector>

#include "daemon/worker/upstream/app_pool.hpp"

namespace app_capacity_test {

using namespace ringside;
using worker::AppCapacity;

namespace {

struct Room : AppCapacity {
  explicit Room(int connections_max = 0) : AppCapacity(connections_max, 3), told(3) {
    for (std::size_t i = 0; i < 3; ++i) register_worker(i, [this, i] { ++told[i]; });
  }
  std::vector<int> told;
};

}  // namespace

TEST_CASE("a claim notifies a worker that has idle connections, and is taken once") {
  Room room;
  room.set_connection_counts(0, 5, 0);
  room.set_connection_counts(1, 2, 2);
  room.set_connection_counts(2, 1, 1);
  CHECK_FALSE(room.take_claim());
  room.claim();
  CHECK(room.told == std::vector<int>{0, 1, 0});
  CHECK(room.take_claim());
  CHECK_FALSE(room.take_claim());
}

TEST_CASE("a claim stays pending while no worker has an idle connection") {
  Room room;
  room.set_connection_counts(0, 5, 0);
  CHECK_FALSE(room.any_idle());
  room.claim();
  CHECK(room.told == std::vector<int>{0, 0, 0});
  CHECK(room.take_claim());
}

TEST_CASE("each connection over the app's connection limit closes an idle one") {
  Room room(4);
  room.set_connection_counts(0, 2, 1);
  room.set_connection_counts(1, 2, 0);
  room.on_connection_opened();
  CHECK_FALSE(room.take_claim());
  room.set_connection_counts(1, 3, 0);
  room.on_connection_opened();
  CHECK(room.told == std::vector<int>{1, 0, 0});
  CHECK(room.take_claim());
  room.set_connection_counts(0, 2, 0);  // none to close: places at the app bound the requests (AppSlots)
  room.on_connection_opened();
  CHECK_FALSE(room.take_claim());
}

TEST_CASE("a keep-alive pause applies to all workers, and expires") {
  Room room;
  CHECK_FALSE(room.is_reuse_paused());
  room.pause_reuse(Clock::now() + std::chrono::hours(1));
  CHECK(room.is_reuse_paused());
  room.pause_reuse(Clock::now() - std::chrono::milliseconds(1));
  CHECK_FALSE(room.is_reuse_paused());
  CHECK_FALSE(room.is_reuse_paused());
}

}  // namespace app_capacity_test

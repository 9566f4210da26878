// Where rooms begin. The cases with 500 members are slow, and print their figures.
#include "tests/unit/rooms/rooms_world.hpp"

#include <catch2/catch.hpp>
#include <iostream>

namespace ringside::rooms_world_test {
namespace {

using namespace rooms_world;

constexpr std::size_t rooms_each = 20;
constexpr double most = 1.15;  // relative to the mean

// The players of a room arrive at once, within a few round trips, or one by one.
Millis spread_of(std::uint64_t seed) {
  return std::array{0ms, 20ms, 500ms}[seed % 3];
}

void check_burst(std::size_t members, std::uint64_t seeds) {
  double worst = 0, by_ring = 0;
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    CAPTURE(seed);
    Cluster cluster(seed, std::vector(members, 1));
    cluster.begin_rooms(rooms_each * members, 1s, spread_of(seed));
    CHECK(cluster.split == 0);
    CHECK(fullest(cluster.rooms()) <= Approx(most));
    worst = std::max(worst, fullest(cluster.rooms()));
    by_ring += fullest(cluster.rooms_by_ring()) / static_cast<double>(seeds);
  }
  CHECK(by_ring > 1.3);
  std::cerr << members << " members: the fullest has at most " << worst << " x the mean; by the ring "
            << by_ring << " on average\n";
}

// Every tenth member has weight 2.
void check_weights(std::size_t members, std::uint64_t seeds) {
  std::vector weights(members, 1);
  std::fill_n(weights.begin(), members / 10, 2);
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    CAPTURE(seed);
    Cluster cluster(seed, weights);
    cluster.begin_rooms(rooms_each * (members + members / 10), 1s, spread_of(seed));
    const std::vector<double> rooms = cluster.rooms();
    double of_heavy = 0, of_light = 0;
    for (std::size_t i = 0; i < members; ++i) (weights[i] == 2 ? of_heavy : of_light) += rooms[i];
    CHECK(9 * of_heavy / of_light == Approx(2).epsilon(0.15));
    CHECK(cluster.split == 0);
  }
}

void check_join(std::size_t members, std::uint64_t seeds) {
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    CAPTURE(seed);
    Cluster cluster(seed, std::vector(members, 1));
    cluster.begin_rooms(rooms_each * members, 1s, spread_of(seed));
    cluster.spread_loads();
    cluster.join();
    cluster.begin_rooms(rooms_each, 1s, spread_of(seed));
    CHECK(cluster.rooms().back() >= 15);
    cluster.begin_rooms(2 * members, 1s, spread_of(seed));  // most members still take the new one for empty
    CHECK(cluster.rooms().back() >= 19);
    CHECK(fullest(cluster.rooms()) <= Approx(most));
    CHECK(cluster.split == 0);
  }
}

}  // namespace

TEST_CASE(
    "of 200 rooms that begin within a second, the fullest of 10 members has at most 1.15 times the mean",
    "[rooms]") {
  check_burst(10, 15);
}

TEST_CASE("a member of weight 2 gets twice as many rooms", "[rooms]") {
  check_weights(10, 3);
}

TEST_CASE("a member that joins a full cluster gets most new rooms until it has caught up", "[rooms]") {
  check_join(10, 3);
}

TEST_CASE("rooms are spread as evenly with more seeds, and among 500 members", "[.slow][rooms]") {
  check_burst(10, 200);
  check_burst(500, 3);
  check_weights(500, 1);
  check_join(500, 1);
}

}  // namespace ringside::rooms_world_test

// Thousands of small clusters with faults. `RINGSIDE_SEEDS=100000 test_state "[.seeds]"` plays more of them, from the
// seed RINGSIDE_SEED on.
#include "tests/unit/keys/world.hpp"

#include <catch2/catch.hpp>
#include <cstdlib>
#include <iostream>

namespace ringside::world_test {
namespace {

using namespace state_world;

std::uint64_t setting(const char* name, std::uint64_t otherwise) {
  const char* const text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

// Counts how often requests ended in each way. The first bad run fails the test and prints its trace.
decltype(Played::endings) play_all(std::uint64_t first, std::uint64_t count) {
  decltype(Played::endings) endings{};
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    CAPTURE(seed);
    const Played played = play(seed);
    for (std::size_t i = 0; i < endings.size(); ++i) endings[i] += played.endings[i];
    if (played.violations.empty()) continue;
    std::string text;
    for (const auto& line : play(seed, true).trace) text += line + "\n";
    FAIL(text << "VIOLATED: " << played.violations.front());
  }
  return endings;
}

}  // namespace

TEST_CASE("whatever fails, no confirmed change is lost or counted twice, and every request ends") {
  for (const auto count : play_all(1, 2000)) CHECK(count > 0);
}

TEST_CASE("a read that changes the value while its key moves is seen by the new owner") {
  CHECK(play(4609).violations.empty());
}

TEST_CASE("a seed gives the same run each time") {
  CHECK(play(7, true).trace == play(7, true).trace);
}

TEST_CASE("the simulation passes for the number of seeds in RINGSIDE_SEEDS", "[.seeds]") {
  const auto endings = play_all(setting("RINGSIDE_SEED", 1), setting("RINGSIDE_SEEDS", 100'000));
  for (std::size_t i = 0; i < endings.size(); ++i) std::cout << ending_names[i] << ": " << endings[i] << "\n";
}

}  // namespace ringside::world_test

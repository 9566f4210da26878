// 1,000 banks with faults. `scripts/dev sim --messages` plays RINGSIDE_SEEDS of them, from the seed RINGSIDE_SEED on.
#include "tests/unit/messages/messages_world.hpp"

#include <catch2/catch.hpp>
#include <cstdlib>
#include <iostream>

namespace ringside::messages_world_test {
namespace {

using namespace messages_world;

constexpr std::size_t kinds_of_situations = 35;

std::uint64_t setting(const char* name, std::uint64_t otherwise) {
  const char* const text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

// Counts the situations. The first bad run fails the test and prints its trace.
decltype(Played::situations) play_all(std::uint64_t first, std::uint64_t count) {
  decltype(Played::situations) situations;
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    CAPTURE(seed);
    const Played played = play(seed);
    for (const auto& [name, times] : played.situations) situations[name] += times;
    if (played.violation.empty()) continue;
    std::string text;
    for (const auto& line : play(seed, true).trace) text += line + "\n";
    FAIL(text << "seed " << seed << "\nVIOLATED: " << played.violation);
  }
  return situations;
}

std::string text_of(const decltype(Played::situations)& situations) {
  std::string text;
  for (const auto& [name, times] : situations)
    text += std::string(name) + ": " + std::to_string(times) + "\n";
  return text;
}

}  // namespace

TEST_CASE("whatever fails, each committed message has one effect, in order and not early") {
  const auto situations = play_all(1, 1000);
  INFO(text_of(situations));
  CHECK(situations.size() == kinds_of_situations);
}

TEST_CASE("a message does not overtake one whose cancel is not stored") {
  CHECK(play(1685).violation == "");
}

// The member stands still for three minutes, after it has taken the time for a lookup.
TEST_CASE("a message has one effect if its receipt is deleted during a lookup") {
  CHECK(play(6411).violation == "");
}

TEST_CASE("a seed gives the same deliveries each time") {
  const auto trace = play(7, true).trace;
  CHECK_FALSE(trace.empty());
  CHECK(trace == play(7, true).trace);
}

TEST_CASE("the simulation of messages passes for the number of seeds in RINGSIDE_SEEDS", "[.message_seeds]") {
  std::cout << text_of(play_all(setting("RINGSIDE_SEED", 1), setting("RINGSIDE_SEEDS", 100'000)));
}

}  // namespace ringside::messages_world_test

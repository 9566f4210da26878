// 10,000 small clusters whose members change, half of them with offers.
// `RINGSIDE_SEEDS=100000 test_state "[placement]"` plays more of them, from the seed RINGSIDE_SEED on.
#include "tests/unit/placement/placement_world.hpp"

#include <catch2/catch.hpp>
#include <cstdlib>

namespace ringside::placement_world_test {
namespace {

using namespace placement_world;

std::uint64_t setting(const char* name, std::uint64_t otherwise) {
  const char* const text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

// Counts the situations. The first bad run fails the test and prints its trace.
decltype(Played::situations) play_all() {
  decltype(Played::situations) situations{};
  const std::uint64_t first = setting("RINGSIDE_SEED", 1), count = setting("RINGSIDE_SEEDS", 10'000);
  for (std::uint64_t seed = first; seed < first + count; ++seed) {
    const bool has_offers = seed % 2 == 1;
    const Played played = play(seed, {has_offers});
    for (std::size_t i = 0; i < situations.size(); ++i) situations[i] += played.situations[i];
    if (played.violation.empty()) continue;
    std::string text;
    for (const auto& line : play(seed, {has_offers, true}).trace) text += line + "\n";
    FAIL(text << "seed " << seed << "\nVIOLATED: " << played.violation);
  }
  return situations;
}

}  // namespace

TEST_CASE("no key runs in two apps while the members agree", "[placement]") {
  const auto situations = play_all();
  for (std::size_t i = 0; i < situations.size(); ++i) {
    CAPTURE(situation_names[i]);
    if (Situation(i) != Situation::outdated_claim_wins) CHECK(situations[i] > 0);  // too rare; see below
  }
}

// The request goes to a member that drains, and returns to its entry. The response then names the entry itself.
TEST_CASE("a holder keeps its key after it has forwarded a request that came back to it", "[placement]") {
  CHECK(play(10014).violation == "");
}

// The member refuses a visit before the grant arrives.
TEST_CASE("a key begins at one host if the connection of its grant breaks", "[placement]") {
  CHECK(play(13653, {.has_offers = true}).violation == "");
}

TEST_CASE("a seed gives the same placements each time", "[placement]") {
  const auto trace = play(7, {.has_offers = true, .is_traced = true}).trace;
  CHECK_FALSE(trace.empty());
  CHECK(trace == play(7, {.has_offers = true, .is_traced = true}).trace);
}

// During a round a claimed stay ends, and another begins. 43623: the round brings the claims of both
// members. 106539: the claiming member ends its drain, and the new stay is at the former owner.
TEST_CASE("the members agree again after an outdated claim has displaced a holder", "[placement]") {
  const Played played = GENERATE(true, false) ? play(43623, {.has_offers = true}) : play(106539);
  CHECK(played.situations[static_cast<std::size_t>(Situation::outdated_claim_wins)] > 0);
  CHECK(played.violation == "");
}

}  // namespace ringside::placement_world_test

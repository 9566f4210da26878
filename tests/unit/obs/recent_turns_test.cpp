#include "daemon/obs/recent_turns.hpp"

#include <catch2/catch.hpp>

namespace recent_turns_test {

using namespace ringside;

namespace {

std::vector<std::int64_t> versions_of(const obs::RecentTurns& turns, const std::string& key) {
  std::vector<obs::RecentTurn> found;
  turns.collect(key, found);
  std::vector<std::int64_t> versions;
  for (const obs::RecentTurn& turn : found) versions.push_back(turn.result.version);
  std::ranges::sort(versions);
  return versions;
}

}  // namespace

TEST_CASE("a key keeps its newest turns, and its reads do not displace its change") {
  obs::RecentTurns turns;
  turns.add("k", false).result.version = 1;
  for (int version = 2; version <= 100; ++version) turns.add("k", true).result.version = version;
  const auto versions = versions_of(turns, "k");
  REQUIRE(versions.size() == 1 + limits::key_turns);
  CHECK(versions[0] == 1);
  CHECK(versions[1] == 101 - std::int64_t{limits::key_turns});
  CHECK(versions_of(turns, "other").empty());
}

TEST_CASE("a busy key displaces the turns of few others") {
  obs::RecentTurns turns;
  for (int i = 0; i < 2000; ++i) turns.add(std::to_string(i), false).result.version = i;
  for (int i = 0; i < 100'000; ++i) turns.add("busy", false).result.version = -1;
  int kept = 0;
  for (std::int64_t i = 0; i < 2000; ++i)
    kept += versions_of(turns, std::to_string(i)) == std::vector{i} ? 1 : 0;
  CHECK(kept >= 1980);
}

TEST_CASE("any number of keys leave at most 3 MiB of turns, and each key finds only its own") {
  obs::RecentTurns turns;
  for (int i = 0; i < 100'000; ++i) turns.add(std::to_string(i), false).result.version = i;
  std::size_t own = 0, foreign = 0;
  for (int i = 0; i < 100'000; ++i)
    for (const std::int64_t version : versions_of(turns, std::to_string(i))) ++(version == i ? own : foreign);
  CHECK(foreign == 0);
  CHECK(own == limits::turn_groups * limits::key_turns);
  CHECK(own * (sizeof(obs::RecentTurn) + sizeof(std::size_t)) <= 3U << 20);
}

}  // namespace recent_turns_test

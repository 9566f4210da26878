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

TEST_CASE("any number of keys leave at most 6 MiB of turns, and each key finds only its own") {
  obs::RecentTurns turns;
  for (int i = 0; i < 100'000; ++i) turns.add(std::to_string(i), false).result.version = i;
  std::size_t own = 0, foreign = 0;
  for (int i = 0; i < 100'000; ++i)
    for (const std::int64_t version : versions_of(turns, std::to_string(i))) ++(version == i ? own : foreign);
  CHECK(foreign == 0);
  CHECK(own == limits::turn_groups * limits::key_turns);
  CHECK(own * (sizeof(obs::RecentTurn) + sizeof(std::size_t)) <= 6U << 20);
}

TEST_CASE("any number of failing keys leave a bounded history, which has the newest failures") {
  obs::RecentTurns turns;
  for (int i = 0; i < 100'000; ++i) turns.add_failure(std::to_string(i), {.ended = Instant(Millis(i))});
  std::vector<obs::FailedTurns> found;
  for (int i = 0; i < 100'000; ++i) turns.collect(std::to_string(i), found);
  REQUIRE(found.size() == limits::failure_groups * limits::key_failures);
  CHECK(found.front().last.ended > Instant(Millis(80'000)));
  CHECK(found.back().last.ended == Instant(Millis(99'999)));
}

TEST_CASE("links keep any bytes and their order, and those that don't fit are counted") {
  using namespace std::string_view_literals;
  obs::TurnLinks links;
  const std::string long_name(1000, 'n');
  links.add({"send", "a\0\xFF"sv, "", "id"});
  for (int i = 0; i < 10; ++i) links.add({.kind = "put", .name = long_name});
  links.add({"small"});
  const auto listed = links.listed();
  REQUIRE(listed.size() == 4);
  CHECK(listed[0] == obs::TurnLink{"send", "a\0\xFF"sv, "", "id"});
  CHECK(listed[3].name == long_name.substr(0, limits::turn_link_field_bytes));
  CHECK(links.omitted() == 8);
  links.clear();
  CHECK((links.listed().empty() && links.omitted() == 0));
}

}  // namespace recent_turns_test

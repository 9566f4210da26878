#include "daemon/swim/shared_settings.hpp"

#include <catch2/catch.hpp>
#include <vector>

#include "daemon/swim/member.hpp"

namespace ringside::swim::shared_settings_test {
namespace {

MemberRow row(const char* address, const char* points, const char* store = "") {
  return {.address = address, .name = address, .labels = {{points_label, points}, {store_label, store}}};
}

}  // namespace

TEST_CASE("a ring has the points of most of its members, and in a tie those of the oldest incarnation") {
  std::vector rows{row("a", "200"), row("b", ""), row("c", "100")};
  CHECK(ring_settings(rows).excludes(200, "") == SharedSetting::points);
  CHECK(!ring_settings(rows).excludes(100, ""));
  rows.pop_back();
  CHECK(ring_settings(rows).excludes(100, "") == SharedSetting::points);
  ++rows[0].incarnation;
  CHECK(!ring_settings(rows).excludes(100, ""));
}

TEST_CASE("newcomers and members outside the ring have no vote on its settings") {
  std::vector rows{row("a", "200"), row("b", "200"), row("c", "200"), row("d", "100")};
  rows[1].status = ringpop::Status::leave;
  rows[2].unverified = true;
  CHECK(ring_settings(rows, "a").points == &rows[3]);
  rows.pop_back();
  CHECK(!ring_settings(rows, "a").excludes(300, "x"));
}

TEST_CASE("one member with a store prevails over any number without one") {
  const std::vector rows{row("a", ""), row("b", ""), row("c", "", "x")};
  CHECK(ring_settings(rows).excludes(100, "") == SharedSetting::store);
  CHECK(!ring_settings(rows).excludes(100, std::nullopt));
}

TEST_CASE("a member stays in the ring if both settings differ") {
  const std::vector rows{row("a", "200", "x"), row("b", "300", "y"), row("c", "400", "y")};
  CHECK(!ring_settings(rows).excludes(200, "x"));
}

TEST_CASE("an invalid number of points in gossip counts as Ringpop's") {
  CHECK(points_of(row("a", GENERATE("0", "-1", "10001", "many")).labels) == 100);
}

}  // namespace ringside::swim::shared_settings_test

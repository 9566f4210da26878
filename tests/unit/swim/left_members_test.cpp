// When members with the status `leave` are pinged, and when they are forgotten.
#include "daemon/swim/left_members.hpp"

#include <catch2/catch.hpp>

namespace left_members_test {

using namespace ringside;
using namespace std::chrono_literals;

namespace {

constexpr Instant start{};

ringpop::Change leave_of(const std::string& address, ringpop::Labels::List labels = {}) {
  return {address, ringpop::Status::leave, 1, address, 1, std::move(labels)};
}

}  // namespace

TEST_CASE("how a member has left decides when it is pinged, and after how much silence it is forgotten") {
  struct Row {
    ringpop::Labels::List labels;
    bool is_new, is_probed, is_silent;
    Instant first_ping, forgotten;
  };
  const swim::Config config;
  const Instant fails = start + 1s;
  for (const Row& row : {Row{{}, false, false, false, start + 10s, fails + 30s},
                         Row{{}, true, false, false, start, fails + 30s},
                         Row{{{swim::app_label, "down"}}, true, true, false, never, fails + 1h},
                         Row{{{swim::gone_label, "1"}}, true, false, true, start + 30s, start + 30s}}) {
    swim::LeftMembers left(config);
    left.add(start, leave_of("a:1", row.labels), row.is_new);
    CHECK(left.is_probed("a:1") == row.is_probed);
    CHECK(left.silent("a:1") == row.is_silent);
    CHECK(left.next_deadline() == row.first_ping);
    CHECK_FALSE(left.on_ping_failed(fails, "a:1"));
    CHECK((left.silent("a:1") && !left.is_probed("a:1")));
    left.ping_soon(fails, "a:1");  // it is known to be silent
    CHECK(left.next_deadline() == fails + 10s);
    CHECK_FALSE(left.on_ping_failed(row.forgotten - 1ms, "a:1"));
    CHECK(left.on_ping_failed(row.forgotten, "a:1"));
    left.on_ping_answered(row.forgotten, "a:1");
    CHECK(left.is_probed("a:1") == row.is_probed);
    CHECK(left.silent("a:1") == row.is_silent);
  }
}

TEST_CASE("a doubted member is pinged at once, but not twice, and only so many pings are in flight") {
  swim::LeftMembers left{swim::Config()};
  for (std::size_t i = 0; i <= limits::left_pings; ++i)
    left.add(start, leave_of("a:" + std::to_string(i)), false);
  CHECK_FALSE(left.take_ping(start));
  left.ping_soon(start, "a:3");
  CHECK(left.take_ping(start) == "a:3");
  left.ping_soon(start, "a:3");
  CHECK_FALSE(left.take_ping(start));
  left.ping_all_soon(start);
  for (std::size_t i = 1; i < limits::left_pings; ++i) CHECK(left.take_ping(start));
  CHECK(left.next_deadline() == never);
  left.end_ping();
  CHECK(left.take_ping(start));
}

}  // namespace left_members_test

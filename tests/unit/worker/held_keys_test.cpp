#include "daemon/worker/held_keys.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"

namespace held_keys_test {

using namespace ringside;
using namespace std::chrono_literals;
using worker::HeldKeys;

constexpr Instant start{1h};
constexpr auto any = [](std::string_view) { return true; };

TEST_CASE("a key is held while a request is open, and for a while after it") {
  HeldKeys keys;
  keys.enter("room", start);
  keys.enter("room", start);
  keys.leave("room", start + 1h);
  CHECK(keys.find("room", start + 2h).here);
  keys.leave("room", start + 3h);
  const Instant idle = start + 3h + limits::stay_idle;
  SECTION("the hold expires after the idle time") {
    CHECK(keys.held_here(idle - 1ms, any) == std::vector<std::string>{"room"});
    CHECK(keys.held_here(idle, any).empty());
    CHECK_FALSE(keys.find("room", idle).here);
  }
  SECTION("a lookup restarts the idle time") {
    CHECK(keys.find("room", idle - 1ms).here);
    CHECK(keys.find("room", idle + 1s).here);
  }
  SECTION("the key can be released earlier") {
    keys.forget("room");
    CHECK_FALSE(keys.find("room", start + 3h).here);
  }
}

TEST_CASE("a visit neither begins a stay nor restarts its idle time") {
  HeldKeys keys;
  CHECK_FALSE(keys.begin_visit("room", start));
  CHECK_FALSE(keys.was_used());
  keys.enter("room", start);
  keys.leave("room", start);
  const Instant idle = start + limits::stay_idle;
  CHECK(keys.peek("room", idle - 1ms).here);
  REQUIRE(keys.begin_visit("room", idle - 1ms));
  CHECK(keys.peek("room", idle).here);
  keys.end_visit("room");
  CHECK_FALSE(keys.peek("room", idle).here);
  CHECK_FALSE(keys.begin_visit("room", idle));
}

TEST_CASE("a holder that was learned from a response is forgotten when it is not used") {
  HeldKeys keys;
  keys.learn("room", "b", start);
  CHECK(keys.find("room", start + limits::stay_idle - 1ms).member == "b");
  keys.learn("room", "c", start + limits::stay_idle);
  CHECK(keys.find("room", start + limits::stay_idle).member == "c");
  CHECK(keys.find("room", start + 3 * limits::stay_idle).member.empty());
}

TEST_CASE("the holders that members report are valid until the next query") {
  HeldKeys keys;
  keys.enter("mine", start);
  keys.leave("mine", start);
  const auto losers = keys.replace_told({{"b", {"mine", "red"}}, {"c", {"blue", "red"}}}, start);
  REQUIRE(losers.size() == 2);
  CHECK(losers[0].keys == std::vector<std::string>{"mine"});
  CHECK(losers[1].keys == std::vector<std::string>{"red"});
  CHECK(keys.find("mine", start).here);
  CHECK(keys.find("red", start + 24h).member == "b");
  CHECK(keys.find("blue", start + 24h).member == "c");
  CHECK(keys.replace_told({{"b", {"blue"}}}, start + 24h).empty());
  CHECK(keys.find("red", start + 24h).member.empty());
  CHECK(keys.find("blue", start + 24h).member == "b");
  keys.enter("blue", start + 24h);  // b died
  CHECK(keys.find("blue", start + 24h).here);
}

TEST_CASE("the owner loses a key to a member that outranks it, although a request is still open") {
  HeldKeys keys;
  keys.enter("room", start);
  const auto losers = keys.replace_told({{"b", {"room"}, true}}, start);
  REQUIRE(losers.size() == 1);
  CHECK(losers[0].member.empty());
  CHECK(keys.find("room", start).member == "b");
  CHECK(keys.replace_told({{.member = "b", .keys = {}, .has_answered = false}}, start).empty());
  CHECK(keys.find("room", start).member == "b");
  SECTION("and the member says that it holds nothing") {
    CHECK(keys.replace_told({}, start).empty());
  }
  SECTION("and the member refuses a request") {
    keys.forget("room");
  }
  CHECK(keys.find("room", start).member.empty());
  keys.leave("room", start);
  CHECK_FALSE(keys.find("room", start).here);
}

TEST_CASE("a machine that has just booted does not take other members' keys for its own") {
  HeldKeys keys;
  const Instant uptime{5s};
  CHECK(keys.replace_told({{"b", {"red"}}}, uptime).empty());
  CHECK(keys.find("red", uptime).member == "b");
}

TEST_CASE("a key that is given up is not held, although a request is still open") {
  HeldKeys keys;
  keys.enter("room", start);
  keys.give_up({"room"});
  CHECK_FALSE(keys.find("room", start).here);
  keys.leave("room", start);
  CHECK(keys.held_here(start, any).empty());
  keys.enter("room", start);
  CHECK(keys.find("room", start).here);
}

TEST_CASE("expired held keys do not accumulate in memory") {
  HeldKeys keys;
  for (int i = 0; i < 100'000; ++i) {
    const Instant now = start + i * 1s;
    keys.enter(std::to_string(i), now);
    keys.leave(std::to_string(i), now);
  }
  CHECK(keys.size() < 3000);
}

}  // namespace held_keys_test

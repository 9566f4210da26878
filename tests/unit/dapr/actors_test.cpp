// Actors that are active in an app: when they are deactivated, their timers, and when their memory is outdated.
#include "daemon/dapr/actors.hpp"

#include <catch2/catch.hpp>

namespace ringside::dapr_actors_test {

using namespace std::chrono_literals;
using dapr::Actors;
using Entry = Actors::Entry;

namespace {

constexpr const char* a = "dapr/T/a";

struct Host {
  Actors actors{10};
  dapr::ActorType type{.name = "T", .keys = "dapr/T/", .idle_timeout = 10s, .stack_depth = 2};
  Now now{Instant(1h), WallTime(1'000'000ms)};

  void pass(Millis time) {
    now.steady += time;
    now.wall += time;
  }
  void call(std::uint64_t stamp = 0) {
    REQUIRE(actors.enter(a, 0, stamp, type, now.steady) == Entry::goes);
    actors.leave(a, 0, now.steady);
  }
  // What is due is carried out.
  Entry carry_out(const Actors::Due& due, std::uint64_t stamp = 0) {
    const Entry entry = actors.enter(due.key, due.number, stamp, type, now.steady);
    if (entry == Entry::goes) actors.leave(due.key, due.number, now.steady);
    actors.ended(due, false, now);
    return entry;
  }
  void set_timer(dapr::Times times) {
    actors.set_timer(a, {.name = "t", .registration = {.times = times}},
                     *make_schedule(times, dapr::Begins::now, now.wall), now);
  }
};

}  // namespace

TEST_CASE("an actor is deactivated when it was idle, and each call puts this off") {
  Host host;
  host.call();
  host.pass(9s);
  host.call();
  host.pass(9s);
  CHECK_FALSE(host.actors.next(host.now));
  host.pass(1s);
  const auto due = host.actors.next(host.now);
  REQUIRE((due && !due->timer));
  CHECK(host.actors.is_active(a));  // until the app has heard of it
  CHECK(host.carry_out(*due) == Entry::goes);
  CHECK_FALSE(host.actors.is_active(a));
  CHECK(host.actors.wake_at() == never);
}

TEST_CASE("a call that comes before the deactivation keeps the actor") {
  Host host;
  host.call();
  host.pass(10s);
  const auto due = host.actors.next(host.now);
  REQUIRE(due);
  host.call();
  CHECK(host.carry_out(*due) == Entry::is_void);
  CHECK(host.actors.is_active(a));
  CHECK(host.actors.wake_at() <= host.now.steady + 10s);
}

TEST_CASE("an actor that works is not idle") {
  Host host;
  REQUIRE(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Entry::goes);
  host.pass(60s);
  CHECK_FALSE(host.actors.next(host.now));
  host.actors.leave(a, 0, host.now.steady);
  CHECK(host.actors.wake_at() == host.now.steady + 10s);
}

TEST_CASE("a timer calls in its rhythm while the actor is active, and keeps it so") {
  Host host;
  host.set_timer({.due_time = "1s", .period = "R3/PT6S"});
  for (const auto pause : {1s, 6s, 6s}) {
    host.pass(pause);
    const auto due = host.actors.next(host.now);
    REQUIRE((due && due->timer && due->timer->name == "t"));
    CHECK(host.carry_out(*due) == Entry::goes);
  }
  host.pass(10s);
  const auto due = host.actors.next(host.now);
  REQUIRE((due && !due->timer));
}

TEST_CASE("timers end with their actor") {
  Host host;
  host.call();
  host.set_timer({.due_time = "1h"});
  host.pass(10s);
  const auto due = host.actors.next(host.now);
  REQUIRE((due && !due->timer));
  CHECK(host.carry_out(*due) == Entry::goes);
  CHECK(host.actors.wake_at() == never);
}

TEST_CASE("a timer that was removed or replaced while its call waited is silent") {
  Host host;
  host.set_timer({});
  const auto due = host.actors.next(host.now);
  REQUIRE(due);
  SECTION("removed") {
    host.actors.remove_timer(a, "t");
  }
  SECTION("replaced") {
    host.set_timer({.due_time = "5s"});
  }
  CHECK(host.carry_out(*due) == Entry::is_void);
}

TEST_CASE("an actor whose state others have changed is deactivated before its next call") {
  Host host;
  host.call(1);
  CHECK(host.actors.builds_on(a, 1));
  host.actors.saves(a, 2);
  host.call(2);
  host.call(1);  // the change may not be stored yet
  CHECK(host.actors.enter(a, 0, 3, host.type, host.now.steady) == Entry::outdated);
  CHECK_FALSE(host.actors.builds_on(a, 3));
  const auto due = host.actors.next(host.now);
  REQUIRE((due && !due->timer));
  CHECK(host.actors.enter(a, 0, 3, host.type, host.now.steady) == Entry::outdated);
  CHECK(host.carry_out(*due, 3) == Entry::goes);
  host.call(3);
}

TEST_CASE("a deactivation that fails is tried again while the actor is outdated") {
  Host host;
  host.call(1);
  host.actors.lose(a, host.now.steady);
  const auto due = host.actors.next(host.now);
  REQUIRE(due);
  host.actors.ended(*due, false, host.now);  // it has not reached the app
  CHECK(host.actors.wake_at() == host.now.steady + 1s);
}

TEST_CASE("actors that live elsewhere are deactivated, and another process of the app has none") {
  Host host;
  host.call();
  host.actors.release([](std::string_view) { return true; }, host.now.steady);
  CHECK_FALSE(host.actors.next(host.now));
  host.actors.release([](std::string_view) { return false; }, host.now.steady);
  const auto due = host.actors.next(host.now);
  REQUIRE((due && !due->timer));
  host.actors.forget_all();
  CHECK(host.carry_out(*due) == Entry::is_void);
  CHECK(host.actors.count().empty());
}

TEST_CASE("a chain of calls has a depth") {
  Host host;
  CHECK(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Entry::goes);
  CHECK(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Entry::goes);
  CHECK(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Entry::too_deep);
  CHECK(host.actors.count() == std::map<std::string, std::size_t>{{"dapr/T/", 1}});
}

TEST_CASE("no more than so many timers and deactivations are under way at the same time") {
  Host host;
  Actors few(1);
  for (const char* key : {"dapr/T/1", "dapr/T/2"})
    few.set_timer(key, {.name = "t"}, {.due = host.now.wall, .calls_left = 1}, host.now);
  const auto first = few.next(host.now);
  REQUIRE(first);
  CHECK_FALSE(few.next(host.now));
  CHECK(few.wake_at() == never);
  few.ended(*first, false, host.now);
  CHECK(few.next(host.now));
}

}  // namespace ringside::dapr_actors_test

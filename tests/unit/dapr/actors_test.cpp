// Actors that are active in an app: when they are deactivated, their timers, and when their memory is
// outdated.
#include "daemon/dapr/actors.hpp"

#include <catch2/catch.hpp>

namespace ringside::dapr_actors_test {

using namespace std::chrono_literals;
using dapr::Actors;
using Verdict = Actors::Verdict;

namespace {

constexpr const char* a = "dapr/T/a";
constexpr Actors::Limits small{.actors = 10, .timers_of_actor = 3, .timer_bytes = 10'000};

struct Host {
  keys::StoreStatus store;
  keys::Table table{{}, store, 1};
  Actors::Totals totals;
  Actors actors{table, totals, small};
  dapr::ActorType type{.name = "T", .keys = "dapr/T/", .idle_timeout = 10s, .stack_depth = 2};
  Now now{Instant(1h), WallTime(1'000'000ms)};

  explicit Host(Actors::History history = Actors::History::fresh) { actors.set_history(history); }

  void pass(Millis time) {
    now.steady += time;
    now.wall += time;
  }
  [[nodiscard]] Instant wake_at() const { return table.next_due(keys::Lane::memory); }
  // Fires the timers that are due, until one needs a request.
  std::optional<Actors::Due> next() {
    for (const keys::Lane lane : keys::lanes)
      while (table.next_due(lane) <= now.steady)
        if (const auto due = table.fire(lane, now)) {
          const auto what = std::any_cast<Actors::Due>(due->what);
          CHECK(what.key == due->key);
          return what;
        }
    return std::nullopt;
  }
  void scan(const std::function<void(keys::Key&)>& visit) {
    table.scan(keys::Table::List::resident, table.size(keys::Table::List::resident), visit);
  }
  void replace_process() {
    actors.new_process();
    scan([this](keys::Key& key) { actors.forget(key); });
  }
  void call(std::uint64_t stamp = 0, std::string_view key = a) {
    REQUIRE(actors.enter(key, 0, stamp, type, now.steady) == Verdict::admitted);
    actors.leave(key, 0, 200, now.steady);
  }
  // Carries out a due timer or deactivation.
  Verdict carry_out(const Actors::Due& due, std::uint64_t stamp = 0, std::optional<int> status = 200) {
    const Verdict verdict = actors.enter(due.key, due.number, stamp, type, now.steady);
    if (verdict == Verdict::admitted) actors.leave(due.key, due.number, status, now.steady);
    actors.on_due_ended(due, Actors::End::over, now);
    return verdict;
  }
  void set_timer(dapr::Times times) {
    REQUIRE_FALSE(actors.set_timer(a, {.name = "t", .registration = {.times = times}},
                                   *make_schedule(times, dapr::Begins::now, now.wall), now));
  }
  // Adds a timer that is due now. False: it is refused.
  bool add_timer(std::string_view key, std::string name, std::size_t bytes = 0) {
    return !actors.set_timer(key,
                             {.name = std::move(name), .registration = {.data = std::string(bytes, '1')}},
                             {.due = now.wall, .calls_left = 1}, now);
  }
  Actors::Due deactivation() {
    const auto due = next();
    REQUIRE((due && !due->timer));
    return *due;
  }
};

}  // namespace

TEST_CASE("an idle actor is deactivated, and each call postpones the deactivation") {
  Host host;
  host.call();
  host.pass(9s);
  host.call();
  host.pass(9s);
  CHECK_FALSE(host.next());
  host.pass(1s);
  const auto due = host.next();
  REQUIRE((due && !due->timer));
  CHECK(host.actors.is_active(a));  // until the deactivation has reached the app
  CHECK(host.carry_out(*due) == Verdict::admitted);
  CHECK_FALSE(host.actors.is_active(a));
  CHECK(host.wake_at() == never);
}

TEST_CASE("a call that comes before the deactivation keeps the actor") {
  Host host;
  host.call();
  host.pass(10s);
  const auto due = host.next();
  REQUIRE(due);
  host.call();
  CHECK(host.carry_out(*due) == Verdict::stale);
  CHECK(host.actors.is_active(a));
  CHECK(host.wake_at() <= host.now.steady + 10s);
}

TEST_CASE("an actor with a call in progress is not idle") {
  Host host;
  REQUIRE(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Verdict::admitted);
  host.pass(60s);
  CHECK_FALSE(host.next());
  host.actors.leave(a, 0, 200, host.now.steady);
  CHECK(host.wake_at() == host.now.steady + 10s);
}

TEST_CASE("a timer fires at its period and keeps its actor active") {
  Host host;
  host.set_timer({.due_time = "1s", .period = "R3/PT6S"});
  for (const auto pause : {1s, 6s, 6s}) {
    host.pass(pause);
    const auto due = host.next();
    REQUIRE((due && due->timer && due->timer->name == "t"));
    CHECK(host.carry_out(*due) == Verdict::admitted);
  }
  host.pass(10s);
  const auto due = host.next();
  REQUIRE((due && !due->timer));
}

TEST_CASE("timers end with their actor") {
  Host host;
  host.call();
  host.set_timer({.due_time = "1h"});
  host.pass(10s);
  const auto due = host.next();
  REQUIRE((due && !due->timer));
  CHECK(host.carry_out(*due) == Verdict::admitted);
  CHECK(host.wake_at() == never);
}

TEST_CASE("a timer that was removed or replaced while its call waited does not fire") {
  Host host;
  host.set_timer({});
  const auto due = host.next();
  REQUIRE(due);
  SECTION("removed") {
    host.actors.remove_timer(a, "t");
  }
  SECTION("replaced") {
    host.set_timer({.due_time = "5s"});
  }
  CHECK(host.carry_out(*due) == Verdict::stale);
}

TEST_CASE("an actor whose state others have changed is deactivated before its next call") {
  Host host;
  host.call(1);
  CHECK(host.actors.is_cache_current(a, 1));
  host.actors.begin_save(a, 1, 2);
  host.call(2);
  host.call(1);  // the change may not be stored yet
  CHECK(host.actors.enter(a, 0, 3, host.type, host.now.steady) == Verdict::outdated);
  CHECK_FALSE(host.actors.is_cache_current(a, 3));
  const auto due = host.next();
  REQUIRE((due && !due->timer));
  CHECK(host.actors.enter(a, 0, 3, host.type, host.now.steady) == Verdict::outdated);
  CHECK(host.carry_out(*due, 3) == Verdict::admitted);
  host.call(3);
}

TEST_CASE("a deactivation that fails is tried again while the actor is outdated") {
  Host host;
  host.call(1);
  host.actors.invalidate(a, host.now.steady);
  const auto due = host.next();
  REQUIRE(due);
  host.actors.on_due_ended(*due, Actors::End::undelivered, host.now);  // it has not reached the app
  CHECK(host.wake_at() == host.now.steady + 1s);
}

TEST_CASE("actors that have moved are deactivated, and all actors are forgotten when the app restarts") {
  Host host;
  host.call();
  host.call(0, "dapr/T/stays");
  CHECK_FALSE(host.next());
  host.actors.release(*host.table.find(a), host.now.steady);
  const auto due = host.next();
  REQUIRE((due && !due->timer));
  CHECK(due->key == a);
  CHECK_FALSE(host.next());
  host.replace_process();
  CHECK(host.carry_out(*due) == Verdict::stale);
  CHECK(host.actors.count().empty());
  CHECK(host.table.find(a) == nullptr);
}

TEST_CASE(
    "the deactivation of a moved actor has a lane of its own, and another one once a call waits for it") {
  Host host;
  host.call();
  const auto due_lanes = [&host](keys::Lane lane) {
    host.table.hand_over(*host.table.find(a), host.now.steady, lane);
    std::vector<keys::Lane> due;
    for (const keys::Lane each : keys::lanes)
      if (host.table.next_due(each) != never) due.push_back(each);
    return due;
  };
  CHECK(due_lanes(keys::Lane::moved) == std::vector{keys::Lane::moved});
  CHECK(due_lanes(keys::Lane::awaited) == std::vector{keys::Lane::awaited});
  CHECK(due_lanes(keys::Lane::moved) == std::vector{keys::Lane::awaited});
}

TEST_CASE("an actor that has only timers is dropped at once when it moves") {
  Host host;
  REQUIRE(host.add_timer(a, "t"));
  host.scan([&](keys::Key& key) { host.actors.release(key, host.now.steady); });
  CHECK(host.wake_at() == never);
  CHECK(host.table.find(a) == nullptr);
  CHECK(host.totals.actors == 0);
  CHECK(host.totals.timer_bytes == 0);
}

TEST_CASE("the depth of a chain of actor calls is limited") {
  Host host;
  CHECK(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Verdict::admitted);
  CHECK(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Verdict::admitted);
  CHECK(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Verdict::too_deep);
  CHECK(host.actors.count() == Actors::Counts{{"dapr/T/", 1}});
}

TEST_CASE(
    "an actor that the app may have from an earlier run is deactivated once, and keeps its new timers") {
  Host host(Actors::History::unknown);
  CHECK(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Verdict::too_early);
  host.actors.set_history(Actors::History::inherited);
  host.actors.set_history(Actors::History::fresh);  // a later read of the row finds this run's own verdict
  host.set_timer({.due_time = "2s"});
  for (const auto& [activates, status] : {std::pair{true, 503}, {true, 500}, {false, 200}}) {
    CHECK(host.actors.enter(a, 0, 0, host.type, host.now.steady) == Verdict::outdated);
    const auto due = host.deactivation();
    CHECK(due.activates == activates);
    if (!activates) CHECK_FALSE(host.actors.is_cache_current(a, 0));
    host.carry_out(due, 0, status);
    if (status == 503) host.pass(1s);
  }
  CHECK(host.actors.count().empty());
  host.pass(1s);
  const auto timer = host.next();
  REQUIRE((timer && timer->timer));
  CHECK(host.carry_out(*timer) == Verdict::admitted);
  host.pass(10s);
  host.carry_out(host.deactivation());
  host.call();

  CHECK(host.actors.enter("dapr/T/b", 0, 0, host.type, host.now.steady) == Verdict::outdated);
  host.replace_process();
  host.call(0, "dapr/T/b");
}

TEST_CASE("a timer call that has not reached the app is retried, unless its TTL is over") {
  const bool expires = GENERATE(false, true);
  Host host;
  host.set_timer({.ttl = expires ? "500ms" : ""});
  host.actors.on_due_ended(host.next().value(), Actors::End::undelivered, host.now);
  CHECK_FALSE(host.next());
  host.pass(1s);
  CHECK(host.next().has_value() == !expires);
}

TEST_CASE("after two deactivations without a response, the actor is activated before the next one") {
  Host host;
  host.call();
  for (const bool activates :
       {false, false, true, false, false, true, false, false, true, false, false, true}) {
    host.pass(10s);
    const auto due = host.deactivation();
    CHECK(due.activates == activates);
    host.carry_out(due, 0, activates ? std::optional(500) : std::nullopt);
  }
  CHECK_FALSE(host.actors.is_active(a));
}

TEST_CASE("an instance counts as gone after four activations without a response") {
  Host host;
  host.call();
  for (const bool activates : {false, false, true, true, true, true}) {
    host.pass(10s);
    const auto due = host.deactivation();
    CHECK(due.activates == activates);
    host.carry_out(due, 0, std::nullopt);
  }
  CHECK_FALSE(host.actors.is_active(a));
}

TEST_CASE("an undelivered deactivation does not change the count of unanswered ones") {
  Host host;
  host.call();
  for (const auto status : std::array<std::optional<int>, 3>{std::nullopt, 503, std::nullopt}) {
    host.pass(10s);
    host.carry_out(host.deactivation(), 0, status);
  }
  host.pass(10s);
  CHECK(host.deactivation().activates);
}

TEST_CASE("a deactivation takes effect if the app responds after its timeout") {
  Host host;
  host.call();
  host.pass(10s);
  const auto due = host.deactivation();
  REQUIRE(host.actors.enter(a, due.number, 0, host.type, host.now.steady) == Verdict::admitted);
  host.actors.on_due_ended(due, Actors::End::over, host.now);
  host.pass(10s);
  CHECK_FALSE(host.next());
  const int status = GENERATE(200, 503);
  host.actors.leave(a, due.number, status, host.now.steady);
  CHECK(host.actors.is_active(a) == (status == 503));
  CHECK((host.wake_at() != never) == (status == 503));
}

TEST_CASE("the limits of actors and of timer bytes apply to all tables together") {
  Host host;
  keys::Table table({}, host.store, 2);
  Actors other(table, host.totals, small);
  other.set_history(Actors::History::fresh);
  REQUIRE(host.add_timer(a, "t", 6000));
  CHECK(other.set_timer("dapr/T/b", {.name = "t", .registration = {.data = std::string(6000, '1')}},
                        {.due = host.now.wall, .calls_left = 1}, host.now));
  for (int i = 1; i < 10; ++i) host.call(0, "dapr/T/" + std::to_string(i));
  CHECK(other.enter("dapr/T/b", 0, 0, host.type, host.now.steady) == Verdict::full);
  host.replace_process();
  CHECK(other.enter("dapr/T/b", 0, 0, host.type, host.now.steady) == Verdict::admitted);
}

TEST_CASE("an actor keeps its stamp until its deactivation has reached the app") {
  Host host;
  host.call(1);
  host.pass(10s);
  for (const auto status : {std::optional<int>(), {503}, {429}, {502}, {503}}) {
    CHECK(host.carry_out(host.deactivation(), 2, status) == Verdict::admitted);
    CHECK(host.actors.enter(a, 0, 2, host.type, host.now.steady) == Verdict::outdated);
    CHECK_FALSE(host.actors.is_cache_current(a, 2));
    host.pass(1s);
  }
  CHECK(host.carry_out(host.deactivation(), 2) == Verdict::admitted);
  host.call(2);
}

TEST_CASE("a deactivation that the app answers with an error is sent three times") {
  Host host;
  host.call();
  host.pass(10s);
  for (int attempt = 0; attempt < 3; ++attempt) {
    CHECK(host.actors.is_active(a));
    host.carry_out(host.deactivation(), 0, 500);
    host.pass(100ms);
  }
  CHECK_FALSE(host.actors.is_active(a));
}

TEST_CASE("an actor that becomes outdated during its deactivation is deactivated once") {
  Host host;
  host.call();
  host.pass(10s);
  const auto due = host.deactivation();
  host.actors.invalidate(a, host.now.steady);
  CHECK_FALSE(host.next());
  CHECK(host.carry_out(due) == Verdict::admitted);
  CHECK(host.wake_at() == never);
}

TEST_CASE("a save can be repeated on the former stamp until it is confirmed") {
  Host host;
  host.call(0);
  host.actors.begin_save(a, 0, 5);
  host.actors.begin_save(a, 0, 7);
  CHECK(host.actors.is_cache_current(a, 0));
  host.actors.end_save(a, 7);
  CHECK(host.actors.is_cache_current(a, 7));
  CHECK_FALSE(host.actors.is_cache_current(a, 0));
}

TEST_CASE(
    "near the limit the least recently used actor is deactivated, and at the limit a new one is refused") {
  Host host;
  const auto key = [](int number) { return "dapr/T/" + std::to_string(number); };
  for (const int number : {0, 1, 2, 3, 4, 5, 6, 7, 8, 0}) host.call(0, key(number));
  CHECK_FALSE(host.next());
  host.call(0, key(9));
  const auto due = host.deactivation();
  CHECK(due.key == key(1));
  CHECK(host.actors.enter(key(10), 0, 0, host.type, host.now.steady) == Verdict::full);
  CHECK_FALSE(host.add_timer(key(10), "t"));
  host.call(0, key(9));
  host.carry_out(due);
  host.call(0, key(10));
  CHECK(host.actors.count() == Actors::Counts{{"dapr/T/", 10}});
}

TEST_CASE("timers are limited in number and bytes, and one that is refused changes nothing") {
  Host host;
  for (const char* name : {"1", "2", "3"}) CHECK(host.add_timer(a, name));
  CHECK_FALSE(host.add_timer(a, "4"));
  CHECK(host.add_timer(a, "3", 6000));
  CHECK(host.add_timer(a, "3", 6000));
  CHECK_FALSE(host.add_timer(a, "2", 6000));
  CHECK_FALSE(host.add_timer("dapr/T/b", "1", 6000));
  int calls = 0;
  for (; const auto due = host.next(); ++calls) {
    CHECK_FALSE(host.next());  // one timer of an actor at a time
    host.carry_out(*due);
  }
  CHECK(calls == 3);
  CHECK(host.add_timer("dapr/T/b", "1", 9000));
  host.replace_process();
  CHECK(host.add_timer(a, "1", 9000));
}

TEST_CASE("a timer in the far future is not due") {
  Host host;
  host.set_timer({.due_time = "9999-12-31T23:59:59Z"});
  CHECK(host.wake_at() > host.now.steady + std::chrono::years(100));
}

}  // namespace ringside::dapr_actors_test

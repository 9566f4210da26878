// Which alarms are read from the store, which are sent, and when: one scenario for each case.
#include "daemon/keys/timers.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/keys/table.hpp"
#include "tests/unit/keys/stored_alarms.hpp"

namespace ringside::timers_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;

constexpr Instant start{1h};
constexpr WallTime wall{1'000'000'000ms};  // at `start`

constexpr Now after(Millis time) {
  return {start + time, wall + time};
}

// The alarms of a table. Times count from `start`.
struct Alarms {
  explicit Alarms(Settings settings = {}) : table(settings, status, 1) {}

  void add(const std::string& key, Millis due, Millis now = {}) {
    table.add_alarm({key, wall + due}, after(now));
  }
  std::optional<Alarm> fire(Millis now) {
    const auto due = table.fire(Lane::stored, after(now));
    return due ? std::optional(Alarm{due->key, due->alarm}) : std::nullopt;
  }
  void end(std::string_view key, AlarmEnd how, Millis now) { table.end_alarm(key, how, after(now)); }
  [[nodiscard]] Instant next_due() const { return table.next_due(Lane::stored); }
  [[nodiscard]] std::size_t size() const { return table.size(Table::List::resident); }
  [[nodiscard]] std::size_t untried() const { return table.counts().untried_alarms; }

  StoreStatus status;
  Table table;
};

// A store with 30,000 overdue alarms, and the alarm "later" that is due after 4 seconds.
struct Backlog : Alarms {
  static constexpr std::size_t overdue = 30'000;
  static_assert(overdue > limits::alarms_untried);

  explicit Backlog(Settings settings = {}) : Alarms(settings) {
    for (std::size_t i = 0; i < overdue; ++i) alarms.push_back({std::to_string(100'000 + i), wall - 1h});
    alarms.push_back({"later", wall + 4s});
    for (const Alarm& alarm : alarms) store.add(0, alarm);
  }
  void tick(Millis now) { polls.tick(after(now), all_slices, next_due()); }
  // Reads pages for as long as `polls` asks for them, and returns their alarms.
  std::vector<Alarm> read(Millis now) {
    std::vector<Alarm> all;
    while (const auto scan = polls.next(untried())) {
      const AlarmPage page = store.page(*scan, limits::alarm_page);
      for (const Alarm& alarm : page.alarms) table.add_alarm(all.emplace_back(alarm), after(now));
      polls.read(page);
    }
    return all;
  }
  // The app refuses all alarms that are due. Returns whether "later" is among them.
  bool fail_all(Millis now) {
    bool has_later = false;
    while (const auto alarm = fire(now)) {
      has_later = has_later || alarm->key == "later";
      end(alarm->key, AlarmEnd::failed, now);
    }
    return has_later;
  }

  std::vector<Alarm> alarms;  // in the order of a scan
  test::StoredAlarms store;
  AlarmPolls polls;
};

}  // namespace

TEST_CASE("alarms are sent in the order of their time, and none before it") {
  Alarms alarms;
  alarms.add("b", 2s);
  alarms.add("a", 1s);
  CHECK_FALSE(alarms.fire(999ms));
  CHECK(alarms.next_due() == start + 1s);
  CHECK(alarms.table.next_due(Lane::memory) == never);
  CHECK(alarms.fire(2s) == Alarm{"a", wall + 1s});
  CHECK(alarms.fire(2s) == Alarm{"b", wall + 2s});
  CHECK_FALSE(alarms.fire(2s));
  CHECK(alarms.untried() == 2);
  alarms.end("a", AlarmEnd::over, 2s);
  alarms.end("b", AlarmEnd::over, 2s);
  CHECK(alarms.size() == 0);
  CHECK(alarms.untried() == 0);
  CHECK(alarms.table.find("a") == nullptr);
}

TEST_CASE("a failed alarm is retried after 1, 2, 4 ... 300 seconds") {
  Alarms alarms;
  alarms.add("a", 0s);
  Millis at{};
  for (const auto pause : {1s, 2s, 4s, 8s, 16s, 32s, 64s, 128s, 256s, 300s, 300s, 300s}) {
    REQUIRE(alarms.fire(at) == Alarm{"a", wall});
    alarms.end("a", AlarmEnd::failed, at);
    alarms.add("a", 0s, at);  // the store still has it
    CHECK(alarms.next_due() == start + at + pause);
    CHECK(alarms.untried() == 0);
    at += pause;
  }
}

TEST_CASE("an alarm that has to be sent again is due at once") {
  Alarms alarms;
  alarms.add("a", 0s);
  REQUIRE(alarms.fire(0s));
  alarms.end("a", AlarmEnd::again, 1s);
  CHECK(alarms.untried() == 1);
  CHECK(alarms.fire(1s) == Alarm{"a", wall});
}

TEST_CASE("a new alarm time for a key replaces the former one") {
  Alarms alarms;
  alarms.add("a", 0s);
  SECTION("before it is due") {
    alarms.add("a", 5s);
    CHECK(alarms.next_due() == start + 5s);
  }
  SECTION("after it has failed, which resets the backoff") {
    for (const auto at : {0s, 1s}) {
      REQUIRE(alarms.fire(at));
      alarms.end("a", AlarmEnd::failed, at);
    }
    alarms.add("a", 5s, 1s);
    CHECK(alarms.untried() == 1);
    REQUIRE(alarms.fire(5s) == Alarm{"a", wall + 5s});
    alarms.end("a", AlarmEnd::failed, 5s);
    CHECK(alarms.next_due() == start + 6s);
  }
  SECTION("while it is in flight: the app's response has set the next one") {
    REQUIRE(alarms.fire(0s));
    alarms.add("a", 5s);
    CHECK_FALSE(alarms.fire(5s));
    alarms.end("a", AlarmEnd::over, 1s);
    CHECK(alarms.fire(5s) == Alarm{"a", wall + 5s});
  }
}

TEST_CASE("the number of failing alarms in memory is limited") {
  Alarms alarms({.failing_alarms = 2});
  for (const char* key : {"a", "b", "c"}) alarms.add(key, 0s);
  for (const auto at : {0s, 1s}) {
    while (const auto alarm = alarms.fire(at)) alarms.end(alarm->key, AlarmEnd::failed, at);
    CHECK(alarms.size() == 2);
    CHECK(alarms.untried() == 0);
  }
}

TEST_CASE("the number of alarms in flight is limited") {
  SendWindow window(2, limits::alarms_slow);
  const auto first = window.begin(start);
  REQUIRE(window.opens_at() <= start);
  (void)window.begin(start);
  CHECK(window.in_flight() == 2);
  CHECK(window.opens_at() == start + limits::alarm_slow_time);
  window.end(first);
  CHECK(window.in_flight() == 1);
  CHECK(window.opens_at() <= start);
}

TEST_CASE("a slow alarm frees its slot for the next one, and the number of slow alarms is limited") {
  SendWindow window(1, limits::alarms_slow);
  const auto first = window.begin(start);
  CHECK(window.slow() == 0);
  for (std::size_t i = 1; i <= limits::alarms_slow; ++i) {
    const Instant at = start + static_cast<int>(i) * limits::alarm_slow_time;
    REQUIRE(window.opens_at() == at);
    (void)window.begin(at);
    REQUIRE(window.slow() == i);
  }
  CHECK(window.opens_at() == never);
  window.end(first);
  CHECK(window.slow() == limits::alarms_slow - 1);
  CHECK(window.opens_at() <= start + 24h);
}

TEST_CASE("a sweep continues where it has paused") {
  Backlog node;
  const auto pause = node.alarms.begin() + limits::alarms_untried;
  node.tick(0s);
  CHECK(std::ranges::equal(node.read(0s), std::span(node.alarms.begin(), pause)));
  node.tick(1s);
  CHECK(node.read(1s).empty());
  CHECK_FALSE(node.fail_all(1s));
  CHECK(std::ranges::equal(node.read(1s), std::span(pause, node.alarms.end() - 1)));
}

TEST_CASE("a current alarm is read while a sweep pauses") {
  Backlog node;
  node.tick(0s);
  REQUIRE(node.read(0s).size() == limits::alarms_untried);
  node.tick(3s);
  CHECK_FALSE(node.polls.next(2 * limits::alarms_untried));  // the current alarms have a limit, too
  CHECK(node.read(3s) == std::vector{node.alarms.back()});
}

TEST_CASE("30,000 alarms that keep failing do not hide one that is due later") {
  // With the lower limit most of them are dropped from memory, and each sweep finds them again.
  Backlog node({.failing_alarms = GENERATE(Settings().failing_alarms, std::size_t{100})});
  for (Millis now{}; now <= 4s; now += limits::alarm_poll) {
    CAPTURE(now.count());
    node.tick(now);
    node.read(now);
    CHECK(node.fail_all(now) == (now == 4s));
  }
}

}  // namespace ringside::timers_test

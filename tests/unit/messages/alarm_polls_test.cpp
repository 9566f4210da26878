// Which alarms AlarmPolls reads from the store, and how often.
#include "daemon/messages/model/alarm_polls.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "daemon/messages/limits.hpp"
#include "tests/unit/keys/stored_alarms.hpp"

namespace ringside::alarm_polls_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;

constexpr WallTime start{1'000'000'000ms};

// A member that has slice 1, and sends no alarm. A key is one letter.
struct Member {
  void add(const std::string& key, Millis due, ring::Slice slice = 1) {
    store.add(slice, {key, start + due});
  }
  // Returns the keys of all pages of one poll.
  std::string poll(Millis now, bool has_backlog = false) {
    polls.tick({Instant(now), start + now}, slices, has_backlog);
    std::string keys;
    while (const auto scan = polls.next(0)) {
      const AlarmPage page = store.page(*scan, 2);
      for (const Alarm& alarm : page.alarms) keys += alarm.key;
      polls.read(page);
    }
    return keys;
  }

  test::StoredAlarms store;
  ring::Slices slices = ring::Slices().set(1);
  messages::AlarmPolls polls;
};

}  // namespace

TEST_CASE("each alarm of the member's slices is read once, before it is due") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    Member member;
    std::string expected, found;
    for (char key = 'A'; key <= 'z'; ++key) {
      const auto slice = static_cast<ring::Slice>(rng.below(3));
      member.add({key}, Millis(500 * rng.below(60)), slice);  // many are due exactly at the end of a scan
      if (slice == 1) expected += key;
    }
    for (Millis now{}; now < 31s; now += limits::alarm_poll + Millis(500 * rng.below(2))) {
      member.store.remove_due(start + now);
      found += member.poll(now);
    }
    std::ranges::sort(found);
    CHECK(found == expected);
  }
}

TEST_CASE_METHOD(Member, "one page is read at a time: first of the current scan, then of the sweep") {
  CHECK_FALSE(polls.next(0));
  polls.tick({{}, start}, slices);
  for (const auto& [from, until] : {std::pair{start, start + limits::alarm_ahead}, {WallTime{}, start}}) {
    const auto scan = polls.next(0);
    REQUIRE(scan);
    CHECK((scan->from == from && scan->until == until && scan->slices == slices && !scan->after));
    CHECK_FALSE(polls.next(0));
    polls.read({});
  }
  CHECK_FALSE(polls.next(0));
}

TEST_CASE_METHOD(Member, "a member without slices reads nothing") {
  polls.tick({{}, start}, {});
  CHECK_FALSE(polls.next(0));
}

TEST_CASE_METHOD(Member,
                 "an alarm that was stored too late for the current scan is read once it is overdue") {
  CHECK(poll(0s).empty());
  add("a", 1500ms);
  CHECK(poll(1s).empty());
  CHECK(poll(2s) == "a");
}

TEST_CASE_METHOD(Member, "the alarms of a gained slice are read at once") {
  add("o", -1h, 2);
  add("a", 1500ms, 2);
  CHECK(poll(0s).empty());
  slices.set(2);
  CHECK(poll(1s) == "ao");
}

TEST_CASE_METHOD(Member, "a lost slice is not read any more, and the others are not read again") {
  add("a", 1500ms);
  add("b", 2500ms, 2);
  slices.set(2);
  CHECK(poll(0s) == "a");
  slices.reset(2);
  CHECK(poll(1s).empty());
}

TEST_CASE_METHOD(Member, "the alarms of a failed page are read at the next poll") {
  add("o", -1h);
  add("a", 1500ms);
  polls.tick({{}, start}, slices);
  for (int page = 0; page < 2; ++page) {
    REQUIRE(polls.next(0));
    polls.failed();
  }
  CHECK_FALSE(polls.next(0));
  CHECK(poll(1s) == "ao");
}

TEST_CASE_METHOD(Member,
                 "sweeps that refill a queue read every slice, and each slice comes first now and then") {
  add("a", -1h, 1);
  add("b", -1h, ring::slice_count / 2);
  slices.set(ring::slice_count / 2);
  REQUIRE(poll(0s) == "ab");
  std::set<std::string> orders;
  for (Millis now = 1s; now < 5s; now += limits::alarm_poll) {
    polls.sweep_soon();
    orders.insert(poll(now));
  }
  CHECK(orders == std::set<std::string>{"ab", "ba"});
}

TEST_CASE_METHOD(Member, "a backlog makes sweeps less frequent, but does not prevent them") {
  add("o", -1h);
  CHECK(poll(0s) == "o");
  add("a", 2500ms);
  CHECK(poll(1s, true) == "a");
  for (Millis now = 2s; now < limits::backlog_sweep_pause; now += limits::alarm_poll)
    CHECK(poll(now, true).empty());
  CHECK(poll(limits::backlog_sweep_pause, true) == "oa");
}

TEST_CASE_METHOD(Member, "after a step of the clock the alarms around the new time are read") {
  const Millis step = GENERATE(-10min, 10min);
  CHECK(poll(0s).empty());
  add("o", step - 1s);
  add("a", step + 1s);
  CHECK(poll(step) == "ao");
}

}  // namespace ringside::alarm_polls_test

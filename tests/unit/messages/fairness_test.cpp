// The three places where a due message waits for its turn: the sender's backlog, its destination, and the receiver's slots.
#include <catch2/catch.hpp>
#include <deque>

#include "daemon/messages/model/backlog.hpp"
#include "daemon/messages/model/destinations.hpp"
#include "daemon/messages/model/job_slots.hpp"
#include "daemon/messages/model/key_waits.hpp"

namespace ringside::fairness_test {
namespace {

using namespace std::chrono_literals;
using namespace messages;
using enum Destinations::Taken;
using State = JobSlots::State;

constexpr Instant start{1h};

// Adds entries until the queue is full, and returns their number.
std::size_t fill(Backlog& backlog, const std::string& queue) {
  std::size_t count = 0;
  for (; backlog.admit(queue); ++count) backlog.push({.key = std::to_string(count), .queue = queue});
  return count;
}

Due due_for(const std::string& receiver, const std::string& queue = "default") {
  return {.key = "sender",
          .queue = queue,
          .message = std::make_shared<const Message>(Message{.id = {}, .receiver = receiver})};
}

struct Receiver {
  explicit Receiver(FairLimits limits) : slots(limits) {}

  JobSlots::Entry& add(const std::string& queue, Instant now = start, std::string key = "") {
    slots.enter(entries.emplace_back(), queue, key.empty() ? std::to_string(entries.size()) : key, now);
    return entries.back();
  }

  std::deque<JobSlots::Entry> entries;
  JobSlots slots;
};

}  // namespace

TEST_CASE("a backlog's memory is limited, and a full queue always leaves room for others") {
  Backlog backlog({}, 100);
  CHECK(fill(backlog, "a") == 50);
  CHECK(fill(backlog, "b") == 25);
  CHECK((backlog.is_full("a") && !backlog.is_full("c")));
  for (int i = 0; backlog.size() < 100; ++i) fill(backlog, "some" + std::to_string(i));
  CHECK(fill(backlog, "code") == 1);
  for (int i = 0; i < 200; ++i) fill(backlog, "many" + std::to_string(i));
  CHECK(backlog.size() == 200);
}

TEST_CASE("a queue that has overflowed asks for a sweep once it has shrunk by half") {
  Backlog backlog({}, 100);
  fill(backlog, "a");
  for (int i = 0; i < 25; ++i) {
    REQUIRE_FALSE((backlog.admit("a") || backlog.take_sweep_request()));
    REQUIRE(backlog.pop().value().key == std::to_string(i));
  }
  CHECK(backlog.take_sweep_request());
  CHECK_FALSE(backlog.take_sweep_request());
  CHECK(fill(backlog, "a") == 25);
}

TEST_CASE("a delivery keeps its key's slot while it waits for its member") {
  Destinations destinations;
  std::vector<Due> sent;
  for (std::size_t i = 0; i < limits::member_in_flight; ++i)
    REQUIRE(destinations.take(sent.emplace_back(due_for(std::to_string(i))), "b") == all);
  Due next = due_for("next"), elsewhere = due_for("other"), code = due_for("code", "code");
  CHECK(destinations.take(next, "b") == waits);
  CHECK(destinations.take(elsewhere, "c") == all);
  CHECK(destinations.take(code, "b") == all);
  destinations.release(code);
  CHECK_FALSE(destinations.resume());

  destinations.release(sent.front());
  next = destinations.resume().value();
  CHECK((next.destinations.size() == 2 && destinations.waiting() == 0));
  CHECK(destinations.take(next, "b") == all);
}

TEST_CASE("a limited queue's further deliveries to a key wait without a permit, and delay no other queue") {
  Destinations destinations;
  Due first = due_for("k"), second = first, other = due_for("k", "other");
  second.has_permit = second.has_others = true;
  second.after = {1, 2};
  REQUIRE(destinations.take_first_place(first) == all);
  CHECK(destinations.take_first_place(second) == waits);
  CHECK(destinations.take_first_place(other) == all);
  destinations.release(first);
  second = destinations.resume().value();
  CHECK((!second.has_permit && second.destinations.empty() && destinations.take_first_place(second) == all));
  CHECK((second.after == keys::RepeatId{1, 2} && second.has_others));  // or it could overtake its predecessor
}

TEST_CASE("members that hang leave a slot for a healthy one") {
  Destinations destinations;
  for (const char* member : {"b", "c", "d"})
    for (std::size_t i = 0; i < limits::member_in_flight; ++i) {
      Due due = due_for(member + std::to_string(i));
      (void)destinations.take(due, member);
    }
  Due due = due_for("healthy");
  CHECK(destinations.take(due, "e") == all);
}

TEST_CASE("keys that hang share a limited number of extra deliveries, and each key can have its first one") {
  Destinations destinations;
  std::size_t started = 0;
  for (int key = 0; key < 100; ++key)
    for (std::size_t i = 0; i <= limits::receiver_in_flight; ++i) {
      Due due = due_for(std::to_string(key));
      const bool has_started = destinations.take(due, "") == all;
      REQUIRE((i > 0 || has_started));
      REQUIRE((i < limits::receiver_in_flight || !has_started));
      started += has_started;
    }
  CHECK(started == 100 + limits::jobs_at_once);
}

TEST_CASE("the deliveries that wait for all receivers together are limited, except for a queue's first") {
  Destinations destinations;
  const Due due = due_for("k");
  for (Due copy = due; destinations.take(copy, "") != too_many_wait;) copy = due;
  CHECK(destinations.waiting() == limits::deliveries_waiting);
  Due first = due_for("k", "a"), second = due_for("k", "b");
  CHECK(destinations.take(first, "") == all);
  CHECK(destinations.take(second, "") == waits);
}

TEST_CASE("jobs leave a quarter of the app's slots free, and other queues all but one of those") {
  const auto [app, slots, reserve] = GENERATE(table<int, std::size_t, std::size_t>(
      {{0, 64, 8}, {1, 1, 0}, {2, 1, 0}, {4, 3, 0}, {5, 3, 1}, {8, 6, 1}, {20, 15, 4}, {1000, 64, 8}}));
  CHECK((job_limits(app).slots == slots && job_limits(app).reserve == reserve));
}

TEST_CASE("a job in another queue gets the next slot, and deliveries for one key take only one") {
  Receiver app({.slots = 2});
  auto &first = app.add("export", start, "k"), &same_key = app.add("export", start, "k");
  auto &second = app.add("export"), &third = app.add("export"), &code = app.add("code");
  CHECK((same_key.state() == State::behind_key && second.state() == State::running));
  for (auto [ended, next] : {std::pair{&first, &code}, {&code, &third}, {&second, &same_key}}) {
    app.slots.leave(*ended, start);
    REQUIRE(app.slots.start_next(start) == next);
    REQUIRE(app.slots.start_next(start) == nullptr);
  }
}

TEST_CASE("a key gets two slots however many queues have jobs for it, and only those with a slot count") {
  Receiver app({.slots = 3, .reserve = 1});
  auto &first = app.add("export"), &second = app.add("thumbs"), &third = app.add("thumbs");
  auto &exported = app.add("export", start, "k"), &thumb = app.add("thumbs", start, "k");
  auto& code = app.add("code", start, "k");
  REQUIRE(code.state() == State::running);
  for (auto* ended : {&second, &third}) app.slots.leave(*ended, start);
  REQUIRE(app.slots.start_next(start) == &thumb);
  app.slots.leave(first, start);
  CHECK(app.slots.start_next(start) == &exported);  // so that its sender learns that it waits for the key
  CHECK(app.slots.start_next(start) == nullptr);
  CHECK((exported.waits_for_key() && app.add("mail", start, "k").waits_for_key()));
  app.slots.leave(code, start);
  CHECK((app.slots.start_next(start) == &exported && exported.state() == State::running));
}

TEST_CASE("a job that has got a place at its key goes ahead of its queue's backlog") {
  Receiver app({.slots = 3});
  auto& first = app.add("a", start, "k");
  app.add("b", start, "k");
  auto& third = app.add("c", start, "k");
  for (int i = 0; i < 9; ++i) app.add("c");
  app.slots.leave(first, start);
  CHECK(app.slots.start_next(start) == &third);
}

TEST_CASE("a job keeps its progress at a busy key when another job of its queue goes first") {
  const Message waiting{.id = {0, 1}, .receiver = "k"}, recurring{.id = {0, 2}, .receiver = "k"};
  KeyWaits waits;
  waits.extend(waiting);
  REQUIRE(waits.has_waited(recurring));
  waits.reset(recurring);
  CHECK((waits.has_waited(waiting) && !waits.has_waited(recurring)));
  waits.reset(waiting);
  CHECK_FALSE(waits.has_waited(waiting));
}

TEST_CASE("the deliveries that wait at a receiver are limited, except for a queue's first") {
  Receiver app({.slots = 1});
  while (app.add("export").state() != State::outside) continue;
  CHECK(app.slots.queued() == limits::jobs_waiting);
  CHECK(app.add("code").state() == State::queued);
}

TEST_CASE("a slow job frees its slot for the next one, and the number of slow jobs is limited") {
  Receiver app({.slots = 1});
  Instant now = start;
  for (std::size_t i = 0; i < limits::slow_jobs; ++i) {
    auto& entry = app.add("a", now);
    REQUIRE(app.slots.reclaim(entry, now + 1s) == now + limits::job_slow_time);
    REQUIRE(app.slots.reclaim(entry, now += limits::job_slow_time) == never);
  }
  auto& last = app.add("a", now);
  CHECK(app.slots.reclaim(last, now + 1h) != never);
  app.slots.leave(app.entries.front(), now + 1h);
  CHECK(app.slots.reclaim(last, now + 1h) == never);
}

TEST_CASE("a job that hangs frees its slot although later ones are answered") {
  Receiver app({.slots = 2});
  auto& hanging = app.add("a");
  app.slots.leave(app.add("a", start + 1s), start + 4s);
  CHECK(app.slots.reclaim(hanging, start + limits::job_slow_time) == never);
}

TEST_CASE("an app that answers one request after the other gets no more than its slots") {
  Receiver app(job_limits(0));
  for (std::size_t i = 0; i < limits::jobs_at_once; ++i) app.add("a");
  std::size_t oldest = 0;
  for (Instant now = start + 400ms; now < start + 2min; now += 400ms) {
    app.slots.leave(app.entries[oldest++], now);
    REQUIRE(app.add("a", now).state() == State::running);
    REQUIRE(app.slots.reclaim(app.entries[oldest], now) != never);
  }
}

}  // namespace ringside::fairness_test

// Schedules under wrong clocks, new zone rules and changes, and deadlines.
#include <catch2/catch.hpp>

#include "daemon/messages/model/retry_policy.hpp"

namespace ringside::schedule_test {
namespace {

using namespace std::chrono_literals;
using messages::Message;
using Outcome = messages::FailedAttempt::Outcome;

constexpr WallTime midnight{std::chrono::days(21'000)};

Message job(WallTime due, Millis every, const messages::MessageOptions& options = {}, std::uint64_t low = 1) {
  Message made{.id = keys::with_time({7, low}, due),
               .receiver = "r",
               .name = "n",
               .target = "/a",
               .body = keys::Value::make(""),
               .every = every,
               .due = due};
  made.set_options(options);
  return made;
}

std::vector<messages::MessagePtr> after_declaring(const Message& stored, const Message& declared,
                                                  WallTime now) {
  const std::array<messages::MessageChange, 2> changes{{{.message = stored}, {.message = declared}}};
  return messages::Outbox::with(nullptr, changes, now)->messages;
}

Message after_failure(const Message& message, Outcome outcome, WallTime now) {
  Rng rng(1);
  return messages::after_attempt(message, {outcome, "cause", now, now, 1h}, rng);
}

// The message has the attempt marker that it gets after its key has moved.
std::optional<messages::MessageChange> dropped(Message message, Outcome outcome, std::string_view cause,
                                               WallTime now) {
  message.attempts.poison_status = messages::PoisonStatus::watched;
  return messages::drop_or_move(message, {outcome, cause, now, now});
}

}  // namespace

TEST_CASE("a schedule is planned again after a large step back of the clock, but not after a small one") {
  const Message first = GENERATE(job(midnight, 24h), job(midnight, {}, {.cron = "@daily"}));
  const Message next = first.next_repetition(midnight + 1s).value();
  CHECK_FALSE(next.is_ahead_of_clock(midnight - 2h));
  const WallTime now = midnight - 30 * 24h - 5h;
  REQUIRE(next.is_ahead_of_clock(now));

  const Message corrected = next.with_corrected_clock(now);
  CHECK((corrected.due == now + 5h && corrected.scheduled_at() == corrected.due &&
         !corrected.is_ahead_of_clock(now)));
  CHECK((corrected.has_handle(first.id) && keys::sender_slice(corrected.id) == keys::sender_slice(first.id)));
  CHECK(corrected.next_repetition(midnight - 1h)->scheduled_at() == midnight);
  CHECK(corrected.next_repetition(midnight - 1h)->id != first.id);

  const Message declared = job(now + 5h, first.every, first.options(), 5);
  CHECK(after_declaring(next, declared, now).at(0)->id == declared.id);
}

TEST_CASE("a step back of less than one period repeats no run, even if the run has ended late") {
  const Message first = GENERATE(job(midnight, 1h), job(midnight, {}, {.cron = "@hourly"}));
  CHECK_FALSE(first.next_repetition(midnight + 40min)->is_ahead_of_clock(midnight - 15min));
}

TEST_CASE("a run that failed under a wrong clock keeps its id, and its schedule recovers afterwards") {
  const WallTime now = midnight - 30 * 24h + 1min;
  const Message failing = after_failure(job(midnight, 1h), Outcome::failed, midnight);
  REQUIRE(failing.is_ahead_of_clock(now));
  const Message corrected = failing.with_corrected_clock(now);
  CHECK((corrected.id == failing.id && corrected.due == now && !corrected.is_ahead_of_clock(now)));
  CHECK(corrected.next_repetition(now)->is_ahead_of_clock(now));
}

TEST_CASE("declaring a schedule again keeps a delayed start, and updates the queue") {
  Message stored = job(midnight + 7 * 24h, 1h), declared = job(midnight, 1h, {}, 5);
  stored.set_valid_from(midnight);
  declared.queue = "other";
  const auto outbox = after_declaring(stored, declared, midnight);
  CHECK((outbox.size() == 1 && outbox[0]->due == stored.due && outbox[0]->queue == "other"));
}

TEST_CASE("a run moves with the rules of its zone, and happens once") {
  const messages::MessageOptions at_two{.cron = "0 2 * * *"};
  const Message early = job(midnight + 1h, {}, at_two), late = job(midnight + 3h, {}, at_two);
  CHECK(
      (early.is_premature(early.due) && !early.is_premature(midnight + 2h) && !late.is_premature(late.due)));
  CHECK(dropped(early, Outcome::premature, {}, early.due)->message->due == midnight + 2h);
  for (const Message& stored : {early, late}) {
    CHECK(stored.next_repetition(stored.due)->due == midnight + 26h);
    const auto outbox = after_declaring(stored, job(midnight + 26h, {}, at_two, 5), stored.due - 1s);
    CHECK((outbox.size() == 1 && outbox[0]->due == midnight + 2h));
    // Once the run is due, it may be in flight.
    CHECK(after_declaring(stored, job(midnight + 26h, {}, at_two, 5), stored.due).at(0)->id == stored.id);
  }
  CHECK_FALSE(after_failure(early, Outcome::failed, early.due).is_premature(early.due));
}

TEST_CASE("a changed schedule leaves a due run behind, but not a future one") {
  const bool was_cron = GENERATE(false, true);
  const Message stored = was_cron ? job(midnight, {}, {.cron = "@daily"}) : job(midnight, 24h);
  const Message declared =
      GENERATE(job(midnight + 1h, 1h, {}, 5), job(midnight + 1h, {}, {.cron = "@hourly"}, 5));
  CHECK(after_declaring(stored, declared, midnight - 1s).size() == 1);
  const auto outbox = after_declaring(stored, declared, midnight);
  REQUIRE(outbox.size() == 2);
  CHECK((outbox[0]->id == stored.id && outbox[0]->is_detached && !outbox[0]->repeats()));
  CHECK(outbox[1]->id == declared.id);
}

TEST_CASE("a message waits no longer than its deadline, and is then dropped unless it has on_dead") {
  const Message message = job(midnight, {}, {.deadline = 10min});
  CHECK(after_failure(message, Outcome::failed, midnight).due == midnight + 10min);
  CHECK_FALSE(dropped(message, Outcome::expired, {}, midnight + 10min).value().message);

  const Message watched = job(midnight, {}, {.on_dead = "/refund", .deadline = 10min});
  CHECK_FALSE(dropped(watched, Outcome::expired, {}, midnight + 10min));
  const Message dead = after_failure(watched, Outcome::expired, midnight + 10min);
  CHECK((dead.is_dead() && dead.attempts.runs == 0));
  // Until its receiver has confirmed that it hasn't run, it is retried with the usual backoff.
  CHECK(after_failure(watched, Outcome::unavailable, midnight + 10min).due > midnight + 10min);
}

TEST_CASE("after an outage, a schedule continues with the first run that is within its deadline") {
  Message stored = job(midnight, 1h, {.deadline = 10min});
  stored.attempts.crashes = 2;
  for (const auto& [now, due] :
       {std::pair(midnight + 5h + 9min, midnight + 5h), {midnight + 5h + 10min, midnight + 6h}}) {
    const Message next = *dropped(stored, Outcome::expired, messages::deadline_cause, now)->message;
    CHECK((next.due == due && next.attempts.crashes == 2));
  }
}

TEST_CASE("only the first run that finds no handler is dead-lettered") {
  const Message first = job(midnight, 1h, {.most_runs = 1});
  CHECK_FALSE(dropped(first, Outcome::no_handler, {}, midnight));
  const Message second =
      after_failure(first, Outcome::no_handler, midnight).next_repetition(midnight).value();
  CHECK_FALSE(dropped(second, Outcome::failed, {}, second.due));
  const Message third = *dropped(second, Outcome::no_handler, "status 404", second.due).value().message;
  CHECK((third.due == midnight + 2h && third.attempts.lacks_handler && third.cause == "status 404"));
  CHECK_FALSE(third.next_repetition(third.due)->attempts.lacks_handler);
  CHECK_FALSE(after_failure(third, Outcome::failed, third.due).attempts.lacks_handler);
}

TEST_CASE("a run that finds no handler until its deadline is also the only one to be dead-lettered") {
  const Message first = job(midnight, 1h, {.on_dead = "/refund", .deadline = 1min});
  const Message failing = after_failure(first, Outcome::no_handler, midnight);
  const Message second =
      after_failure(failing, Outcome::expired, failing.due).next_repetition(failing.due).value();
  CHECK(dropped(second, Outcome::no_handler, "status 404", second.due));
}

}  // namespace ringside::schedule_test

// What follows an attempt that has not delivered its message.
#include "daemon/messages/model/retry_policy.hpp"

#include <catch2/catch.hpp>
#include <set>

#include "daemon/messages/limits.hpp"

namespace ringside::retry_policy_test {
namespace {

using namespace std::chrono_literals;
using namespace keys;
using Outcome = messages::FailedAttempt::Outcome;

constexpr WallTime start{1'800'000'000'000ms};

struct Job {
  // The attempt begins `late` after its time, and takes 100 ms.
  void attempt(messages::FailedAttempt failure, Millis late = {}) {
    REQUIRE_FALSE(message.is_dead());
    failure.began = message.due + late;
    now = failure.ended = failure.began + 100ms;
    message = messages::after_attempt(message, failure, rng);
  }
  void crash() {
    message.attempts.poison_status = messages::PoisonStatus::isolated;
    attempt({Outcome::app_ended});
  }
  // Repeats the outcome for this long, or until the message is dead. Returns how long that has taken.
  Millis repeat(Outcome outcome, Millis most) {
    const WallTime first = message.due;
    do attempt({outcome});
    while (!message.is_dead() && message.due < first + most);
    return now - first;
  }
  [[nodiscard]] Millis pause() const { return message.due - now; }
  [[nodiscard]] bool pauses_for(Millis least) const { return pause() >= least && pause() <= least * 5 / 4; }

  messages::Message message{.id = {1, 1}, .target = "/a", .due = start};
  WallTime now;
  Rng rng{1};
};

}  // namespace

TEST_CASE("each outcome of an attempt has its effect under each suspicion") {
  using enum Outcome;
  using enum messages::PoisonStatus;
  const std::vector all{none, inherited, watched, suspect, isolated};
  const struct {
    Outcome outcome;
    std::vector<messages::PoisonStatus> marks;
    std::optional<messages::PoisonStatus> after;  // nullopt: as before the mark
    int runs, failures, crashes;
    Millis least{}, most{};  // of the pause
    bool dies = false;
  } rows[] = {
      {busy, all, {}, 0, 0, 0, 1s, 2s},
      {unavailable, all, {}, 0, 1, 0, 1s, 1250ms},
      {failed, all, none, 1, 1, 0, 1s, 1250ms},
      {closed, all, none, 1, 1, 0, 1s, 1250ms},
      {no_handler, all, none, 1, 1, 0, 1s, 1250ms},
      {refused, all, none, 1, 1, 0, {}, {}, true},
      {app_ended, {none, inherited, watched, suspect}, suspect, 1, 0, 0},
      {app_ended, {isolated}, suspect, 1, 1, 1, 2s, 2500ms},
  };
  for (const auto& row : rows)
    for (const messages::PoisonStatus status : row.marks)
      for (const messages::PoisonStatus before : all) {
        CAPTURE(&row - rows, status, before);
        Job job;
        job.message.attempts.poison_status = status;
        job.attempt({.outcome = row.outcome, .cause = "why", .before = before});
        const messages::PoisonStatus unmarked = before == none && status == watched ? inherited : before;
        CHECK(job.message.attempts == messages::Attempts{row.after.value_or(unmarked), row.runs, row.crashes,
                                                         row.outcome == no_handler ? job.pause() : 0ms,
                                                         row.failures > 0 ? job.now : WallTime{},
                                                         row.outcome == closed,
                                                         row.outcome == busy ? start : WallTime{}});
        CHECK(job.message.failures == row.failures);
        CHECK(job.message.cause == (row.failures > 0 ? "why" : ""));
        CHECK(job.message.is_dead() == row.dies);
        if (!row.dies) CHECK((job.pause() >= row.least && job.pause() <= row.most));
      }
}

TEST_CASE_METHOD(Job, "a failed message pauses for 1, 2, 4 ... 240 seconds, but briefly at a busy receiver") {
  for (const auto least : {1s, 2s, 4s, 8s, 16s, 32s, 64s, 128s, 240s, 240s, 240s, 240s}) {
    attempt({Outcome::failed, "status 500"});
    CHECK(pauses_for(least));
  }
  CHECK(message.failing_since == start + 100ms);
  attempt({Outcome::busy, "overloaded"});
  CHECK((pause() < 2s && message.failures == 12 && message.cause == "status 500"));
  CHECK(messages::backoff_after(1'000'000) == 240s);
}

TEST_CASE_METHOD(Job, "Retry-After only lengthens a pause, and messages that fail together return apart") {
  message.failures = 3;
  message.failing_since = start;
  const messages::Message before = message;
  for (const auto& [asked, least] : {std::pair{1s, 8s}, {3600s, 3600s}}) {
    std::set<Millis> pauses;
    for (int i = 0; i < 20; ++i) {
      message = before;
      attempt({.outcome = Outcome::failed, .retry_after = asked});
      CHECK(pauses_for(least));
      pauses.insert(pause());
    }
    CHECK(pauses.size() > 15);
  }
}

TEST_CASE("a message is dead exactly at each of its limits, and an alarm or a reminder never") {
  using enum Outcome;
  const struct {
    Outcome outcome;
    Millis failing;  // at the end of the attempt
    messages::Attempts earlier;
    int most_runs;
    bool dies;
  } rows[] = {
      {failed, 24h - 1ms, {}, 0, false},
      {failed, 24h, {}, 0, true},
      {no_handler, 24h, {}, 0, true},
      {busy, 48h, {}, 0, false},
      {unavailable, 48h, {}, 0, false},
      {app_ended, 48h, {}, 0, false},
      {no_handler, 1h, {.without_handler = 15min - 1ms}, 0, false},
      {no_handler, 1h, {.without_handler = 15min}, 0, true},
      {no_handler, 1h, {.without_handler = 15min}, 5, true},
      {failed, 1h, {.without_handler = 15min}, 0, false},
      {failed, 48h, {.runs = 3}, 5, false},
      {failed, 1h, {.runs = 4}, 5, true},
      {busy, 1h, {.runs = 4}, 5, false},
      {unavailable, 1h, {.runs = 4}, 5, false},
      {refused, 1h, {}, 5, true},
      {timed_out, 1h, {.runs = 4}, 5, true},
      {app_ended, 48h, {.poison_status = messages::PoisonStatus::isolated, .runs = 4}, 5, false},
      {app_ended, 1h, {.poison_status = messages::PoisonStatus::isolated, .crashes = 1}, 0, false},
      {app_ended, 1h, {.poison_status = messages::PoisonStatus::isolated, .crashes = 2}, 0, true},
      {app_ended, 1h, {.poison_status = messages::PoisonStatus::watched, .crashes = 2}, 0, false},
      {failed, 1h, {.poison_status = messages::PoisonStatus::isolated, .crashes = 2}, 0, false},
  };
  Rng rng(1);
  for (const auto& row : rows)
    for (const std::string target : {"/a", ""}) {
      CAPTURE(&row - rows, target);
      messages::Message message{.id = {1, 1},
                                .target = target,
                                .due = start,
                                .failures = 1,
                                .failing_since = start - row.failing,
                                .attempts = row.earlier};
      message.set_options({.most_runs = row.most_runs});
      CHECK(messages::after_attempt(message, {row.outcome, "", start, start}, rng).is_dead() ==
            (row.dies && !target.empty()));
    }
}

TEST_CASE_METHOD(Job, "the 24 hours of a message count only the time in which attempts were possible") {
  const auto before = GENERATE(0h, 10h);
  if (before > 0h) repeat(Outcome::failed, before);
  SECTION("the app is down") {
    repeat(Outcome::unavailable, 30h);
  }
  SECTION("the receiver is busy") {
    repeat(Outcome::busy, 30min);
  }
  SECTION("the cluster is down, or the path is paused") {
    attempt({Outcome::failed}, 30h);
  }
  const Millis possible = before + repeat(Outcome::failed, 48h);
  CHECK(message.is_dead());
  CHECK(std::chrono::abs(possible - 24h) < 6min);  // one pause
}

TEST_CASE_METHOD(Job, "a message without a handler has 15 minutes, whatever has failed before") {
  repeat(GENERATE(Outcome::failed, Outcome::unavailable), 1h);
  const Millis lasted = repeat(Outcome::no_handler, 1h);
  CHECK((message.is_dead() && lasted >= 15min && lasted < 21min));
}

TEST_CASE_METHOD(Job, "the pauses of an alarm that ends its app grow to 34 minutes") {
  message = messages::alarm_of("k", start, nullptr);
  for (const auto least : {2s, 8s, 32s, 128s, 512s, 2048s, 2048s}) {
    crash();
    CHECK(pauses_for(least));
  }
}

TEST_CASE_METHOD(Job, "a schedule that ends its app slows down, until a run succeeds") {
  message.every = 100ms;
  crash();
  crash();
  for (const auto least : {32s, 128s, 512s, 2048s, 2048s}) {
    crash();
    REQUIRE(message.is_dead());
    message = message.next_repetition(now).value();
    CHECK(pauses_for(least));
  }
  const messages::Message next = message.next_repetition(message.due).value();
  CHECK((next.due == message.due + 100ms && next.attempts == messages::Attempts()));
}

TEST_CASE_METHOD(Job, "a closed connection ends the last attempt only if that has run alone") {
  message.set_options({.most_runs = 1});
  attempt({.outcome = Outcome::closed,
           .before = GENERATE(messages::PoisonStatus::none, messages::PoisonStatus::suspect)});
  CHECK(message.attempts.poison_status == messages::PoisonStatus::cut_off);
  attempt({.outcome = Outcome::closed, .before = messages::PoisonStatus::cut_off});
  CHECK(message.is_dead());
}

TEST_CASE_METHOD(Job, "the pauses after closed connections in a row grow to 17 minutes") {
  for (const auto least : {1s, 4s, 16s, 64s, 256s, 1024s, 1024s}) {
    attempt({Outcome::closed});
    CHECK(pauses_for(least));
  }
  attempt({Outcome::failed});
  attempt({Outcome::closed});
  CHECK(pauses_for(240s));
}

TEST_CASE_METHOD(Job, "a message that waits for a busy receiver stays due since its time") {
  repeat(Outcome::busy, 10min);
  CHECK(message.due_since() == start);
  CHECK(messages::parse_attempts(to_string(message.attempts)) == message.attempts);
  attempt({Outcome::failed});
  CHECK(message.due_since() == message.due);
}

TEST_CASE_METHOD(Job, "a timeout neither raises nor clears a suspicion") {
  const messages::PoisonStatus before =
      GENERATE(messages::PoisonStatus::none, messages::PoisonStatus::suspect);
  message.attempts.poison_status = before == messages::PoisonStatus::none ? messages::PoisonStatus::watched
                                                                          : messages::PoisonStatus::isolated;
  attempt({.outcome = Outcome::timed_out, .before = before});
  CHECK(message.attempts == messages::Attempts{.poison_status = before, .runs = 1, .last = now});
}

TEST_CASE_METHOD(Job, "the cause of a failure is cut") {
  attempt({Outcome::failed, std::string(1000, 'x')});
  CHECK(message.cause.size() == limits::message_field_bytes);
}

}  // namespace ringside::retry_policy_test

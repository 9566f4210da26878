// The stored document of an actor: operations on its state, its reminders, and its encoding.
#include "daemon/dapr/document.hpp"

#include <algorithm>
#include <catch2/catch.hpp>

#include "daemon/base/rng.hpp"

namespace ringside::dapr_document_test {

using namespace std::chrono_literals;
using namespace dapr;

namespace {

constexpr WallTime now{1'000'000ms};

Document with(std::vector<Operation> operations) {
  Document document;
  document.apply(operations, now, 7);
  return document;
}

std::optional<std::string> value(const Document& document, std::string_view key, WallTime at = now) {
  const std::string bytes = encode(document);
  const Found found = find_value(bytes, key, at);
  REQUIRE(found.readable);
  return found.value ? std::optional(std::string(*found.value)) : std::nullopt;
}

Reminder reminder(std::string name, Times times) {
  return {.name = std::move(name),
          .times = times,
          .schedule = *make_schedule(times, Begins::after_a_period, now)};
}

// The next reminder is called at its time.
bool call_next(Document& document, bool succeeded) {
  const Reminder next = *document.next_reminder();
  return document.record_reminder_call(next, succeeded, next.due());
}

}  // namespace

TEST_CASE("operations run in their order, and values keep their bytes") {
  const Document document = with({{.key = "b", .value = "1"},
                                  {.key = "a", .value = "9007199254740993"},
                                  {.key = "b", .value = R"({"z":1,"a":[ 2 ]})"},
                                  {.key = "c", .value = "3"},
                                  {.removes = true, .key = "c"},
                                  {.removes = true, .key = "none"}});
  CHECK(value(document, "a") == "9007199254740993");
  CHECK(value(document, "b") == R"({"z":1,"a":[ 2 ]})");
  CHECK(value(document, "c") == std::nullopt);
  CHECK(document.stamp == 7);
  CHECK(stamp_of(encode(document)) == 7);
}

TEST_CASE("a value expires after its TTL, unless it is saved again without one") {
  Document document =
      with({{.key = "short", .value = "1", .ttl = 2s}, {.key = "long", .value = "1", .ttl = 9s}});
  CHECK(value(document, "short", now + 1999ms) == "1");
  CHECK(value(document, "short", now + 2s) == std::nullopt);
  CHECK(document.lifetime(now) == 9s);
  document.apply(std::vector<Operation>{{.key = "long", .value = "2"}}, now + 3s, 8);
  CHECK(document.state.size() == 1);
  CHECK(document.lifetime(now + 3s) == 0s);
  CHECK(value(document, "long", now + 99h) == "2");
}

TEST_CASE("a large transaction leaves the keys sorted, and the last operation on a key wins") {
  Document document = with({{.key = "5", .value = "old"}, {.key = "x", .value = "old"}});
  std::vector<Operation> operations;
  for (int number = 20'000; number > 0; --number)
    operations.push_back({.key = std::to_string(number), .value = "1"});
  operations.push_back({.removes = true, .key = "7"});
  document.apply(operations, now, 8);
  CHECK(document.state.size() == 20'000);
  CHECK(std::ranges::is_sorted(document.state, {}, &StateValue::key));
  CHECK(value(document, "5") == "1");
  CHECK(value(document, "7") == std::nullopt);
}

TEST_CASE("a document without state has no stamp, and is empty unless it has reminders") {
  Document document = with({{.key = "a", .value = "1"}});
  document.apply(std::vector<Operation>{{.removes = true, .key = "a"}}, now, 8);
  CHECK(document.stamp == 0);
  CHECK(document.empty());
  document.set(reminder("r", {.due_time = "1s"}));
  CHECK_FALSE(document.empty());
}

TEST_CASE("the next reminder is the earliest, and each keeps its own period") {
  Document document;
  document.set(reminder("often", {.period = "R2/PT2S"}));
  document.set(reminder("once", {.due_time = "3s"}));
  REQUIRE(document.next_reminder()->name == "often");
  CHECK(document.next_reminder()->due() == now + 2s);
  CHECK(call_next(document, true));
  REQUIRE(document.next_reminder()->name == "once");
  CHECK(document.next_reminder()->due() == now + 3s);
  CHECK(call_next(document, true));
  CHECK(document.find_reminder("once") == nullptr);
  CHECK(document.next_reminder()->due() == now + 4s);
  CHECK(call_next(document, true));
  CHECK(document.reminders.empty());
}

TEST_CASE("a failed reminder is retried with backoff, and resumes its period after a success") {
  Document document;
  document.set(reminder("r", {.due_time = "0s", .period = "1h"}));
  WallTime at = now;
  for (const auto pause : {1s, 1s, 1s, 1s, 2s, 4s, 8s}) {
    REQUIRE(call_next(document, false));
    CHECK(document.next_reminder()->due() == at + pause);
    at += pause;
  }
  REQUIRE(call_next(document, true));
  CHECK(document.next_reminder()->due() == now + 1h);
}

TEST_CASE("a failure policy sets the pause and the number of attempts of each period") {
  Document document;
  Reminder limited = reminder("r", {.due_time = "0s", .period = "R2/PT1H"});
  limited.policy = {.interval = 5s, .attempts = 2};
  document.set(limited);
  for (const auto next : {now + 5s, now + 1h, now + 1h + 5s}) {
    REQUIRE(call_next(document, false));
    CHECK(document.next_reminder()->due() == next);
  }
  REQUIRE(call_next(document, false));
  CHECK(document.reminders.empty());
}

TEST_CASE("the end of a call does not touch a reminder that was changed meanwhile") {
  Document document;
  document.set(reminder("r", {.due_time = "1s"}));
  document.set(reminder("r", {.due_time = "2s"}));
  CHECK_FALSE(document.record_reminder_call(reminder("r", {.due_time = "1s"}), true, now + 1s));
  CHECK_FALSE(document.record_reminder_call(reminder("none", {.due_time = "1s"}), true, now + 1s));
  Reminder with_other_data = *document.next_reminder();
  with_other_data.data = "1";
  CHECK_FALSE(document.record_reminder_call(with_other_data, true, now + 2s));
  CHECK(document.next_reminder()->due() == now + 2s);
}

TEST_CASE("a document is read as it was written, and damaged bytes are refused without harm") {
  Document document = with({{.key = std::string("\0\xff", 2), .value = std::string(300, 'x')},
                            {.key = "k", .value = "1", .ttl = 5s}});
  Reminder failed = reminder("r", {.due_time = "1s", .period = "R5/P1M", .ttl = "9000h"});
  failed.data = "[1]";
  failed.failures = 3;
  failed.policy = {.interval = 5s, .attempts = 9};
  failed.retry = now + 5s;
  document.set(std::move(failed));
  const std::string bytes = encode(document);
  CHECK(decode(bytes) == document);
  CHECK(decode("") == Document());
  Rng rng(1);
  for (int i = 0; i < 2000; ++i) {
    std::string damaged = bytes.substr(0, rng.below(bytes.size() + 1));
    for (int n = 0; n < 3 && !damaged.empty(); ++n)
      damaged[rng.below(damaged.size())] = static_cast<char>(rng.next());
    (void)decode(damaged);
    (void)stamp_of(damaged);
    (void)find_value(damaged, "k", now);
  }
}

}  // namespace ringside::dapr_document_test

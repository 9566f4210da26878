// The import of the actors of a Dapr installation into documents of ringside.
#include "daemon/dapr/import.hpp"

#include <catch2/catch.hpp>

namespace ringside::dapr_import_test {

using namespace std::chrono_literals;
using namespace dapr;

namespace {

constexpr WallTime now{1'000'000ms};

std::string field(int number, std::string_view text) {
  return std::string{static_cast<char>(number << 3 | 2), static_cast<char>(text.size())}.append(text);
}
std::string number(int number, int value) {
  std::string text{static_cast<char>(number << 3)};
  for (; value > 127; value >>= 7) text += static_cast<char>((value & 127) | 128);
  return text += static_cast<char>(value);
}
std::string time(int seconds) {
  return number(1, seconds);
}
// A job of the app `shop`, as its scheduler stores it.
std::string job(const std::string& times, const std::string& schedule, int repeats = 0,
                const std::string& data = field(1, R"({"a":1})"), const std::string& policy = "") {
  return number(1, 9) + times +
         field(5, (schedule.empty() ? "" : field(1, schedule)) + (repeats > 0 ? number(4, repeats) : "") +
                      field(5, field(1, "type") + field(2, field(1, "shop") + field(2, "default"))) +
                      field(6, field(1, "type") + field(2, data)) + (policy.empty() ? "" : field(7, policy)));
}

std::vector<std::string> subjects(const Import& import) {
  std::vector<std::string> all;
  for (const auto& problem : import.problems()) all.push_back(problem.substr(0, problem.find(": ")));
  return all;
}

}  // namespace

TEST_CASE("actor rows of the state store become documents, and other rows are reported as problems") {
  Import import("shop", now);
  import.add_row("shop||Cart||7||items", "[1]", {});
  import.add_row("shop||Cart||7||note", "2", now + 5s);
  import.add_row("shop||Cart||a||b||items", "3", {});  // an id with bars
  import.add_row("shop||Cart||8||old", "4", now - 1s);
  import.add_row("other||Cart||7||items", "5", {});
  import.add_row("shop||plain", "6", {});
  import.add_row("actors||Cart", "[]", {});
  REQUIRE(import.documents().size() == 2);
  const Document& cart = import.documents().at("dapr/Cart/7");
  CHECK(cart.state == std::vector<StateValue>{{"items", "[1]"}, {"note", "2", now + 5s}});
  CHECK(import.documents().contains("dapr/Cart/a||b"));
  CHECK(import.counts().values == 3);
  CHECK(import.counts().expired == 1);
  CHECK(subjects(import) == std::vector<std::string>{"shop||Cart||a||b||items", "shop||plain"});
}

TEST_CASE("imported reminders continue from the scheduler's position") {
  Import import("shop", now);
  const std::string name = "default||Cart||7||";
  const auto add = [&](const std::string& reminder, const std::string& value) {
    import.add_key(std::string(jobs_prefix) + name + reminder, value);
  };
  import.add_key(std::string(counters_prefix) + name + "counted",
                 number(1, 9) + number(2, 2) + field(3, time(995)));
  import.add_key(std::string(counters_prefix) + name + "over",
                 number(1, 9) + number(2, 3) + field(3, time(995)));
  add("once", job(field(3, time(1010)), ""));
  add("begins", job(field(2, time(999)), "@every 5s"));
  add("counted", job(field(3, time(985)), "@every 10s", 5));
  add("over", job(field(3, time(985)), "@every 10s", 3));
  add("expired", job(field(3, time(985)) + field(4, time(999)), "@every 1s"));
  add("broken", "\xff\xff");
  const Document& cart = import.documents().at("dapr/Cart/7");
  REQUIRE(cart.reminders.size() == 3);
  const auto check = [&](const char* reminder, Millis due, int calls_left) {
    const Reminder* const found = cart.find_reminder(reminder);
    REQUIRE(found != nullptr);
    CHECK(found->due() == now + due);
    CHECK(found->schedule.calls_left == calls_left);
    CHECK(found->data == R"({"a":1})");
  };
  check("once", 10s, 1);
  check("begins", 4s, 0);
  check("counted", 5s, 3);
  CHECK(cart.find_reminder("counted")->times.period == "10s");
  CHECK(import.counts().reminders == 3);
  CHECK(import.counts().expired == 2);
  CHECK(subjects(import) == std::vector{std::string(jobs_prefix) + name + "broken"});
  CHECK(decode(encode(cart)) == cart);
}

TEST_CASE("the counter of a former reminder with the same name is ignored") {
  Import import("shop", now);
  const std::string name = "default||Cart||7||again";
  import.add_key(std::string(counters_prefix) + name, number(1, 8) + number(2, 1) + field(3, time(995)));
  import.add_key(std::string(jobs_prefix) + name, job(field(3, time(1010)), ""));
  CHECK(import.counts().reminders == 1);
  CHECK(import.problems().empty());
}

TEST_CASE("a reminder keeps its failure policy, unless that is the scheduler's default") {
  const auto imported = [](const std::string& policy) {
    Import import("shop", now);
    import.add_key(std::string(jobs_prefix) + "default||Cart||7||r",
                   job(field(3, time(1010)), "", 0, field(1, "1"), policy));
    return import.documents().at("dapr/Cart/7").reminders.at(0).policy;
  };
  CHECK(imported(field(1, "")) == FailurePolicy{.attempts = 1});
  CHECK(imported(field(2, field(1, time(5)) + number(2, 3))) == FailurePolicy{5s, 4});
  CHECK(imported(field(2, field(1, time(1)) + number(2, 3))) == FailurePolicy());
  CHECK(imported("") == FailurePolicy());
}

TEST_CASE("reminders above half of the limit are a problem") {
  Import import("shop", now);
  import.add_key(std::string(jobs_prefix) + "default||Cart||7||r", job(field(3, time(1010)), ""));
  import.finish(static_cast<std::int64_t>(encode(import.documents().at("dapr/Cart/7")).size()));
  CHECK(subjects(import) == std::vector<std::string>{"dapr/Cart/7"});
}

TEST_CASE("each job that is not imported is reported as a problem") {
  Import import("shop", now);
  const std::string due = field(3, time(1010)), key = std::string(jobs_prefix) + "default||Cart||7||r";
  import.add_key(std::string(counters_prefix) + "default||Other||1||r", "\xff");  // it has no job of this app
  SECTION("a schedule of cron") {
    import.add_key(key, job(due, "0 0 * * * *"));
  }
  SECTION("no time") {
    import.add_key(key, job("", ""));
  }
  SECTION("a time out of range") {
    import.add_key(key, job(field(3, "\x08\xff\xff\xff\xff\xff\xff\xff\xff\x7f"), ""));
  }
  SECTION("data that is not JSON") {
    import.add_key(key, job(due, "", 0, field(1, "{")));
  }
  SECTION("data of another type") {
    import.add_key(key, job(due, "", 0, field(3, "1")));
  }
  SECTION("a failure policy of another kind") {
    import.add_key(key, job(due, "", 0, field(1, "1"), field(3, "")));
  }
  SECTION("no app") {
    import.add_key(key, due);
  }
  SECTION("a job of the API for jobs") {
    import.add_key("dapr/jobs/app||default||shop||nightly", job(due, ""));
  }
  SECTION("a counter that cannot be read") {
    import.add_key(std::string(counters_prefix) + "default||Cart||7||r", "\xff");
    import.add_key(key, job(due, ""));
  }
  CHECK(import.documents().empty());
  CHECK(import.problems().size() == 1);
}

TEST_CASE("data that will not work after the import is reported as a problem") {
  Import import("shop", now);
  const std::string long_key =
      "shop||Cart||" + std::string(900, ' ') + "||items";  // each blank is three bytes in the store
  import.add_row(long_key, "1", {});
  import.add_row("shop||Cart||large||items", std::string(1000, '1'), {});
  for (const char* value : {"1", "1"}) import.add_row("shop||Cart||same||items", value, {});
  for (const char* value : {"1", "2"}) import.add_row("shop||Cart||twice||items", value, {});
  import.add_row("shop||dapr.internal.default.shop.workflow||w||metadata", "1", {});
  import.add_row("actors||Cart||metadata", "{}", {});
  import.add_row(
      "actors||Cart",
      R"([{"actorType":"Cart","actorID":"7","name":"moved"},{"actorType":"Cart","actorID":"7","name":"old"}])",
      {});
  import.add_row("actors||Till", "[{", {});
  for (const char* space : {"one", "two"})
    import.add_key(std::string(jobs_prefix) + space + "||Cart||7||moved", job(field(3, time(1010)), ""));
  import.finish(1000);
  CHECK(subjects(import) == std::vector<std::string>{"Cart||7||old", "actors||Till", "dapr/Cart/large",
                                                     "dapr/dapr.internal.default.shop.workflow/w",
                                                     "namespace one", "namespace two", long_key,
                                                     "shop||Cart||twice||items"});
}

}  // namespace ringside::dapr_import_test

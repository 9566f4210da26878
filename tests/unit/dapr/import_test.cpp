// What an installation of Dapr has of its actors, as the documents of ringside.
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
std::string job(const std::string& times, const std::string& schedule, int repeats = 0) {
  return number(1, 9) + times +
         field(5, (schedule.empty() ? "" : field(1, schedule)) + (repeats > 0 ? number(4, repeats) : "") +
                      field(5, field(1, "type") + field(2, field(1, "shop") + field(2, "default"))) +
                      field(6, field(1, "type") + field(2, field(1, R"({"a":1})"))));
}

}  // namespace

TEST_CASE("rows of the state store become documents; others are counted") {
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
  CHECK(import.counts().of_no_actor == 1);
  CHECK(import.counts().old_reminders == 1);
}

TEST_CASE("reminders go on where the scheduler was") {
  Import import("shop", now);
  const std::string name = "default||Cart||7||";
  const auto add = [&](const std::string& reminder, const std::string& value) {
    import.add_key(std::string(jobs_prefix) + name + reminder, value);
  };
  import.add_key(std::string(counters_prefix) + name + "counted",
                 number(1, 9) + number(2, 2) + field(3, time(995)));
  import.add_key(std::string(counters_prefix) + name + "over", number(2, 3) + field(3, time(995)));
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
  CHECK(import.counts().unreadable == 1);
  CHECK(decode(encode(cart)) == cart);
}

}  // namespace ringside::dapr_import_test

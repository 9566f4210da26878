// Which requests match a callback of the app, and which do not.
#include "daemon/routes/callbacks.hpp"

#include <catch2/catch.hpp>

namespace callbacks_test {

using namespace ringside::routes;

namespace {

void check(const Callback& callback, std::string_view method, bool expected,
           std::initializer_list<std::string_view> targets) {
  for (const std::string_view target : targets) {
    CAPTURE(callback.path(), method, target);
    CHECK(callback.matches(method, target) == expected);
  }
}

}  // namespace

TEST_CASE("a callback matches the spellings of its path, with any method") {
  const auto alarm = Callback::at("app.alarm_path", "/alarm");
  for (const std::string_view method : {"GET", "POST"}) {
    check(alarm, method, true,
          {"/alarm",      "/alarm?x=1", "/ALARM",        "/%61larm",       "/%2561larm",  "/alarm/",
           "//alarm",     "/alarm%2F",  "/alarm\\",      "/./alarm",       "/x/../alarm", "/x/%2e%2E/alarm",
           "/alarm/x/..", "/alarm;v=1", "/alarm%3Bv=1",  "/alarm;v=1%2F2", "/;v=1/alarm", "/alarm%20",
           "/alarm%3F",   "//x/alarm",  "/x%3F/../alarm"});
    check(alarm, method, false,
          {"/", "*", "/alarms", "/alarm-clock", "/alarm_", "/alar", "/fire-alarm", "/alarm/settings",
           "/rooms/alarm", "/rooms/alarm;v=1", "/?next=/alarm", "/x;alarm", "/x/../y", "/100%", "/%zz"});
  }
  const auto nested = Callback::at("drain.app_path", "/Ring/Drain");
  check(nested, "POST", true, {"/ring/drain", "/ring//drain", "/ring%2Fdrain", "/ring/x/../drain"});
  check(nested, "POST", false, {"/ring", "/drain", "/ring/x/drain", "/ring.json/drain"});
}

TEST_CASE("a prefix that a field names does not hide a callback") {
  const Callbacks callbacks{Callback::at("app.alarm_path", "/alarm")};
  ringside::http::RequestHead head;
  head.method = "POST";
  head.target = "/shop/alarm";
  CHECK(find_callback(callbacks, head) == nullptr);
  head.fields.push_back({"Script_Name", "/shop"});
  CHECK(find_callback(callbacks, head) == &callbacks.front());
  head.target = "/shop/cart";
  CHECK(find_callback(callbacks, head) == nullptr);
}

TEST_CASE("a path with a suffix matches the callback, unless the request is a read") {
  const auto alarm = Callback::at("app.alarm_path", "/alarm");
  check(alarm, "POST", true, {"/alarm.json", "/alarm.json/", "/alarm%2Ejson"});
  check(alarm, "GET", false, {"/alarm.mp3"});
}

TEST_CASE("a callback at the root or with a query leaves reads of its path to the clients") {
  const auto root = Callback::at("app.alarm_path", "/");
  check(root, "POST", true, {"/", "//", "/?x=1", "/x/.."});
  check(root, "POST", false, {"/cart", "/cart/"});
  check(root, "GET", false, {"/", "/cart"});
  const auto events = Callback::at("events.webhooks", "/events?token=secret");
  check(events, "POST", true, {"/events", "/events?token=other"});
  check(events, "GET", false, {"/events"});
  CHECK(events.refusal() == "only ringside may call the app at /events (events.webhooks)");
}

TEST_CASE("the paths below a folder or a script belong to it") {
  check(Callback::at("app.alarm_path", "/alarm/"), "POST", true, {"/alarm", "/alarm/x"});
  check(Callback::at("app.alarm_path", "/alarm.cgi"), "POST", true, {"/alarm.cgi", "/alarm.cgi/x"});
  const auto actors = Callback::below("listen.dapr", actors_folder);
  check(actors, "GET", true, {"/actors/Cart/7", "/Actors//Cart/7/method/Get"});
  check(actors, "POST", false, {"/actors", "/actors/", "/actors-guild/7", "/films/actors/7"});
}

}  // namespace callbacks_test

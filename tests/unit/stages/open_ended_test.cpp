#include "tests/unit/stages/rig.hpp"

namespace open_ended_test {

using namespace stages_rig;

TEST_CASE("event streams end cleanly when their key moves, and only then") {
  Rig rig;
  const Ask ask{.key = Rig::key_that_remains(), .method = "GET"};
  Caller &first = rig.send(ask), &second = rig.send(ask), &third = rig.send(ask), &download = rig.send(ask);
  for (std::size_t i = 0; i < 3; ++i) rig.at(i).begin(200, {{"Content-Type", "text/event-stream"}});
  rig.at(3).begin();
  first.exchange.leave();
  rig.set_ring("ab");
  CHECK(rig.held() == "requests=3 at_app=3 open_ended=2");
  rig.set_ring("b");
  CHECK((second.ended && third.ended));
  CHECK_FALSE((download.ended || download.aborted));
  CHECK(rig.held() == "requests=1 at_app=1");
}

TEST_CASE(
    "events that answer a POST go on when their key moves, and are aborted if the member has to leave") {
  Rig rig;
  Caller& chat = rig.send({.method = "POST"});
  rig.at(0).begin(200, {{"Content-Type", "text/event-stream"}});
  rig.set_ring("b");
  CHECK_FALSE((chat.ended || chat.aborted));
  chat.exchange->cut(worker::Cut::at_app);
  CHECK((chat.aborted && !chat.ended));
}

TEST_CASE("when the key moves before the response, a long poll fails and an event stream starts again") {
  Rig rig([](Config& config) { config.routes = {{.match = "/**", .key = {"k"}, .long_poll = true}}; });
  Caller& poll = rig.send({.method = "GET", .path = "/poll"});
  Caller& events =
      rig.send({.method = "GET", .path = "/events", .fields = {{"Accept", "text/event-stream"}}});
  rig.set_ring("b");
  CHECK(poll["Ringside-Error"] == "key_moved");
  CHECK(events.status == 0);
  CHECK(rig.sent() == "app/poll app/events b/events");
  CHECK((rig.tries[0].aborted && rig.tries[1].aborted));
  CHECK(rig.held() == "requests=1 open_ended=1");
}

TEST_CASE("a member that has to leave ends a gRPC call with a status, and aborts a download") {
  Rig rig;
  Caller &call = rig.send(), &download = rig.send();
  rig.at(0).begin(200, {{"Content-Type", "application/grpc"}});
  rig.at(1).begin();
  call.exchange->cut(worker::Cut::all);
  download.exchange->cut(worker::Cut::all);
  CHECK(call["grpc-status"] == "14");
  CHECK(download.aborted);
  CHECK_FALSE(download.ended);
  CHECK(rig.held() == "");
}

}  // namespace open_ended_test

#include "tests/unit/stages/rig.hpp"

namespace tunnel_test {

using namespace stages_rig;

void with_upgrades(Config& config) {
  config.routes = {{.match = "/**", .key = {"k"}, .upgrade = true}};
}

Caller& open_tunnel(Rig& rig, std::string_view protocol) {
  Caller& caller = rig.send(
      {.method = "GET",
       .fields = {{"Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="}, {"Sec-WebSocket-Version", "13"}},
       .upgrade = protocol});
  rig.at(0).begin(101, {}, protocol);
  REQUIRE(rig.held() == "requests=1 at_app=1 tunnels=1 open_ended=1");
  return caller;
}

TEST_CASE("a tunnel passes bytes both ways until both sides have closed") {
  Rig rig(with_upgrades);
  Caller& caller = open_tunnel(rig, "irc");
  Try& app = rig.at(0);
  caller.exchange->body("ping");
  caller.exchange->body_end({});
  CHECK(app.body == "ping");
  CHECK(app.ended);
  app.exchange()->reply_body("pong");
  CHECK(caller.body == "pong");
  CHECK_FALSE(caller.ended);
  app.end();
  CHECK(caller.ended);
  CHECK(rig.held() == "");
}

TEST_CASE("a WebSocket whose key moves gets its Close frame after the current frame") {
  Rig rig(with_upgrades);
  Caller& caller = open_tunnel(rig, "websocket");
  Try& app = rig.at(0);
  app.exchange()->reply_body("\x81\x05he");
  rig.set_ring("b");
  CHECK_THAT(app.body, Catch::StartsWith("\x88"));
  CHECK(app.ended);
  CHECK(caller.body == "\x81\x05he");
  app.exchange()->reply_body("llo\x81\x04lost");
  CHECK(caller.body ==
        "\x81\x05hello" +
            websocket::close_frame(websocket::service_restart, "the key has moved to another member", false));
  CHECK(caller.ended);
  caller.exchange->body_end({});
  app.end();
  CHECK(rig.held() == "");
}

TEST_CASE("a reset by the app aborts a WebSocket, unless a Close frame is on its way to the client") {
  const std::string closer = GENERATE("nobody", "app", "ringside");
  CAPTURE(closer);
  Rig rig(with_upgrades);
  Caller& caller = open_tunnel(rig, "websocket");
  Try& app = rig.at(0);
  if (closer == "app")
    app.exchange()->reply_body(websocket::close_frame(websocket::service_restart, "", false));
  if (closer == "ringside") rig.set_ring("b");
  app.exchange()->reply_broken();
  CHECK(caller.aborted == (closer == "nobody"));
  CHECK(caller.ended == (closer != "nobody"));
  CHECK(rig.held() == "");
}

TEST_CASE("a tunnel of another protocol is aborted when its key moves") {
  Rig rig(with_upgrades);
  Caller& caller = open_tunnel(rig, "irc");
  rig.set_ring("b");
  CHECK(caller.aborted);
  CHECK(rig.tries[0].aborted);
  CHECK(rig.metrics.upgrades_moved.value() == 1);
  CHECK(rig.held() == "");
}

}  // namespace tunnel_test

#include "tests/unit/stages/rig.hpp"

namespace body_turn_test {

using namespace stages_rig;

void with_body_turn(Config& config) {
  with_store(config);
  config.routes = {{.match = "/**", .key = {"k"}, .turn = routes::TurnMode::body}};
}

TEST_CASE("with turn: body the change is stored before the head leaves, and the turn lasts to the end") {
  Rig rig(with_body_turn);
  const Fields accept{{"Accept", GENERATE("*/*", "text/event-stream")}};
  Caller& first = rig.send({.method = "GET", .path = "/1", .fields = accept});
  rig.send({.method = "GET", .path = "/2", .fields = accept});
  rig.at(0).begin(200, {{"Ringside-State", "1"}});
  CHECK(first.status == 0);
  CHECK(rig.serve_writes() == 1);
  rig.at(0).exchange()->reply_body("part");
  CHECK(first.body == "part");
  CHECK(rig.sent() == "app/1");
  const bool is_complete = GENERATE(true, false);
  if (is_complete) rig.at(0).end();
  if (!is_complete) rig.at(0).detach().reply_broken();
  CHECK(first.ended == is_complete);
  CHECK(rig.at(1)["Ringside-State"] == "1");
  rig.at(1).respond();
  CHECK(rig.held() == "");
}

TEST_CASE("with turn: body the turn lasts to the end of the response, whenever the client leaves") {
  const std::string leaves = GENERATE("before the head", "while the commit waits", "during the body");
  const bool is_complete = GENERATE(true, false);
  CAPTURE(leaves, is_complete);
  Rig rig(with_body_turn);
  Caller& first = rig.send({.path = "/1"});
  rig.send({.path = "/2"});
  if (leaves == "before the head") first.exchange.leave();
  rig.at(0).begin(200, {{"Ringside-State", "1"}});
  rig.at(0).exchange()->reply_body("early");
  if (leaves == "while the commit waits") first.exchange.leave();
  CHECK(rig.serve_writes() == 1);
  if (leaves == "during the body") first.exchange.leave();
  rig.at(0).exchange()->reply_body("late");
  CHECK(rig.sent() == "app/1");
  if (is_complete) rig.at(0).end();
  if (!is_complete) rig.at(0).detach().reply_broken();
  CHECK(first.body == (leaves == "during the body" ? "early" : ""));
  CHECK(rig.at(1)["Ringside-State"] == "1");
  rig.at(1).respond();
  CHECK(rig.held() == "");
}

TEST_CASE("with turn: body a complete response whose client has left ends the turn") {
  Rig rig(with_body_turn);
  Caller& first = rig.send({.path = "/1"});
  rig.send({.path = "/2"});
  if (GENERATE(true, false)) first.exchange.leave();
  rig.at(0).respond(200, {{"Ringside-State", "1"}}, GENERATE("", "text"));
  first.exchange.leave();
  rig.serve_writes();
  CHECK(rig.at(1)["Ringside-State"] == "1");
  rig.at(1).respond();
  CHECK(rig.held() == "");
}

TEST_CASE("with turn: body a response without a client is read for at most the time of a turn") {
  Rig rig([](Config& config) {
    with_turns(config);
    config.forward.timeout = 10ms;
    config.routes = {
        {.match = "/**", .key = {"k"}, .timeout = Millis::zero(), .turn = routes::TurnMode::body}};
  });
  Caller& first = rig.send({.path = "/1"});
  rig.send({.path = "/2"});
  Try& endless = rig.at(0);
  const bool leaves_first = GENERATE(true, false);
  if (leaves_first) first.exchange.leave();
  endless.begin();
  first.exchange.leave();
  CHECK_FALSE(endless.aborted);
  rig.run_until([&] { return endless.aborted; });
  rig.at(1).respond();
  CHECK(rig.held() == "");
}

TEST_CASE("with turn: body an attempt that is repeated does not wait for its own turn") {
  Rig rig(with_body_turn);
  Caller& caller = rig.send({.method = "PUT"});
  rig.put("k", "theirs");
  rig.at(0).begin(200, {{"Ringside-State", "stale"}});
  rig.serve_writes();
  CHECK(rig.at(1)["Ringside-State"] == "theirs");
  rig.at(1).begin();
  rig.send({.path = "/next"});
  CHECK(rig.sent() == "app/ app/");
  rig.at(1).end();
  CHECK(caller.ended);
  rig.at(2).respond();
  CHECK(rig.held() == "");
}

}  // namespace body_turn_test

#include "tests/unit/stages/rig.hpp"

namespace gate_test {

using namespace stages_rig;

TEST_CASE("a key has app.key_concurrency turns and a limited queue, and other keys do not wait for it") {
  Rig rig([](Config& config) { config.app.key_concurrency = config.forward.queue_per_key = 2; });
  for (const auto* path : {"/1", "/2", "/3", "/4"}) rig.send({.path = path});
  CHECK(rig.send({.path = "/5"})["Ringside-Error"] == "key_queue_full");
  rig.send({.key = "other", .path = "/other"});
  CHECK(rig.sent() == "app/1 app/2 app/other");
  rig.at(1).begin();  // the head ends the turn
  CHECK(rig.sent() == "app/1 app/2 app/other app/3");
}

TEST_CASE("a call from the request that has the turn does not wait for it") {
  Rig rig(with_turns);
  rig.send({.path = "/1"});
  rig.send({.path = "/2"});
  const std::string chain = rig.at(0)["Ringside-Call-Chain"];
  rig.send({.path = "/call", .fields = {{"Ringside-Call-Chain", chain}}});
  CHECK(rig.sent() == "app/1 app/call");
  CHECK_THAT(rig.at(1)["Ringside-Call-Chain"], Catch::StartsWith(chain + " "));
}

TEST_CASE(
    "requests that wait for a key keep their order across a ring change, and leave if it moves the key") {
  Rig rig(with_turns);
  const std::string key = Rig::key_that_remains();
  for (const auto* path : {"/1", "/2", "/3", "/4"}) rig.send({.key = key, .path = path});
  rig.set_ring("ab");
  rig.send({.key = key, .path = "/5"});
  CHECK(rig.sent() == "app/1");
  rig.at(0).respond();
  SECTION("the key remains") {
    for (std::size_t i = 1; i < 5; ++i) rig.at(i).respond();
    CHECK(rig.sent() == "app/1 app/2 app/3 app/4 app/5");
    CHECK(rig.held() == "");
  }
  SECTION("the key moves") {
    Try& running = rig.at(1);
    rig.set_ring("b");
    CHECK(rig.sent() == "app/1 app/2 b/3 b/4 b/5");
    running.respond();
    CHECK(rig.held() == "requests=3");
  }
  SECTION("the key moves after the turn was given, and before the request has learned of that") {
    rig.set_ring("b");
    CHECK(rig.sent() == "app/1 b/2 b/3 b/4 b/5");
    CHECK(rig.held() == "requests=4");
  }
}

TEST_CASE("a client that leaves gives up its place in the queue, but its turn lasts until the app responds") {
  Rig rig(with_turns);
  Caller &running = rig.send({.path = "/1"}), &waiting = rig.send({.path = "/2"});
  rig.send({.path = "/3"});
  waiting.exchange.leave();
  running.exchange.leave();
  CHECK(rig.sent() == "app/1");
  rig.at(0).respond();
  CHECK(running.status == 0);
  CHECK(rig.sent() == "app/1 app/3");
  rig.at(1).detach().failed(forward::Outcome::maybe_executed, "reset");
  CHECK(rig.held() == "");
}

TEST_CASE("GET and HEAD share a turn, and wait behind a write") {
  Rig rig(with_store);
  rig.send({.method = "GET", .path = "/1"});
  rig.send({.method = "HEAD", .path = "/2"});
  rig.send({.method = "PUT", .path = "/3"});
  for (const auto* path : {"/4", "/5"}) rig.send({.method = "GET", .path = path});
  rig.at(0).respond();
  CHECK(rig.sent() == "app/1 app/2");
  rig.at(1).respond();
  CHECK(rig.sent() == "app/1 app/2 app/3");
  rig.at(2).respond();
  CHECK(rig.sent() == "app/1 app/2 app/3 app/4 app/5");
}

TEST_CASE("reads do not share if their route has a turn, or if app.key_concurrency is set") {
  using Configure = void (*)(Config&);
  const Configure exclusive = [](Config& config) {
    with_store(config);
    config.routes = {{.match = "/**", .key = {"k"}, .turn = routes::TurnMode::exclusive}};
  };
  const Configure limited = [](Config& config) {
    with_store(config);
    with_turns(config);
  };
  Rig rig(GENERATE(0, 1) == 0 ? exclusive : limited);
  for (const auto* path : {"/1", "/2"}) rig.send({.method = "GET", .path = path});
  CHECK(rig.sent() == "app/1");
  rig.at(0).begin();
  CHECK(rig.sent() == "app/1 app/2");
}

TEST_CASE("an upgrade does not share a turn") {
  Rig rig(with_store);
  rig.send({.method = "GET", .path = "/1"});
  rig.send({.method = "GET",
            .path = "/2",
            .fields = {{"Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="}, {"Sec-WebSocket-Version", "13"}},
            .upgrade = "websocket"});
  CHECK(rig.sent() == "app/1");
  rig.at(0).respond();
  rig.send({.method = "GET", .path = "/3"});
  CHECK(rig.sent() == "app/1 app/2");
}

TEST_CASE("the turn of a route is passed to the owner, which also obeys a word that it does not know") {
  Rig entry([](Config& config) {
    with_store(config);
    config.routes = {{.match = "/**", .key = {"k"}, .turn = routes::TurnMode::body}};
  });
  entry.set_ring("b");
  entry.send();
  CHECK(entry.at(0)["Ringside-Turn"] == "body");

  Rig owner(with_store);
  const bool from_peer = GENERATE(true, false);  // a client cannot ask for a turn
  const std::string word = GENERATE("exclusive", "newer");
  for (const auto* path : {"/1", "/2"})
    owner.send({.method = "GET", .path = path, .fields = {{"Ringside-Turn", word}}, .from_peer = from_peer});
  CHECK(owner.sent() == (from_peer ? "app/1" : "app/1 app/2"));
}

TEST_CASE("a read whose change comes too late runs again at once, and alone") {
  Rig rig([](Config& config) {
    with_store(config);
    config.forward.retry.backoff = 1min;
  });
  Caller &first = rig.send({.method = "GET", .path = "/1"}),
         &second = rig.send({.method = "GET", .path = "/2"});
  rig.send({.method = "GET", .path = "/3"});
  rig.at(0).respond(200, {{"Ringside-State", "1"}}, "one");
  rig.send({.method = "GET", .path = "/4"});  // it will change nothing, so later reads may share again
  rig.at(1).respond(200, {{"Ringside-State", "1"}}, "stale");
  rig.send({.method = "GET", .path = "/5"});
  rig.at(2).respond();
  rig.at(3).respond();
  CHECK(rig.sent() == "app/1 app/2 app/3 app/4 app/2");
  CHECK(rig.at(4)["Ringside-State"] == "1");
  rig.at(4).respond(200, {{"Ringside-State", "2"}}, "two");
  rig.at(5).respond();
  rig.serve_writes();
  CHECK(rig.value() == "2");
  CHECK(first.body == "one");
  CHECK(second.body == "two");
  CHECK(rig.held() == "");
}

TEST_CASE("a read whose call would overwrite the change of another read runs again") {
  Rig rig(with_store);
  for (const auto* path : {"/1", "/2"}) rig.send({.method = "GET", .path = path});
  rig.at(0).respond(200, {{"Ringside-State", "1"}});
  const std::string chain = rig.at(1)["Ringside-Call-Chain"];
  const Caller& call = rig.send({.key = "",
                                 .method = "PUT",
                                 .path = "/v1/state/k",
                                 .fields = {{"Ringside-Call-Chain", chain}},
                                 .body = "x"});
  CHECK(call.status == 202);
  const int status = GENERATE(200, 500);  // an error discards the call, so there is no conflict
  rig.at(1).respond(status);
  CHECK(rig.sent() == (status == 200 ? "app/1 app/2 app/2" : "app/1 app/2"));
  rig.serve_writes();
  CHECK(rig.value() == "1");
}

TEST_CASE("the response to a call from an outdated read cannot change the value") {
  Rig rig(with_store);
  for (const auto* path : {"/1", "/2"}) rig.send({.method = "GET", .path = path});
  rig.at(0).respond(200, {{"Ringside-State", "1"}});
  const std::string chain = rig.at(1)["Ringside-Call-Chain"];
  const Caller& call = rig.send({.path = "/call", .fields = {{"Ringside-Call-Chain", chain}}});
  rig.at(2).respond(200, {{"Ringside-State", "x"}});
  CHECK(call["Ringside-Error"] == "state_changed");
  rig.at(1).respond();
  rig.at(3).respond();
  rig.serve_writes();
  CHECK(rig.value() == "1");
  CHECK(rig.held() == "");
}

TEST_CASE("slow reads that have joined a turn count as queued, and the first one as in flight") {
  Rig rig(with_store);
  for (int i = 0; i < 3; ++i) rig.send({.method = "GET"});
  rig.run_until([&] { return rig.metrics.streams.value() == 2; });
  CHECK(rig.metrics.in_flight.value() == 1);
  for (std::size_t i = 0; i < 3; ++i) rig.at(i).respond();
  CHECK(rig.held() == "");
}

}  // namespace gate_test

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

TEST_CASE("a request does not take the turn while its small body is incomplete") {
  Rig rig(with_turns);
  Caller& slow = rig.send({.path = "/slow", .body = "ab", .missing = 1});
  rig.send({.path = "/quick"});
  rig.at(0).respond();
  CHECK(rig.sent() == "app/quick");
  slow.exchange->body("c");
  slow.exchange->body_end({});
  CHECK(rig.at(1).body == "abc");
}

}  // namespace gate_test

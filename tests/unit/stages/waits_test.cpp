#include "daemon/worker/state/state_fields.hpp"
#include "tests/unit/stages/rig.hpp"

namespace waits_test {

using namespace stages_rig;

TEST_CASE("the forwarding member is told that a request waits long for its key, and a client is not") {
  Rig rig(with_turns);
  rig.send();
  Caller &client = rig.send(), &peer = rig.send({.from_peer = true});
  rig.run_until([&] { return rig.metrics.streams.value() == 2; });
  CHECK(client.interims.empty());
  REQUIRE(peer.interims.size() == 1);
  CHECK(peer.interims[0].status == 102);
  CHECK(peer.interims[0]["Ringside-Waits"] == "");
}

TEST_CASE("what a call waits for is recorded for its caller until it ends, unless an app has reported it") {
  Rig rig(with_turns);
  const keys::WaitPaths paths{{{7, "other"}}};
  const std::string text = worker::write_waits(paths);
  const Ask call{.fields = {{"Ringside-Call-Chain", "0000000000000005"}}};
  rig.send(call);
  rig.at(0).interim(102, {{"Ringside-Waits", text}});
  CHECK(rig.service.waits_of(5).empty());
  rig.at(0).respond();

  rig.set_ring("b");
  Caller& caller = rig.send(call);
  rig.at(1).interim(102, {{"Ringside-Waits", text}});
  CHECK(rig.service.waits_of(5) == paths);
  CHECK(rig.metrics.streams.value() == 1);
  CHECK(caller.interims.empty());
  SECTION("the call gets its response") {
    rig.at(1).respond();
  }
  SECTION("the call is rerouted") {
    rig.set_ring("c");
    rig.at(1).respond(503, {{"Ringside-Error", "not_owner"}});
    CHECK(rig.sent() == "app/ b/ c/");
  }
  CHECK(rig.service.waits_of(5).empty());
}

TEST_CASE("of two calls that wait for each other's key, one is refused and the other runs") {
  Rig rig(with_turns);
  rig.send({.key = "x"});
  rig.send({.key = "y"});
  const std::string of_x = rig.at(0)["Ringside-Call-Chain"], of_y = rig.at(1)["Ringside-Call-Chain"];
  Caller& by_x = rig.send({.key = "y", .fields = {{"Ringside-Call-Chain", of_x}}});
  Caller& by_y = rig.send({.key = "x", .fields = {{"Ringside-Call-Chain", of_y}}});
  rig.run_until([&] { return by_x.ended || by_y.ended; });
  const bool x_loses = of_x > of_y;  // the greater ticket
  CHECK((x_loses ? by_x : by_y)["Ringside-Error"] == "deadlock");
  rig.at(x_loses ? 0 : 1).respond(500);
  rig.at(2).respond();
  CHECK((x_loses ? by_y : by_x).status == 200);
  rig.at(x_loses ? 1 : 0).respond();
  CHECK(rig.held() == "");
}

TEST_CASE("a call that comes back to its caller's key and waits for the row is in no deadlock") {
  Rig rig(with_turns);
  rig.send({.key = "x"});
  const std::string chain = rig.at(0)["Ringside-Call-Chain"];
  rig.service.await_release("x", "former");
  Caller& back = rig.send({.key = "x", .fields = {{"Ringside-Call-Chain", chain}}});
  rig.run_until([&] { return back.ended || rig.metrics.streams.value() == 1; });  // it has waited long
  CHECK_FALSE(back.ended);
}

}  // namespace waits_test

#include "tests/unit/stages/rig.hpp"

namespace commit_test {

using namespace stages_rig;

TEST_CASE("a response is held until the store has what its request has changed or seen") {
  Rig rig(with_store);
  Caller &writer = rig.send(), &reader = rig.send({.method = "GET"});
  rig.at(0).respond(201, {{"Ringside-State", "1"}}, "made");
  CHECK(rig.at(1)["Ringside-State"] == "1");  // the next turn does not wait for the store
  rig.at(1).respond();
  rig.poll();
  CHECK(writer.status == 0);
  CHECK(reader.status == 0);
  CHECK(rig.serve_writes() == 1);
  CHECK(writer.status == 201);
  CHECK(writer.body == "made");
  CHECK((writer.ended && reader.ended));
  CHECK(rig.held() == "");
}

TEST_CASE("after another member has changed the key, only a repeatable request runs again") {
  Rig rig(with_store);
  const std::string method = GENERATE("PUT", "POST");
  Caller& caller = rig.send({.method = method});
  rig.put("k", "theirs");
  rig.at(0).respond(200, {{"Ringside-State", "stale"}}, "stale");
  rig.serve_writes();
  CHECK(rig.value() == "theirs");
  if (method == "PUT") {
    CHECK(rig.at(1)["Ringside-State"] == "theirs");
    rig.at(1).respond(200, {}, "fresh");
    CHECK(caller.body == "fresh");
  } else {
    CHECK(caller["Ringside-Error"] == "state_changed");
    CHECK(rig.sent() == "app/");
  }
  CHECK(rig.held() == "");
}

TEST_CASE("a change is stored although its client has left") {
  Rig rig(with_store);
  Caller& caller = rig.send();
  const bool leaves_first = GENERATE(true, false);
  if (leaves_first) caller.exchange.leave();
  rig.at(0).respond(200, {{"Ringside-State", "1"}});
  caller.exchange.leave();
  rig.serve_writes();
  CHECK(rig.value() == "1");
  CHECK(caller.status == 0);
  CHECK(rig.held() == "");
}

TEST_CASE("the change in a gRPC response is stored only if the call ends with status 0") {
  Rig rig(with_store);
  Caller& caller = rig.send();
  rig.at(0).begin(200, {{"Content-Type", "application/grpc"}, {"Ringside-State", "1"}});
  CHECK(rig.serve_writes() == 0);
  const std::string status = GENERATE("0", "13");
  rig.at(0).end({{"grpc-status", status}});
  rig.serve_writes();
  CHECK(rig.value() == (status == "0" ? "1" : "none"));
  CHECK(caller["grpc-status"] == status);
  CHECK(rig.held() == "");
}

}  // namespace commit_test

#include "tests/unit/stages/rig.hpp"

namespace state_test {

using namespace stages_rig;

TEST_CASE("the app gets the key's value in a field, and its response sets or deletes it") {
  Rig rig(with_store);
  rig.put("k", "1");
  Caller& caller = rig.send({.fields = {{"Ringside-State", "forged"}}});
  CHECK(rig.at(0)["Ringside-State"] == "1");
  CHECK(rig.at(0)["Ringside-State-Version"] == to_string(rig.rows["k"].version));
  const std::string next = GENERATE("2", "");
  rig.at(0).respond(200, {{"Ringside-State", next}});
  CHECK(rig.serve_writes() == 1);
  CHECK(rig.value() == (next.empty() ? "none" : next));
  CHECK(caller.status == 200);
  CHECK(caller["Ringside-State"] == "none");
}

TEST_CASE("an error response or an invalid state field stores nothing, and ends the turn") {
  Rig rig(with_store);
  Caller &failed = rig.send(), &invalid = rig.send();
  rig.at(0).respond(500, {{"Ringside-State", "1"}});
  rig.at(1).respond(200, {{"Ringside-State", "1"}, {"Ringside-State-TTL", "soon"}});
  CHECK(failed.status == 500);
  CHECK(invalid["Ringside-Error"] == "app_error");
  CHECK(rig.serve_writes() == 0);
  CHECK(rig.held() == "");
}

TEST_CASE("a value that fits no field is announced, and the app cannot replace it unseen") {
  Rig rig(with_store);
  rig.put("k", "two\nlines");
  Caller& caller = rig.send();
  CHECK(rig.at(0)["Ringside-State"] == "none");
  CHECK(rig.at(0)["Ringside-State-Length"] == "9");
  rig.at(0).respond(200, {{"Ringside-State", "1"}});
  CHECK_THAT(caller.body, Catch::Contains("that the app has not seen"));
  CHECK(rig.serve_writes() == 0);
}

TEST_CASE("the app gets no request whose value cannot be read") {
  Rig rig(with_store);
  rig.service.store.servers[0].read_failed = true;
  CHECK(rig.send()["Ringside-Error"] == "store_unreachable");
  CHECK(rig.sent() == "");
  CHECK(rig.held() == "");
}

TEST_CASE("/v1/state changes the value during another request's turn, and responds when it is stored") {
  Rig rig(with_store);
  rig.send();
  Caller& put = rig.send({.key = "", .method = "PUT", .path = "/v1/state/k", .body = "1"});
  CHECK(put.status == 0);
  CHECK(rig.serve_writes() == 1);
  CHECK(put.status == 204);
  const Caller& get = rig.send({.key = "", .method = "GET", .path = "/v1/state/k"});
  CHECK(get.body == "1");
  CHECK(get["ETag"] == put["ETag"]);
  CHECK(rig.send({.key = "", .method = "DELETE", .path = "/v1/state/k", .fields = {{"If-Match", "\"0\""}}})
            .status == 412);
  CHECK(rig.value() == "1");
  CHECK(rig.sent() == "app/");
}

TEST_CASE("/v1/state is served at the key's owner") {
  Rig rig(with_store);
  rig.set_ring("b");
  rig.send({.key = "", .method = "PUT", .path = "/v1/state/k", .body = "1"});
  CHECK(rig.at(0).to == "b");
  CHECK(rig.at(0)["Ringside-State-Call"] == "1");
  CHECK(rig.serve_writes() == 0);
}

TEST_CASE("a client that claims gRPC hides no value from an HTTP/1 app") {
  Rig rig(with_store);
  rig.put("k", "a\tb");
  rig.send({.fields = {{"Content-Type", "application/grpc"}}});
  CHECK(rig.at(0)["Ringside-State"] == "a\tb");
}

}  // namespace state_test

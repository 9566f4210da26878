// Which requests the endpoints of streams apply to, and how they pass through the stages.
#include "daemon/worker/request/route.hpp"
#include "tests/support/declarations.hpp"
#include "tests/unit/stages/rig.hpp"

namespace endpoints_test {

using namespace stages_rig;

TEST_CASE("OPTIONS is a preflight only below /v1/stream/") {
  const auto is_preflight = [](std::string_view target) {
    http::RequestHead head;
    head.method = "OPTIONS";
    head.target = target;
    worker::Route route;
    worker::route_of(head, {}, {}, {}, test::declarations().endpoints, route);
    return route.kind == worker::Route::Kind::preflight;
  };
  CHECK(is_preflight("/v1/stream/k/"));
  CHECK_FALSE(is_preflight("/v1/stream"));
  CHECK_FALSE(is_preflight("/v1/stream?a=/"));
}

TEST_CASE("Ringside-Live is an error on other requests, unless it is empty") {
  Rig rig(with_store);
  rig.put("k", "1");
  Ask ask{.key = "", .method = "GET", .path = "/v1/state/k", .fields = {{"Ringside-Live", ""}}};
  CHECK(rig.send(ask).status == 200);
  ask.fields = {{"Ringside-Live", "true"}};
  CHECK(rig.send(ask).status == 400);
}

// The simulator found this with seed 132.
TEST_CASE("a live append survives a ring change between its wait for an owner and its first attempt") {
  Rig rig(with_store);
  const std::string key = Rig::key_that_remains();
  rig.set_ring("ab");
  const std::string target = "/v1/stream/" + rig.key_of("b") + "/tokens";
  rig.send({.key = key});
  const std::string chain = rig.at(0)["Ringside-Call-Chain"];

  rig.set_ring("");
  rig.send({.key = "",
            .path = target,
            .fields = {{"Ringside-Live", "true"}, {"Ringside-Call-Chain", chain}},
            .body = "x"});
  rig.answers_reads = false;
  rig.set_ring("ab");  // the append has an owner now, and reads the row of its turn's key
  rig.set_ring("ab");
  REQUIRE(rig.sent() == "app/");

  rig.answers_reads = true;
  CHECK(rig.sent() == "app/ b" + target);
}

}  // namespace endpoints_test

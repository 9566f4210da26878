// Which requests the endpoints of streams apply to.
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

}  // namespace endpoints_test

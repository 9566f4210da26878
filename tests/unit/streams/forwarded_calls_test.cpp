// Calls to /v1/stream that another member has forwarded.
#include "tests/unit/stages/owner.hpp"

namespace forwarded_calls_test {

using namespace stages_rig;

TEST_CASE_METHOD(Owner,
                 "a repeated call to a stream gets the first response, whatever has become of its key") {
  const http::Field text{"Content-Type", "text/plain"};
  const Fields producer{text, {"Producer-Id", "p"}, {"Producer-Epoch", "3"}, {"Producer-Seq", "0"}};
  const std::vector<Ask> asks{
      {.method = "PUT", .path = "/v1/state/k", .fields = {{"If-None-Match", "*"}}, .body = "1"},
      {.method = "DELETE", .path = "/v1/state/k"},
      {.path = "/v1/send/k/a", .fields = {{"Ringside-Name", "first"}}},
      {.path = "/v1/send/k/b"},
      {.method = "DELETE", .path = "/v1/messages/k/first"},
      {.method = "PUT", .path = "/v1/stream/k", .fields = {text}},
      {.path = "/v1/stream/k", .fields = producer, .body = "x"},
      {.path = "/v1/stream/k", .fields = {text, {"Stream-Closed", "true"}}, .body = "y"},
      {.method = "DELETE", .path = "/v1/stream/k"},
      {.path = "/v1/state/k?erase=true"},
      {.method = "PUT", .path = "/v1/state/k", .body = "last"}};
  check_repeats(asks);
}

TEST_CASE("no wait for the page of a stream passes through a member that departs") {
  Rig rig;
  rig.set_ring("abc");
  const Ask ask{.key = rig.key_of("c"),
                .method = "GET",
                .path = "/v1/stream/k/?offset=now",
                .fields = {{"Ringside-State-Call", "1"}, {"Ringside-Long-Poll", "1"}},
                .from_peer = true};
  Caller& waiting = rig.send(ask);
  CHECK(rig.at(0)["Ringside-Long-Poll"] == "1");
  rig.context.draining = true;
  rig.context.open_ended.at(0)->end_for_drain();
  CHECK((waiting.ended && rig.tries[0].aborted));
  rig.send(ask);
  CHECK(rig.at(1)["Ringside-Long-Poll"] != "1");
}

}  // namespace forwarded_calls_test

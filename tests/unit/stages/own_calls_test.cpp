#include "tests/unit/stages/owner.hpp"

namespace own_calls_test {

using namespace stages_rig;

TEST_CASE_METHOD(Owner, "a repeated call gets the first response, whatever has become of its key") {
  const std::vector<Ask> asks{
      {.method = "PUT", .path = "/v1/state/k", .fields = {{"If-None-Match", "*"}}, .body = "1"},
      {.method = "DELETE", .path = "/v1/state/k"},
      {.path = "/v1/send/k/a", .fields = {{"Ringside-Name", "first"}}},
      {.path = "/v1/send/k/b"},
      {.method = "DELETE", .path = "/v1/messages/k/first"},
      {.path = "/v1/state/k?erase=true"},
      {.method = "PUT", .path = "/v1/state/k", .body = "last"}};
  check_repeats(asks);
}

TEST_CASE_METHOD(Owner, "a late first attempt changes nothing after its repeat has found nothing to do") {
  const Ask remove{.method = "DELETE", .path = "/v1/state/k"};
  CHECK(call(1, true, remove).status == 204);
  CHECK(call(2, false, {.method = "PUT", .path = "/v1/state/k", .body = "new"}).status == 204);
  CHECK(call(1, false, remove)["Ringside-Error"] == "state_unconfirmed");
  CHECK(value() == "new");
}

TEST_CASE_METHOD(Owner, "a call that is served at its entry leaves no record") {
  send({.key = "", .method = "PUT", .path = "/v1/state/k", .body = "1"});
  CHECK(serve_writes() == 1);
  CHECK(!rows["k"].calls);
}

TEST_CASE_METHOD(Owner, "the entry repeats a large call with its id, and blames no app") {
  set_ring("b");
  const std::string large(2 * limits::replay_bytes, 'x');
  const Caller& caller = send({.key = "", .method = "PUT", .path = "/v1/state/k", .body = large});
  const std::string id = at(0)["Ringside-Call-Id"];
  at(0).detach().failed(forward::Outcome::maybe_executed, "reset");
  CHECK(at(1)["Ringside-Call-Id"] == id + " repeat");
  CHECK(at(1).body.size() == large.size());
  SECTION("the key's state refuses it") {
    at(1).respond(412, {{"Ringside-Error", "state_differs"}, {"Ringside-Executed", "no"}});
    CHECK(caller.status == 412);
  }
  SECTION("the next owner cannot tell") {
    at(1).respond(503, {{"Ringside-Error", "overloaded"}, {"Ringside-Executed", "no"}});
    CHECK(caller["Ringside-Error"] == "state_unconfirmed");
  }
}

TEST_CASE("a member at the hop limit gives a request that may have run back to its sender") {
  Rig rig;
  const Caller& caller = rig.send({.method = "PUT", .from_peer = true, .passport = "2 1.1 b - id"});
  rig.set_ring("c");
  rig.at(0).detach().failed(forward::Outcome::maybe_executed, "reset");
  CHECK(caller["Ringside-Error"] == "not_owner");
  CHECK(caller["Ringside-Executed"] == "maybe");
}

TEST_CASE("a request that may have run and comes back is sent to the next owner only if it is repeatable") {
  const bool is_repeatable = GENERATE(false, true);
  Rig rig;
  rig.set_ring("b");
  const Caller& caller = rig.send({.method = is_repeatable ? "PUT" : "POST"});
  rig.set_ring("c");
  rig.at(0).respond(421, {{"Ringside-Error", "not_owner"}, {"Ringside-Executed", "maybe"}});
  if (is_repeatable) {
    CHECK(rig.sent() == "b/ c/");
    CHECK(rig.at(1)["Ringside-Retry"] == "1");
  } else {
    CHECK(caller["Ringside-Executed"] == "maybe");
  }
}

}  // namespace own_calls_test

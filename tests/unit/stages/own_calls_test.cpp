#include "tests/unit/stages/rig.hpp"

namespace own_calls_test {

using namespace stages_rig;

struct Owner : Rig {
  Owner() : Rig(with_store) {}

  // A call that `b` has forwarded in this slot.
  Caller& call(std::uint64_t slot, bool is_repeat, Ask ask) {
    const std::string id = to_string(keys::OwnCallId{slot, stamp, is_repeat});
    ask.from_peer = true;
    ask.fields.insert(ask.fields.end(), {{"Ringside-State-Call", "1"}, {"Ringside-Call-Id", id}});
    Caller& caller = send(ask);
    serve_writes();
    return caller;
  }

  const std::int64_t stamp = service.now().wall.time_since_epoch() / 1us;
};

TEST_CASE_METHOD(Owner, "a repeated call gets the first response, whatever has become of its key") {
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
  std::vector<Received> first;
  for (const Ask& ask : asks) first.push_back(call(first.size(), false, ask));
  const keys::Version version = rows["k"].version;
  for (std::size_t i = 0; i < asks.size(); ++i) {
    CAPTURE(i);
    const Caller& again = call(i, true, asks[i]);
    CHECK(again.status / 100 == 2);
    CHECK(std::tie(again.status, again.fields, again.body) ==
          std::tie(first[i].status, first[i].fields, first[i].body));
  }
  CHECK(rows["k"].version == version);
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

#include "tests/unit/stages/rig.hpp"

namespace sessions_test {

using namespace stages_rig;

void with_header(Config& config) {
  config.routes = {{.match = "/**", .session = routes::Session{routes::Session::Source::header, "Session"}}};
}

TEST_CASE("a session gets its host's mark, and counts there until it is deleted") {
  Rig rig(with_header);
  rig.all_metrics.sessions.enable();
  Caller& first = rig.send();
  rig.at(0).respond(200, {{"Session", "7"}});
  CHECK(first["Session"] == "7~aaaaaaaa");
  CHECK(rig.all_metrics.sessions.count(Clock::now()) == 1);

  rig.send({.method = "DELETE", .fields = {{"Session", "7~aaaaaaaa"}}});
  CHECK(rig.at(1)["Session"] == "7");
  rig.at(1).respond(204);
  CHECK(rig.all_metrics.sessions.count(Clock::now()) == 0);
}

TEST_CASE("a refused request does not count as a session") {
  Rig rig(with_header);
  rig.all_metrics.sessions.enable();
  rig.send({.fields = {{"Session", "7~aaaaaaaa"}}});
  rig.at(0).respond(404);
  CHECK(rig.all_metrics.sessions.count(Clock::now()) == 0);
}

TEST_CASE("a session whose host has drained follows the ring, and gets the new member's mark") {
  Rig rig(with_header);
  rig.set_ring("c");
  Caller& caller = rig.send({.fields = {{"Session", "7~bbbbbbbb"}}});
  CHECK(rig.at(0)["Ringside-Node"] == "b");
  rig.at(0).respond(503, {{"Ringside-Error", "draining"}});
  CHECK(rig.sent() == "b/ c/");
  CHECK(rig.at(1)["Ringside-Node"] == "none");
  rig.at(1).respond(200, {{"Session", "7"}});
  CHECK(caller["Session"] == "7~cccccccc");
}

TEST_CASE("a waiting request of a session follows its host to a new address") {
  Rig rig(with_header);
  rig.set_ring("c");
  rig.send({.fields = {{"Session", "7~bbbbbbbb"}}});
  rig.at(0).detach().failed(forward::Outcome::not_executed, "connection refused");
  rig.change_view([](api::View& view) { view.members[1].address = "b:2"; });
  rig.run_until([&] { return rig.sent() != "b/"; });
  CHECK(rig.sent() == "b/ b/");  // the old address has no name any more
}

TEST_CASE("ringside's own cookie is set by an app's response, and not by a member's refusal") {
  Rig rig([](Config& config) { config.routes = {{.match = "/**", .session = routes::Session{}}}; });
  rig.set_ring("b");
  Caller &refused = rig.send(), &served = rig.send();
  rig.at(0).respond(503, {{"Ringside-Error", "overloaded"}});
  rig.at(1).respond();
  CHECK(refused.status == 503);
  CHECK(refused["Set-Cookie"] == "none");
  CHECK_THAT(served["Set-Cookie"], Catch::StartsWith("ringside_session=") && Catch::Contains("~bbbbbbbb"));
}

TEST_CASE("the new sessions of one connection do not count as one key, but the requests of a session do") {
  Rig rig([](Config& config) {
    with_header(config);
    config.forward.queue_per_key = 1;
  });
  const Ask known{.fields = {{"Session", "7~aaaaaaaa"}}};
  for (const Ask& ask : {Ask{}, Ask{}, known}) CHECK_FALSE(rig.send(ask).ended);
  CHECK(rig.send(known)["Ringside-Error"] == "key_queue_full");
}

}  // namespace sessions_test

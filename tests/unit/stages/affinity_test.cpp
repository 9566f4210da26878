#include "tests/unit/stages/rig.hpp"

namespace affinity_test {

using namespace stages_rig;

void with_pins(Config& config) {
  config.routes = {{.match = "/stay", .key = {"k"}, .pin = limits::pin_idle},
                   {.match = "/free", .key = {"k"}},
                   {.match = "/other", .key = {"other"}}};
}

TEST_CASE("a key that stays is served at its holder after the ring has moved it, on any route") {
  Rig rig(with_pins);
  rig.send({.path = "/stay"});
  rig.at(0).respond();
  rig.set_ring("b");
  rig.send({.path = "/stay"});
  rig.send({.path = "/free"});
  rig.send({.path = "/other"});
  CHECK(rig.sent() == "app/stay app/stay app/free b/other");
}

TEST_CASE("a key stays at a holder whose app is down or starting only if its health is not required") {
  const bool required = GENERATE(false, true);
  Rig rig(with_pins);
  rig.send({.path = "/stay"});
  rig.at(0).respond();
  rig.set_ring("b");
  rig.change_view([&](api::View& view) { view.app.required = required; });
  rig.set_app(GENERATE(api::AppState::down, api::AppState::starting));
  rig.send({.path = "/stay"});
  CHECK(rig.sent() == (required ? "app/stay b/stay" : "app/stay app/stay"));
}

TEST_CASE("a stay can expire only after its request has ended or has left the app") {
  Rig rig(with_pins);
  const auto outlasts_idle_time = [&] {
    return rig.service.holder("k", ownership::PinUse::visit, Clock::now() + 2 * limits::pin_idle).here;
  };
  Caller& caller = rig.send({.path = "/stay"});
  CHECK(outlasts_idle_time());
  SECTION("the app responds") {
    rig.at(0).respond();
  }
  SECTION("the client leaves") {
    caller.exchange.leave();
  }
  SECTION("the request is rerouted") {
    rig.at(0).detach().app_unreachable("refused", true);
    rig.set_app(api::AppState::down);
    rig.set_ring("b");
    CHECK(rig.sent() == "app/stay b/stay");
  }
  CHECK_FALSE(outlasts_idle_time());
}

TEST_CASE("a stay does not end while an event stream of another route is open at the holder") {
  Rig rig([](Config& config) {
    with_store(config);
    with_pins(config);
  });
  rig.send({.path = "/stay"});
  rig.at(0).respond();
  rig.send({.method = "GET", .path = "/free"});
  rig.at(1).begin(200, {{"Content-Type", "text/event-stream"}});
  const Instant later = Clock::now() + 2 * limits::pin_idle;
  CHECK(rig.service.holder("k", ownership::PinUse::visit, later).here);
  rig.at(1).end();
  CHECK_FALSE(rig.service.holder("k", ownership::PinUse::visit, later).here);
}

TEST_CASE("the entry learns a key's holder from a response, and forgets it when the holder refuses") {
  Rig rig(with_pins);
  rig.set_ring("b");
  rig.send({.path = "/stay"});
  rig.at(0).respond(200, {{"Ringside-Served-By", "c"}});
  Caller& second = rig.send({.path = "/stay"});
  CHECK(rig.at(1)["Ringside-Pin"] == "held");
  rig.at(1).respond(503, {{"Ringside-Error", "not_owner"}});
  CHECK(rig.sent() == "b/stay c/stay b/stay");
  CHECK(second.status == 0);
}

TEST_CASE("a member that is taken for the holder of a key that it neither holds nor owns refuses") {
  Rig rig;
  rig.set_ring("c");
  CHECK(rig.send({.fields = {{"Ringside-Pin", "held"}}, .from_peer = true})["Ringside-Error"] == "not_owner");
  CHECK(rig.sent() == "");
}

TEST_CASE("a member's refusal does not say 'not executed' if an earlier attempt may have run") {
  Rig rig;
  rig.set_ring("b");
  Caller& caller = rig.send({.method = "PUT"});
  rig.at(0).detach().failed(forward::Outcome::maybe_executed, "reset");
  rig.at(1).respond(503, {{"Ringside-Error", "overloaded"}, {"Ringside-Executed", "no"}});
  CHECK(caller["Ringside-Error"] == "app_error");
  CHECK(caller["Ringside-Executed"] == "maybe");
}

TEST_CASE("only an accepted request keeps a new stay, or leaves a hint") {
  const std::string end = GENERATE("ok", "ok: redirect", "ok: message", "ok: status", "401", "500", "gone",
                                   "status in the head", "status in the trailers", "gone after the head");
  const bool is_entry = GENERATE(false, true);
  CAPTURE(end, is_entry);
  Rig rig(with_pins);
  if (is_entry) rig.set_ring("b");
  const Fields plain = is_entry ? Fields{{"Ringside-Served-By", "c"}} : Fields();
  Fields grpc = plain;
  grpc.push_back({"Content-Type", "application/grpc"});
  Caller& caller = rig.send({.path = "/stay"});
  if (end == "ok" || end == "ok: redirect" || end == "401" || end == "500") {
    rig.at(0).respond(end == "ok" ? 200 : end == "ok: redirect" ? 302 : std::stoi(end), plain);
  } else if (end == "status in the head") {
    grpc.push_back({"grpc-status", "16"});
    rig.at(0).respond(200, grpc);
  } else if (end != "gone") {
    rig.at(0).begin(200, grpc);
    if (end == "ok: message") rig.at(0).exchange()->reply_body(worker::empty_grpc_message);
    if (end != "gone after the head") rig.at(0).end({{"grpc-status", end == "ok: status" ? "0" : "16"}});
  }
  if (end.starts_with("gone")) caller.exchange.leave();
  const ownership::Holder holder = rig.service.holder("k", ownership::PinUse::visit, Clock::now());
  CHECK((holder.here || holder.is_hint) == end.starts_with("ok"));
}

TEST_CASE("a refusal that changes the state keeps the stay") {
  Rig rig([](Config& config) {
    with_store(config);
    with_pins(config);
  });
  const bool changes = GENERATE(false, true);
  rig.send({.path = "/stay"});
  rig.at(0).respond(403, changes ? Fields{{"Ringside-State", "1"}} : Fields());
  rig.serve_writes();
  CHECK(rig.service.holder("k", ownership::PinUse::visit, Clock::now()).here == changes);
}

TEST_CASE("a refused request does not prolong a stay, and one without a response does") {
  Rig rig(with_pins);
  rig.send({.path = "/stay"});
  rig.at(0).respond();
  const Instant end = Clock::now() + limits::pin_idle;
  const bool is_refused = GENERATE(false, true);
  Caller& caller = rig.send({.path = "/stay"});
  is_refused ? rig.at(1).respond(401) : caller.exchange.leave();
  CHECK(rig.service.holder("k", ownership::PinUse::visit, Clock::now()).here);
  CHECK(rig.service.holder("k", ownership::PinUse::visit, end).here == !is_refused);
}

TEST_CASE("a request that has waited is sent again after `overloaded` only if it has not run") {
  const bool may_have_run = GENERATE(false, true);
  Rig rig;
  rig.set_ring("b");
  Caller& caller = rig.send();
  rig.at(0).respond(503, {{"Ringside-Error", "not_owner"}});
  rig.set_ring("c");
  rig.at(1).respond(503,
                    {{"Ringside-Error", "overloaded"}, {"Ringside-Executed", may_have_run ? "maybe" : "no"}});
  CHECK(caller.ended == may_have_run);
}

TEST_CASE("a member that drains relays a request with turns only if its sender has no other way") {
  Rig rig(with_turns);
  rig.set_ring("c");
  rig.change_view([](api::View& view) { view.drain.state = api::DrainState::preparing; });
  rig.send({.path = "/detour", .from_peer = true});
  rig.change_view([](api::View& view) { view.drain.state = api::DrainState::announcing; });
  CHECK(rig.send({.path = "/outdated", .from_peer = true})["Ringside-Error"] == "not_owner");
  const Ask upload{.path = "/upload", .missing = rig.context.replay_bytes() + 1, .from_peer = true};
  CHECK(rig.send(upload)["Ringside-Error"] == "not_owner");
  rig.send({.path = "/client"});
  CHECK(rig.sent() == "c/detour c/client");
}

}  // namespace affinity_test

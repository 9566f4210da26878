// The adapter's stages, and the placement of an actor's call. Each request comes from the member `b`.
#include "daemon/dapr/service/service.hpp"
#include "tests/unit/stages/rig.hpp"

namespace dapr_stages_test {

using namespace stages_rig;

constexpr std::string_view call_path = "/actors/T/x/method/m";

struct ActorRig final : Rig {
  // `hosts`: the members whose apps have the type T, which may be entered twice by one chain.
  explicit ActorRig(std::string_view hosts = "abc") : Rig(with_store) {
    const auto actors = std::make_shared<dapr::Service>(service, true);
    actors->use_all([](dapr::Actors& all) { all.set_history(dapr::Actors::History::fresh); });
    set_adapter(actors->make_adapter(context, false), actors);
    const auto parsed =
        dapr::parse_app_config(R"({"entities": ["T"], "reentrancy": {"enabled": true, "maxStackDepth": 2}})");
    change_view([&](api::View& view) {
      view.adapter = std::make_shared<const dapr::AppActors>(parsed->config);
      for (api::MemberView& member : view.members)
        if (hosts.find(member.name) != hosts.npos) member.actor_types = dapr::label_of(parsed->config);
    });
  }

  Caller& ask(std::string_view method, std::string_view path, Fields fields, std::string_view body = {}) {
    return send({.key = key,
                 .method = method,
                 .path = path,
                 .fields = std::move(fields),
                 .body = body,
                 .from_peer = true});
  }
  Caller& call(std::string_view chain = "1") {
    return ask("PUT", call_path, {{"Dapr-Reentrancy-Id", chain}});
  }
  Caller& save() {
    return ask("POST", "/v1.0/actors/T/x/state", {{"Ringside-State-Call", "1"}},
               R"([{"operation": "upsert", "request": {"key": "k", "value": 1}}])");
  }
  // Changes `key` to one whose owner lacks the type.
  void choose_hosted_actor() {
    while (dapr::place_of_actor(*context.view, key).rule != ownership::Place::Rule::host) key += 'x';
  }

  std::string key = "dapr/T/x";
};

TEST_CASE("calls of an actor take turns, and only a call of the running chain enters meanwhile") {
  ActorRig rig;
  Caller &first = rig.call("1"), &other = rig.call("2"), &nested = rig.call("1");
  CHECK(rig.tries.size() == 2);
  CHECK(rig.call("1")["Ringside-Error"] == "loop");
  CHECK(rig.at(1)["Dapr-Reentrancy-Id"] == "1");
  rig.at(1).respond();
  CHECK(nested.status == 200);
  CHECK(rig.tries.size() == 2);
  rig.at(0).respond();
  CHECK(rig.at(2)["Dapr-Reentrancy-Id"] == "2");
  rig.at(2).respond();
  CHECK(first.status == 200);
  CHECK(other.status == 200);
  CHECK(rig.held() == "");
}

TEST_CASE("a node that drains before it has joined sends an actor's call nowhere") {
  ActorRig rig("a");
  rig.set_ring("ab");
  rig.choose_hosted_actor();
  rig.change_view([](api::View& view) {
    view.phase = api::Phase::draining;
    view.has_joined = false;
  });
  CHECK(rig.call()["Ringside-Error"] == "draining");
  CHECK(rig.sent() == "");
}

TEST_CASE("an ordinary request with an actor's key does not reach the app") {
  ActorRig rig;
  CHECK(rig.send({.key = "dapr/T/x"})["Ringside-Error"] == "bad_key");
  CHECK(rig.sent() == "");
}

TEST_CASE("an actor's state changes by Dapr's API while the actor is active, and never by fields") {
  ActorRig rig;
  CHECK(rig.save().status == 400);
  Caller &call = rig.call(), &save = rig.save();
  CHECK(save.status == 0);
  CHECK(rig.serve_writes() == 1);
  CHECK(save.status == 204);
  CHECK(rig.at(0)["Ringside-State-Version"] == "none");
  rig.at(0).respond(200, {{"Ringside-State", "2"}});
  CHECK(rig.serve_writes() == 0);
  CHECK(call.status == 200);
  CHECK(call["Ringside-State"] == "none");
  CHECK(rig.ask("GET", "/v1.0/actors/T/x/state/k", {{"Ringside-State-Call", "1"}}).body == "1");
}

TEST_CASE("a call does not reach an instance whose state another member has changed") {
  ActorRig rig;
  rig.call();
  rig.save();
  rig.serve_writes();
  rig.at(0).respond();
  rig.rows["dapr/T/x"] = {rig.rows["dapr/T/x"].version.next(rig.context.rng), nullptr};
  CHECK(rig.call().status == 0);
  CHECK(rig.tries.size() == 1);
  CHECK_THAT(rig.save().body, Catch::Matchers::Contains("the actor will be reactivated"));
}

TEST_CASE("each attempt of a call goes to a member whose app has the type") {
  ActorRig rig("bc");
  rig.set_ring("abc");
  rig.choose_hosted_actor();  // `a` owns its key in all three rings
  rig.set_ring("ab");
  rig.call();
  CHECK(rig.at(0).to == "b");
  rig.set_ring("ac");
  rig.at(0).respond(421, {{"Ringside-Error", "not_owner"}});
  CHECK(rig.at(1).to == "c");
}

TEST_CASE("a request whose last host has left is refused, and a call of /v1/state goes to the owner") {
  ActorRig rig("b");
  rig.set_ring("c");
  CHECK(rig.call()["Ringside-Error"] == "no_owner");
  const Fields is_state_call{{"Ringside-State-Call", "1"}};
  CHECK(rig.ask("DELETE", "/v1.0/actors/T/x/reminders/r", is_state_call)["Ringside-Error"] == "no_owner");
  CHECK(rig.sent() == "");
  rig.ask("DELETE", "/v1/state/dapr%2FT%2Fx", is_state_call);
  CHECK(rig.at(0).to == "c");
}

TEST_CASE("a member without the adapter does not take a reminder's removal for that of the value") {
  Rig rig(with_store);
  Caller& removal = rig.send({.key = "dapr/T/x",
                              .method = "DELETE",
                              .path = "/v1.0/actors/T/x/reminders/r",
                              .fields = {{"Ringside-State-Call", "1"}},
                              .from_peer = true});
  CHECK(removal["Ringside-Error"] == "not_found");
  CHECK(rig.serve_writes() == 0);
}

TEST_CASE("a former host passes on a call") {
  ActorRig rig;
  rig.set_ring("c");
  rig.ask("PUT", call_path, {{"Dapr-Reentrancy-Id", "1"}});
  CHECK(rig.at(0).to == "c");
}

TEST_CASE("a new host awaits the handover although it does not own the key") {
  ActorRig rig("a");
  rig.set_ring("ab");
  rig.choose_hosted_actor();
  rig.change_view([](api::View& view) { view.awaited.former = {ownership::Layout()}; });
  rig.call();
  CHECK(rig.sent() == "");
  rig.change_view([](api::View& view) { view.awaited = {}; });
  CHECK(rig.at(0).to == "app");
}

}  // namespace dapr_stages_test

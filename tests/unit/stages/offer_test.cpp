// Offers of requests to members with room: the stages `room` and `pin`.
#include "tests/unit/stages/rig.hpp"

namespace offer_test {

using namespace stages_rig;

void with_routes(Config& config) {
  config.routes = {{.match = "/room/{id}", .key = {"{id}"}, .pin = limits::pin_idle},
                   {.match = "/brief/{id}", .key = {"{id}"}, .pin = 0s},
                   {.match = "/new", .missing = routes::Missing::least_loaded},
                   {.match = "/spill/{id}", .key = {"{id}"}, .spill = true},
                   {.match = "/plain/{id}", .key = {"{id}"}, .upgrade = true}};
}

// The ring has all three members, and `a` knows the loads of the others.
struct Loaded : Rig {
  Loaded(int own, std::uint32_t of_b, std::uint32_t of_c, void (*configure)(Config&) = with_routes)
      : Rig(configure) {
    set_ring("abc");
    all_metrics.state.held.add(own);
    service.loads.with([&](ownership::Loads& loads, ownership::Load) {
      loads.report("b:1", {of_b, 0});
      loads.report("c:1", {of_c, 0});
    });
  }

  Caller& join() { return send({.key = "", .path = room}); }
  [[nodiscard]] std::string offer(std::uint32_t bound, bool spills = false) const {
    return to_text(worker::Offer{spills, bound, context.view->ring->digest()});
  }
  // The receivers of all attempts so far.
  std::string receivers() {
    poll();
    std::string text;
    for (const Try& each : tries) text += (text.empty() ? "" : " ") + each.to;
    return text;
  }
  void refuse(std::size_t attempt, std::string_view its_load) {
    at(attempt).respond(503, {{"Ringside-Error", "not_owner"}, {"Ringside-Load", its_load}});
  }
  // "here", the name of a member, or empty.
  std::string holder(std::string_view key) {
    const ownership::Holder found = service.holder(key, ownership::PinUse::visit, Clock::now());
    return found.here ? "here" : found.member;
  }
  const std::string& own_key() {
    if (room.empty()) room = "/room/" + (key_ = key_of("a"));
    return key_;
  }

  std::string room;

 private:
  std::string key_;
};

// --- keys that stay, at their owner

TEST_CASE("a key begins at its owner unless another member has clearly less") {
  const auto [own, of_b, of_c, receiver] =
      GENERATE(table<int, std::uint32_t, std::uint32_t, std::string>({{0, 0, 0, "app"},
                                                                      {20, 20, 20, "app"},
                                                                      {20, 19, 21, "app"},
                                                                      {30, 10, 20, "b"},
                                                                      {30, 20, 10, "c"},
                                                                      {5, 20, 20, "app"}}));
  CAPTURE(own, of_b, of_c);
  Loaded rig(own, of_b, of_c);
  const std::string key = rig.own_key();
  rig.join();
  CHECK(rig.receivers() == receiver);
  CHECK(rig.holder(key) == (receiver == "app" ? "here" : receiver));
}

TEST_CASE("concurrent first requests follow the grant with the same bound, and later ones are no offers") {
  Loaded rig(30, 10, 20);
  rig.own_key();
  rig.join();
  rig.join();
  CHECK(rig.at(0)["Ringside-Pin"] == "held");
  CHECK_THAT(rig.at(0)["Ringside-Offer"], Catch::StartsWith("keys 000000"));
  CHECK(rig.at(1)["Ringside-Offer"] == rig.at(0)["Ringside-Offer"]);
  rig.at(0).respond(200, {{"Ringside-Served-By", "b"}});
  rig.join();
  CHECK(rig.at(2)["Ringside-Offer"] == "none");
  CHECK(rig.receivers() == "b b b");
}

TEST_CASE("a key that two members refuse begins at its owner") {
  Loaded rig(30, 10, 20);
  const std::string key = rig.own_key();
  Caller& caller = rig.join();
  rig.refuse(0, "40 0");
  rig.refuse(1, "40 0");
  CHECK(rig.receivers() == "b c app");
  CHECK(rig.holder(key) == "here");
  CHECK(rig.metrics.offers_refused.value() == 2);
  rig.at(2).respond();
  CHECK(caller.status == 200);
  CHECK(rig.held() == "");
}

TEST_CASE("a refused key begins nowhere else while another grant to the same member is in flight") {
  Loaded rig(30, 10, 20);
  const std::string key = rig.own_key();
  rig.join();
  rig.join();
  rig.refuse(0, "40 0");
  rig.at(1).respond(200, {{"Ringside-Served-By", "b"}});
  rig.run_until([&] { return rig.tries.size() == 3; });
  CHECK(rig.receivers() == "b b b");
  CHECK(rig.holder(key) == "b");
}

TEST_CASE("the next request is a grant too if the client of a grant has left") {
  Loaded rig(30, 10, 20);
  rig.own_key();
  rig.join().exchange.leave();
  if (rig.tries[0].exchange() != nullptr)
    rig.at(0).detach().failed(forward::Outcome::maybe_executed, "reset");
  rig.join();
  CHECK(rig.receivers() == "b b");
  CHECK(rig.at(1)["Ringside-Offer"] == rig.offer(ownership::no_bound));
  CHECK(!rig.at(1).exchange()->attempt().has_alternative);
}

TEST_CASE("a key is not granted while a route without stay has a tunnel for it at the owner") {
  Loaded rig(30, 10, 20);
  const std::string key = rig.own_key();
  rig.send({.key = "", .method = "GET", .path = "/plain/" + key, .upgrade = "irc"});
  rig.at(0).begin(101, {}, "irc");
  rig.join();
  CHECK(rig.receivers() == "app app");
}

TEST_CASE("a holder whose app is down for a moment keeps its key") {
  Loaded rig(30, 10, 20);
  const std::string key = rig.own_key();
  rig.join();
  rig.at(0).respond(200, {{"Ringside-Served-By", "b"}});
  rig.join();
  rig.at(1).respond(503, {{"Ringside-Error", "app_down"}});
  CHECK(rig.holder(key) == "b");
}

TEST_CASE("a key or a session begins elsewhere if the chosen member cannot be reached") {
  Loaded rig(30, 10, 20);
  rig.own_key();
  const std::string path = GENERATE(false, true) ? rig.room : "/new";
  rig.send({.key = "", .path = path});
  rig.at(0).detach().failed(forward::Outcome::not_executed, "connection refused");
  CHECK(rig.receivers() == "b c");
}

TEST_CASE("a key begins elsewhere if none of its concurrent grants could be sent") {
  Loaded rig(30, 10, 20);
  const std::string key = rig.own_key();
  rig.join();
  rig.join();
  for (const std::size_t attempt : {0U, 1U})
    rig.at(attempt).detach().failed(forward::Outcome::not_executed, "connection refused");
  rig.poll();
  CHECK(rig.holder(key) == "c");
}

TEST_CASE("a holder is not asked to compare rings, because its refusal would end the key's entry") {
  Loaded rig(30, 10, 20, [](Config& config) {
    with_routes(config);
    config.forward.check = config::ForwardCheck::view;
  });
  rig.own_key();
  rig.join();
  rig.send({.key = "", .path = "/room/" + rig.key_of("c")});
  CHECK(rig.receivers() == "b c");
  CHECK(rig.at(0)["Ringside-Check"] == "none");  // there is no such field
  CHECK_THAT(rig.at(1)["Ringside-Check"], Catch::StartsWith("view "));
}

TEST_CASE("with pin: 0s a key is held only while a request is open") {
  Loaded rig(0, 0, 0);
  const std::string key = rig.own_key();
  rig.send({.key = "", .path = "/brief/" + key});
  CHECK(rig.holder(key) == "here");
  rig.at(0).respond();
  CHECK(rig.holder(key) == "");
  CHECK(rig.all_metrics.state.placed.value() == 0);
}

TEST_CASE("at the limit of placed keys no key begins, and those that have begun are served") {
  Loaded rig(0, 0, 0);
  rig.set_ring("a");
  rig.all_metrics.state.placed.add(limits::placed_keys - 1);
  rig.send({.key = "", .path = "/room/1"});
  const Caller& refused = rig.send({.key = "", .path = "/room/2"});
  rig.send({.key = "", .path = "/room/1"});
  CHECK(refused["Ringside-Error"] == "overloaded");
  CHECK_THAT(refused.body, Catch::Contains("250000 pinned keys"));
  CHECK(rig.sent() == "app/room/1 app/room/1");
}

TEST_CASE("the next request is a grant too if the app has refused the first") {
  Loaded rig(30, 10, 20);
  rig.own_key();
  rig.join();
  rig.at(0).respond(401);
  rig.join();
  CHECK(rig.receivers() == "b b");
  CHECK(rig.at(1)["Ringside-Offer"] == rig.offer(ownership::no_bound));
}

TEST_CASE("a key begins at its owner while too many grants are unconfirmed") {
  Loaded rig(30, 10, 20);
  const std::string longest(limits::granted_keys * limits::placed_key_bytes, 'k');
  rig.service.use_pin(longest, [](ownership::Pin& pin) { pin.grant("b", 1, Clock::now()); });
  rig.own_key();
  rig.join();
  CHECK(rig.receivers() == "app");
}

// --- keys that stay, at the member that gets the grant

TEST_CASE("a member takes a grant only below the bound, in the same ring, and below the limit of keys") {
  const std::string obstacle = GENERATE("none", "bound", "ring", "limit", "app");
  CAPTURE(obstacle);
  Loaded rig(5, 0, 0);
  const std::string key = rig.key_of("b"), offer = rig.offer(obstacle == "bound" ? 5 : 6);
  if (obstacle == "ring") rig.set_ring("ab");
  if (obstacle == "limit") rig.all_metrics.state.placed.add(limits::placed_keys);
  if (obstacle == "app") rig.set_app(api::AppState::down);
  const Caller& caller = rig.send(
      {.key = key, .fields = {{"Ringside-Pin", "held"}, {"Ringside-Offer", offer}}, .from_peer = true});
  const bool takes = obstacle == "none";
  if (takes) rig.at(0).respond();
  CHECK(caller["Ringside-Error"] == (takes ? "none" : "not_owner"));
  CHECK(caller["Ringside-Load"] == (takes ? "6 0" : "5 0"));
  CHECK(rig.holder(key) == (takes ? "here" : ""));
}

// --- the direct way for streams

const Fields wants_events{{"Accept", "*/*"}, {"Accept", "Text/Event-Stream"}};

TEST_CASE("the entry sends a stream again to the holder that has named itself, and asks only once") {
  Loaded rig(0, 0, 0);
  const std::string path = GENERATE("/room/", "/plain/") + rig.key_of("b");
  if (GENERATE(false, true))  // an outdated hint
    rig.service.use_pin(rig.key_of("b"), [](ownership::Pin& pin) { pin.hint("b", Clock::now()); });
  const Caller& caller = rig.send({.key = "", .method = "GET", .path = path, .fields = wants_events});
  CHECK(rig.at(0)["Ringside-Direct"] == "wanted");
  rig.at(0).respond(421, {{"Ringside-Error", "not_owner"}, {"Ringside-Pinned-To", "c"}});
  CHECK(rig.at(1)["Ringside-Pin"] == (path.starts_with("/room/") ? "held" : "visit"));
  if (GENERATE(false, true))
    rig.at(1).respond(421, {{"Ringside-Error", "not_owner"}});
  else
    rig.at(1).detach().failed(forward::Outcome::not_executed, "connection refused");
  CHECK(rig.at(2)["Ringside-Direct"] == "none");
  rig.at(2).respond();
  CHECK(rig.receivers() == "b c b");
  CHECK(caller.status == 200);
}

TEST_CASE("the owner passes the name of the holder back, and its grant remains unconfirmed") {
  Loaded rig(30, 10, 20);
  const std::string key = rig.own_key();
  const Caller& caller = rig.send(
      {.key = key, .fields = {{"Ringside-Pin", "1"}, {"Ringside-Direct", "wanted"}}, .from_peer = true});
  CHECK(rig.at(0)["Ringside-Direct"] == "wanted");
  rig.at(0).respond(421, {{"Ringside-Error", "not_owner"}, {"Ringside-Pinned-To", "b"}});
  CHECK(caller["Ringside-Pinned-To"] == "b");
  rig.join();
  CHECK(rig.at(1)["Ringside-Offer"] == rig.offer(ownership::no_bound));
  CHECK(rig.receivers() == "b b");
}

TEST_CASE("a holder keeps its key for a request that it sends back, unless that is a visit") {
  Loaded rig(0, 0, 0);
  const std::string key = rig.key_of("b");
  rig.service.use_pin(key, [](ownership::Pin& pin) { pin.enter(ownership::PinUse::request, Clock::now()); });
  const bool visits = GENERATE(false, true);
  const Fields fields{{"Ringside-Pin", visits ? "visit" : "held"}, {"Ringside-Direct", "wanted"}};
  const Instant before = Clock::now();
  CHECK(rig.send({.key = key,
                  .fields = fields,
                  .from_peer = true,
                  .passport = "2 1.1 c - id"})["Ringside-Pinned-To"] == "a");
  rig.service.use_pin(key, [&](ownership::Pin& pin) {
    pin.leave(std::nullopt, before);
    CHECK(pin.holder(before + limits::redirect_time - 1ms).here == !visits);
  });
}

// --- requests that may begin something

TEST_CASE(
    "a request with on_missing_key: least_loaded stays at its entry unless that is clearly fuller; a stream "
    "stays longer") {
  const auto [own, accept, receiver] =
      GENERATE(table<int, std::string, std::string>({{10, "*/*", "app"},
                                                     {16, "*/*", "b"},
                                                     {16, "text/event-stream", "app"},
                                                     {30, "text/event-stream", "b"}}));
  CAPTURE(own, accept);
  Loaded rig(own, 10, 11);
  rig.send({.key = "", .method = "GET", .path = "/new", .fields = {{"Accept", accept}}});
  CHECK(rig.receivers() == receiver);
}

TEST_CASE("the entry keeps a request that two members refuse, and remembers their loads") {
  Loaded rig(30, 10, 20);
  rig.send({.key = "", .path = "/new"});
  rig.refuse(0, "40 0");
  rig.refuse(1, "40 0");
  rig.at(2).respond();
  rig.send({.key = "", .path = "/new"});
  CHECK(rig.receivers() == "b c app app");
}

TEST_CASE("an offered request counts in the load of its receiver until it is answered") {
  const bool spills = GENERATE(false, true);
  Loaded rig(0, 0, 0);
  const std::string key = rig.key_of("b"), offer = rig.offer(1, spills);
  const Ask ask{.key = key, .fields = {{"Ringside-Offer", offer}}, .from_peer = true};
  Caller& first = rig.send(ask);
  const Caller& second = rig.send(ask);
  CHECK(second["Ringside-Error"] == "not_owner");
  CHECK(second["Ringside-Load"] == (spills ? "0 1" : "1 0"));
  if (GENERATE(false, true)) first.exchange.leave();
  if (rig.tries[0].exchange() != nullptr) rig.at(0).respond();
  rig.send(ask);
  CHECK(rig.receivers() == "app app");
}

// --- spill

TEST_CASE("a request with spill goes to its key's owner, and to another member if that refuses") {
  Loaded rig(0, 0, 0);
  Caller& caller = rig.send({.key = "", .path = "/spill/" + rig.key_of("b")});
  CHECK(rig.at(0).to == "b");
  CHECK(rig.at(0)["Ringside-Offer"] == rig.offer(1, true));
  rig.refuse(0, "0 9");
  CHECK(rig.at(1).to != "b");
  rig.at(1).respond();
  CHECK(caller.status == 200);
  CHECK(rig.service.loads.own().requests == 0);
}

}  // namespace offer_test

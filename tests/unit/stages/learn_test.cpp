#include "tests/unit/stages/rig.hpp"

namespace learn_test {

using namespace stages_rig;
using ownership::Announced;

void with_learning(Config& config) {
  const auto begin = routes::Missing::least_loaded;
  config.routes = {
      {.match = "/head", .key = {"{query:id}"}, .missing = begin, .learn = {"{header:Id}", "{header:Also}"}},
      {.match = "/body", .key = {"{query:id}"}, .missing = begin, .learn = {"{json:/id}"}},
      {.match = "/brief", .missing = begin, .pin = 0s, .learn = {"{header:Id}"}}};
}

// `b` owns `key`.
struct Learning : Rig {
  explicit Learning(void (*configure)(Config&) = with_learning) : Rig(configure) {
    set_ring("ab");
    key = key_of("b");
  }

  Caller& create(std::string_view path) { return send({.key = "", .path = path}); }
  void answer(Announced result = Announced::known) {
    REQUIRE_FALSE(announcements.empty());
    announcements.front().answer(result);
    announcements.pop_front();
    poll();
  }
  bool holds(std::string_view name, Duration later = {}) {
    return service.holder(name, ownership::PinUse::visit, Clock::now() + later).here;
  }
  [[nodiscard]] std::string json() const { return R"({"id":")" + key + R"("})"; }

  std::string key;
};

TEST_CASE_METHOD(Learning, "a response that names a key waits until the key's owner has answered") {
  const Caller& caller = create("/head");
  at(0).respond(201, {{"Id", key}}, "made");
  CHECK(caller.status == 0);
  CHECK(holds(key));
  CHECK(announcements.at(0).key == key);
  const Announced result = GENERATE(Announced::known, Announced::unknown, Announced::taken);
  answer(result);
  CHECK(caller.status == 201);
  CHECK(caller["Id"] == key);
  CHECK(caller.body == "made");
  CHECK(caller.ended);
  CHECK(holds(key, limits::learned_idle - 1min) == (result != Announced::taken));
  CHECK_FALSE(holds(key, limits::learned_idle));
  CHECK(held() == "");
}

TEST_CASE_METHOD(Learning, "a redirect that names the key of its request teaches nothing") {
  const std::string target = "/head?id=" + key_of("a");
  const Caller& caller = create(target);
  at(0).respond(302, {{"Id", key_of("a")}});
  CHECK(caller.status == 302);
  CHECK_FALSE(holds(key_of("a"), 1min));
}

TEST_CASE_METHOD(Learning, "a second response that names an unconfirmed key waits too") {
  create("/head");
  const Caller& second = create("/head");
  at(0).respond(201, {{"Id", key}});
  at(1).respond(201, {{"Id", key}});
  CHECK(second.status == 0);
  using enum Announced;
  const auto [to_first, to_second, status] = GENERATE(
      table<Announced, Announced, int>({{known, known, 201}, {known, full, 201}, {full, full, 502}}));
  answer(to_first);
  answer(to_second);
  CHECK(holds(key) == (status == 201));
  CHECK(second.status == status);
}

TEST_CASE_METHOD(Learning, "a response that names two keys waits for both") {
  set_ring("a");
  const Caller& caller = create("/head");
  set_ring("b");
  at(0).respond(200, {{"Id", "one"}, {"Also", "two"}});
  answer();
  CHECK(caller.status == 0);
  answer();
  CHECK(caller.ended);
}

TEST_CASE_METHOD(Learning, "the request for a learned key is served at its holder, and announces nothing") {
  create("/head");
  at(0).respond(200, {{"Id", key}});
  answer();
  const Caller& caller = create("/head?id=" + key);
  CHECK(at(1).to == "app");
  at(1).respond(200, {{"Id", key}});
  CHECK(caller.ended);
  CHECK(announcements.empty());
}

TEST_CASE_METHOD(Learning, "a response does not wait if this member owns the key, or if it is an error") {
  const auto [status, owner] = GENERATE(table<int, std::string>({{200, "a"}, {400, "b"}, {500, "b"}}));
  const Caller& caller = create("/head");
  at(0).respond(status, {{"Id", key_of(owner)}});
  CHECK(caller.status == status);
  CHECK(announcements.empty());
  CHECK(holds(key_of(owner)) == (status == 200));
}

TEST_CASE_METHOD(Learning, "a request for an unknown key is served at the owner, which remembers nothing") {
  create("/head?id=" + key_of("a"));
  at(0).respond(404);
  CHECK(sent() == "app/head?id=" + key_of("a"));
  CHECK(service.slices_with_pins().none());
}

TEST_CASE_METHOD(Learning, "the response of another member is passed on without a search") {
  const Caller& caller = create("/head?id=" + key);
  CHECK(at(0)["Ringside-Learn"] == "1");
  at(0).respond(200, {{"Id", "new"}, {"Ringside-Served-By", "b"}});
  CHECK(caller.ended);
  CHECK_FALSE(holds("new"));
}

TEST_CASE_METHOD(Learning,
                 "a body passes until the piece that completes the key, and the rest follows in order") {
  const Caller& caller = send({.key = "", .path = "/body", .fields = {{"Accept-Encoding", "gzip"}}});
  Try& app = at(0);
  CHECK(app["Accept-Encoding"] == "none");
  app.begin();
  app.exchange()->reply_body(R"({"id":")");
  app.exchange()->reply_body(key + R"(",)");
  app.exchange()->reply_body(R"("a":1)");
  const bool ends_early = GENERATE(false, true);
  const auto end = [&] {
    app.exchange()->reply_body("}");
    app.end({{"Sum", "7"}});
  };
  if (ends_early) end();
  CHECK(caller.body == R"({"id":")");
  CHECK_FALSE(caller.ended);
  answer();
  if (!ends_early) end();
  CHECK(caller.body == R"({"id":")" + key + R"(","a":1})");
  CHECK(caller["Sum"] == "7");
  CHECK(held() == "");
}

TEST_CASE_METHOD(Learning, "with pin: 0s a key lasts as long as the response that names it") {
  const Caller& caller = create("/brief");
  at(0).begin(200, {{"Id", key}});
  answer();
  CHECK(caller.status == 200);
  CHECK(holds(key, 24h));
  at(0).end();
  CHECK_FALSE(holds(key));
}

TEST_CASE_METHOD(Learning, "a client may leave while its response is held") {
  const bool in_body = GENERATE(false, true), has_ended = GENERATE(false, true);
  Caller& caller = create(in_body ? "/body" : "/head");
  Try& app = at(0);
  app.begin(200, {{"Id", key}});
  app.exchange()->reply_body(json());
  if (has_ended) app.end();
  caller.exchange.leave();
  answer();
  CHECK(caller.body == "");
  CHECK_FALSE(holds(key, limits::learned_idle));  // no request is open
  CHECK(held() == "");
}

TEST_CASE_METHOD(Learning, "a response that breaks off while it is held is passed on as far as it came") {
  const Caller& caller = create(GENERATE("/head", "/body"));
  Try& app = at(0);
  app.begin(200, {{"Id", key}});
  app.exchange()->reply_body(json());
  app.detach().reply_broken();
  answer();
  CHECK(caller.status == 200);
  CHECK(caller.body == json());
  CHECK(caller.aborted);
  CHECK_FALSE(caller.ended);
  CHECK(held() == "");
}

TEST_CASE_METHOD(Learning, "at the limit of placed keys a request without a key does not reach the app") {
  set_ring("a");
  all_metrics.state.placed.add(limits::placed_keys);
  CHECK(create("/head")["Ringside-Error"] == "overloaded");
  CHECK(sent() == "");
  CHECK(held() == "");
}

TEST_CASE_METHOD(Learning, "the client never gets a key that the holder or the owner cannot keep") {
  const bool in_body = GENERATE(false, true), at_owner = GENERATE(false, true);
  CAPTURE(in_body, at_owner);
  const Caller& caller = create(in_body ? "/body" : "/head");
  if (!at_owner) all_metrics.state.placed.add(limits::placed_keys);
  at(0).respond(200, in_body ? Fields() : Fields{{"Id", key}}, json());
  if (at_owner) answer(Announced::full);
  CHECK(caller.aborted == in_body);
  CHECK(caller["Ringside-Error"] == (in_body ? "none" : "app_error"));
  CHECK(caller["Id"] == "none");
  CHECK_THAT(caller.body, !Catch::Contains(json()));
  CHECK_FALSE(holds(key));
  CHECK(held() == "");
}

TEST_CASE("a response that changes the state and names a key waits for the owner and for the store") {
  Learning rig([](Config& config) {
    with_store(config);
    with_learning(config);
  });
  const std::string parent = rig.key_of("a");
  const bool in_body = GENERATE(false, true), store_is_first = GENERATE(false, true);
  CAPTURE(in_body, store_is_first);
  const Caller& caller = rig.create((in_body ? "/body?id=" : "/head?id=") + parent);
  rig.at(0).respond(200, {{"Id", rig.key}, {"Ringside-State", "1"}}, rig.json());
  if (store_is_first) rig.serve_writes();
  CHECK(caller.body == "");
  if (!rig.announcements.empty()) rig.answer();
  if (rig.value(parent) != "1") CHECK(caller.status == 0);
  rig.serve_writes();
  if (!rig.announcements.empty()) {
    CHECK(caller.body == "");
    rig.answer();
  }
  CHECK(rig.holds(rig.key));
  CHECK(rig.value(parent) == "1");
  CHECK(caller["Ringside-State"] == "none");
  CHECK(caller.body == rig.json());
  CHECK(caller.ended);
  CHECK(rig.held() == "");
}

TEST_CASE_METHOD(Learning, "a 101 that names a key waits with the first bytes of its tunnel") {
  Caller& caller = send({.key = "", .method = "GET", .path = "/brief", .upgrade = "irc"});
  Try& app = at(0);
  app.begin(101, {{"Id", key}}, "irc");
  app.exchange()->reply_body("hello");
  CHECK(caller.status == 0);
  answer();
  CHECK(caller.status == 101);
  app.exchange()->reply_body(" again");
  caller.exchange->body("ping");
  CHECK(caller.body == "hello again");
  CHECK(app.body == "ping");
  CHECK(holds(key));
  caller.exchange->body_end({});
  app.end();
  CHECK_FALSE(holds(key));
  CHECK(held() == "");
}

}  // namespace learn_test

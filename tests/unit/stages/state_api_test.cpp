// Calls that the app makes with the Ringside-Call-Chain of a request.
#include "daemon/messages/model/outbox.hpp"
#include "tests/unit/stages/rig.hpp"

namespace state_api_test {

using namespace stages_rig;

namespace {

void with_stoppable_runs(Config& config) {
  with_store(config);
  config.routes = {{.match = "/run", .key = {"k"}, .abort = true},
                   {.match = "/stop", .key = {"k"}, .turn = routes::TurnMode::none}};
}

struct Calls : Rig {
  explicit Calls(void (*configure)(Config&) = with_store) : Rig(configure) {}

  // A call by the handler of this attempt.
  Caller& call(std::size_t attempt, std::string_view method, std::string_view path,
               std::string_view body = {}, std::size_t missing = 0) {
    const std::string chain = tries.at(attempt)["Ringside-Call-Chain"];
    return send({.key = "",
                 .method = method,
                 .path = path,
                 .fields = {{"Ringside-Call-Chain", chain}},
                 .body = body,
                 .missing = missing});
  }
  // The targets of the key's messages in the store.
  std::string outbox(const std::string& key = "k") {
    std::string text;
    for (const auto& message : messages::messages_of(messages::outbox_of(rows[key].parts)))
      text += message->target;
    return text;
  }
};

}  // namespace

TEST_CASE("the calls of a turn are stored with its response or not at all") {
  Calls rig;
  Caller& caller = rig.send();
  CHECK(rig.call(0, "PUT", "/v1/state/k", "1").status == 202);
  CHECK(rig.call(0, "POST", "/v1/send/r/a").status == 202);
  CHECK(rig.call(0, "GET", "/v1/state/k").body == "1");
  CHECK(rig.serve_writes() == 0);
  SECTION("a success, after which a call is stored on its own") {
    rig.at(0).respond();
    CHECK(rig.serve_writes() == 1);
    CHECK((caller.status == 200 && rig.value() == "1" && rig.outbox() == "/a"));
    Caller& late = rig.call(0, "POST", "/v1/send/r/b");
    CHECK(rig.serve_writes() == 1);
    CHECK((late.status == 202 && rig.outbox("r") == "/b"));
  }
  SECTION("a failure, after which a call is refused") {
    const auto [status, fields, result] =
        GENERATE(table<int, Fields, int>({{500, {}, 500}, {200, {{"Ringside-State", "2"}}, 409}}));
    rig.at(0).respond(status, fields);
    CHECK(caller.status == result);
    CHECK(rig.call(0, "POST", "/v1/send/r/b")["Ringside-Error"] == "turn_aborted");
    CHECK(rig.serve_writes() == 0);
  }
  CHECK(rig.held() == "");
}

TEST_CASE("a second attempt in the same turn has a new ticket, and the calls of the first one do not count") {
  Calls rig;
  Caller& caller = rig.send({.method = "PUT", .path = "/1"});
  rig.send({.path = "/2"});
  CHECK(rig.call(0, "PUT", "/v1/state/k", "first").status == 202);
  CHECK(rig.call(0, "POST", "/v1/send/r/first").status == 202);
  rig.at(0).detach().failed(forward::Outcome::maybe_executed, "reset");
  REQUIRE(rig.sent() == "app/1 app/1");  // the request has kept its turn
  CHECK(rig.at(1)["Ringside-Call-Chain"] != rig.tries[0]["Ringside-Call-Chain"]);
  CHECK(rig.call(0, "POST", "/v1/send/r/late")["Ringside-Error"] == "turn_aborted");
  CHECK(rig.call(1, "GET", "/v1/state/k").status == 404);
  CHECK(rig.call(1, "POST", "/v1/send/r/second").status == 202);

  const std::string chain = rig.at(1)["Ringside-Call-Chain"];
  rig.send({.path = "/call", .fields = {{"Ringside-Call-Chain", chain}}});
  REQUIRE(rig.sent() == "app/1 app/1 app/call");  // the new ticket has the turn
  for (const std::size_t attempt : {2U, 1U, 3U}) rig.at(attempt).respond();
  rig.serve_writes();
  CHECK(caller.status == 200);
  CHECK(rig.value() == "none");
  CHECK(rig.outbox() == "/second");
  CHECK(rig.held() == "");
}

TEST_CASE("a call during the commit of its turn waits for the result") {
  Calls rig;
  rig.send();
  rig.at(0).respond(200, {{"Ringside-State", "1"}});
  Caller& late = rig.call(0, "POST", "/v1/send/r/a");
  const bool has_conflict = GENERATE(false, true);
  if (has_conflict) rig.put("k", "theirs");
  CHECK(rig.serve_writes() == 1);
  // The call resumes on a timer, in any poll. No event follows while its write waits.
  rig.run_until([&] {
    rig.poll();
    return late.ended ||
           rig.service.with_key("r", [](keys::Table& table) { return table.counts().unstored > 0; });
  });
  CHECK(rig.serve_writes() == (has_conflict ? 0U : 1U));
  CHECK(late.ended);
  CHECK(late.status == (has_conflict ? 409 : 202));
  CHECK(rig.outbox("r") == (has_conflict ? "" : "/a"));
  CHECK(rig.held() == "");
}

TEST_CASE("a call whose turn is committed during its upload goes to its key's owner with its whole body") {
  Calls rig;
  rig.set_ring("ab");
  rig.send({.key = rig.key_of("a")});
  const std::string path = "/v1/send/" + rig.key_of("b") + "/a";
  Caller& upload = rig.call(0, "POST", path, "be", 3);
  rig.at(0).respond();
  upload.exchange->body("gun");
  upload.exchange->body_end({});
  CHECK((rig.at(1).to == "b" && rig.at(1).body == "begun" && rig.at(1).ended));
}

TEST_CASE("with abort a turn ends when its client leaves, and nothing of it is stored") {
  Calls rig(with_stoppable_runs);
  Caller& first = rig.send({.path = "/run"});
  rig.send({.path = "/run"});
  CHECK(rig.call(0, "PUT", "/v1/state/k", "1").status == 202);
  REQUIRE(rig.sent() == "app/run");
  first.exchange.leave();
  rig.poll();
  REQUIRE(rig.sent() == "app/run app/run");
  CHECK(rig.call(0, "POST", "/v1/send/r/a")["Ringside-Error"] == "turn_aborted");
  rig.at(1).respond();
  CHECK(rig.serve_writes() == 0);
  CHECK(rig.held() == "");
}

TEST_CASE("with turn: none a request runs beside the turn, and can send messages but not change the value") {
  Calls rig(with_stoppable_runs);
  rig.put("k", "1");
  rig.send({.path = "/run"});
  Caller& observer = rig.send({.path = "/stop"});
  REQUIRE(rig.sent() == "app/run app/stop");
  CHECK(rig.at(1)["Ringside-State"] == "1");
  CHECK(rig.call(1, "PUT", "/v1/state/k", "2").status == 409);
  rig.call(1, "POST", "/v1/send/k/a");
  CHECK((rig.serve_writes() == 1 && rig.outbox() == "/a"));
  rig.at(1).respond(200, {{"Ringside-State", "2"}});
  rig.at(0).respond();
  CHECK(observer["Ringside-Error"] == "app_error");
  CHECK((rig.serve_writes() == 0 && rig.value() == "1"));
  CHECK(rig.held() == "");
}

}  // namespace state_api_test

// Links to a member that is alive end when an address of theirs has changed (Context::is_stale).
// Connections to an HTTP app end too when this node has a new address.
// tests/scenarios/test_advertise.py changes real addresses.
#include <catch2/catch.hpp>

#include "tests/unit/worker/http2_end.hpp"
#include "tests/unit/worker/tchannel_end.hpp"
#include "tests/unit/worker/tchannel_hosts.hpp"

namespace stale_links_test {

using namespace ringside;
using namespace ringside::test;

namespace {

void change_address(Host& a, const Host& b, bool is_own) {
  auto view = std::make_shared<api::View>(*a.view({a.server(), {is_own ? "b" : "c", b.server().address}}));
  if (is_own) view->address = "127.0.0.1:1";
  a.set_view(std::move(view));
}

// The ring has the new address too, so the host keeps its keys.
void move_alone(Host& host) {
  const ring::Server moved{host.server().name, "127.0.0.1:1"};
  auto view = std::make_shared<api::View>(*host.view({moved}));
  view->address = moved.address;
  host.set_view(std::move(view));
}

bool is_served(const Host& host, std::string_view request) {
  return exchange(host.port(), request).starts_with("HTTP/1.1 200");
}

}  // namespace

TEST_CASE("an HTTP link ends when this node has a new address, or another member has the dialled one") {
  const bool is_own = GENERATE(true, false);
  const ScriptedApp app(answering("HTTP/1.1 204 No Content\r\n\r\n"));
  Pair pair(app, app);
  CHECK_THAT(exchange(pair.a.port(), "GET /v1/route/" + pair.key_of(pair.b) + "/x HTTP/1.0\r\n\r\n"),
             Catch::Contains(" 204 "));
  REQUIRE(pair.a.counters().peer_links.value() == 1);
  change_address(pair.a, pair.b, is_own);
  eventually([&] { return pair.a.counters().peer_links.value() == 0; });
}

TEST_CASE("a TChannel link ends when this node has a new address, or another member has the dialled one") {
  const bool is_own = GENERATE(true, false);
  const ScriptedApp app(echoing("app"));
  TchannelPair pair(app.address(), app.address());
  TchannelClient client(pair.a.tchannel_port());
  CHECK(client.ask(1, call_for(pair.key_of(pair.b), "x")).response);
  REQUIRE(pair.a.counters().tchannel_links.value() == 1);
  change_address(pair.a, pair.b, is_own);
  eventually([&] { return pair.a.counters().tchannel_links.value() == 0; });
}

TEST_CASE("a stale HTTP link takes no new request, and ends after its last response") {
  std::atomic<bool> is_held = false;
  std::promise<void> release;
  const std::future<void> released = release.get_future();
  const ScriptedApp app([&](Peer& peer, int connection) {
    if (!is_held.exchange(true)) released.wait_for(std::chrono::seconds(20));
    answering(ok_reply("ok"))(peer, connection);
  });
  Pair pair(app, app);
  const std::string request = get("/v1/route/" + pair.key_of(pair.b) + "/x");
  Peer held = Peer::connect(pair.a.port());
  held.send(request);
  eventually([&] { return is_held.load(); });
  change_address(pair.a, pair.b, true);
  eventually([&] { return is_served(pair.a, request) && pair.a.counters().peer_links.value() == 2; });
  release.set_value();
  CHECK_THAT(held.read_all(), Catch::StartsWith("HTTP/1.1 200"));
  eventually([&] { return pair.a.counters().peer_links.value() == 1; });
}

TEST_CASE("an owner keeps a stale link while the entry answers, and ends it when the entry is silent") {
  const bool is_stale_before_request = GENERATE(false, true);
  CAPTURE(is_stale_before_request);
  const ScriptedApp app([](Peer& peer, int) { (void)peer.read_all(); });
  Host owner("a", app.address());
  owner.open();
  owner.start({owner.server()});
  Http2Client entry(owner.peer_port());
  entry.flush();
  eventually([&] { return owner.counters().peer_links.value() == 1; });
  if (is_stale_before_request) move_alone(owner);
  REQUIRE(is_served(owner, get("/v1/self")));  // the worker has the view
  http::RequestHead head = post_head("/x");
  head.fields.push_back({"ringside-key", "k"});
  entry.ask(head, "half", false);
  eventually([&] { return app.connections() == 1; });
  if (!is_stale_before_request) move_alone(owner);
  // The first read returns all frames so far. The later ones wait for a PING, which the entry answers.
  CHECK(entry.until([reads = 0]() mutable { return reads++ == 4; }));
  CHECK(owner.counters().peer_links.value() == 1);
  eventually([&] { return owner.counters().peer_links.value() == 0; });
}

TEST_CASE("the connection to an HTTP app is renewed when this node has a new address") {
  const bool is_h2c = GENERATE(false, true);
  CAPTURE(is_h2c);
  const auto ok = [](Side& side, http2::StreamId id, const Seen&) {
    side.session.submit_response(id, reply(200), true);
  };
  const ScriptedApp app(is_h2c ? http2_answering(ok) : answering(ok_reply("ok")));
  Host host("a", app.address());
  if (is_h2c) host.config.app.protocol = config::AppProtocol::h2c;
  host.open();
  host.start({host.server()});
  const std::string request = get("/v1/route/k/x");
  REQUIRE((is_served(host, request) && is_served(host, request)));
  REQUIRE(app.connections() == 1);
  move_alone(host);
  // The requests keep the first connection from its idle timeout.
  eventually([&] { return is_served(host, request) && app.connections() > 1; });
}

// The app may make its own calls over this connection.
TEST_CASE("the connection to a TChannel app stays when this node has a new address") {
  const ScriptedApp app_a(echoing("a")), app_b(echoing("b"));
  TchannelPair pair(app_a.address(), app_b.address());
  TchannelClient client(pair.a.tchannel_port());
  CHECK(client.ask(1, call_for(pair.key_of(pair.a))).response);
  CHECK(client.ask(2, call_for(pair.key_of(pair.b))).response);
  move_alone(pair.a);
  eventually([&] { return pair.a.counters().tchannel_links.value() == 0; });  // the worker has the new view
  CHECK(client.ask(3, call_for("k")).response);
  CHECK(app_a.connections() == 1);
}

}  // namespace stale_links_test

// Links to a member that is alive end when an address of theirs has changed (Context::is_stale).
// tests/scenarios/test_advertise.py changes real addresses.
#include <catch2/catch.hpp>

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

}  // namespace stale_links_test

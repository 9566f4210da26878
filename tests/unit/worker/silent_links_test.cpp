// A link to a dead or silent member is reset, also when all its requests have timed out. After a normal close the
// kernel goes on sending, so such a request could arrive when the network is back.
// tests/scenarios/test_vanished.py cuts a real network.
#include <catch2/catch.hpp>

#include "tests/unit/worker/http2_end.hpp"
#include "tests/unit/worker/tchannel_end.hpp"
#include "tests/unit/worker/tchannel_hosts.hpp"

namespace silent_links_test {

using namespace ringside;
using namespace ringside::test;

namespace {

constexpr std::uint32_t long_ms = 5000, short_ms = 50;

struct Http {
  static constexpr auto protocol = config::AppProtocol::http1;
  static void answer_once(Peer& peer) {
    Side side(http2::Role::server);
    while (side.streams.empty()) {
      const std::string bytes = peer.read_some();
      if (bytes.empty() || !side.session.receive(bytes)) return;
      for (const auto& entry : side.streams) side.session.submit_response(entry.first, reply(204), true);
      std::string out;
      side.session.take_output(out);
      peer.send(out);
    }
  }
  static bool times_out(const Host& host, const std::string& key, std::uint32_t ms) {
    const std::string limit = "Ringside-Timeout: " + std::to_string(ms) + "ms\r\n";
    return exchange(host.port(), post("/v1/route/" + key + "/x", "", limit)).starts_with("HTTP/1.1 504");
  }
};

struct Tchannel {
  static constexpr auto protocol = config::AppProtocol::tchannel;
  static void answer_once(Peer& peer) {
    TchannelEnd end(peer);
    end.be_greeted();
    if (const auto call = end.read_call()) end.send(call->first, said(""));
  }
  static bool times_out(const Host& host, const std::string& key, std::uint32_t ms) {
    auto call = call_for(key);
    call.ttl_ms = ms;
    const Answer answer = TchannelClient(host.tchannel_port()).ask(1, call);
    return answer.error && answer.error->code == tchannel::ErrorCode::timeout;
  }
};

enum class End : std::uint8_t { none, fin, reset };

// A host with a link to the member b. The member answers the first request on each link, and then only reads.
template <class Protocol>
struct Link {
  Link() {
    a.config.app.protocol = Protocol::protocol;
    a.open();
    both = {a.server(), {"b", b.address()}};
    a.start(both);
    REQUIRE_FALSE(times_out(long_ms));
  }
  [[nodiscard]] bool times_out(std::uint32_t ms) const {
    return Protocol::times_out(a, key_owned_by(both, both[1]), ms);
  }
  void remove_member(ringpop::Status status) {
    auto view = std::make_shared<api::View>(*a.view({a.server()}));
    view->members.push_back({.name = "b", .address = b.address(), .status = status, .labels = {}});
    std::ranges::sort(view->members, {}, &api::MemberView::address);
    a.set_view(std::move(view));
  }
  // Returns how the first link has ended.
  End await_end() {
    eventually([&] { return end != End::none; });
    return end;
  }

  std::atomic<End> end = End::none;
  ScriptedApp b{[this](Peer& peer, int connection) {
    Protocol::answer_once(peer);
    (void)peer.read_all();
    if (connection == 1) end = peer.was_reset() ? End::reset : End::fin;
  }};
  Host a{"a", ""};
  std::vector<ring::Server> both;
};

}  // namespace

TEMPLATE_TEST_CASE(
    "a link whose requests have timed out is reset if its member is dead, and closed if it has left", "",
    Http, Tchannel) {
  const auto [status, expected] = GENERATE(table<ringpop::Status, End>(
      {{ringpop::Status::faulty, End::reset}, {ringpop::Status::leave, End::fin}}));
  Link<TestType> link;
  REQUIRE(link.times_out(short_ms));
  link.remove_member(status);
  CHECK(link.await_end() == expected);
}

TEMPLATE_TEST_CASE("a link to a dead member is reset if its last request times out before it is silent", "",
                   Http, Tchannel) {
  Link<TestType> link;
  auto request = std::async(std::launch::async, [&] { return link.times_out(limits::pulse_time.count()); });
  eventually([&] { return link.a.counters().requests_forwarded.value() == 2; });
  link.remove_member(ringpop::Status::faulty);
  request.wait();
  CHECK(link.await_end() == End::reset);
}

TEMPLATE_TEST_CASE("a silent link whose requests have timed out is reset when another link replaces it", "",
                   Http, Tchannel) {
  Link<TestType> link;
  // The link is silent after three times limits::pulse_time. The next request opens another link.
  for (int i = 0; i < 150 && link.b.connections() == 1; ++i) (void)link.times_out(short_ms);
  REQUIRE(link.b.connections() > 1);
  CHECK(link.await_end() == End::reset);
}

}  // namespace silent_links_test

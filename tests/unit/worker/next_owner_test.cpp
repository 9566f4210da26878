// Requests whose owner is gone, is not there yet, or only seems to be gone.
#include <catch2/catch.hpp>

#include "tests/unit/worker/http2_end.hpp"
#include "tests/unit/worker/usual_hosts.hpp"

namespace next_owner_test {

using namespace ringside;
using namespace ringside::test;
using namespace std::chrono_literals;
using Catch::Matchers::Contains;
using Catch::Matchers::EndsWith;
using Catch::Matchers::StartsWith;

namespace {

void wait_for(const std::function<bool()>& is_so) {
  const auto end = Clock::now() + 10s;
  while (!is_so() && Clock::now() < end) std::this_thread::yield();
  REQUIRE(is_so());
}

// What the other member has been sent.
struct Sent {
  std::atomic<int> pings = 0, requests = 0;
  void count(std::string_view frames);  // whole ones
};

void Sent::count(std::string_view frames) {
  if (frames.starts_with(http2::client_preface)) frames.remove_prefix(http2::client_preface.size());
  while (frames.size() >= 9) {
    const auto byte = [&](std::size_t at) {
      return static_cast<std::size_t>(static_cast<unsigned char>(frames[at]));
    };
    if (static_cast<Frame>(byte(3)) == Frame::ping) ++pings;
    if (static_cast<Frame>(byte(3)) == Frame::headers) ++requests;
    frames.remove_prefix(std::min(frames.size(), 9 + (byte(0) << 16 | byte(1) << 8 | byte(2))));
  }
}

// A member whose host has vanished: the first connection stays open, later ones are accepted but get no
// greeting, and no further bytes arrive.
ScriptedApp::Script vanished(Sent& sent) {
  return [&sent](Peer& peer, int connection) {
    Side side(http2::Role::server);
    (void)side.session.receive(peer.read_some());
    std::string greeting;
    side.session.take_output(greeting);
    if (connection == 1) peer.send(greeting);
    for (std::string bytes = "-"; !bytes.empty(); sent.count(bytes)) bytes = peer.read_some();
  };
}

// A member that acks pings, and responds to its requests only after the second ping.
ScriptedApp::Script slow(Sent& sent) {
  return [&sent](Peer& peer, int) {
    Side side(http2::Role::server);
    std::set<http2::StreamId> answered;
    for (;;) {
      const std::string bytes = peer.read_some();
      if (bytes.empty() || !side.session.receive(bytes)) return;
      sent.count(bytes);
      for (const auto& [id, seen] : side.streams)
        if (sent.pings >= 2 && seen.ended && answered.insert(id).second)
          side.session.submit_response(id, reply(204), true);
      std::string out;
      side.session.take_output(out);
      peer.send(out);
    }
  };
}

// `a`, with an app, and a member `b` that the script plays. At first `b` owns everything.
struct Entry {
  explicit Entry(const ScriptedApp::Script& script)
      : app(answering(ok_reply("from a"))), other(script), a("a", app.address()), b{"b", other.address()} {
    a.open();
    a.start({b});
  }
  Peer send(const std::string& request) const {
    Peer client = Peer::connect(a.port());
    client.send(request);
    return client;
  }
  [[nodiscard]] std::int64_t waiting() const { return a.counters().owner_waiting.value(); }
  [[nodiscard]] std::uint64_t forwarded() const { return a.counters().requests_forwarded.value(); }

  ScriptedApp app, other;
  Host a;
  ring::Server b;
};

}  // namespace

TEST_CASE(
    "when a silent member is declared dead, a GET that it had is repeated and a POST is answered `maybe`") {
  Sent sent;
  Entry entry(vanished(sent));
  Peer got = entry.send(get("/v1/route/k/x", ""));
  Peer posted = entry.send(post("/v1/route/k/x", "body"));
  wait_for([&] { return sent.requests == 2; });
  entry.a.set_ring({entry.a.server()});
  CHECK_THAT(got.read_all(), StartsWith("HTTP/1.1 200") && EndsWith("from a"));
  CHECK_THAT(posted.read_all(), StartsWith("HTTP/1.1 502") && Contains("\"executed\":\"maybe\""));
}

TEST_CASE("a member that has fallen silent gets no more requests: they wait for the next owner") {
  Sent sent;
  Entry entry(vanished(sent));
  Peer got = entry.send(get("/v1/route/k/x", ""));
  wait_for([&] { return sent.pings == 1; });
  std::vector<Peer> posted;
  for (auto next = Clock::now(); entry.other.connections() == 1; next += limits::pulse_time) {
    wait_for([&] { return Clock::now() >= next; });
    const auto before = entry.forwarded();
    posted.push_back(entry.send(post("/v1/route/k/x", "body")));
    wait_for([&] { return entry.forwarded() > before; });
    REQUIRE(posted.size() < 10);
  }
  entry.a.set_ring({entry.a.server()});
  CHECK_THAT(posted.back().read_all(), StartsWith("HTTP/1.1 200") && EndsWith("from a"));
  CHECK_THAT(got.read_all(), StartsWith("HTTP/1.1 200") && EndsWith("from a"));
  CHECK(entry.waiting() == 0);
}

TEST_CASE("a refusal by the next owner still reports that the previous owner may have run the request") {
  std::promise<void> reached, ring_moved;
  ScriptedApp peer_b([&](Peer& peer, int) {  // b's ringside: dies with the request in flight
    take_one_request(peer);
    reached.set_value();
    ring_moved.get_future().wait();
  });
  Host a("a", ""), c("c", "");  // c has no app: it refuses with app_down, executed: no
  a.open();
  c.open();
  a.start({{"b", peer_b.address()}});
  c.start({c.server()});
  Peer client = Peer::connect(a.port());
  client.send(get("/v1/route/k/x", ""));
  reached.get_future().wait();
  a.set_ring({c.server()});
  ring_moved.set_value();
  CHECK_THAT(client.read_all(), StartsWith("HTTP/1.1 502") && Contains("Ringside-Error: app_error") &&
                                    Contains("app_down") && Contains("\"executed\":\"maybe\"") &&
                                    Contains("\"attempts\":2"));
}

TEST_CASE("a member that is wrongly declared dead still responds to its requests in flight") {
  Sent sent;
  Entry entry(slow(sent));
  Peer posted = entry.send(post("/v1/route/k/x", "body"));
  wait_for([&] { return sent.requests == 1; });
  entry.a.set_ring({entry.a.server()});
  CHECK_THAT(posted.read_all(), StartsWith("HTTP/1.1 204"));
}

TEST_CASE(
    "requests for one key that have waited together all find room at the next owner, here or elsewhere") {
  const ScriptedApp app(answering(ok_reply("done")));
  Host a("a", app.address()), b("b", app.address());
  for (Host* host : {&a, &b}) {
    host->config.forward.queue_per_key = 1;
    host->app_state = api::AppState::up;
    host->open();
  }
  b.start({b.server()});
  a.start({});
  for (const Host* owner : {&a, &b}) {
    a.set_ring({});
    std::vector<Peer> clients;
    for (int i = 1; i <= 8; ++i) {
      clients.push_back(Peer::connect(a.port()));
      clients.back().send(post("/v1/route/k/x", "body"));
      wait_for([&] { return a.counters().owner_waiting.value() == i; });
    }
    a.set_ring({owner->server()});
    for (Peer& client : clients)
      CHECK_THAT(client.read_all(), StartsWith("HTTP/1.1 200") && EndsWith("done"));
  }
  CHECK(a.counters().full_key.value() == 0);
}

TEST_CASE("a hung app keeps the request that it may be running, and later reads go to the next owner") {
  std::atomic<int> asked = 0;
  std::promise<void> done;
  const auto is_done = done.get_future().share();
  const ScriptedApp busy([&](Peer& peer, int) {
    (void)peer.read_until("\r\n\r\n");
    ++asked;
    is_done.wait();
    peer.send(ok_reply("from a"));
  });
  const ScriptedApp next(answering(ok_reply("from b")));
  Host a("a", busy.address()), b("b", next.address());
  a.open();
  b.open();
  a.start({a.server()});
  b.start({b.server()});
  std::vector<Peer> clients;
  for (int i = 1; i <= 3; ++i) {
    clients.push_back(Peer::connect(a.port()));
    clients.back().send(get("/v1/route/k/x", ""));
    wait_for([&] { return asked == i; });
  }
  a.app_state = api::AppState::down;
  a.set_ring({b.server()});
  for (std::size_t i = 1; i <= 2; ++i) CHECK_THAT(clients[i].read_all(), EndsWith("from b"));
  done.set_value();
  CHECK_THAT(clients[0].read_all(), EndsWith("from a"));
}

TEST_CASE("a request that comes before its node has joined, or before there is an owner, waits for it") {
  const ScriptedApp app(answering(ok_reply("from a")));
  Host a("a", app.address());
  a.app_state = api::AppState::starting;
  a.open();
  a.start({});
  for (const auto phase : {api::Phase::joining, api::Phase::ready}) {
    a.set_view(a.view({}, phase));
    Peer client = Peer::connect(a.port());
    client.send(post("/v1/route/k/x", "body"));
    wait_for([&] { return a.counters().owner_waiting.value() == 1; });
    CHECK(a.counters().in_flight.value() == 0);
    a.set_ring({a.server()});
    CHECK_THAT(client.read_all(), StartsWith("HTTP/1.1 200") && EndsWith("from a"));
  }
  // If the wait times out, the error names the cause and says that nothing was executed.
  a.set_view(a.view({}, api::Phase::joining));
  CHECK_THAT(exchange(a.port(), post("/v1/route/k/x", "body", "Ringside-Timeout: 50ms\r\n")),
             StartsWith("HTTP/1.1 503") && Contains("not_joined") && Contains("\"executed\":\"no\""));
}

TEST_CASE("a request waits for its node to join even if that node cannot own keys") {
  const ScriptedApp app(answering(ok_reply("from b")));
  Host gateway("gateway", app.address()), b("b", app.address());
  gateway.app_state = GENERATE(api::AppState::none, api::AppState::down);
  gateway.open();
  b.open();
  gateway.start({});
  b.start({b.server()});
  gateway.set_view(gateway.view({}, api::Phase::joining));
  Peer client = Peer::connect(gateway.port());
  client.send(post("/v1/route/k/x", "body"));
  wait_for([&] { return gateway.counters().owner_waiting.value() == 1; });
  gateway.set_ring({b.server()});
  CHECK_THAT(client.read_all(), StartsWith("HTTP/1.1 200") && EndsWith("from b"));
}

TEST_CASE("a request that waits for the join is answered before join.timeout ends the process") {
  const ScriptedApp app(answering(ok_reply("ok")));
  Alone alone(app.address());
  alone.host.join_deadline = Clock::now() + 300ms;
  alone.host.set_view(alone.host.view({}, api::Phase::joining));
  Peer client = Peer::connect(alone.host.port());
  client.send(post("/v1/route/k/x", "body", "Ringside-Timeout: 25s\r\n"));
  wait_for([&] { return alone.host.counters().errors_executed_no.value() == 1; });
  CHECK_THAT(client.read_all(), StartsWith("HTTP/1.1 503") && Contains("not_joined"));
}

TEST_CASE("a joining node that cannot own keys refuses a forwarded request, so that its entry decides") {
  const ScriptedApp app(answering(ok_reply("ok")));
  Pair pair(app, app);
  const std::string path = "/v1/route/" + pair.key_of(pair.b) + "/x";
  pair.b.app_state = GENERATE(api::AppState::none, api::AppState::down);
  pair.b.set_view(pair.b.view({}, api::Phase::joining));
  Peer client = Peer::connect(pair.a.port());
  client.send(post(path, "body", "Ringside-Timeout: 25s\r\n"));
  wait_for([&] { return pair.b.counters().errors_executed_no.value() > 0; });
  CHECK(pair.b.counters().owner_waiting.value() == 0);
}

TEST_CASE("the last leaving member serves requests with its own app while that app is up") {
  const ScriptedApp app(answering(ok_reply("from a")));
  Host a("a", app.address());
  a.app_state = api::AppState::up;
  a.open();
  a.start({a.server()});
  a.drain_view = {.state = api::DrainState::announcing, .leaving = true};
  a.set_view(a.view({}, api::Phase::draining));
  CHECK_THAT(exchange(a.port(), post("/v1/route/k/x", "body")),
             StartsWith("HTTP/1.1 200") && EndsWith("from a"));
  // Without an app it has nothing to wait for.
  a.app_state = api::AppState::down;
  a.set_view(a.view({}, api::Phase::draining));
  CHECK_THAT(exchange(a.port(), post("/v1/route/k/x", "body")), StartsWith("HTTP/1.1 503"));
}

}  // namespace next_owner_test

// Connections to an HTTP/1 app: which requests share one, and how apps may treat connections that are
// kept.
#include <catch2/catch.hpp>

#include "tests/unit/worker/http2_end.hpp"
#include "tests/unit/worker/usual_hosts.hpp"

namespace app_connection_test {

using namespace ringside;
using namespace ringside::test;
using namespace std::chrono_literals;
using Catch::Matchers::Contains;
using Catch::Matchers::EndsWith;
using Catch::Matchers::StartsWith;

namespace {

constexpr std::string_view empty_answer = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";

// Several requests of one client, one after the other; their statuses.
std::string statuses(std::uint16_t port, const std::vector<std::string>& requests) {
  Peer client = Peer::connect(port);
  std::string all;
  for (const auto& request : requests) {
    client.send(request);
    const std::string head = client.read_until("\r\n\r\n");
    const auto length = head.find("Content-Length: ");
    if (length != head.npos && !request.starts_with("HEAD"))
      (void)client.read_bytes(std::stoul(head.substr(length + 16)));
    all += (all.empty() ? "" : " ") + head.substr(9, 3);
  }
  return all;
}

std::string request(std::string_view method, std::string_view fields = {}) {
  return std::string(method) + " /v1/route/k/x HTTP/1.1\r\nHost: a\r\n" + std::string(fields) + "\r\n";
}

}  // namespace

TEST_CASE("only a request that may run twice goes over a kept connection") {
  const auto [second, connections] = GENERATE(table<std::string, int>({
      {request("GET"), 1},
      {request("DELETE"), 1},
      {request("PUT", "Content-Length: 0\r\n"), 1},
      {request("POST", "Content-Length: 0\r\n"), 2},
      {request("PATCH", "Content-Length: 0\r\n"), 2},
      {request("POST", "Content-Length: 0\r\nIdempotency-Key: 7\r\n"), 1},
      {request("GET", "Ringside-Retry: 0\r\n"), 2},
  }));
  INFO(second);
  ScriptedApp app(answering(ok_reply("ok")));
  // Each row has its own daemon, because a slow response on a new connection closes a kept one.
  Alone alone(app.address());
  Peer client = Peer::connect(alone.host.port());
  client.send(request("GET") + second);  // pipelined, so that the kept connection has no time to expire
  for (int i = 0; i < 2; ++i) CHECK_THAT(client.read_until("\r\n\r\nok"), StartsWith("HTTP/1.1 200 "));
  CHECK(app.connections() == connections);
}

TEST_CASE("every POST succeeds at an app that closes its connections unannounced") {
  std::atomic<int> served = 0;
  ScriptedApp app([&served](Peer& peer, int) {
    const std::string head = peer.read_until("\r\n\r\n");
    if (head.empty()) return;
    (void)peer.read_bytes(5);
    ++served;
    peer.send(ok_reply("ok"));
  });
  Alone alone(app.address());
  const std::string post = request("POST", "Content-Length: 5\r\n") + "hello";
  std::string all = "200";
  for (int i = 1; i < 100; ++i) all += " 200";
  CHECK(statuses(alone.host.port(), std::vector<std::string>(100, post)) == all);
  CHECK(served == 100);
}

TEST_CASE("a GET that finds its kept connection closed goes over a new one, whatever the budget of repeats") {
  std::atomic<int> served = 0;
  ScriptedApp app([&served](Peer& peer, int) {
    (void)peer.read_until("\r\n\r\n");
    ++served;
    peer.send(ok_reply("ok"));
    (void)peer.read_until("\r\n\r\n");  // and closes without a response
  });
  Host host("a", app.address());
  host.config.forward.retry.budget.value = 0;
  host.open();
  host.start({host.server()});
  std::string all = "200";
  for (int i = 1; i < 60; ++i) all += " 200";
  CHECK(statuses(host.port(), std::vector<std::string>(60, request("GET"))) == all);
  CHECK(served == 60);
  CHECK(app.connections() == 60);  // kept connections fail here, so soon none is kept
}

TEST_CASE("bytes that an app sends after the response to a HEAD, a 204 or a 304 reach no client") {
  const std::string evil = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil";
  const auto [method, answer] = GENERATE_REF(
      std::pair<std::string, std::string>{"HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 44\r\n\r\n"},
      std::pair<std::string, std::string>{"GET", "HTTP/1.1 204 No Content\r\n\r\n"},
      std::pair<std::string, std::string>{"GET", "HTTP/1.1 304 Not Modified\r\n\r\n"});
  std::promise<void> answered;
  ScriptedApp app([&, &answer = answer](Peer& peer, int) {
    for (std::string head = peer.read_until("\r\n\r\n"); !head.empty(); head = peer.read_until("\r\n\r\n")) {
      if (head.find("Asks: other") != head.npos) {
        peer.send(ok_reply("mine"));
        continue;
      }
      peer.send(answer);
      answered.get_future().wait();
      peer.send(evil);
    }
  });
  Alone alone(app.address());
  Peer client = Peer::connect(alone.host.port());
  client.send(request(method));
  CHECK_THAT(client.read_until("\r\n\r\n"), StartsWith(answer.substr(0, 12)));
  Peer other = Peer::connect(alone.host.port());
  other.send(request("GET", "Asks: other\r\nConnection: close\r\n"));
  answered.set_value();
  CHECK_THAT(other.read_all(), EndsWith("mine"));
  client.send(request("GET", "Asks: other\r\nConnection: close\r\n"));
  CHECK_THAT(client.read_all(), StartsWith("HTTP/1.1 200") && EndsWith("mine"));
}

TEST_CASE("bytes that an app sends too late do not fail the next request") {
  std::atomic<int> connections = 0;
  ScriptedApp app([&connections](Peer& peer, int connection) {
    connections = connection;
    (void)peer.read_until("\r\n\r\n");
    peer.send(ok_reply("first"));
    if (peer.read_until("\r\n\r\n").empty()) return;
    if (connection == 1) peer.send("rest of the first answer, which was longer than its length\r\n\r\n");
    peer.send(ok_reply("second"));
    (void)peer.read_all();
  });
  Alone alone(app.address());
  CHECK(statuses(alone.host.port(), {request("GET"), request("GET"), request("GET")}) == "200 200 200");
  CHECK(connections == 2);
}

TEST_CASE("an app's 408 for an idle connection is not taken as the response to the next request") {
  ScriptedApp app([](Peer& peer, int connection) {
    (void)peer.read_until("\r\n\r\n");
    peer.send(ok_reply("ok"));
    if (peer.read_until("\r\n\r\n").empty() || connection > 1) return;
    peer.send("HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
  });
  Alone alone(app.address());
  CHECK(statuses(alone.host.port(), {request("GET"), request("GET")}) == "200 200");
}

TEST_CASE("an idle app connection is closed early, with or without a Keep-Alive timeout") {
  const std::string keep_alive =
      GENERATE("", "Keep-Alive: timeout=1, max=100\r\n", "Keep-Alive: max=7,timeout=0\r\n");
  std::promise<Instant> ended;
  ScriptedApp app([&](Peer& peer, int) {
    (void)peer.read_until("\r\n\r\n");
    peer.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n" + keep_alive + "\r\n");
    (void)peer.read_all();
    ended.set_value(Clock::now());
  });
  Alone alone(app.address());
  const auto begun = Clock::now();
  CHECK(statuses(alone.host.port(), {request("GET")}) == "200");
  const auto idle = ended.get_future().get() - begun;
  const Duration at_least = keep_alive.empty()                           ? Duration(limits::app_idle_time) / 2
                            : keep_alive.find("=1") != std::string::npos ? Duration(250ms)
                                                                         : Duration::zero();
  CHECK(idle >= at_least);
  CHECK(idle < 5s);
}

TEST_CASE("a chunked body that completes quickly reaches the app with a Content-Length") {
  std::promise<std::string> asked;
  ScriptedApp app([&asked](Peer& peer, int) {
    const std::string head = peer.read_until("\r\n\r\n");
    asked.set_value(head + peer.read_bytes(head.find("chunked") == head.npos ? 10 : 18));
    peer.send(std::string(empty_answer));
  });
  Alone alone(app.address());
  Peer client = Peer::connect(alone.host.port());
  client.send(request("POST", "Transfer-Encoding: chunked\r\n"));
  client.send("5\r\nhello\r\n");
  SECTION("in two pieces") {
    client.send("5\r\nworld\r\n0\r\n\r\n");
    CHECK_THAT(asked.get_future().get(), Contains("\r\nContent-Length: 10\r\n") && !Contains("chunked") &&
                                             EndsWith("\r\n\r\nhelloworld"));
  }
  SECTION("a body with trailers stays chunked") {
    client.send("0\r\nX-Sum: 1\r\n\r\n");
    CHECK_THAT(asked.get_future().get(),
               Contains("\r\nTransfer-Encoding: chunked\r\n") && EndsWith("5\r\nhello\r\n0\r\nX-Sum"));
  }
}

TEST_CASE("a slow chunked body is streamed to the app before it ends") {
  std::promise<std::string> asked;
  ScriptedApp app([&asked](Peer& peer, int) {
    asked.set_value(peer.read_until("hello\r\n"));
    (void)peer.read_until("0\r\n\r\n");
    peer.send(std::string(empty_answer));
  });
  Alone alone(app.address());
  Peer client = Peer::connect(alone.host.port());
  client.send(request("POST", "Transfer-Encoding: chunked\r\n") + "5\r\nhello\r\n");
  CHECK_THAT(asked.get_future().get(), Contains("chunked") && EndsWith("\r\n\r\n5\r\nhello\r\n"));
  client.send("0\r\n\r\n");
  CHECK_THAT(client.read_until("\r\n\r\n"), StartsWith("HTTP/1.1 200 "));
}

TEST_CASE("a body that is too long to be held goes to the app in chunks at once") {
  const std::string piece(limits::replay_bytes, 'x');
  std::promise<std::string> asked;
  ScriptedApp app([&](Peer& peer, int) {
    asked.set_value(peer.read_until("\r\n\r\n"));
    (void)peer.read_bytes(piece.size());
    peer.send(std::string(empty_answer));
  });
  Alone alone(app.address());
  Peer client = Peer::connect(alone.host.port());
  client.send(request("POST", "Transfer-Encoding: chunked\r\n") + "10001\r\n" + piece + "x\r\n");
  CHECK_THAT(asked.get_future().get(), Contains("chunked"));
}

TEST_CASE("a request waits while the app's accept queue is full, and is unexecuted if it times out") {
  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof at;
  REQUIRE(::bind(listener, reinterpret_cast<const sockaddr*>(&at), size) == 0);
  REQUIRE(::listen(listener, 0) == 0);
  REQUIRE(::getsockname(listener, reinterpret_cast<sockaddr*>(&at), &size) == 0);
  const Peer first = Peer::connect(ntohs(at.sin_port));  // the queue is full now

  Host host("a", "127.0.0.1:" + std::to_string(ntohs(at.sin_port)));
  host.app_state = api::AppState::up;
  host.config.app.connect_timeout = Millis(50);
  host.open();
  host.start({host.server()});
  CHECK_THAT(exchange(host.port(), post("/v1/route/k/x", "hello", "Ringside-Timeout: 300ms\r\n")),
             StartsWith("HTTP/1.1 503") && Contains("Ringside-Error: overloaded\r\n") &&
                 Contains("Ringside-Executed: no\r\n") && Contains("accept queue"));

  Peer client = Peer::connect(host.port());
  client.send(post("/v1/route/k/x", "hello"));
  std::thread server([&] {
    Peer skipped(::accept(listener, nullptr, nullptr));
    for (;;) {
      Peer peer(::accept(listener, nullptr, nullptr));
      if (peer.read_until("hello").empty()) continue;  // an attempt that was given up
      return peer.send(ok_reply("ok"));
    }
  });
  CHECK_THAT(client.read_all(), StartsWith("HTTP/1.1 200"));
  server.join();
  ::close(listener);
}

TEST_CASE("the app decides whether a client that expects 100-continue sends its body, over a hop too") {
  std::atomic<int> bodies = 0;
  ScriptedApp app([&bodies](Peer& peer, int) {
    const std::string head = peer.read_until("\r\n\r\n");
    if (head.find("\r\nExpect: 100-continue\r\n") == head.npos) return;
    if (head.find("Basic") == head.npos) {
      peer.send("HTTP/1.1 401 Unauthorized\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
      return;
    }
    peer.send("HTTP/1.1 100 Continue\r\n\r\n");
    bodies += peer.read_bytes(5) == "hello" ? 1 : 0;
    peer.send("HTTP/1.1 201 Created\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
  });
  Pair pair(app, app);
  int sent = 0;
  for (const Host* owner : {&pair.a, &pair.b}) {
    const std::string head = "PUT /v1/route/" + pair.key_of(*owner) +
                             "/x HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-continue\r\n";
    Peer refused = Peer::connect(pair.a.port());
    refused.send(head + "\r\n");
    CHECK_THAT(refused.read_all(), StartsWith("HTTP/1.1 401 "));
    Peer taken = Peer::connect(pair.a.port());
    taken.send(head + "Authorization: Basic YTpi\r\n\r\n");
    CHECK(taken.read_until("\r\n\r\n") == "HTTP/1.1 100 Continue\r\n\r\n");
    taken.send("hello");
    CHECK_THAT(taken.read_until("\r\n\r\n"), StartsWith("HTTP/1.1 201 "));
    CHECK(bodies == ++sent);
    Peer hasty = Peer::connect(pair.a.port());
    hasty.send(head + "Authorization: Basic YTpi\r\n\r\nhello");
    CHECK_THAT(hasty.read_until("\r\n\r\n"), StartsWith("HTTP/1.1 201 "));
    CHECK(bodies == ++sent);
  }
}

TEST_CASE("a long body sent without waiting for 100 Continue reaches the app, over a hop too") {
  ScriptedApp app([](Peer& peer, int) {  // knows nothing of Expect
    (void)peer.read_until("\r\n\r\n");
    if (peer.read_bytes(300'000).size() == 300'000) peer.send(ok_reply("all"));
  });
  Pair pair(app, app);
  for (const Host* owner : {&pair.a, &pair.b}) {
    Peer client = Peer::connect(pair.a.port());
    client.send("POST /v1/route/" + pair.key_of(*owner) +
                "/x HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 300000\r\nExpect: "
                "100-continue\r\n\r\n");
    client.send(std::string(300'000, 'x'));
    CHECK_THAT(client.read_all(), StartsWith("HTTP/1.1 200 ") && EndsWith("all"));
  }
}

TEST_CASE("interim responses of an app reach HTTP/2 clients, over a hop too, but not HTTP/1.1 clients") {
  ScriptedApp app([](Peer& peer, int) {
    while (!peer.read_until("\r\n\r\n").empty())
      peer.send(
          "HTTP/1.1 102 Processing\r\n\r\n"
          "HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\nRingside-Error: x\r\nRingside-Waits: 1=k\r\n\r\n" +
          ok_reply("ok"));
  });
  Pair pair(app, app);
  for (const Host* owner : {&pair.a, &pair.b}) {
    const std::string path = "/v1/route/" + pair.key_of(*owner) + "/x";
    CHECK_THAT(exchange(pair.a.port(), get(path)), StartsWith("HTTP/1.1 200 ") && EndsWith("ok"));
    Http2Client client(pair.a.port());
    const Seen& seen = client.get(path);
    CHECK((seen.status == 200 && seen.body == "ok"));
    CHECK(seen.interim == std::vector{102, 103});
  }
}

TEST_CASE("a request with a body that simple servers do not read is the last of its connection") {
  const std::string chunked = request("PUT", "Transfer-Encoding: chunked\r\n") + "1\r\nx\r\n0\r\n";
  const std::pair<std::string, bool> rows[] = {
      {request("GET", "Content-Length: 1\r\n") + "x", true},
      {request("DELETE", "Content-Length: 1\r\n") + "x", true},
      {chunked + "X-Sum: 1\r\n\r\n", true},
      {request("DELETE", "Content-Length: 0\r\n"), false},
      {request("PUT", "Content-Length: 1\r\n") + "x", false},
  };
  for (const auto& [sent, is_last] : rows) {
    INFO(sent);
    ScriptedApp app([](Peer& peer, int) {
      const bool closes = peer.read_until("\r\n\r\n").find("Connection: close") != std::string::npos;
      peer.send(closes ? "HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n" : empty_answer);
      (void)peer.read_all();
    });
    Alone alone(app.address());
    CHECK(statuses(alone.host.port(), {sent}) == (is_last ? "201" : "200"));
  }
}

}  // namespace app_connection_test

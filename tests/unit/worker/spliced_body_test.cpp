// Long bodies that pass from socket to socket, towards another member.
#include <catch2/catch.hpp>

#include "tests/unit/worker/http2_end.hpp"
#include "tests/unit/worker/usual_hosts.hpp"

namespace spliced_body_test {

using namespace ringside;
using namespace ringside::test;

TEST_CASE("a spliced body goes on each time that a member opens its window") {
  std::string body;
  for (int i = 0; body.size() < 8'000'000; ++i) body += std::to_string(i) + std::string(100, ',');
  const auto answer = [&](Peer& peer, int) {
    peer.read_until("\r\n\r\n");
    peer.send("HTTP/1.1 200 OK\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body);
  };
  ScriptedApp app_a(answer), app_b(answer);
  Pair pair(app_a, app_b);
  const bool passed_on = GENERATE(false, true);  // a asks b, the owner
  CAPTURE(passed_on);
  const std::string key = pair.key_of(passed_on ? pair.b : pair.a);
  Http2Client member(pair.a.peer_port());
  member.side.consume = false;
  const auto id =
      member.ask(asking("/", {{"ringside-key", key}, {"ringside-passport", "1 1.1 c 127.0.0.1 id"}}));
  const Seen& seen = member.side.streams[id];
  const std::size_t window = http2::Settings{}.stream_window;
  for (std::size_t allowed = window; !seen.ended; allowed += window) {
    REQUIRE(member.until([&] { return seen.ended || seen.body.size() == allowed; }));
    member.side.session.consume(id, window);
  }
  CAPTURE(seen.status, seen.body.size(), seen.body.substr(0, 300));
  CHECK((seen.body == body));
}

}  // namespace spliced_body_test

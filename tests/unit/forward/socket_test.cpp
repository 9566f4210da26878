#include "daemon/forward/socket.hpp"

#include <catch2/catch.hpp>

#include "daemon/forward/message_gate.hpp"

namespace ringside::socket_test {

using namespace std::chrono_literals;
using forward::Socket;
using enum Socket::Step;

struct Held : Socket {
  Held() { accepted(now); }
  // Waits for the next step.
  Step next() {
    if (const Step step = poll(now); step != none || wake_at() == never) return step;
    now = wake_at();
    return poll(now);
  }

  const Instant start{1h};
  Instant now = start;
  Rng rng{1};
};

TEST_CASE("the end of a socket is reported after its last message, and its client waits for the owner") {
  Held socket;
  socket.add_message(socket.now, 30s);
  CHECK(socket.next() == send_message);
  socket.end({Socket::Cause::client, 1000});
  CHECK(socket.next() == none);
  socket.attempt_ended(socket.now, Socket::Attempt::answered, socket.rng);
  CHECK(socket.next() == report_end);
  const bool is_confirmed = GENERATE(false, true);
  if (is_confirmed) socket.unlisted(socket.now, {Socket::Cause::app, 4000});
  CHECK(socket.next() == close_client);
  CHECK(socket.now - socket.start == (is_confirmed ? 0s : 2s));
  CHECK(socket.ending().code == (is_confirmed ? 4000 : 1000));
  CHECK(socket.next() == abort_client);
  socket.client_left(socket.now);
  CHECK(socket.next() == Socket::Step::remove);
}

TEST_CASE("the client of a socket that the store lacks does not wait for a message in flight") {
  Held socket;
  socket.add_message(socket.now, 30s);
  CHECK(socket.next() == send_message);
  socket.missing(socket.now, {Socket::Cause::unlisted, 1001});
  CHECK(socket.next() == close_client);
  CHECK(socket.now - socket.start == 2s);
  socket.attempt_ended(socket.now, Socket::Attempt::postponed, socket.rng);
  CHECK(socket.next() == report_end);
  CHECK(socket.ending().code == 1001);
}

TEST_CASE("a socket's message is repeated until its time ends, or until it has ended three apps") {
  const auto attempt = GENERATE(Socket::Attempt::app_lost, Socket::Attempt::postponed);
  Held socket;
  socket.add_message(socket.now, 30s);
  int attempts = 0;
  for (; socket.next() == send_message; ++attempts) socket.attempt_ended(socket.now, attempt, socket.rng);
  if (attempt == Socket::Attempt::app_lost)
    CHECK((attempts == 3 && socket.ending().code == 1011));
  else
    CHECK((std::chrono::round<std::chrono::seconds>(socket.now - socket.start) == 30s &&
           socket.ending().code == 1013));
}

TEST_CASE("a silent client gets a ping, and vanishes without a pong") {
  Held socket;
  CHECK(socket.next() == ping);
  socket.heard(socket.now);
  CHECK(socket.next() == ping);
  CHECK(socket.next() == abort_client);
  CHECK(socket.now - socket.start == 90s);
  CHECK(socket.next() == report_end);
  CHECK(socket.ending().code == 1006);
}

TEST_CASE("only a client that stays behind is closed") {
  Held socket;
  socket.set_backlog(socket.now, 2 << 20);
  socket.set_backlog(socket.now, 0);
  CHECK(socket.next() == ping);
  socket.set_backlog(socket.now, 2 << 20);
  CHECK(socket.next() == drop_output);
  CHECK(socket.next() == close_client);
  CHECK(socket.ending().code == 1013);
}

TEST_CASE("the input of a client that has left is read only for a moment") {
  Held socket;
  socket.client_left(socket.now);
  CHECK((socket.poll(socket.now + 1s) == none && socket.takes_frames()));
  CHECK(socket.poll(socket.now + 2s) == report_end);
}

std::string admitted(forward::MessageGate& gate) {
  std::string all;
  while (const auto socket = gate.next()) all += std::to_string(*socket);
  return all;
}

TEST_CASE("the messages of a large room wait in order, and leave places to other rooms") {
  forward::MessageGate gate(2, 3);
  std::uint64_t socket = 0;
  for (const char* key : {"large", "large", "large", "large", "a", "b"}) gate.enter(key, ++socket);
  CHECK(admitted(gate) == "125");
  gate.leave("large");
  gate.enter("large", 1);
  CHECK(admitted(gate) == "6");
  gate.leave("large");
  gate.leave("a");
  CHECK(admitted(gate) == "34");
}

TEST_CASE("slow rooms leave a place for the first message of another") {
  forward::MessageGate gate(4, 6);
  std::uint64_t socket = 0;
  for (const char* key : {"a", "a", "a", "a", "b", "b", "b", "c"}) gate.enter(key, ++socket);
  CHECK(admitted(gate) == "123458");
  gate.leave("a");
  gate.enter("b", 9);
  CHECK(admitted(gate) == "6");
  gate.leave("a");
  gate.leave("b");
  CHECK(admitted(gate) == "79");
}

}  // namespace ringside::socket_test

#include "daemon/sockets/model/connection.hpp"

#include <catch2/catch.hpp>

namespace ringside::connection_test {

using namespace std::chrono_literals;
using sockets::Connection;
using enum Connection::Step;

using Attempt = Connection::Attempt;
using Cause = Connection::Cause;

struct Held : Connection {
  explicit Held(Periods periods = {1h}) { accepted(now, periods); }
  // Waits for the next step.
  Step next() {
    if (const Step step = poll(now); step != none || wake_at() == never) return step;
    now = wake_at();
    return poll(now);
  }
  // Lets each attempt end in the same way, and returns their number.
  int fail_all(Attempt attempt) {
    int attempts = 0;
    while (has_messages()) {
      const Step step = next();
      if (step == announce_close || step == withdraw_announcement) continue;
      if (step != send_message) break;
      attempt_ended(now, attempt, rng);
      ++attempts;
    }
    return attempts;
  }
  [[nodiscard]] auto elapsed() const { return std::chrono::round<std::chrono::seconds>(now - start); }

  const Instant start{1h};
  Instant now = start;
  Rng rng{1};
};

TEST_CASE("the end of a socket is reported after its last message") {
  Held socket;
  for (const char* text : {"a", "b"}) socket.add_message({text}, 30s);
  socket.end({Cause::client, 1000});
  CHECK(socket.next() == announce_close);
  for (const char* text : {"a", "b"}) {
    REQUIRE(socket.next() == send_message);
    CHECK(socket.message().data == text);
    CHECK(socket.poll(socket.now) == none);
    socket.attempt_ended(socket.now, Attempt::answered, socket.rng);
  }
  CHECK((socket.message_number() == 2 && socket.message_bytes() == 0));
  CHECK(socket.next() == report_end);
  socket.unlisted(socket.now, {Cause::app, 4000});
  CHECK(socket.next() == close_client);
  CHECK((socket.elapsed() == 0s && socket.ending().code == 4000));
  CHECK(socket.next() == abort_client);
  socket.client_left(socket.now);
  CHECK(socket.next() == Connection::Step::remove);
}

TEST_CASE("a close is announced if few messages are ahead of it, and only until one of them fails") {
  const std::size_t messages = GENERATE(16U, 17U);
  Held socket;
  for (std::size_t i = 0; i < messages; ++i) socket.add_message({"a"}, 30s);
  socket.end({Cause::client, 1001});
  if (messages == 16) CHECK(socket.next() == announce_close);
  REQUIRE(socket.next() == send_message);
  socket.attempt_ended(socket.now, Attempt::declined, socket.rng);
  if (messages == 16) CHECK(socket.next() == withdraw_announcement);
  CHECK(socket.next() == send_message);
}

TEST_CASE("an announcement outlasts a busy key, but not slow messages") {
  Held socket;
  for (const char* text : {"a", "b"}) socket.add_message({text}, 60s);
  socket.end({Cause::client, 1001});
  CHECK(socket.next() == announce_close);
  REQUIRE(socket.next() == send_message);
  CHECK(socket.poll(socket.now += 20s) == none);
  socket.attempt_ended(socket.now, Attempt::answered, socket.rng);
  REQUIRE(socket.next() == send_message);
  CHECK(socket.next() == withdraw_announcement);
  CHECK(socket.elapsed() == 25s);
}

TEST_CASE("a deferred message keeps its backoff and its count of crashes") {
  Held socket;
  socket.add_message({"a"}, 30s);
  REQUIRE(socket.next() == send_message);
  socket.attempt_ended(socket.now, Attempt::app_lost, socket.rng, 15s);
  socket.skip_backoff(socket.now);
  REQUIRE(socket.poll(socket.now) == send_message);
  const Connection::Deferral deferral = socket.defer(socket.now);
  CHECK((deferral.delay >= 15s && deferral.crashes == 1 && !deferral.is_awaited));
}

TEST_CASE("a client's Close frame is not answered unless the owner has stored the close") {
  const bool is_clients = GENERATE(false, true);
  Held socket;
  socket.end({is_clients ? Cause::client : Cause::leaving, 1012});
  CHECK(socket.next() == report_end);
  CHECK(socket.next() == (is_clients ? abort_client : close_client));
  CHECK(socket.elapsed() == (is_clients ? 10s : 2s));
}

TEST_CASE("a client whose messages are lost at the end of a drain gets no clean close") {
  const bool has_messages = GENERATE(false, true);
  Held socket;
  if (has_messages) socket.add_message({"a"}, 30s);
  socket.shed(socket.now, {Cause::leaving, 1012});
  CHECK(socket.next() == drop_output);
  CHECK(socket.next() == (has_messages ? abort_client : close_client));
}

TEST_CASE("the client of a socket that the store lacks does not wait for a message in flight") {
  Held socket;
  socket.add_message({"a"}, 30s);
  CHECK(socket.next() == send_message);
  socket.missing(socket.now, {Cause::unlisted, 1012});
  CHECK(socket.next() == close_client);
  CHECK(socket.elapsed() == 2s);
  socket.attempt_ended(socket.now, Attempt::postponed, socket.rng);
  CHECK(socket.next() == report_end);
  CHECK(socket.ending().code == 1012);
}

TEST_CASE("a poison message has three attempts, whether it ends the app or its whole host") {
  const auto attempt = GENERATE(Attempt::app_lost, Attempt::member_lost);
  Held socket;
  socket.add_message({"poison"}, 30s);
  socket.add_message({"next"}, 30s);
  CHECK(socket.fail_all(attempt) == 3);
  CHECK(socket.ending().code == (attempt == Attempt::app_lost ? 1011 : 1013));
}

TEST_CASE("a message outlasts the restart of an app behind a proxy") {
  Held socket;
  socket.add_message({"a"}, 30s);
  CHECK(socket.fail_all(Attempt::unanswered) == 5);
  CHECK((socket.elapsed() >= 7s && socket.elapsed() <= 10s && socket.ending().code == 1013));
}

TEST_CASE("a message waits for a busy key until its deadline, and longer if its client has left") {
  const auto attempt = GENERATE(Attempt::declined, Attempt::postponed);
  const bool has_closed = GENERATE(false, true);
  Held socket({24h});
  socket.add_message({"a"}, 30s);
  REQUIRE(socket.next() == send_message);
  socket.attempt_ended(socket.now, attempt, socket.rng);
  if (has_closed) socket.end({Cause::client, 1001});
  socket.fail_all(attempt);
  const auto expected = has_closed && attempt == Attempt::postponed ? 3630s : 30s;
  CHECK((socket.elapsed() >= expected - 2s && socket.elapsed() <= expected));
  CHECK(socket.ending().code == 1013);
}

TEST_CASE("a flood is cut short after its client has vanished, but not after a Close frame") {
  const auto cause = GENERATE(Cause::vanished, Cause::client);
  Held socket;
  for (int i = 0; i < 1000; ++i) socket.add_message({"a"}, 30s);
  socket.client_left(socket.now);
  socket.end({cause, 1006});
  socket.now += 2s;
  CHECK(socket.fail_all(Attempt::answered) == (cause == Cause::client ? 1000 : 100));
}

// Simulator seed 7101102: such an attempt looked like a wait for a busy key, so the app got the message for three minutes.
TEST_CASE("a message that the app has declined gets no attempt in the last moment before its deadline") {
  Held socket;
  socket.add_message({"a"}, 30s);
  REQUIRE(socket.next() == send_message);
  socket.now += 29'850ms;
  socket.attempt_ended(socket.now, Attempt::declined, socket.rng);
  CHECK(socket.next() != send_message);
  CHECK(socket.ending().code == 1013);
}

TEST_CASE("a retry waits as long as the app has asked") {
  Held socket;
  socket.add_message({"a"}, 30s);
  REQUIRE(socket.next() == send_message);
  socket.attempt_ended(socket.now, Attempt::declined, socket.rng, 8s);
  CHECK(socket.next() == send_message);
  CHECK((socket.elapsed() >= 8s && socket.elapsed() <= 10s));
}

TEST_CASE("pings and heartbeats go on while a message waits, and a silent client vanishes") {
  Held socket({25s, 19s});
  socket.add_message({"a"}, 100s);
  CHECK(socket.next() == send_message);
  CHECK((socket.next() == heartbeat && socket.elapsed() == 20s));
  CHECK((socket.next() == ping && socket.elapsed() == 25s));
  socket.on_client_input();
  CHECK(socket.next() == heartbeat);
  CHECK(socket.next() == ping);
  CHECK(socket.next() == heartbeat);
  CHECK((socket.next() == abort_client && socket.elapsed() == 75s));
  CHECK(socket.ending().code == 1006);
}

TEST_CASE("a client that is behind is closed only if it stops reading, or is far behind") {
  Held socket;
  CHECK(socket.set_backlog(socket.now, 2 << 20));
  for (int i = 0; i < 10; ++i) {
    CHECK(socket.poll(socket.now += 9s) == none);
    socket.client_read(socket.now);
  }
  const bool is_far_behind = GENERATE(false, true);
  CHECK(!socket.set_backlog(socket.now, is_far_behind ? 17 << 20 : 2 << 20));
  CHECK(socket.next() == drop_output);
  CHECK(socket.elapsed() == (is_far_behind ? 91s : 100s));
  CHECK(socket.next() == close_client);
  CHECK(socket.ending().code == 1013);
}

TEST_CASE("the next message waits until its client has read the earlier output") {
  Held socket;
  socket.set_backlog(socket.now, 100);
  socket.add_message({"a"}, 30s);
  CHECK(socket.poll(socket.now) == none);
  socket.set_backlog(socket.now, 0);
  CHECK(socket.poll(socket.now) == send_message);
}

TEST_CASE("a socket that expires is closed although its message still waits") {
  Held socket;
  socket.expire_at(socket.now + 5s);
  socket.expire_at(socket.now + 8s);
  socket.add_message({"a"}, 30s);
  CHECK(socket.next() == send_message);
  CHECK(socket.next() == none);
  CHECK(socket.next() == close_client);
  CHECK((socket.elapsed() == 10s && socket.ending().code == 1012));
}

}  // namespace ringside::connection_test

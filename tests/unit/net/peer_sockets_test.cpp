// What the kernel reports about the other end of a connection, with real sockets.
#include "daemon/net/peer_sockets.hpp"

#include <linux/netlink.h>
#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>
#include <catch2/catch.hpp>
#include <iostream>
#include <optional>

namespace peer_sockets_test {

using namespace ringside;
using namespace std::chrono_literals;
namespace ip = boost::asio::ip;

namespace {

// Catch cannot skip test cases. scripts/lib/run_tests.py counts those that print this line.
bool is_without_sock_diag() {
  const int fd = ::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (fd >= 0) ::close(fd);
  if (fd < 0) std::cout << "skipped: there is no sock_diag\n";
  return fd < 0;
}

struct Listener {
  explicit Listener(const ip::address& address = ip::address_v4::loopback()) {
    const ip::tcp::endpoint any_port(address, 0);
    acceptor.open(any_port.protocol());
    if (address.is_v6()) acceptor.set_option(ip::v6_only(false));
    acceptor.bind(any_port);
    acceptor.listen();
  }

  boost::asio::io_context io;
  ip::tcp::acceptor acceptor{io};
  net::PeerSockets peers{io};
};

// A watched connection, on which the app has read a first request of 5 bytes.
struct Connection {
  explicit Connection(Listener& listener, const ip::address& to = ip::address_v4::loopback())
      : io(listener.io) {
    ours.connect({to, listener.acceptor.local_endpoint().port()});
    ours.set_option(ip::tcp::no_delay(true));
    listener.acceptor.accept(app);
    send(5);
    app_reads(5);
    watch = listener.peers.watch(ours.native_handle(), [this](std::uint64_t bytes) {
      reported = bytes;
      watch.reset();
    });
    REQUIRE(watch);
  }
  void send(std::size_t bytes) {
    boost::asio::write(ours, boost::asio::buffer(std::string(bytes, 'x')));
    if (app.is_open()) app.wait(ip::tcp::socket::wait_read);
  }
  void app_reads(std::size_t bytes) {
    std::string text(bytes, ' ');
    boost::asio::read(app, boost::asio::buffer(text));
  }
  std::uint64_t report() {
    const auto deadline = std::chrono::steady_clock::now() + 10s;
    io.restart();
    while (!reported)
      if (io.run_one_until(deadline) == 0) FAIL("there was no report within 10 s");
    return *reported;
  }

  boost::asio::io_context& io;
  ip::tcp::socket ours{io}, app{io};
  std::unique_ptr<net::PeerSockets::Watch> watch;
  std::optional<std::uint64_t> reported;
};

bool has_ipv6() {
  boost::asio::io_context io;
  ip::tcp::acceptor acceptor(io);
  boost::system::error_code error;
  acceptor.open(ip::tcp::v6(), error);
  if (!error) acceptor.bind({ip::address_v6::loopback(), 0}, error);
  return !error;
}

}  // namespace

TEST_CASE("the report of a closed socket counts the bytes that were read, not those that had arrived") {
  if (is_without_sock_diag()) return;
  Listener listener;
  Connection connection(listener);
  const std::size_t read = GENERATE(0U, 1U, 9U, 10U);
  connection.send(10);
  connection.app_reads(read);
  connection.app.close();
  CHECK(connection.report() == 5 + read);
}

TEST_CASE("bytes that are sent after the other end has closed do not count as read") {
  if (is_without_sock_diag()) return;
  Listener listener;
  Connection connection(listener);
  connection.app.close();
  connection.send(10);
  CHECK(connection.report() == 5);
}

TEST_CASE("a request that was read before a close with SO_LINGER 0 is not reported as unread") {
  if (is_without_sock_diag()) return;
  Listener listener;
  Connection connection(listener);
  connection.send(10);
  connection.app_reads(10);
  connection.app.set_option(ip::tcp::socket::linger(true, 0));
  connection.app.close();
  const std::uint64_t read = connection.report();
  CAPTURE(read);
  CHECK((read == 0 || read == 15));  // older kernels keep their counters
}

TEST_CASE("a listener for IPv6 is reported for connections of both families") {
  if (is_without_sock_diag()) return;
  if (!has_ipv6()) {
    std::cout << "skipped: there is no IPv6\n";
    return;
  }
  Listener listener(ip::address_v6::any());
  Connection connection(listener, ip::make_address(GENERATE("127.0.0.1", "::1")));
  connection.send(10);
  connection.app.close();
  CHECK(connection.report() == 5);
}

TEST_CASE("each watch gets the report of its own socket, and none after it was destroyed") {
  if (is_without_sock_diag()) return;
  Listener listener;
  Connection destroyed(listener), open(listener), closed(listener);
  for (Connection* each : {&destroyed, &closed}) {
    each->send(10);  // unread bytes make close() destroy the socket at once, so the reports come in order
    each->app.close();
  }
  destroyed.watch.reset();
  CHECK(closed.report() == 5);
  listener.io.poll();
  CHECK_FALSE(destroyed.reported);
  CHECK_FALSE(open.reported);
}

TEST_CASE("a socket whose other end is closed cannot be watched") {
  if (is_without_sock_diag()) return;
  Listener listener;
  Connection connection(listener);
  connection.app.close();
  CHECK_FALSE(listener.peers.watch(connection.ours.native_handle(), [](std::uint64_t) {}));
}

TEST_CASE("a unix socket cannot be watched") {
  boost::asio::io_context io;
  int ends[2];
  REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0);
  CHECK_FALSE(net::PeerSockets(io).watch(ends[0], [](std::uint64_t) {}));
  for (const int fd : ends) ::close(fd);
}

}  // namespace peer_sockets_test

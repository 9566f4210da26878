// Listening sockets and the loop that accepts on them.
//
// A socket is opened once per address, without SO_REUSEPORT across processes: a second daemon on the same
// port fails with an error instead of silently taking half the connections. Each worker then accepts on its
// own duplicate of the descriptor; the kernel wakes them all and one gets the connection.
#pragma once

#include <sys/socket.h>

#include <boost/asio/basic_stream_socket.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"

namespace ringside::net {

// A TCP or unix socket. Its executor type is concrete, because type erasure would slow the hot path.
using Socket = boost::asio::basic_stream_socket<boost::asio::generic::stream_protocol,
                                                boost::asio::io_context::executor_type>;

bool set_option(int socket, int level, int option, int value) noexcept;  // false: setsockopt(2) has failed

// Sets the options that every TCP connection needs: no delay for small writes, and keepalive. Keepalive takes
// half a minute to detect a peer that lost power, even on an idle connection. No effect on unix sockets.
void tune(Socket&);

// Selects the cheapest congestion control if the address is a loopback address. If the host's default is BBR,
// BBR's timers would pace the segments needlessly. Call this function before connect(2) or listen(2).
void tune_for_loopback(int socket, const sockaddr* address);

// Returns the host of a TCP address as text, or an empty string if it has none. For an IPv4 client of a
// dual-stack socket, the prefix "::ffff:" is removed.
[[nodiscard]] std::string host_of(const sockaddr*, socklen_t size);

// An owned listening descriptor. The destructor removes a unix socket's file.
class ListeningSocket {
 public:
  // Binds and listens. `option` is the configuration path that named the address (for the error, which is one
  // sentence with cause and remedy). Port 0 picks a free port. [::] takes IPv4 connections too. A left-over
  // socket file that nobody listens on is replaced; unix sockets get mode 0660.
  static Result<ListeningSocket, std::string> open(const Address&, std::string_view option);
  ~ListeningSocket();
  ListeningSocket(ListeningSocket&&) noexcept;
  ListeningSocket& operator=(ListeningSocket&&) noexcept;

  [[nodiscard]] const Address& address() const { return address_; }  // has the actual port, never 0
  [[nodiscard]] int duplicate() const;                               // a new descriptor for one acceptor

 private:
  ListeningSocket(int fd, Address address) : fd_(fd), address_(std::move(address)) {}
  int fd_ = -1;
  Address address_;
};

// Accepts connections on its own duplicate of a listening descriptor, in the thread of its io_context. If the
// process runs out of descriptors, it pauses for 100 ms instead of spinning.
class Acceptor {
 public:
  using OnAccept = std::function<void(Socket, std::string remote)>;
  Acceptor(boost::asio::io_context&, const ListeningSocket&, OnAccept);
  ~Acceptor();  // stops accepting; no callback follows
  // Call before closing. Accepts the connections in the kernel's queue, which would otherwise be reset. It
  // also blocks new TCP handshakes for all acceptors of this socket. A handshake in progress may be reset.
  void take_waiting();
  Acceptor(const Acceptor&) = delete;
  Acceptor& operator=(const Acceptor&) = delete;

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace ringside::net

// The peer port: accepts connections, reads just enough to detect the protocol, and hands each on with the
// bytes read. TLS is detected by its first byte (an init frame is too short to start with it), HTTP/2 by its
// preface; everything else is treated as TChannel. If only TLS is accepted, a plain connection gets an error
// frame after its first byte, and nothing more is parsed. TChannel carries gossip, or calls relayed by
// another ringside's worker: the init message says which. A connection that sends nothing is closed. Control
// thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "daemon/base/time.hpp"
#include "daemon/net/listener.hpp"

namespace ringside::control {

enum class PeerProtocol : std::uint8_t {
  undecided,
  tls,       // regardless of the inner protocol
  http2,     // forwarded requests
  tchannel,  // gossip
  calls,     // TChannel too: relayed calls
};
[[nodiscard]] PeerProtocol tell_protocol(std::string_view first_bytes);

class PeerPort {
 public:
  enum class TurnedAway : std::uint8_t {
    stranger,  // its address is not allowed
    too_many,
    silent,
    plain,  // only TLS is accepted here
    tls,    // TLS is not configured here
  };
  struct Events {
    std::function<bool(const std::string& remote)> allows{};  // whether it may connect; null: allows all
    // The receiver owns fd. All but `tchannel` are for the workers.
    std::function<void(int fd, std::string first_bytes, std::string remote)> tchannel;
    std::function<void(int fd, std::string first_bytes, std::string remote)> http2;
    std::function<void(int fd, std::string first_bytes)> calls{};
    std::function<void(int fd, std::string first_bytes, std::string remote)> tls{};
    std::function<void(TurnedAway, const std::string& remote)> turned_away{};
  };
  // At most `undecided_max` connections wait for protocol detection, each for at most `silence`. At the
  // limit, the oldest is closed.
  PeerPort(boost::asio::io_context&, const net::ListeningSocket&, std::size_t undecided_max, Duration silence,
           Events);
  // Closes the undecided connections; no callback follows. Must not be called from a callback.
  ~PeerPort();
  PeerPort(const PeerPort&) = delete;
  PeerPort& operator=(const PeerPort&) = delete;

  void take(bool plain, bool tls);  // initially only plain is accepted

 private:
  struct State;
  std::unique_ptr<State> state_;
  net::Acceptor acceptor_;
};

}  // namespace ringside::control

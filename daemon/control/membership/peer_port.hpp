// Accepts connections on the peer port, reads just enough to detect the protocol, and hands each connection
// over together with the bytes read. TLS is detected by its first byte. (A TChannel frame starts with its
// size, and an init frame is too small to start with that byte.) HTTP/2 is detected by its preface, and
// everything else is treated as TChannel. If only TLS is accepted, a plaintext connection gets an error frame
// after its first byte, and nothing more is parsed. A TChannel connection carries either gossip or calls
// relayed by another ringside's worker, as its init message indicates. A connection that sends nothing is
// closed. Runs on the control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "daemon/base/time.hpp"
#include "daemon/net/listener.hpp"
#include "daemon/net/stream.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

enum class PeerProtocol : std::uint8_t {
  undecided,
  tls,       // TLS, with any protocol inside
  http2,     // forwarded requests
  tchannel,  // gossip
  calls,     // TChannel calls that another ringside's worker relays
};
[[nodiscard]] PeerProtocol detect_protocol(std::string_view first_bytes);

class PeerPort {
 public:
  enum class TurnedAway : std::uint8_t {
    stranger,  // the remote address is not in security.allow_cidrs
    too_many,
    silent,
    plain,  // the peer uses no TLS, but this node requires it
    tls,    // the peer uses TLS, but this node has none configured
  };
  struct Events {
    std::function<bool(const std::string& remote)> allows{};  // whether `remote` may connect; null: all may
    // Takes over a connection and owns its descriptor. All protocols but `tchannel` go on to the workers.
    std::function<void(PeerProtocol, net::Stream::Released, std::string remote)> adopt;
    std::function<void(TurnedAway, const std::string& remote)> turned_away = [](auto...) {};
  };
  // At most `undecided_max` connections wait for protocol detection, each for at most `silence`. At the
  // limit, the oldest is closed.
  PeerPort(boost::asio::io_context&, const net::ListeningSocket&, std::size_t undecided_max, Duration silence,
           Events);
  // Closes the undecided connections; no callback follows. Must not be called from a callback.
  ~PeerPort();

  void take(bool plain, bool tls);  // sets which connections are accepted; initially only plain ones

 private:
  struct Undecided;
  void accept(net::Socket, std::string remote);
  void detect_and_hand_over(Undecided&);
  void drop(const Undecided&, TurnedAway);

  std::size_t undecided_max_;
  Duration silence_timeout_;
  Events events_;
  bool takes_plain_ = true, takes_tls_ = false;
  net::Timers timers_;
  std::map<std::uint64_t, std::unique_ptr<Undecided>> undecided_;  // the oldest first
  std::uint64_t next_serial_ = 0;
  net::Acceptor acceptor_;
};

}  // namespace ringside::control

// Accepts TLS connections from peers. The control thread hands a connection over once its first byte shows
// that it is TLS. The protocol negotiated in the handshake decides where the connection goes next: to this
// worker's HTTP/2 server, to its TChannel relay, or back to the control thread for gossip. Handshakes run on
// a worker so that a flood of them doesn't delay gossip pings.
//
// At most limits::tls_handshakes handshakes run at once, and beyond that each new one evicts the oldest. Each
// must finish within limits::tls_handshake_time. Refused peers are logged at most once a second.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "daemon/net/stream.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

class TlsAcceptor {
 public:
  // The callbacks that take over a connection after its handshake, one for each protocol.
  struct ProtocolHandlers {
    std::function<void(net::Stream&&)> http2;
    std::function<void(net::Stream&&)> calls;  // TChannel calls
    std::function<void(net::Stream::Released, std::string remote)> gossip;
  };
  TlsAcceptor(Context&, ProtocolHandlers);
  ~TlsAcceptor();

  // Starts a handshake; `first_bytes` were already read from the socket. Closes the socket if TLS is off.
  void enter(net::Socket, std::string_view first_bytes, std::string remote);

 private:
  class Handshake;
  void remove_handshake(Handshake&);
  void hand_on_connection(Handshake&);
  void refuse(Handshake&, boost::system::error_code);

  Context& context_;
  ProtocolHandlers handlers_;
  std::map<std::uint64_t, std::unique_ptr<Handshake>> handshakes_;  // in order of arrival
  std::uint64_t next_number_ = 0;
  obs::LogThrottle refusal_log_throttle_;
};

}  // namespace ringside::worker

// Dials one peer, TCP or unix, with a timeout. A peer may have several addresses, which are tried in order.
// The next attempt starts when the previous one has failed or has had no response for
// limits::next_address_time (RFC 8305 section 5, "Happy Eyeballs"). The first connection established is used.
//
// Names are looked up elsewhere (resolve.hpp, host_watch.hpp), so that no name server delays a connection.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"
#include "daemon/net/listener.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::net {

// Whether a connect failed because nothing listens at the address, as opposed to getting no response.
[[nodiscard]] bool nobody_listens(boost::system::error_code) noexcept;

// Makes the connection fail when the peer has accepted no data for limits::silent_peer_time, for example
// because its host has vanished. Use it only between members: an app may leave an upload unread for longer.
void end_when_silent(int fd) noexcept;

class Connector {
 public:
  using OnDone = std::function<void(Result<Socket>)>;
  // `to`: unix sockets and literal addresses; if empty, the error is host_not_found. `timeout` covers all
  // attempts. Calls back once, never from inside the constructor; destruction cancels without a callback. If
  // all attempts fail, the error is a refusal (nobody_listens()) if any was refused, else the last error.
  // `error_pause` delays the report of errors other than a refusal or `timeout`, such as a lack of
  // descriptors. Such errors occur at once, so a caller that connects again would spin.
  Connector(boost::asio::io_context&, Timers&, const std::vector<Address>& to, Duration timeout, OnDone,
            Duration error_pause = {});
  ~Connector();
  Connector(const Connector&) = delete;
  Connector& operator=(const Connector&) = delete;

  // The index in `to` of the address that accepted the connection. Valid once OnDone has got the socket.
  [[nodiscard]] std::size_t accepted_by() const;

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace ringside::net

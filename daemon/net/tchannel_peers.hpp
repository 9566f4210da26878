// The control thread's pool of TChannel connections, both dialled and accepted, indexed by peer address.
//
// A call uses an open connection to its address if there is one, then a connection that is still opening, and
// otherwise dials a new one. An accepted connection is reused for calls to the address that its peer
// announced. That doesn't prove that the address is reachable, so calls that test reachability use
// Over::dialled. Two members may therefore have two connections between them.
//
// An Events callback may call close(), but must not destroy this object.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "daemon/base/faults.hpp"
#include "daemon/net/tchannel_link.hpp"
#include "daemon/net/tchannel_tunnel.hpp"

namespace ringside::net {

class TchannelPeers {
 public:
  struct Events {
    // Receives each complete incoming call.
    std::function<void(IncomingCall)> call;
    std::function<void(const TchannelIdentity&)> met;  // a handshake is complete
    // A peer has violated the protocol.
    std::function<void(const std::string& peer, const std::string& what)> misbehaved;
    std::function<void(TunnelUpdate)> foreign{};  // receives calls for the app; if unset, they go to `call`
    std::function<void()> turned_away{};          // an accepted connection exceeded connections_max
    std::function<void(const std::string& address)> lost{};  // an open connection with that peer broke
    // A connection was refused because the peer belongs to another cluster. `peer` is its remote or dialled
    // address.
    std::function<void(const std::string& peer, const ClusterId& theirs)> other_cluster{};
    // Returns the name of the member at `address`, or an empty string if it is unknown. If certificates are
    // used, a peer that claims `address` is refused unless its certificate contains that name.
    std::function<std::string(const std::string& address)> name_of{};
  };
  // `connections_max` applies separately to accepted and to dialled connections, so that a flood of incoming
  // connections cannot prevent this node from making calls.
  TchannelPeers(boost::asio::io_context&, TchannelOptions, std::size_t connections_max, Events);
  ~TchannelPeers() { close(); }
  TchannelPeers(const TchannelPeers&) = delete;
  TchannelPeers& operator=(const TchannelPeers&) = delete;

  enum class Over : std::uint8_t {
    any,      // any connection with the peer, dialled or accepted
    dialled,  // only a connection that this node has dialled to exactly this address
  };
  // `done` is called exactly once, and never from inside call(). After close() it is not called at all.
  void call(const std::string& address, tchannel::CallRequest, Instant deadline, CallDone done,
            Lane = Lane::gossip, Over = Over::any);
  // Calls `done` from the event loop with Errc::cancelled. Use it for a call that will not be sent.
  void fail_later(CallDone done);
  // Like call(), but always uses TLS, even if plain connections are allowed. Use it to send secrets.
  void call_secured(const std::string& address, tchannel::CallRequest, Instant deadline, CallDone done);
  // Changes this node's announced address or cluster. Open connections close when their calls have ended.
  void introduce(const std::string& host_port, const ClusterId&);
  // identify() dials the address and passes the peer's identity to the callback. The callback never runs if
  // the dial fails, if this process reaches itself over TLS, or if another identify() is in progress.
  using Identified = std::function<void(const TchannelIdentity&)>;
  void identify(const std::string& address, const Identified&);
  // Returns the local IP addresses on which this node has accepted its current connections from peers.
  [[nodiscard]] std::vector<std::string> reached_at() const;
  // The local address of the connection with that peer; empty if there is no connection.
  [[nodiscard]] std::string local_host_towards(const std::string& address) const;
  // The names in the certificate of the peer at that address; empty without a connection or a certificate.
  [[nodiscard]] std::vector<std::string> peer_names(const std::string& address) const;
  // Sets the injected faults, which drop or delay calls on purpose (base/faults.hpp). Null means no faults.
  void set_faults(FaultsPtr);
  // Opens a connection to the address if there is none. Events::met then reports the peer's identity.
  void meet(const std::string& address);
  // Takes over an accepted connection, with the bytes already read from it. Closes the connection instead if
  // connections_max has been reached.
  void adopt(Stream::Released, const std::string& remote);
  // Sets the TLS settings for connections dialled from now on. Plain connections that are no longer permitted
  // take no new calls, and close when their open calls have ended.
  void set_security(security::PeerSecurity);
  void close();
  [[nodiscard]] std::size_t connections() const;

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace ringside::net

// The control thread's main object: hosts swim::Node, speaks TChannel with the peers, builds the ring,
// publishes a View of it all, and carries out admin commands. Everything here runs on the one io_context
// given; nothing is locked.
//
// The peer port is shared with HTTP/2: this class accepts on it, looks at the first bytes and hands
// connections that are not for gossip to the workers.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "daemon/api/admin.hpp"
#include "daemon/api/held_keys.hpp"
#include "daemon/api/stats.hpp"
#include "daemon/api/view.hpp"
#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"
#include "daemon/config/config.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/net/proxy.hpp"
#include "daemon/net/stream.hpp"
#include "daemon/net/tchannel_tunnel.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/security/tls.hpp"
#include "daemon/security/tokens.hpp"

namespace ringside::control {

// The data threads, as the control thread uses them. Called on the control thread.
class Workers {
 public:
  // Called at least once before ControlPlane::start() returns, then whenever anything in the view has
  // changed.
  virtual void publish(api::ViewPtr) = 0;

  // Hand a peer port connection to a worker, which takes ownership of `fd`. `first_bytes` have already been
  // read.
  virtual void adopt_http2(int fd, std::string first_bytes) = 0;
  virtual void adopt_calls(int fd,
                           std::string first_bytes) = 0;  // TChannel calls of another ringside's worker
  virtual void adopt_tls(int fd, std::string first_bytes, std::string remote) = 0;  // any of these, over TLS

  virtual void serve_proxied(net::ProxiedRequest) = 0;  // a request that a ringpop-node forwarded here
  virtual void relay(
      net::TunnelNews) = 0;  // calls for the app, on a connection that a Ringpop peer gossips on

  // The keys that this node's app served most recently, encoded as in Ringside-Key, and whether it has served
  // no others. Called once, on the control thread.
  using ServedKeys = std::function<void(const std::vector<std::string>& keys, bool complete)>;
  virtual void gather_served_keys(ServedKeys) = 0;
  // Collects the keys that stay (worker/held_keys.hpp) which belong to `owner` in the ring and are held by
  // this node's app, and the keys with state (worker/state/) that are in use here. Waits until all workers
  // have that ring. Calls back once, on the control thread.
  virtual void gather_held_keys(ring::SnapshotPtr, std::string owner,
                                std::function<void(api::HeldAnswer)>) = 0;
  // Sums the counters of GET /v1/stats over all workers. Calls back on any thread.
  virtual void gather_stats(std::function<void(std::shared_ptr<const api::Stats>)>) = 0;
  // Sets the holders of this node's keys. Returns the claims that lost to another holder of the same key.
  virtual std::vector<api::HeldBy> set_holders(const std::vector<api::HeldBy>&) = 0;
  virtual void give_up_keys(const std::vector<std::string>&) = 0;  // this node's claims have lost
  // Sets this node's keys whose state other members still use, replacing the previous set. Requests for them
  // wait, or without `wait` reread the state each time.
  virtual void set_in_use_elsewhere(std::vector<std::string> keys, bool wait) = 0;
  // The drain timed out: aborts the requests at the app, or with `all` everything.
  virtual void cut(bool all) = 0;
  // Stops accepting new work. Calls `done` on the control thread when no connection is left.
  virtual void depart(std::function<void()> done) = 0;

 protected:
  ~Workers() = default;
};

class ControlPlane {
 public:
  // Called when this node has left the cluster or could not join it (join.timeout; `error` is then one
  // sentence). The process must exit. Called at most once, and no callback follows it.
  using OnEnd = std::function<void(const std::string& error)>;
  // Keeps references to all arguments but OnEnd. `config` is the startup configuration, with node.name set.
  // Writes Metrics::control; the workers' metrics are read for StatsD.
  ControlPlane(boost::asio::io_context&, const config::Config&, obs::Metrics&, Workers&, api::Configuration&,
               OnEnd);
  ~ControlPlane();
  ControlPlane(const ControlPlane&) = delete;
  ControlPlane& operator=(const ControlPlane&) = delete;

  // Binds the peer port (port 0 picks one). The error names address, cause and remedy in one sentence.
  [[nodiscard]] Result<Address, std::string> listen();
  // The addresses of the API listeners, for the view. Call before start().
  void set_api_listeners(std::vector<std::string>);
  void set_io(std::string);
  // The configuration in force, for the view; before start(), and when it has changed.
  void set_settings(const config::Config&);
  // The address of a member in the ring that runs Ringpop; empty: none is known. On the control thread.
  [[nodiscard]] std::string ringpop_member() const;
  // How members talk to each other, and the token for the app; before start(), and when keys, certificates or
  // the token have changed.
  void set_security(security::PeerSecurity, security::AppTokenPtr);
  // The secrets for the marks in session ids (SessionMarks). They apply from the next view.
  void set_mark_secrets(std::vector<std::string>);
  // With state.store: reports the store's id, or in `trouble` why it is unreachable. From any thread.
  void set_store(std::string id, std::string trouble);
  void start();  // resolves the seeds, joins, gossips
  // Leaves the ring, lets requests in flight complete and calls OnEnd (control/drain.hpp). Has no effect if
  // the node is already leaving.
  void leave(Millis timeout);
  void hurry();  // aborts the requests in flight now
  void stop();   // closes everything; no callback comes after it

  // --- from any thread, after start()

  // Runs an admin command of the API. Its reply comes on the control thread.
  void run(api::Command, api::Reply);
  // A call to this node itself that came in on a worker.
  void receive(net::IncomingCall);
  // A worker's request for a ringpop-node member.
  void call_proxy(net::ProxyCall);
  // A peer's connection for gossip whose TLS handshake was done by a worker.
  void adopt_gossip(net::Stream::Released, std::string remote);
  // A request was refused at the app's address: probe the app now.
  void app_refused();
  // A connection to another member broke or was refused: probe the member now.
  void peer_lost(const std::string& address);

  struct State;  // control_plane_state.hpp: for the parts of the control thread

 private:
  std::shared_ptr<State> state_;
};

}  // namespace ringside::control

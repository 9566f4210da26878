// One data thread. It accepts clients on every listener except the peer listener, takes over peer links from
// the control thread, and forwards requests. It shares nothing: a new View is posted to it, and only this
// thread writes its counters, which other threads read.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <span>
#include <string>

#include "daemon/api/api.hpp"
#include "daemon/api/stats.hpp"
#include "daemon/api/view.hpp"
#include "daemon/config/config.hpp"
#include "daemon/net/listener.hpp"
#include "daemon/net/proxy.hpp"
#include "daemon/net/tchannel_tunnel.hpp"
#include "daemon/net/uring.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/security/tls.hpp"
#include "daemon/security/tokens.hpp"
#include "daemon/worker/control.hpp"
#include "daemon/worker/downstream/client_limits.hpp"
#include "daemon/worker/upstream/shared_app.hpp"

namespace ringside::worker {

class Worker {
 public:
  // `index` is the position in metrics.workers. Constructed on the main thread before the threads start.
  // `app` is shared by all workers. If it is empty, this worker is the only user of the app.
  Worker(int index, const config::Config&, const obs::Metrics&, std::uint64_t seed, api::ViewPtr first_view,
         Control&, SharedApp app = {}, const ClientLimits& = {});
  ~Worker();  // stops and joins
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  struct Listeners {
    std::span<const net::ListeningSocket> api{}, ingress{}, tchannel{}, telemetry{}, dapr{};
  };
  void start(const Listeners&, std::unique_ptr<net::Uring>);  // nullptr: uses epoll only

  // These functions may be called from any thread.
  void set_view(api::ViewPtr);
  void adopt_http2(int fd, std::string first_bytes);     // takes ownership of the descriptor
  void adopt_tchannel(int fd, std::string first_bytes);  // likewise, for calls from another ringside
  void adopt_tls(int fd, std::string first_bytes, std::string remote);  // TlsAcceptor detects the protocol
  // Set before start(), and whenever keys, certificates or tokens change. `clients` is for the TLS listeners.
  // With null tokens, none is required of clients and none is sent to the app.
  struct Security {
    security::PeerSecurity peers{};
    security::TlsPtr clients{};
    security::TokensPtr tokens{};
    security::AppTokenPtr app_token{};
  };
  void set_security(Security);
  void relay(net::TunnelNews);
  void serve_proxied(net::ProxiedRequest);
  // Calls `next` on this worker's thread, after it has processed everything that was posted earlier.
  void after_all(std::function<void()> next);
  // Adds the keys that the app has recently served through this worker, then calls `next` on its thread.
  struct KeysServed {
    std::set<std::string> names;
    bool complete = true;  // no key has been evicted
  };
  void add_served_keys(std::shared_ptr<KeysServed>, std::function<void()> next);
  // Adds this worker's load to the sum, then calls `next` on this worker's thread.
  void add_stats(std::shared_ptr<api::Stats>, std::function<void()> next);
  // Stops accepting, lets in-flight requests finish, then calls `done` on this worker's thread.
  void drain(std::function<void()> done);
  // Aborts the requests that are at this node's app, or every request if `all` is set. The client gets a
  // reason where the protocol allows one.
  void cut(bool all);
  void end_moved();  // closes the tunnels and streams of keys that another member serves now
  void stop();

 private:
  void adopt(int fd, std::function<void(net::Socket)> taker);
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace ringside::worker

// One data thread: accepts clients on every listener but that of peers, takes over peers'
// links from the control thread, and forwards. It shares nothing: a new View comes by post, counters are read
// by others and written here alone.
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
  // `index` is its place in metrics.workers. Made on the main thread before the threads start.
  // `app`: made for all workers; empty: this one has the app for itself.
  Worker(int index, const config::Config&, const obs::Metrics&, std::uint64_t seed, api::ViewPtr first_view,
         Control&, SharedApp app = {}, const ClientLimits& = {});
  ~Worker();  // stops and joins
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  struct Listeners {
    std::span<const net::ListeningSocket> api{}, ingress{}, tchannel{}, telemetry{}, dapr{};
  };
  void start(const Listeners&, std::unique_ptr<net::Uring>);  // nullptr: with epoll alone

  // From any thread.
  void set_view(api::ViewPtr);
  void adopt_http2(int fd, std::string first_bytes);     // takes over the descriptor
  void adopt_tchannel(int fd, std::string first_bytes);  // of another ringside, for calls; the same
  void adopt_tls(int fd, std::string first_bytes, std::string remote);  // of who knows: TlsAcceptor finds out
  // Before start(), and when keys, certificates or tokens have changed. `clients`: for the listeners that
  // speak TLS. No tokens: none are asked for, and the app is sent none.
  struct Security {
    security::PeerSecurity peers{};
    security::TlsPtr clients{};
    security::TokensPtr tokens{};
    security::AppTokenPtr app_token{};
  };
  void set_security(Security);
  void relay(net::TunnelNews);
  void serve_proxied(net::ProxiedRequest);
  // Calls `next` on this worker's thread, when it has taken all that it was given before.
  void after_all(std::function<void()> next);
  // Adds the keys that this node's app has served last through this one, then calls `next` on its thread.
  struct KeysServed {
    std::set<std::string> names;
    bool complete = true;  // none has been forgotten
  };
  void add_served_keys(std::shared_ptr<KeysServed>, std::function<void()> next);
  // Adds this one's load, then calls `next` on this worker's thread.
  void add_stats(std::shared_ptr<api::Stats>, std::function<void()> next);
  // Stops accepting, lets what is under way finish, then calls `done` on this worker's thread.
  void drain(std::function<void()> done);
  // Ends the requests that are at this node's app, or with `all` every one; with a reason where there is room
  // for it.
  void cut(bool all);
  void end_moved();  // closes the tunnels and streams of keys that another member serves now
  void stop();

 private:
  void adopt(int fd, std::function<void(net::Socket)> taker);
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace ringside::worker

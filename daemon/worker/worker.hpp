// A worker thread. It accepts clients on every listener except the peer listener, takes over peer connections
// from the control thread, and forwards requests. Workers share nothing except `Shared`. Each new View (a
// snapshot of the ring and its members) is posted to the worker. Only the worker writes its own counters,
// although other threads read them.
//
// A slot is one of the app.max_concurrency requests that the app may handle at a time. The adapter serves the
// API of another runtime, so that apps written for it can use keys.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "daemon/api/api.hpp"
#include "daemon/api/stats.hpp"
#include "daemon/api/view.hpp"
#include "daemon/config/config.hpp"
#include "daemon/key_service/store_threads.hpp"
#include "daemon/net/listener.hpp"
#include "daemon/net/proxy.hpp"
#include "daemon/net/tchannel_tunnel.hpp"
#include "daemon/net/uring.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/security/tls.hpp"
#include "daemon/security/tokens.hpp"
#include "daemon/worker/exchange/control.hpp"
#include "daemon/worker/exchange/feature.hpp"
#include "daemon/worker/request/client.hpp"
#include "daemon/worker/upstream/app_pool.hpp"
#include "daemon/worker/upstream/app_queue.hpp"

namespace ringside::trace {
class SpanQueue;
}

namespace ringside::worker {

class Adapter;
struct Context;

// What all workers of a node share. It must outlive them.
struct Shared {
  // `metrics.workers` must already contain an entry for each worker.
  Shared(const config::Config&, obs::Metrics& metrics, std::span<const Feature* const>, std::uint64_t seed);

  std::shared_ptr<AppSlots> slots;  // null without app.max_concurrency
  // Tracks how many connections the app can handle.
  std::shared_ptr<AppCapacity> app_capacity;
  keys::KeyService key_service;
  Declarations declarations;  // the endpoints and headers of all features
  ByType<FeatureNode> features;
  std::optional<keys::StoreThreads> store;  // nullopt without state.store
  trace::SpanQueue* spans = nullptr;        // null: no traces are sent
  // Creates one worker's Adapter, which serves the API of another runtime. Null if there is no adapter. Only
  // the worker for which `is_first` is true delivers timers.
  std::function<std::unique_ptr<Adapter>(Context&, bool is_first)> make_adapter;
};

class Worker {
 public:
  // `index`: this worker's position in metrics.workers. Call on the main thread, before the threads start.
  Worker(int index, const config::Config&, const obs::Metrics&, std::uint64_t seed, api::ViewPtr first_view,
         Control&, Shared&, const ClientLimits& = {});
  ~Worker();  // stops and joins
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  struct Listeners {
    std::span<const net::ListeningSocket> api{}, ingress{}, tchannel{}, telemetry{}, adapter{};
  };
  void start(const Listeners&, std::unique_ptr<net::Uring>);  // with a null Uring, the worker uses epoll

  // The functions below may be called from any thread.
  void set_view(api::ViewPtr);
  void adopt_http2(int fd, std::string first_bytes);     // serves a peer's HTTP/2 connection; owns `fd`
  void adopt_tchannel(int fd, std::string first_bytes);  // serves a peer's TChannel connection; owns `fd`
  void adopt_tls(int fd, std::string first_bytes, std::string remote);  // TlsAcceptor detects the protocol
  // TLS settings and tokens. Call set_security() before start() and after each change. `clients` configures
  // the TLS listeners. If `tokens` is null, clients need no token. If `app_token` is null, no token is sent
  // to the app.
  struct Security {
    security::PeerSecurity peers{};
    security::TlsPtr clients{};
    security::TokensPtr tokens{};
    security::AppTokenPtr app_token{};
  };
  void set_security(Security);
  // Passes an update about a tunnel to this worker's TChannel relay.
  void pass_tunnel_update(net::TunnelUpdate);
  // Serves a request that a ringpop-node member has forwarded.
  void serve_proxied(net::ProxiedRequest);
  // Calls `next` on this worker's thread, after it has processed everything that was posted earlier.
  void after_pending_work(std::function<void()> next);
  void erase_turn_details(obs::ErasedKeys);  // asynchronous; after_pending_work() waits for it
  // Adds this worker's statistics to the running total, then calls `next` on this worker's thread.
  void add_stats(std::shared_ptr<api::Stats>, std::function<void()> next);
  // Stops accepting, lets in-flight requests finish, then calls `done` on this worker's thread.
  void drain(std::function<void()> done);
  // Aborts the requests that this node's app is serving or that are queued for it, or every request if `all`
  // is set. The client is told why if the protocol allows it.
  void cut(bool all);
  void end_moved();  // closes the tunnels and streams of keys that have moved to another member
  void stop();       // stops the thread and joins it

 private:
  // Wraps `fd` in a socket, and passes it to `on_socket` on the worker's thread.
  void adopt_socket(int fd, std::function<void(net::Socket)> on_socket);
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace ringside::worker

// Wires up the components of one worker thread, and passes connections, views and drains on to them. A view
// is a snapshot of the cluster's members and hash ring. A drain is a graceful shutdown, and a link is an
// HTTP/2 connection between two members.
//
// A slot is one of the app.max_concurrency requests that the app may handle at a time. A pin keeps a key on
// the member whose app serves it, even if the hash ring names another owner. The adapter serves the API of
// another runtime, so that apps written for it can use keys. A stage is request middleware.
#include "daemon/worker/worker.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/post.hpp>
#include <utility>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/net/connect.hpp"
#include "daemon/net/io_thread.hpp"
#include "daemon/net/owned.hpp"
#include "daemon/run/descriptor.hpp"
#include "daemon/worker/downstream/api_request.hpp"
#include "daemon/worker/downstream/client_session.hpp"
#include "daemon/worker/downstream/http2_server.hpp"
#include "daemon/worker/downstream/tls_acceptor.hpp"
#include "daemon/worker/exchange/load.hpp"
#include "daemon/worker/exchange/restart_queue.hpp"
#include "daemon/worker/request/route.hpp"
#include "daemon/worker/ringpop/proxy_req.hpp"
#include "daemon/worker/stages/open_ended.hpp"
#include "daemon/worker/stages/pipeline.hpp"
#include "daemon/worker/state/adapter.hpp"
#include "daemon/worker/state/placement.hpp"
#include "daemon/worker/state/state_call.hpp"
#include "daemon/worker/tchannel/relay.hpp"
#include "daemon/worker/upstream/app_queue.hpp"
#include "daemon/worker/upstream/connections.hpp"

namespace ringside::worker {

namespace {

keys::KeyService::Options key_options(const config::Config& config, std::size_t workers) {
  const bool stored = !config.state.store.empty();
  const std::size_t queue = static_cast<std::size_t>(config.forward.queue_per_key) * workers;
  const auto slots = static_cast<std::size_t>(config.app.max_concurrency);
  return {
      .settings = {.stored = stored,
                   .concurrency = std::max(1, config.app.key_concurrency),
                   .queue = queue,
                   // Concurrent reads of one key may use at most half of the app's slots.
                   .sharing = slots == 0 ? queue : std::clamp<std::size_t>(slots / 2, 1, queue),
                   .memory = stored ? static_cast<std::size_t>(config.state.memory) : limits::keys_memory,
                   .response_bytes = config.state.idempotency_max_per_key},
      .gives_turns = has_turns(config),
      .value_max = stored ? std::max<std::size_t>(1, static_cast<std::size_t>(config.state.value_max)) : 1};
}

}  // namespace

Shared::Shared(const config::Config& config, obs::Metrics& metrics,
               std::span<const Feature* const> enabled_features, std::uint64_t seed)
    : app_capacity(std::make_shared<AppCapacity>(config.app.max_concurrency, metrics.workers.size())),
      key_service(key_options(config, metrics.workers.size()), metrics.state, metrics.workers.size(), seed) {
  if (config.app.max_concurrency > 0) slots = std::make_shared<AppSlots>(config.app.max_concurrency);
  declarations.endpoints.add(core_endpoints());
  NodeSetup setup{config, metrics, key_service, features};
  for (const Feature* each : enabled_features) {
    declarations.add(*each);
    std::unique_ptr<FeatureNode> node = each->start(setup);
    key_service.add_part_type(node->part_type());
    features.add(std::move(node));
  }
}

// The components of one worker. Once its thread has started, only that thread uses them.
struct Worker::State {
  State(std::size_t index, const config::Config& config, const obs::Metrics& metrics, std::uint64_t seed,
        Control& control, Shared& shared)
      : thread("worker/" + std::to_string(index)),
        context(thread.context(), config, metrics, *metrics.workers[index], seed),
        access_guards(context.batch, shared.key_service, index),
        app_queue(context, shared.slots),
        connections(context, shared.app_capacity, index),
        relay(context, [this] { finish_draining(); }),
        restart_queue(context),
        load(seed ^ 1),
        peer_tls_acceptor(
            context, {.http2 = [this](net::Stream&& stream) { serve_http2(peers, std::move(stream), ""); },
                      .calls = [this](net::Stream&& stream) { relay.accept_peer(std::move(stream)); },
                      .gossip =
                          [&control](net::Stream::Released connection, std::string remote) {
                            control.adopt_gossip(std::move(connection), std::move(remote));
                          }}),
        ringpop_server(context, [this] { finish_draining(); }),
        detached(context, [this] { finish_draining(); }) {
    static_cast<Components&>(context) = {.control = &control,
                                         .dispatcher = &connections,
                                         .app_queue = &app_queue,
                                         .breakers = &connections.breakers,
                                         .relay = &relay,
                                         .restart_queue = &restart_queue,
                                         .watches = &watches,
                                         .detached = &detached,
                                         .declarations = &shared.declarations,
                                         .features = &features,
                                         .upstream_heads = &upstream_heads,
                                         .load = &load,
                                         .key_service = &shared.key_service,
                                         .access_guards = &access_guards,
                                         .store = shared.store ? &*shared.store : nullptr,
                                         .spans = shared.spans,
                                         .make_pipeline = make_pipeline};
    for (const auto& node : shared.features)
      if (auto feature = node->make_worker({context, index, [this] { finish_draining(); }}))
        features.add(std::move(feature));
    if (shared.make_adapter) adapter = shared.make_adapter(context, index == 0);
    context.adapter = adapter.get();
  }

  void accept(net::Socket socket, Client client) {
    const Listener listener = client.listener;
    if (!limiter.make_room(listener))
      return turn_away(context, std::move(socket), client, limiter.limit(listener));
    auto session = std::make_unique<ClientSession>(
        context, std::move(socket), std::move(client),
        [this](ClientSession& closed) { delete_later(clients, closed); },
        [this, listener](net::Stream&& stream, Client from) {
          limiter.add(serve_http2(http2_clients, std::move(stream), std::move(from)), listener);
        });
    limiter.add(*session, listener);
    clients.add(std::move(session));
  }

  template <class... Connection>
  Http2Server& serve_http2(net::Owned<Http2Server>& servers, Connection&&... connection) {
    auto server = std::make_unique<Http2Server>(
        context, std::forward<Connection>(connection)...,
        [this, &servers](Http2Server& closed) { delete_later(servers, closed); });
    if (context.draining) server->drain();
    return servers.add(std::move(server));
  }

  template <class Session>
  // Removes a closed connection, and destroys it at the end of the event loop's iteration.
  void delete_later(net::Owned<Session>& sessions, Session& closed) {
    auto taken = sessions.take(closed);
    if (!taken) return;
    limiter.remove(closed);
    context.batch.delete_later(std::move(taken), &closed);
    finish_draining();
  }

  // Makes the view current. Unlike set_view(), it does not react to what has changed.
  void install_view(api::ViewPtr view) {
    access_guards.set_ownership(view->ownership, view->cache_valid_since);
    context.view = std::move(view);
    context.update_self_address();
  }

  void set_view(api::ViewPtr view) {
    if (view->ring != context.view->ring && context.view->has_joined)
      context.past_rings.note(Clock::now(), context.view->ring);
    // past_rings lets this node keep serving keys that it owned recently. That is only safe while its app is
    // up, it uses the cluster's store, and the other members haven't taken over its keys.
    if (view->store_differs || view->gives_way ||
        (view->app.required && view->app.state != api::AppState::up))
      context.past_rings.forget();
    const bool new_routes = view->routes != context.view->routes;
    const bool app_moved = view->app_addresses != context.view->app_addresses;
    const bool self_moved = view->address != context.view->address;
    const bool ring_moved = view->ring != context.view->ring || view->phase != context.view->phase;
    // A draining node that loses its app or store stops serving its keys, although the ring is unchanged.
    const bool keys_moved = ring_moved || api::can_pin_keys(*context.view) != api::can_pin_keys(*view);
    const bool handovers_changed = view->awaited != context.view->awaited;
    const bool may_stand_in = view->drain.leaving && view->ring->servers().empty();
    const bool lost_owners = view->ring->servers().empty() && !context.view->ring->servers().empty();
    if (lost_owners) context.owner_until = Clock::now() + limits::owner_expected;
    // A node that has lost a network partition or the store refuses requests immediately, so that their
    // senders can try the members that are still serving.
    if (view->gives_way && !view->has_joined) context.owner_until = {};
    const api::ViewPtr before = context.view;
    install_view(std::move(view));
    upstream_heads.release_views();
    if (new_routes) context.compile_routes();
    if (app_moved) relay.leave_app();  // requests in flight finish at the app's old address
    // If this node's address has changed, HTTP connections to a remote app are replaced, because they are
    // bound to the old address. TChannel connections to the app stay open, because the app may send its own
    // calls over them.
    if (app_moved || self_moved) connections.leave_app();
    connections.on_view();
    relay.on_view();
    for (Http2Server* server : peers.snapshot()) server->on_view();
    load.forget_departed_members(*context.view);
    if (ring_moved || handovers_changed || may_stand_in) context.ring_waiters.wake();
    if (keys_moved || handovers_changed) access_guards.ring_changed();
    for (const auto& feature : features)
      feature->on_view({*before, ring_moved, keys_moved || handovers_changed});
    // A leaving node delays end_moved(), so that clients that reconnect are not routed back to this node.
    if (keys_moved && context.view->drain.state == api::DrainState::announcing)
      end_moved_timer.after(limits::announced_time);
    else if (keys_moved)
      end_moved();
    restart_queue.on_view(keys_moved || handovers_changed);
    if (keys_moved && context.view->app.state == api::AppState::down) cut(Cut::hanging);
    if (adapter) adapter->on_view();
    watches.on_view();
  }

  void drain(std::function<void()> done) {
    context.draining = true;
    on_drained = std::move(done);
    for (const auto& acceptor : acceptors) acceptor->drain_accept_queue();
    acceptors.clear();
    connections.app.close_idle();
    watches.end_all();
    for (const auto& feature : features) feature->drain();
    for (ClientSession* session : clients.snapshot()) session->drain();
    for (const auto& server : http2_clients) server->drain();
    for (const auto& server : peers) server->drain();
    relay.drain();
    end_open_ended(&OpenEndedStage::end_for_drain);
    finish_draining();
  }

  // Whether the key is on this node because it is pinned here or hosted here as an actor.
  [[nodiscard]] bool is_pinned_or_hosted_here(std::string_view key) const {
    const ownership::Place place = place_of(context, key);
    if (place.member.address != context.self_address) return false;
    return place.rule == ownership::Place::Rule::host ||
           context.key_service->holder(key, ownership::PinUse::visit, Clock::now()).here;
  }

  // Closes the tunnels and streams of keys that have moved to another member.
  void end_moved() { end_open_ended(&OpenEndedStage::end_if_moved); }

  // Calls `end` on each tunnel and stream. Iterates backwards because `end` may remove the entry.
  void end_open_ended(void (OpenEndedStage::*end)()) {
    const auto& all = context.open_ended;
    for (std::size_t i = all.size(); i-- > 0;)
      if (i < all.size()) (all[i]->*end)();
  }

  // Gracefully closes plaintext connections with other members if the security settings now forbid them.
  void close_forbidden_plaintext() {
    if (!context.security.dials_plain) connections.peers.retire_plain();
    relay.end_plain(context.security);
    for (const auto& server : peers)
      if (server->plain() && !context.security.takes_plain) server->drain();
  }

  // Aborts the in-flight requests that `what` selects.
  void cut(Cut what) {
    for (ClientSession* session : clients.snapshot()) session->cut(what);
    for (const auto* servers : {&http2_clients, &peers})
      for (const auto& server : *servers) server->cut(what);
    detached.cut(what);
    for (const auto& feature : features) feature->cut(what);
  }

  // Calls on_drained once no connection or request is left. The drain also waits for the links from peers,
  // because a peer needs the last responses and the GOAWAY to know which of its requests were executed.
  void finish_draining() {
    if (on_drained && clients.empty() && http2_clients.empty() && peers.empty() && ringpop_server.idle() &&
        detached.idle() && std::ranges::all_of(features, &FeatureWorker::is_idle) && relay.drained())
      std::exchange(on_drained, nullptr)();
  }

  net::IoThread thread;
  Context context;
  UpstreamHeads upstream_heads;
  keys::AccessGuards access_guards;
  AppQueue app_queue;
  Connections connections;
  Relay relay;
  RestartQueue restart_queue;
  Watches watches;
  Load load;
  std::unique_ptr<Adapter> adapter;
  ByType<FeatureWorker> features;  // after `adapter`, because their requests may have the adapter's stages
  TlsAcceptor peer_tls_acceptor;
  std::vector<std::unique_ptr<const WebGuard>> web_guards;  // for the API's and the adapter's listeners
  std::vector<std::unique_ptr<ApiAccess>> api_accesses;     // one for each API listener
  std::vector<std::unique_ptr<net::Acceptor>> acceptors;
  net::Owned<ClientSession> clients;
  // Incoming HTTP/2 connections from clients and from other members.
  net::Owned<Http2Server> http2_clients, peers;
  // Refers to `clients` and `http2_clients`, so it is destroyed before them.
  ConnectionLimiter limiter{context};
  RingpopServer ringpop_server;
  DetachedRequests detached;
  std::function<void()> on_drained;
  // Delays end_moved() while this node announces that it is leaving.
  net::Timer end_moved_timer{context.timers, [this] { end_moved(); }};
};

Worker::Worker(int index, const config::Config& config, const obs::Metrics& metrics, std::uint64_t seed,
               api::ViewPtr first_view, Control& control, Shared& shared, const ClientLimits& client_limits)
    : state_(
          std::make_unique<State>(static_cast<std::size_t>(index), config, metrics, seed, control, shared)) {
  state_->context.client_limits = client_limits;
  state_->install_view(std::move(first_view));
}

Worker::~Worker() {
  state_->thread.stop_and_join();
}

void Worker::start(const Listeners& listeners, std::unique_ptr<net::Uring> uring) {
  State* state = state_.get();
  const auto serve = [state](const net::ListeningSocket& listener, net::Acceptor::OnAccept on_accept) {
    state->acceptors.push_back(
        std::make_unique<net::Acceptor>(state->context.io, listener, std::move(on_accept)));
  };
  for (const auto& listener : listeners.tchannel)
    serve(listener,
          [state](net::Socket socket, const std::string&) { state->relay.accept_client(std::move(socket)); });
  for (const auto& listener : listeners.api) {
    state->web_guards.push_back(std::make_unique<const WebGuard>(state->context.config, listener.address(),
                                                                 state->context.view->address));
    state->api_accesses.push_back(std::make_unique<ApiAccess>(listener.address()));
    serve(listener, [state, tls = listener.address().tls, guard = state->web_guards.back().get(),
                     access = state->api_accesses.back().get()](net::Socket socket, std::string remote) {
      const auto caller = access->caller(socket.native_handle());
      state->accept(std::move(socket), Client{.address = std::move(remote),
                                              .secured = tls,
                                              .guard = guard,
                                              .access = access,
                                              .caller = caller});
    });
  }
  for (const auto& listener : listeners.ingress)
    serve(listener, [state, tls = listener.address().tls](net::Socket socket, std::string remote) {
      Client client = client_of_ingress(state->context.config, std::move(remote));
      client.secured = tls;
      client.number = state->context.rng.next();
      state->accept(std::move(socket), std::move(client));
    });
  for (const auto& listener : listeners.telemetry)
    serve(listener, [state, tls = listener.address().tls](net::Socket socket, std::string remote) {
      state->accept(std::move(socket),
                    Client{.listener = Listener::telemetry, .address = std::move(remote), .secured = tls});
    });
  for (const auto& listener : listeners.adapter) {
    state->web_guards.push_back(std::make_unique<const WebGuard>(state->context.config, listener.address(),
                                                                 state->context.view->address));
    serve(listener, [state, tls = listener.address().tls, guard = state->web_guards.back().get()](
                        net::Socket socket, std::string remote) {
      state->accept(
          std::move(socket),
          Client{
              .listener = Listener::adapter, .address = std::move(remote), .secured = tls, .guard = guard});
    });
  }
  for (const auto& feature : state_->features) feature->start();
  state_->thread.start(std::move(uring));
}

void Worker::set_view(api::ViewPtr view) {
  boost::asio::post(state_->context.io, [state = state_.get(), view = std::move(view)]() mutable {
    state->set_view(std::move(view));
  });
}

void Worker::adopt_http2(int fd, std::string first_bytes) {
  adopt_socket(fd, [state = state_.get(), bytes = std::move(first_bytes)](net::Socket socket) {
    state->serve_http2(state->peers, std::move(socket), std::string_view(bytes));
  });
}

void Worker::adopt_tchannel(int fd, std::string first_bytes) {
  adopt_socket(fd, [state = state_.get(), bytes = std::move(first_bytes)](net::Socket socket) {
    state->relay.accept_peer(std::move(socket), bytes);
  });
}

void Worker::adopt_tls(int fd, std::string first_bytes, std::string remote) {
  adopt_socket(fd,
               [state = state_.get(), bytes = std::move(first_bytes), from = std::move(remote)](
                   net::Socket socket) { state->peer_tls_acceptor.enter(std::move(socket), bytes, from); });
}

void Worker::set_security(Security security) {
  boost::asio::post(state_->context.io, [state = state_.get(), security = std::move(security)]() mutable {
    state->context.security = std::move(security.peers);
    state->context.client_tls = std::move(security.clients);
    state->context.app_token = std::move(security.app_token);
    for (auto& access : state->api_accesses) access->set_tokens(security.tokens);
    state->close_forbidden_plaintext();
  });
}

// The posted handler owns the descriptor, so that it is closed even if the worker stops before running the
// handler.
void Worker::adopt_socket(int fd, std::function<void(net::Socket)> on_socket) {
  boost::asio::post(state_->context.io, [state = state_.get(), owned = run::Descriptor(fd),
                                         on_socket = std::move(on_socket)]() mutable {
    net::Socket socket(state->context.io.get_executor());
    boost::system::error_code error;
    socket.assign(boost::asio::generic::stream_protocol(AF_INET, 0), owned.get(), error);
    if (error) return;
    // Makes the kernel end the connection if the member's host has vanished, even while
    // responses are in flight. Outgoing connections have the same setting.
    net::set_silent_peer_timeout(owned.release());
    socket.non_blocking(true, error);
    if (!error) on_socket(std::move(socket));
  });
}

void Worker::pass_tunnel_update(net::TunnelUpdate update) {
  boost::asio::post(state_->context.io, [state = state_.get(), update = std::move(update)]() mutable {
    state->relay.take(std::move(update));
  });
}

void Worker::add_stats(std::shared_ptr<api::Stats> sum, std::function<void()> next) {
  boost::asio::post(state_->context.io, [state = state_.get(), sum = std::move(sum), next = std::move(next)] {
    state->load.add_to(*sum, Clock::now());
    if (sum->inquiry) sum->inquiry->is_held = state->is_pinned_or_hosted_here(sum->inquiry->key);
    next();
  });
}

void Worker::erase_turn_details(obs::ErasedKeys keys) {
  boost::asio::post(state_->context.io,
                    [state = state_.get(), keys = std::move(keys)] { state->load.erase_turn_details(keys); });
}

void Worker::after_pending_work(std::function<void()> next) {
  boost::asio::post(state_->context.io, std::move(next));
}

void Worker::serve_proxied(net::ProxiedRequest request) {
  boost::asio::post(state_->context.io, [state = state_.get(), request = std::move(request)]() mutable {
    state->ringpop_server.serve(std::move(request));
  });
}

void Worker::drain(std::function<void()> done) {
  boost::asio::post(state_->context.io, [state = state_.get(), done = std::move(done)]() mutable {
    state->drain(std::move(done));
  });
}

void Worker::end_moved() {
  boost::asio::post(state_->context.io, [state = state_.get()] { state->end_moved(); });
}

void Worker::cut(bool all) {
  boost::asio::post(state_->context.io,
                    [state = state_.get(), all] { state->cut(all ? Cut::all : Cut::at_app); });
}

void Worker::stop() {
  state_->thread.stop_and_join();
}

}  // namespace ringside::worker

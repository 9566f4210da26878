#include "daemon/worker/worker.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/post.hpp>
#include <unordered_map>
#include <utility>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/net/connect.hpp"
#include "daemon/net/io_thread.hpp"
#include "daemon/worker/dapr/actor_callbacks.hpp"
#include "daemon/worker/dapr/actor_service.hpp"
#include "daemon/worker/downstream/client_session.hpp"
#include "daemon/worker/downstream/http2_server.hpp"
#include "daemon/worker/downstream/tls_acceptor.hpp"
#include "daemon/worker/downstream/turn_away.hpp"
#include "daemon/worker/downstream/watch.hpp"
#include "daemon/worker/downstream/web_guard.hpp"
#include "daemon/worker/held_keys.hpp"
#include "daemon/worker/load.hpp"
#include "daemon/worker/request/admission.hpp"
#include "daemon/worker/request/detached_requests.hpp"
#include "daemon/worker/request/restart_queue.hpp"
#include "daemon/worker/ringpop/ringpop_client.hpp"
#include "daemon/worker/ringpop/ringpop_server.hpp"
#include "daemon/worker/state/alarm_calls.hpp"
#include "daemon/worker/state/state_client.hpp"
#include "daemon/worker/tchannel/relay.hpp"
#include "daemon/worker/upstream/app_links.hpp"
#include "daemon/worker/upstream/app_pool.hpp"
#include "daemon/worker/upstream/breakers.hpp"
#include "daemon/worker/upstream/other_apps.hpp"
#include "daemon/worker/upstream/peer_links.hpp"

namespace ringside::worker {

struct Worker::State {
  State(int index, const config::Config& config, const obs::Metrics& metrics, std::uint64_t seed,
        Control& control, const SharedApp& shared)
      : thread("worker/" + std::to_string(index)),
        context(thread.context(), config, metrics, *metrics.workers[static_cast<std::size_t>(index)], seed),
        admission(context, shared.slots, static_cast<std::size_t>(index)),
        breakers(context),
        links(context),
        app(context, shared.room, static_cast<std::size_t>(index)),
        app_links(context),
        proxy(context),
        relay(context, [this] { finish_draining(); }),
        room(context),
        load(seed ^ 1),
        held_keys(shared.held_keys),
        door(context, {.http2 = [this](net::Stream&& stream) { adopt(std::move(stream)); },
                       .calls = [this](net::Stream&& stream) { relay.accept_peer(std::move(stream)); },
                       .gossip =
                           [&control](net::Stream::Released connection, std::string remote) {
                             control.adopt_gossip(std::move(connection), std::move(remote));
                           }}),
        proxied(context, [this] { finish_draining(); }),
        detached(context, [this] { finish_draining(); }) {
    if (shared.state) {
      state_service = shared.state;
      state_client.emplace(context, *state_service, static_cast<std::size_t>(index));
      context.state = &*state_client;
      actors = shared.actors;
      context.actors = actors.get();
      if (actors) context.other_apps = &other_apps.emplace(context);
      if (index == 0 && actors) callbacks.emplace(context, *actors);
      if (index == 0 && state_service->has_store())
        alarms.emplace(context, *state_service, callbacks ? &*callbacks : nullptr);
    }
    context.app = &app;
    context.app_links = &app_links;
    context.admission = &admission;
    context.breakers = &breakers;
    context.peers = &links;
    context.proxy = &proxy;
    context.relay = &relay;
    context.restart_queue = &room;
    context.watches = &watches;
    context.detached = &detached;
    context.upstream_heads = &upstream_heads;
    context.load = &load;
    context.held_keys = held_keys.get();
    context.control = &control;
  }

  void accept(net::Socket socket, Client client) {
    if (clients.size() + http2_clients.size() >= context.client_limits.connections)
      return turn_away(context, std::move(socket), client);
    auto session = std::make_unique<ClientSession>(
        context, std::move(socket), std::move(client),
        [this](ClientSession& closed) { delete_later(clients, closed); },
        [this](net::Stream&& stream, Client from) { accept_http2(std::move(stream), std::move(from)); });
    clients.emplace(session.get(), std::move(session));
  }

  void accept_http2(net::Stream&& stream, Client client) {
    auto server =
        std::make_unique<Http2Server>(context, std::move(stream), std::move(client),
                                      [this](Http2Server& closed) { delete_later(http2_clients, closed); });
    if (context.draining) server->drain();
    http2_clients.emplace(server.get(), std::move(server));
  }

  void adopt(net::Socket socket, std::string_view first_bytes) {
    auto server = std::make_unique<Http2Server>(context, std::move(socket), first_bytes,
                                                [this](Http2Server& closed) { delete_later(peers, closed); });
    if (context.draining) server->drain();
    peers.emplace(server.get(), std::move(server));
  }

  void adopt(net::Stream&& stream) {
    auto server = std::make_unique<Http2Server>(context, std::move(stream),
                                                [this](Http2Server& closed) { delete_later(peers, closed); });
    if (context.draining) server->drain();
    peers.emplace(server.get(), std::move(server));
  }

  template <class Session>
  void delete_later(std::unordered_map<Session*, std::unique_ptr<Session>>& sessions, Session& closed) {
    const auto found = sessions.find(&closed);
    if (found == sessions.end()) return;
    context.batch.delete_later(std::move(found->second), &closed);
    sessions.erase(found);
    finish_draining();
  }

  void set_view(api::ViewPtr view) {
    if (view->ring != context.view->ring) context.past_rings.note(Clock::now(), context.view->ring);
    if (view->app.required && view->app.state != api::AppState::up) context.past_rings.forget();
    const bool new_routes = view->routes != context.view->routes;
    const bool app_moved = view->app_at != context.view->app_at;
    const bool ring_moved = view->ring != context.view->ring || view->phase != context.view->phase;
    const bool holders_known = view->holder_rings != context.view->holder_rings;
    const bool may_stand_in = view->drain.leaving && view->ring->servers().empty();
    const bool lost_owners = view->ring->servers().empty() && !context.view->ring->servers().empty();
    if (lost_owners) context.owner_until = Clock::now() + limits::owner_expected;
    context.view = std::move(view);
    upstream_heads.release_views();
    if (new_routes) context.take_routes();
    context.take_self_address();
    if (app_moved) leave_app();
    breakers.forget_absent();
    links.on_view();
    relay.on_view();
    proxy.on_view();
    load.forget_absent(*context.view);
    if (ring_moved || holders_known || may_stand_in) context.ring_waiters.wake();
    if (ring_moved && state_client) state_client->ring_changed();
    // Until the other members know that this one is leaving, they would route reconnecting clients back here.
    if (ring_moved && context.view->drain.state == api::DrainState::announcing)
      after_announcement.after(limits::announced_time);
    else if (ring_moved)
      end_moved();
    room.on_view(ring_moved);
    if (ring_moved && context.view->app.state == api::AppState::down) cut(Cut::hanging);
    if (callbacks) callbacks->on_view();
    watches.on_view();
  }

  // Called when the app's address has changed. In-flight requests finish at the old address.
  void leave_app() {
    app.leave();
    app_links.leave();
    relay.leave_app();
  }

  void drain(std::function<void()> done) {
    context.draining = true;
    on_drained = std::move(done);
    if (callbacks) callbacks->drain([this] { finish_draining(); });
    for (const auto& acceptor : acceptors) acceptor->take_waiting();
    acceptors.clear();
    app.close_idle();
    watches.end_all();
    std::vector<ClientSession*> open;
    for (const auto& entry : clients) open.push_back(entry.first);
    for (ClientSession* session : open) session->drain();
    for (const auto& entry : http2_clients) entry.first->drain();
    for (const auto& entry : peers) entry.first->drain();
    relay.drain();
    end_open_ended([](HttpExchange& exchange) { exchange.close_upgrade(UpgradeEnd::draining); });
    finish_draining();
  }

  void end_moved() {
    end_open_ended([](HttpExchange& exchange) { exchange.ring_moved(); });
  }

  // Iterates backwards, because an exchange that ends is replaced by the last element.
  void end_open_ended(const auto& end) {
    if (context.config.forward.upgrade_on_move != config::UpgradeOnMove::close) return;
    const auto& all = context.open_ended;
    for (std::size_t i = all.size(); i-- > 0;)
      if (i < all.size()) end(*all[i]);
  }

  // Gracefully closes the plaintext connections between members that are no longer allowed.
  void end_plain() {
    if (!context.security.dials_plain) links.retire_plain();
    relay.end_plain(context.security);
    for (const auto& entry : peers)
      if (entry.first->plain() && !context.security.takes_plain) entry.first->drain();
  }

  void cut(Cut what) {
    std::vector<ClientSession*> sessions;
    for (const auto& entry : clients) sessions.push_back(entry.first);
    for (ClientSession* session : sessions) session->cut(what);
    for (const auto* servers : {&http2_clients, &peers})
      for (const auto& entry : *servers) entry.first->cut(what);
    detached.cut(what);
    if (alarms) alarms->cut(what);
    if (callbacks) callbacks->cut(what);
  }

  // A peer's link closes only after its responses and the GOAWAY have been written, because the peer must
  // know which requests were executed.
  void finish_draining() {
    if (on_drained && clients.empty() && http2_clients.empty() && peers.empty() && proxied.idle() &&
        detached.idle() && (!callbacks || callbacks->idle()) && relay.drained())
      std::exchange(on_drained, nullptr)();
  }

  net::IoThread thread;
  Context context;
  UpstreamHeads upstream_heads;
  Admission admission;
  Breakers breakers;
  PeerLinks links;
  AppPool app;
  AppLinks app_links;
  RingpopClient proxy;
  Relay relay;
  RestartQueue room;
  Watches watches;
  Load load;
  std::shared_ptr<HeldKeys> held_keys;
  std::shared_ptr<StateService> state_service;
  std::optional<StateClient> state_client;
  std::shared_ptr<ActorService> actors;
  std::optional<OtherApps> other_apps;
  std::optional<ActorCallbacks> callbacks;  // on the first worker only, like `alarms`
  std::optional<AlarmCalls> alarms;
  TlsAcceptor door;
  std::vector<std::unique_ptr<const WebGuard>> guards;  // one for each API or Dapr listener
  std::vector<std::unique_ptr<ApiAccess>> accesses;     // one for each API listener
  std::vector<std::unique_ptr<net::Acceptor>> acceptors;
  std::unordered_map<ClientSession*, std::unique_ptr<ClientSession>> clients;
  std::unordered_map<Http2Server*, std::unique_ptr<Http2Server>> http2_clients, peers;
  RingpopServer proxied;
  DetachedRequests detached;
  std::function<void()> on_drained;
  net::Timer after_announcement{context.timers, [this] { end_moved(); }};
};

Worker::Worker(int index, const config::Config& config, const obs::Metrics& metrics, std::uint64_t seed,
               api::ViewPtr first_view, Control& control, SharedApp app, const ClientLimits& client_limits)
    : state_(std::make_unique<State>(
          index, config, metrics, seed, control,
          app.room ? app
                   : SharedApp::make(config.app.max_concurrency, static_cast<std::size_t>(index) + 1))) {
  state_->context.client_limits = client_limits;
  state_->context.view = std::move(first_view);
  state_->context.take_self_address();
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
    state->guards.push_back(std::make_unique<const WebGuard>(state->context.config, listener.address(),
                                                             state->context.view->address));
    state->accesses.push_back(std::make_unique<ApiAccess>(listener.address()));
    serve(listener, [state, tls = listener.address().tls, guard = state->guards.back().get(),
                     access = state->accesses.back().get()](net::Socket socket, std::string remote) {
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
  for (const auto& listener : listeners.dapr) {
    state->guards.push_back(std::make_unique<const WebGuard>(state->context.config, listener.address(),
                                                             state->context.view->address));
    serve(listener, [state, tls = listener.address().tls, guard = state->guards.back().get()](
                        net::Socket socket, std::string remote) {
      state->accept(
          std::move(socket),
          Client{.listener = Listener::dapr, .address = std::move(remote), .secured = tls, .guard = guard});
    });
  }
  if (state_->alarms) state_->alarms->start();
  state_->thread.start(std::move(uring));
}

void Worker::set_view(api::ViewPtr view) {
  boost::asio::post(state_->context.io, [state = state_.get(), view = std::move(view)]() mutable {
    state->set_view(std::move(view));
  });
}

void Worker::adopt_http2(int fd, std::string first_bytes) {
  adopt(fd, [state = state_.get(), bytes = std::move(first_bytes)](net::Socket socket) {
    state->adopt(std::move(socket), bytes);
  });
}

void Worker::adopt_tchannel(int fd, std::string first_bytes) {
  adopt(fd, [state = state_.get(), bytes = std::move(first_bytes)](net::Socket socket) {
    state->relay.accept_peer(std::move(socket), bytes);
  });
}

void Worker::adopt_tls(int fd, std::string first_bytes, std::string remote) {
  adopt(fd, [state = state_.get(), bytes = std::move(first_bytes), from = std::move(remote)](
                net::Socket socket) { state->door.enter(std::move(socket), bytes, from); });
}

void Worker::set_security(Security security) {
  boost::asio::post(state_->context.io, [state = state_.get(), security = std::move(security)]() mutable {
    state->context.security = std::move(security.peers);
    state->context.client_tls = std::move(security.clients);
    state->context.app_token = std::move(security.app_token);
    for (auto& access : state->accesses) access->set_tokens(security.tokens);
    state->end_plain();
  });
}

void Worker::adopt(int fd, std::function<void(net::Socket)> taker) {
  boost::asio::post(state_->context.io, [state = state_.get(), fd, taker = std::move(taker)] {
    net::Socket socket(state->context.io.get_executor());
    boost::system::error_code error;
    socket.assign(boost::asio::generic::stream_protocol(AF_INET, 0), fd, error);
    if (error) {
      ::close(fd);
      return;
    }
    // As on outgoing connections, this detects a member whose host has vanished, even while responses are in
    // flight.
    net::end_when_silent(fd);
    socket.non_blocking(true, error);
    if (!error) taker(std::move(socket));
  });
}

void Worker::relay(net::TunnelNews news) {
  boost::asio::post(state_->context.io, [state = state_.get(), news = std::move(news)]() mutable {
    state->relay.take(std::move(news));
  });
}

void Worker::add_stats(std::shared_ptr<api::Stats> sum, std::function<void()> next) {
  boost::asio::post(state_->context.io, [state = state_.get(), sum = std::move(sum), next = std::move(next)] {
    api::add(*sum, state->load.stats());
    next();
  });
}

void Worker::add_served_keys(std::shared_ptr<KeysServed> sum, std::function<void()> next) {
  boost::asio::post(state_->context.io, [state = state_.get(), sum = std::move(sum), next = std::move(next)] {
    if (const auto& served = state->context.served_keys) {
      served->for_each([&](const std::string& key) { sum->names.insert(key); });
      sum->complete = sum->complete && served->complete();
    }
    next();
  });
}

void Worker::after_all(std::function<void()> next) {
  boost::asio::post(state_->context.io, std::move(next));
}

void Worker::serve_proxied(net::ProxiedRequest request) {
  boost::asio::post(state_->context.io, [state = state_.get(), request = std::move(request)]() mutable {
    state->proxied.serve(std::move(request));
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

// The shell around swim::Node: see control_plane.hpp for what it does, step() for how.
#include "daemon/control/control_plane.hpp"

#include <boost/asio/post.hpp>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/config/swim_config.hpp"
#include "daemon/control/control_plane_state.hpp"
#include "daemon/control/membership/advertise.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/obs/notice_log.hpp"
#include "daemon/routes/rule.hpp"
#include "daemon/swim/member.hpp"

namespace ringside::control {

using obs::Level;

Result<Address, std::string> ControlPlane::State::listen() {
  const auto address = parse_address(config.listen.peer);
  if (!address) return "cannot listen on '" + config.listen.peer + "' (listen.peer): " + address.error();
  auto opened = net::ListeningSocket::open(*address, "listen.peer");
  if (!opened) return std::move(opened).error();
  listening.emplace(std::move(*opened));
  auto advertised = advertised_address(config.advertise, listening->address(), config.join.seeds);
  if (!advertised) return std::move(advertised).error();
  self = advertised->to_string();
  cluster = {config.cluster, config.app.id};
  const bool chosen = config.advertise.empty() && listening->address().is_wildcard();
  address_keeper.emplace(io, *advertised, chosen,
                         AddressKeeper::Network{.members = [this] { return member_addresses(); },
                                                .connected_at = [this] { return peers->reached_at(); },
                                                .move = [this](const std::string& to) { move_to(to); },
                                                .own_hosts = own_hosts});
  members_keeper = std::make_unique<MembersKeeper>(io, config.node.data_dir, config.cluster, metrics);
  auto told = Webhooks::open(io, config, metrics);
  if (!told) return std::move(told).error();
  webhooks = std::move(*told);
  if (StatsdExporter::wanted(config)) {
    statsd.emplace(io, config, self, all_metrics);
    if (auto ready = statsd->open(); !ready) return std::move(ready).error();
  }
  return listening->address();
}

// Creates the core and its inputs. The callbacks may capture `this`: no part calls back after stop().
void ControlPlane::State::assemble() {
  node.emplace(self, config::swim_config(config), Rng(random_bits()), now());
  peers.emplace(io, tchannel_options(), limits::peer_connections,
                net::TchannelPeers::Events{
                    .call = [this](net::IncomingCall call) { dispatch(std::move(call)); },
                    .met = [this](const net::TchannelIdentity& peer) { on_met(peer); },
                    .misbehaved = [this](const std::string& peer,
                                         const std::string& what) { on_misbehaved(peer, what); },
                    .foreign = [this](net::TunnelNews news) { workers.relay(std::move(news)); },
                    .turned_away = [this] { metrics.connections_too_many.add(); },
                    .lost = [this](const std::string& lost) { on_lost(lost); },
                    .other_cluster = [this](const std::string& peer,
                                            const ClusterId& theirs) { on_other_cluster(peer, theirs); },
                    .name_of = [this](const std::string& member) { return name_of(member); }});
  proxy.emplace(io, *peers, config, metrics,
                [this](net::ProxiedRequest request) { workers.serve_proxied(std::move(request)); });
  transport.emplace(
      [this](std::string_view addressee, const std::string& caller, bool is_join) {
        // After an outage, the members of one cluster may have each other's addresses, or new names.
        return addressee == config.node.name || (is_join && members_keeper->remembers(addressee, caller));
      },
      *peers, metrics,
      [this](ReplyId id, const ringpop::Request& request) {
        if (statsd) statsd->add(obs::ringpop_stat(request));
        const bool alone = node->member_count() == 1 && std::holds_alternative<ringpop::Join>(request);
        if (alone)
          for (const std::string& host : peers->reached_at()) address_keeper->on_connected(host);
        step([&](swim::Node& core, Now time, swim::Outbox& out) { core.on_request(time, id, request, out); });
      },
      [this](CallId id, Result<ringpop::Response> response) {
        const auto* joined = response ? std::get_if<ringpop::JoinResponse>(&*response) : nullptr;
        if (joined != nullptr && !node->ready())
          address_keeper->on_connected(peers->local_host_towards(joined->coordinator));
        step([&](swim::Node& core, Now time, swim::Outbox& out) {
          core.on_response(time, id, std::move(response), out);
        });
      },
      [this](const std::string& member) { return name_of(member); },
      [this](const std::string& peer, const std::string& what) { on_misbehaved(peer, what); });
  tracer.emplace(*peers);
  peer_resolver.emplace(io, limits::seed_look_up_time);
  app.emplace(io, config.app, all_metrics, [this] { on_app(); });
  if (!config.listen.dapr.empty())
    actors = std::make_unique<ActorTypes>(io, *app, [this](std::string types) {
      if (config.ring.identity == config::Identity::name)
        step([&](swim::Node& core, Now time, swim::Outbox& out) {
          core.set_actor_types(time, std::move(types), out);
        });
      publish_soon();
    });
}

void ControlPlane::State::start() {
  assemble();
  if (!has_place())
    obs::log(Level::info, "no_app",
             {{"meaning", "this node is a member but owns no keys"},
              {"remedy", "set app.address to give it an app"}});
  port.emplace(
      io, *listening, limits::peer_connections, limits::tchannel_init_time,
      PeerPort::Events{
          .allows = [this](const std::string& remote) { return allows(remote); },
          .tchannel =
              [this](int fd, std::string first_bytes, const std::string& remote) {
                peers->adopt({.fd = fd, .bytes = std::move(first_bytes)}, remote);
              },
          .http2 = [this](int fd, std::string first_bytes,
                          const std::string&) { workers.adopt_http2(fd, std::move(first_bytes)); },
          .calls = [this](int fd,
                          std::string first_bytes) { workers.adopt_calls(fd, std::move(first_bytes)); },
          .tls =
              [this](int fd, std::string first_bytes, std::string remote) {
                workers.adopt_tls(fd, std::move(first_bytes), std::move(remote));
              },
          .turned_away = [this](PeerPort::TurnedAway why,
                                const std::string& peer) { on_turned_away(why, peer); }});
  use_security();
  seeds.emplace(io, config.join.seeds, members_keeper->remembered(), Rng(random_bits()), self,
                config.join.refresh,
                [this](const std::vector<std::string>& addresses) { join_seeds(addresses); });
  app->start();
  address_keeper->start();
  if (!config.advertise.empty()) look_who_has_our_address();  // otherwise it is a local listen address
  seeds->start();
  first_member_at = Clock::now() + limits::first_member_time;
  first_member_timer.expires_at(first_member_at);
  first_member_timer.async_wait([self = shared_from_this()](boost::system::error_code aborted) {
    if (!aborted && !self->stopped) self->publish();
  });
  limit_join();
  publish();
}

void ControlPlane::State::limit_join() {
  const Millis limit = config.join.timeout;
  if (limit == Millis::zero()) return;
  join_timer.expires_after(limit);
  join_timer.async_wait([self = shared_from_this(), limit](boost::system::error_code aborted) {
    if (aborted || self->stopped || self->drain.active()) return;
    self->publish();
    const auto& wanted = self->config.join.seeds;
    const bool alone = !wanted.empty() && !self->joining().joined && self->view->members.size() <= 1;
    if (self->view->phase == api::Phase::ready && !alone) return;
    const std::string why =
        alone ? "none of the " + std::to_string(wanted.size()) + " seeds (join.seeds) has answered"
              : self->view->phase_reason;
    self->end("not joined within " + print_duration(limit) + " (join.timeout): " + why);
  });
}

void ControlPlane::State::join_seeds(const std::vector<std::string>& addresses) {
  if (!node->ready()) address_keeper->on_seeds(seeds->addresses());
  step([&](swim::Node& core, Now time, swim::Outbox& out) { core.join(time, addresses, out); });
  publish_soon();
}

void ControlPlane::State::on_notice(const swim::Notice& notice) {
  obs::note(notice, metrics);
  if (std::holds_alternative<swim::RingInputChanged>(notice)) ring_changed = true;
  if (std::holds_alternative<swim::HealDue>(notice)) heal_with_seeds(nullptr);
  if (const auto* refuted = std::get_if<swim::Refuted>(&notice); refuted != nullptr && refuted->was_alive)
    look_who_has_our_address();
  if (const auto* judged = std::get_if<swim::OwnAddressJudged>(&notice))  // not within the core's step
    boost::asio::post(io, [self = shared_from_this(), reachable = judged->reachable] {
      if (!self->stopped) self->address_keeper->on_judged(reachable);
    });
  publish_soon();
}

TicketId ControlPlane::State::ticket(TaskDone done) {
  const TicketId id{++last_ticket};
  tasks.emplace(id, std::move(done));
  return id;
}

void ControlPlane::State::on_app() {
  const bool absent = app->app().state == api::AppState::none && !config.ring.without_app;
  const bool has_state = config.state.store.empty() || (!store.id.empty() && store.differs.empty());
  const auto place = absent                          ? swim::App::none
                     : app->has_place() && has_state ? swim::App::ready
                                                     : swim::App::down;
  if (actors) actors->on_app();
  if (!drain.leaving())
    step([&](swim::Node& core, Now time, swim::Outbox& out) {
      // Only marks of sessions need it, and members without names have no labels.
      if (has_sessions && config.ring.identity == config::Identity::name)
        core.set_app_life(time, app->life(), out);
      core.set_app(time, place, out);
    });
  publish_soon();
}

// A key must not be served without its state. If two members have different stores, the one in the ring stays
// there. If both are in the ring, the one with the lower address stays.
std::string ControlPlane::State::find_other_store() const {
  if (store.id.empty()) return {};
  for (const auto& row : node->members()) {
    const auto theirs = swim::label_of(row.labels, swim::store_label);
    if (row.address == self || !reachable(row.status) || theirs.empty() || theirs == store.id) continue;
    if (!node->is_in_ring(self) || row.address < self) return row.name;
  }
  return {};
}

void ControlPlane::State::rearm() {
  // While another process has this address, no response arrives, and probes would declare all others dead.
  const Instant next = address_taken_by.empty() ? node->next_deadline() : never;
  if (next == armed_for) return;
  armed_for = next;
  if (next == never) {
    swim_timer.cancel();
    return;
  }
  swim_timer.expires_at(next);
  swim_timer.async_wait([self = shared_from_this()](boost::system::error_code aborted) {
    if (aborted || self->stopped) return;
    self->armed_for = never;
    self->step([](swim::Node& core, Now time, swim::Outbox& out) { core.on_deadline(time, out); });
  });
}

void ControlPlane::State::publish_soon() {
  if (publish_posted) return;
  publish_posted = true;
  boost::asio::post(io, [self = shared_from_this()] {
    self->publish_posted = false;
    if (!self->stopped) self->publish();
  });
}

void ControlPlane::State::publish() {
  if (std::string other = find_other_store(); other != store.differs) {
    store.differs = std::move(other);
    on_app();
  }
  view = view_maker.make(
      *node,
      {drain.view(), joining(), std::exchange(ring_changed, false), kinds, *app, view_made = Clock::now(),
       cluster.app, store.differs, store.trouble, actors ? actors->config() : nullptr},
      metrics);
  if (statsd) statsd->on_ring(view->ring);
  tracer->on_view(now().wall, *view);
  webhooks->on_view(view);
  workers.publish(view);
  holders.on_view();
  meet_strangers();
  if (members_keeper->keeps()) remember_members();
}

// Includes faulty members: after a power cut, all others may have been declared faulty.
void ControlPlane::State::remember_members() {
  MemberNames names;
  for (const auto& member : view->members)
    if (member.name != member.address) names.emplace(member.address, member.name);
  members_keeper->keep(member_addresses(), std::move(names));
}

// The core treats remembered members as seeds, but their addresses may now belong to another cluster.
void ControlPlane::State::send(swim::Send&& call) {
  if (call.is_from_join && !seeds->names(call.to)) call.addressee = members_keeper->remembered_name(call.to);
  transport->send(std::move(call));
}

// The join status, from the seeds. A node is the first member of a cluster if the seeds include it and no
// other seed responds for a while.
PhaseInput ControlPlane::State::joining() const {
  PhaseInput input;
  input.address_taken_by = address_taken_by;
  input.seeds_looked_up = seeds && seeds->looked_up();
  if (!config.state.store.empty() && store.id.empty())
    input.store_trouble = store.trouble.empty() ? "it is being opened" : store.trouble;
  if (!seeds || config.join.seeds.empty()) return input;
  const auto core = node->joining();
  const bool names_us = core.named_ourselves || seeds->names(self);
  input.joined = node->ready() && names_us && seeds->all_found();
  input.may_be_alone =
      config.join.alone || (names_us && !core.turned_away && Clock::now() >= first_member_at);
  input.last_error = core.last_error.empty() ? seeds->last_failure() : core.last_error;
  return input;
}

std::vector<std::string> ControlPlane::State::member_addresses() const {
  std::vector<std::string> others;
  if (!view) return others;
  for (const auto& member : view->members)
    if (!member.self && member.status != ringpop::Status::tombstone) others.push_back(member.address);
  return others;
}

void ControlPlane::State::end(const std::string& error) {
  if (stopped) return;
  stop();
  on_end(error);
}

void ControlPlane::State::stop() {
  if (std::exchange(stopped, true)) return;
  swim_timer.cancel();
  join_timer.cancel();
  drain_timer.cancel();
  notice.reset();
  address_timer.cancel();
  first_member_timer.cancel();
  address_keeper.reset();
  actors.reset();
  app.reset();
  peer_resolver.reset();
  seeds.reset();
  members_keeper.reset();
  statsd.reset();
  webhooks.reset();
  port.reset();
  if (peers) peers->close();
  listening.reset();
}

ControlPlane::ControlPlane(boost::asio::io_context& io, const config::Config& config, obs::Metrics& metrics,
                           Workers& workers, api::Configuration& settings, OnEnd on_end)
    : state_(std::make_shared<State>(io, config, metrics, workers, settings, std::move(on_end))) {}

ControlPlane::~ControlPlane() {
  stop();
}

Result<Address, std::string> ControlPlane::listen() {
  return state_->listen();
}

void ControlPlane::set_io(std::string io) {
  state_->view_maker.set_io(std::move(io));
}

void ControlPlane::set_api_listeners(std::vector<std::string> listeners) {
  state_->view_maker.set_api_listeners(std::move(listeners));
}

void ControlPlane::set_settings(const config::Config& in_force) {
  state_->view_maker.set_settings(in_force);
  const bool had_sessions = std::exchange(state_->has_sessions, routes::have_sessions(in_force.routes));
  if (!state_->view || state_->stopped) return;
  if (state_->has_sessions && !had_sessions) state_->on_app();
  state_->publish();
}

std::string ControlPlane::ringpop_member() const {
  if (!state_->view) return {};
  const api::MemberView* member = api::ringpop_member(*state_->view);
  return member == nullptr ? "" : member->address;
}

void ControlPlane::set_mark_secrets(std::vector<std::string> secrets) {
  state_->view_maker.set_mark_secrets(std::move(secrets));
}

void ControlPlane::set_security(security::PeerSecurity security, security::AppTokenPtr app_token) {
  state_->security = std::move(security);
  state_->app_token = std::move(app_token);
  state_->use_security();
}

void ControlPlane::adopt_gossip(net::Stream::Released connection, std::string remote) {
  boost::asio::post(
      state_->io, [state = state_, connection = std::move(connection), remote = std::move(remote)]() mutable {
        state->adopt_gossip(std::move(connection), remote);
      });
}

void ControlPlane::start() {
  state_->start();
}

void ControlPlane::leave(Millis timeout) {
  state_->begin_leave(timeout);
}

void ControlPlane::hurry() {
  state_->drain.hurry(now());
}

void ControlPlane::run(api::Command command, api::Reply reply) {
  boost::asio::post(state_->io, [state = state_, command = std::move(command), reply = std::move(reply)] {
    if (!state->stopped) command(*state, reply);
  });
}

void ControlPlane::call_proxy(net::ProxyCall call) {
  boost::asio::post(state_->io, [state = state_, call = std::move(call)]() mutable {
    if (!state->stopped) state->proxy->send(std::move(call));
  });
}

void ControlPlane::receive(net::IncomingCall call) {
  boost::asio::post(state_->io, [state = state_, call = std::move(call)]() mutable {
    if (!state->stopped) state->dispatch(std::move(call));
  });
}

void ControlPlane::set_store(std::string id, std::string trouble) {
  boost::asio::post(state_->io, [state = state_, id = std::move(id), trouble = std::move(trouble)]() mutable {
    if (state->stopped) return;
    state->store.trouble = std::move(trouble);
    if (!id.empty() && state->config.ring.identity == config::Identity::name)
      state->step([&](swim::Node& core, Now time, swim::Outbox& out) { core.set_store(time, id, out); });
    if (!id.empty()) state->store.id = std::move(id);
    state->on_app();
  });
}

void ControlPlane::app_refused() {
  boost::asio::post(state_->io, [state = state_] {
    if (!state->stopped) state->app->refused();
  });
}

void ControlPlane::peer_lost(const std::string& address) {
  state_->on_lost(address);
}

void ControlPlane::stop() {
  state_->stop();
}

}  // namespace ringside::control

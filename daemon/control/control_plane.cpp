// Does the I/O for swim::Node, a pure state machine that this file calls "the core". ControlPlane::step()
// feeds it input.
//
// A view is the snapshot of the members and the ring that the control thread publishes to the workers. A turn
// is the period in which a request has access to its key, normally exclusive. In a handover, a key's new
// owner waits for the former owner to finish with the key.
#include "daemon/control/control_plane.hpp"

#include <unistd.h>

#include "daemon/base/text.hpp"
#include "daemon/config/swim_config.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/obs/notice_log.hpp"
#include "daemon/routes/rule.hpp"
#include "daemon/swim/member.hpp"

namespace ringside::control {

ControlPlane::ControlPlane(boost::asio::io_context& context, const config::Config& at_start,
                           obs::Metrics& all, Workers& workers, api::Configuration& settings, OnEnd on_end)
    : ControlState(context, at_start, all),
      workers_(workers),
      settings_(settings),
      on_end_(std::move(on_end)) {}

Result<Address, std::string> ControlPlane::listen() {
  const auto address = parse_address(config.listen.peer);
  if (!address) return "cannot listen on '" + config.listen.peer + "' (listen.peer): " + address.error();
  auto opened = net::ListeningSocket::open(*address, "listen.peer");
  if (!opened) return std::move(opened).error();
  listening.emplace(std::move(*opened));
  auto advertised = advertised_address(config.advertise, listening->address(), config.join.seeds);
  if (!advertised) return std::move(advertised).error();
  self = advertised->to_string();
  cluster = {config.cluster, config.app.id};
  const bool is_auto_chosen = config.advertise.empty() && listening->address().is_wildcard();
  address_keeper.emplace(
      io, *advertised, is_auto_chosen,
      AddressKeeper::Network{.members = [this] { return member_addresses(); },
                             .connected_at = [this] { return peers->reached_at(); },
                             .move = [this](const std::string& to) { change_own_address(to); },
                             .own_hosts = own_hosts});
  members_keeper.emplace(io, config.node.data_dir, config.cluster, metrics);
  auto hooks = Webhooks::open(io, config, webhook_secrets, metrics);
  if (!hooks) return std::move(hooks).error();
  webhooks = std::move(*hooks);
  if (!config.observability.statsd.address.empty() || !config.observability.statsd.file.empty()) {
    statsd.emplace(io, config, self, all_metrics);
    if (auto ready = statsd->open(); !ready) return std::move(ready).error();
  }
  return listening->address();
}

// Creates swim::Node and the components around it. Their callbacks may use `this`: none runs after stop().
void ControlPlane::create_components() {
  node.emplace(self, config::swim_config(config), Rng(random_bits()), now());
  net::TchannelOptions options;
  options.host_port = self;
  options.process_name = "ringside[" + std::to_string(::getpid()) + "]";
  options.version = RINGSIDE_VERSION;
  options.cluster = cluster;
  options.instance = instance;
  peers.emplace(
      io, options, limits::peer_connections,
      net::TchannelPeers::Events{.call = std::bind_front(&ControlPlane::dispatch, this),
                                 .met = std::bind_front(&ControlPlane::on_peer_handshake, this),
                                 .misbehaved = std::bind_front(&ControlPlane::on_misbehaved, this),
                                 .foreign = std::bind_front(&Workers::relay, &workers_),
                                 .turned_away = [this] { metrics.connections_too_many.add(); },
                                 .lost = std::bind_front(&ControlPlane::peer_lost, this),
                                 .other_cluster = std::bind_front(&ControlPlane::on_other_cluster, this),
                                 .name_of = std::bind_front(&ControlPlane::name_of, this)});
  proxy.emplace(io, *peers, config, metrics, std::bind_front(&Workers::serve_proxied, &workers_));
  const auto is_for_us = [this](std::string_view addressee, const std::string& caller, bool is_join) {
    // Members may have swapped addresses during an outage, so a join that is addressed to another name is
    // also accepted if the members file lists the addressee or the caller.
    return addressee == config.node.name || (is_join && members_keeper->remembers(addressee, caller));
  };
  const auto on_request = [this](ReplyId id, const ringpop::Request& request) {
    if (statsd) statsd->add(obs::ringpop_stat(request));
    const bool alone = node->member_count() == 1 && std::holds_alternative<ringpop::Join>(request);
    if (alone)
      for (const std::string& host : peers->reached_at()) address_keeper->on_connected(host);
    step(&swim::Node::on_request, id, request);
  };
  const auto on_response = [this](CallId id, Result<ringpop::Response> response) {
    const auto* joined = response ? std::get_if<ringpop::JoinResponse>(&*response) : nullptr;
    if (joined != nullptr && !node->ready())
      address_keeper->on_connected(peers->local_host_towards(joined->coordinator));
    if (store_seeds_) store_seeds_->on_response(id, response);
    step(&swim::Node::on_response, id, std::move(response));
  };
  transport.emplace(*peers, metrics,
                    SwimTransport::Events{.is_for_us = is_for_us,
                                          .request = on_request,
                                          .response = on_response,
                                          .name_of = std::bind_front(&ControlPlane::name_of, this),
                                          .misbehaved = std::bind_front(&ControlPlane::on_misbehaved, this),
                                          .own_load = std::bind_front(&ControlPlane::load_for_ping, this),
                                          .load = std::bind_front(&ControlPlane::on_load, this)});
  peer_resolver.emplace(io, limits::seed_look_up_time);
  app.emplace(io, config.app, all_metrics, [this] { on_app(); });
  observer = workers_.observe_app(io, *app, [this](std::string types) {
    if (config.ring.identity == config::Identity::name) step(&swim::Node::set_actor_types, std::move(types));
    publish_soon();
  });
}

void ControlPlane::start() {
  create_components();
  if (!config.state.store.empty() && config.join.seeds.empty()) store_seeds_.emplace(*this);
  arbiter_.start();
  workers_.key_service().on_release([this] { post([this] { handover_driver_.on_release(); }); });
  if (!may_own_keys())
    obs::log(obs::Level::info, "no_app",
             {{"meaning", "this node is a member but owns no keys"},
              {"remedy", "set app.address to give it an app"}});
  port.emplace(io, *listening, limits::peer_connections, limits::tchannel_init_time,
               PeerPort::Events{.allows = std::bind_front(&ControlPlane::allows, this),
                                .adopt = std::bind_front(&ControlPlane::adopt, this),
                                .turned_away = std::bind_front(&ControlPlane::on_turned_away, this)});
  apply_security();
  seeds.emplace(io, config.join.seeds, members_keeper->remembered(), Rng(random_bits()), self,
                config.join.refresh, std::bind_front(&ControlPlane::join_seeds, this));
  app->start();
  address_keeper->start();
  if (!config.advertise.empty()) check_own_address();  // only a configured address can be another host's
  if (!store_seeds_) seeds->start();  // the store's addresses are newer than the remembered ones
  first_member_at = Clock::now() + limits::first_member_time;
  first_member_timer_.at(first_member_at);
  if (config.join.timeout != Millis::zero()) start_join_timeout();
  publish();
  directory_.start();
}

void ControlPlane::start_join_timeout() {
  view_maker.base.join_deadline = Clock::now() + config.join.timeout;
  join_timer_.at(view_maker.base.join_deadline);
}

void ControlPlane::on_join_timeout() {
  if (drain.active()) start_join_timeout();  // a drain may be cancelled, so it only postpones the exit
  publish();
  if (drain.active()) return;
  const auto& wanted = config.join.seeds;
  const bool alone = !wanted.empty() && !join_status().joined && view->members.size() <= 1;
  const bool was_ready = view->phase == api::Phase::ready || !arbiter_.verdict().outvoted_by.empty();
  if (was_ready && !alone) return;
  const std::string why =
      alone ? "none of the " + std::to_string(wanted.size()) + " seeds (join.seeds) has responded"
            : view->phase_reason;
  stop_and_exit("not joined within " + print_duration(config.join.timeout) + " (join.timeout): " + why);
}

void ControlPlane::join_seeds(const std::vector<std::string>& addresses) {
  if (!node->ready()) address_keeper->on_seeds(seeds->addresses());
  // Members that start together may have formed two separate clusters because of incomplete DNS responses.
  const auto is_unknown = [this](const std::string& address) { return !node->is_living(address); };
  if (node->has_peers() && config.gossip.catch_up && std::ranges::any_of(seeds->added(), is_unknown))
    heal_with(seeds->added(), nullptr);
  step(&swim::Node::join, addresses);
  publish_soon();
}

void ControlPlane::carry_out(swim::Outbox& outbox) {
  if (statsd) statsd->on_step(outbox, node->checksum());
  for (auto& call : outbox.sends) {
    // An address from the members file may belong to another cluster by now. Sending the saved name lets that
    // cluster reject the join.
    if (call.is_from_join && !seeds->names(call.to))
      call.addressee = members_keeper->remembered_name(call.to);
    // The same goes for an address from the store.
    if (store_seeds_ && std::holds_alternative<ringpop::Join>(call.body)) store_seeds_->prepare_join(call);
    transport->send(std::move(call));
  }
  for (auto& reply : outbox.replies) transport->reply(std::move(reply));
  for (const auto& notice : outbox.notices) on_notice(notice);
  for (const auto& done : outbox.done)
    if (const auto task = tasks.extract(done.command_id)) task.mapped()(done);
  metrics.tchannel_connections.set(static_cast<std::int64_t>(peers->connections()));
  if (view && Clock::now() - view_made_at >= limits::view_time) publish_soon();
  rearm_swim_timer();
}

// A seed that rejects this node is logged as a warning right away, whereas a seed that doesn't respond may
// simply not have started yet. With join.alone, nothing is logged for members that are only in the members
// file, since they may be gone for good after a scale-down.
void ControlPlane::log_join_failure(const swim::JoinRound& round) {
  const bool expects_others =
      !config.join.alone || (seeds && std::ranges::any_of(seeds->addresses(), [&](const std::string& seed) {
                               return seed != self;
                             }));
  const bool is_refused = node->joining().turned_away;
  if (round.joined > 0 || round.failed == 0 || (!expects_others && !is_refused)) {
    join_fails_since = never;
    return;
  }
  const bool is_first = join_fails_since == never;
  if (is_first) join_fails_since = Clock::now();
  const bool warns = is_refused || Clock::now() - join_fails_since >= limits::start_max_wait;
  if (warns || is_first)
    obs::log(warns ? obs::Level::warn : obs::Level::info, "join_failing",
             {{"cause", round.last_error},
              {"remedy", "check join.seeds, and that a member of this cluster is running there; retrying"}});
}

void ControlPlane::on_notice(const swim::Notice& notice) {
  obs::log_notice(notice, metrics);
  arbiter_.on_notice(notice);
  if (const auto* round = std::get_if<swim::JoinRound>(&notice); round != nullptr && !store_seeds_)
    log_join_failure(*round);
  if (std::holds_alternative<swim::RingInputChanged>(notice)) view_maker.on_ring_input_changed();
  if (std::holds_alternative<swim::HealDue>(notice)) heal_with_seeds(nullptr);
  if (const auto* refuted = std::get_if<swim::Refuted>(&notice); refuted != nullptr) {
    handover_driver_.on_refuted();
    publish_soon();
    if (refuted->was_alive) check_own_address();
  }
  if (const auto* check = std::get_if<swim::ReachabilityChecked>(&notice))  // posted to avoid a nested step()
    post([this, reachable = check->reachable] { address_keeper->on_reachability_checked(reachable); });
  // Building a view takes time proportional to the number of members, and every rollout adds more. So with a
  // long member list, changes that move no keys are batched, for a time that grows with the list.
  const auto rows = static_cast<int>(node->member_count());
  if (rows <= limits::few_members || std::holds_alternative<swim::RingInputChanged>(notice))
    return publish_soon();
  view_timer_.at(view_made_at + rows * limits::view_pause_per_member);
}

CommandId ControlPlane::command_id(TaskDone done) {
  const CommandId id{++last_command_id};
  tasks.emplace(id, std::move(done));
  return id;
}

void ControlPlane::on_app(bool is_urgent) {
  const bool absent = app->app().state == api::AppState::none && !config.ring.without_app;
  // During a handover, a joining member doesn't ask members that have no app. So an app that has been
  // unregistered is reported as down, rather than absent, until its turns have finished.
  may_have_turns_ =
      !absent ||
      (may_have_turns_ && has_turns(config) &&
       (all_metrics.sum(&obs::WorkerMetrics::app_open) > 0 || handover_driver_.has_keys_to_release()));
  if (absent && may_have_turns_) last_turns_timer_.after(limits::handover_hold);
  const bool has_state = mismatched_setting != swim::SharedSetting::store && !store.lacks_connections &&
                         !arbiter_.verdict().lacks_store && (config.state.store.empty() || !store.id.empty());
  const auto place = !may_have_turns_                               ? swim::App::none
                     : absent || !app->may_own_keys() || !has_state ? swim::App::down
                     : mismatched_setting                           ? swim::App::excluded
                                                                    : swim::App::ready;
  if (observer) observer->on_app();
  if (!drain.leaving())
    step([&](swim::Node& core, Now time, swim::Outbox& out) {
      // Gossips the id of the app's run, for sessions. The id is a label, so it needs ring.identity: name.
      if (has_sessions && config.ring.identity == config::Identity::name)
        core.set_app_life(time, app->life(), out);
      core.set_app(time, place, out, is_urgent);
    });
  publish_soon();
}

// Returns the shared setting that keeps this node out of the ring, if any. This node doesn't vote until it
// has joined. It is in its own ring as soon as its app is up, but must not displace members that are already
// serving.
std::optional<swim::SharedSetting> ControlPlane::find_mismatched_setting() const {
  const auto rows = node->members();
  const auto ring = swim::ring_settings(rows, view && view->has_joined ? std::string_view() : self);
  // A node without an app needs no store, and the store's id is only known once the store has responded.
  const bool compares_store =
      config.state.store.empty() ? app->app().state != api::AppState::none : !store.id.empty();
  return ring.excludes(config.ring.points,
                       compares_store ? std::optional<std::string_view>(store.id) : std::nullopt);
}

void ControlPlane::rearm_swim_timer() {
  // SWIM pauses while another process has this address. No pings are sent then, so all peers would seem dead.
  swim_timer_.at(address_taken_by.empty() ? node->next_deadline() : never);
}

void ControlPlane::publish_soon() {
  if (std::exchange(publish_posted, true)) return;
  post([this] {
    publish_posted = false;
    publish();
  });
}

void ControlPlane::publish() {
  view_timer_.cancel();
  // Both transitions are urgent. This node has to leave a ring whose members disagree on the setting, or to
  // enter a ring that has just lost its last member.
  if (const auto other = find_mismatched_setting(); std::exchange(mismatched_setting, other) != other)
    on_app(true);
  const auto next = view_maker.make(
      *node, {drain.view(), join_status(), kinds, *app, view_made_at = Clock::now(), cluster.app,
              mismatched_setting, store.warnings, observer ? observer->view() : nullptr, arbiter_.verdict()});
  handover_driver_.complete(*next);
  view = next;
  arbiter_.on_view();
  app->set_only_owner(view->has_turns && view->ring->servers().size() == 1 && view->ring->find_address(self));
  if (statsd) statsd->on_ring(view->ring);
  ringpop_tools_.on_view(now().wall, *view);
  webhooks->on_view(view);
  workers_.publish(view);
  handover_driver_.on_view();
  missed_erasures_.catch_up();
  dial_unknown_peers();
  if (members_keeper->keeps()) remember_members();
}

// Saves the members to contact after a restart. Faulty ones are included, as they may return after an outage.
void ControlPlane::remember_members() {
  MemberNames names;
  for (const auto& member : view->members)
    if (member.name != member.address) names.emplace(member.address, member.name);
  members_keeper->keep(member_addresses(), std::move(names));
}

// Returns the join status, which determines the node's phase. A node may start a new cluster if it is in its
// own seed list and no other seed has responded by first_member_at.
PhaseInput ControlPlane::join_status() const {
  PhaseInput input;
  input.address_taken_by = address_taken_by;
  input.seeds_looked_up = seeds && seeds->looked_up();
  if (store_seeds_) input.store_obstacle = store_seeds_->obstacle();
  if (!config.state.store.empty() && store.id.empty())
    input.store_trouble = store.trouble.empty() ? "it is being opened" : store.trouble;
  if (!seeds || config.join.seeds.empty()) return input;
  const auto core = node->joining();
  const bool names_us = core.named_ourselves || seeds->names(self);
  input.joined = node->ready() && names_us && seeds->all_found();
  input.may_be_alone =
      config.join.alone || (names_us && !core.turned_away && Clock::now() >= first_member_at);
  input.turned_away = core.turned_away;
  input.lacks_own_record = !names_us && std::ranges::any_of(config.join.seeds, [](const std::string& seed) {
    return seed.starts_with("dns://") || seed.starts_with("srv://");
  });
  input.last_error = core.last_error.empty() ? seeds->last_failure() : core.last_error;
  return input;
}

std::vector<std::string> ControlPlane::member_addresses() const {
  std::vector<std::string> others;
  if (!view) return others;
  for (const auto& member : view->members)
    if (!member.self && member.status != ringpop::Status::tombstone) others.push_back(member.address);
  return others;
}

void ControlPlane::stop_and_exit(const std::string& error) {
  if (*stopped_) return;
  stop();
  on_end_(error);
}

void ControlPlane::stop() {
  if (std::exchange(*stopped_, true)) return;
  for (auto* timer : {&swim_timer_, &join_timer_, &first_member_timer_, &address_timer_, &drain_timer_,
                      &view_timer_, &last_turns_timer_})
    timer->cancel();
  directory_.stop();
  missed_erasures_.stop();
  arbiter_.stop();
  drain_notice.reset();
  address_keeper.reset();
  observer.reset();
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

void ControlPlane::set_settings(const config::Config& in_force) {
  view_maker.set_settings(in_force);
  const bool had_sessions = std::exchange(has_sessions, routes::have_sessions(in_force.routes));
  if (!view || *stopped_) return;
  if (has_sessions && !had_sessions) on_app();
  publish();
}

void ControlPlane::set_reload_error(std::string error) {
  metrics.reload_failed.set(error.empty() ? 0 : 1);
  view_maker.base.warnings.clear();
  if (!error.empty())
    view_maker.base.warnings.push_back(
        {"not_reloaded", "the previous configuration remains in effect: " + error});
  if (view) publish_soon();
}

std::string ControlPlane::ringpop_member() const {
  const api::MemberView* member = view ? api::ringpop_member(*view) : nullptr;
  return member == nullptr ? "" : member->address;
}

void ControlPlane::run(api::Command command, api::Reply reply) {
  post([this, command = std::move(command), reply = std::move(reply)] { command(*this, reply); });
}

void ControlPlane::set_store(std::string id, std::string trouble, bool lacks_connections,
                             std::vector<api::Warning> warnings) {
  post([this, id = std::move(id), trouble = std::move(trouble), lacks_connections,
        warnings = std::move(warnings)] {
    store.warnings = warnings;
    store.lacks_connections = lacks_connections;
    store.trouble = trouble;
    if (!id.empty() && config.ring.identity == config::Identity::name)
      step(&swim::Node::set_store, id, arbiter_.process_id());
    if (!id.empty()) store.id = id;
    on_app();
  });
}

void ControlPlane::check_app() {
  post([this] { app->check(); });
}

}  // namespace ringside::control

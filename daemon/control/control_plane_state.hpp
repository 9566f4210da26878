// The parts of a ControlPlane, and step(), through which every input of the core goes. Split by topic:
//
//   control_plane.cpp          start, the core's outputs, views, the end
//   control_plane_peers.cpp    connections with other members, and the address that this one gives them
//   control_plane_cluster.cpp  admin commands for the cluster as a whole
//   control_plane_self.cpp     admin commands for this node and its app
//   control_plane_drain.cpp    draining and leaving
//
// Control thread.
#pragma once

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/api/answers.hpp"
#include "daemon/base/cluster_id.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/control/app/actor_types.hpp"
#include "daemon/control/app/app_watch.hpp"
#include "daemon/control/ask_once.hpp"
#include "daemon/control/cluster_keys.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/drain.hpp"
#include "daemon/control/holder_query.hpp"
#include "daemon/control/membership/address_keeper.hpp"
#include "daemon/control/membership/members_keeper.hpp"
#include "daemon/control/membership/peer_kinds.hpp"
#include "daemon/control/membership/peer_port.hpp"
#include "daemon/control/membership/seed_keeper.hpp"
#include "daemon/control/membership/swim_transport.hpp"
#include "daemon/control/ringpop/ringpop_proxy.hpp"
#include "daemon/control/ringpop/ringpop_tools.hpp"
#include "daemon/control/ringpop/statsd_exporter.hpp"
#include "daemon/control/ringpop/tracer.hpp"
#include "daemon/control/view_maker.hpp"
#include "daemon/control/webhooks.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/net/tchannel_peers.hpp"
#include "daemon/obs/log_pace.hpp"
#include "daemon/swim/node.hpp"

namespace ringside::control {

using net::now;

inline std::uint64_t random_bits() {
  std::random_device device;
  return (std::uint64_t{device()} << 32) | device();
}

// The parts, made by listen() and assemble() in this order.
struct ControlParts {
  std::optional<net::ListeningSocket> listening;
  std::optional<swim::Node> node;
  std::optional<net::TchannelPeers> peers;
  std::optional<SwimTransport> transport;
  std::optional<RingpopProxy> proxy;
  std::optional<PeerPort> port;
  std::unique_ptr<MembersKeeper> members_keeper;
  std::optional<SeedKeeper> seeds;
  std::optional<AddressKeeper> address_keeper;
  std::optional<Tracer> tracer;
  std::optional<AppWatch> app;
  std::unique_ptr<ActorTypes> actors;    // with listen.dapr
  std::optional<StatsdExporter> statsd;  // when the options ask for it
  std::unique_ptr<Webhooks> webhooks;
};

// Inputs and outputs of the core.
struct CoreLoop {
  explicit CoreLoop(boost::asio::io_context& io) : swim_timer(io) {}

  // The callback of a long-running task of the core. Called when the core reports its completion.
  using TaskDone = std::function<void(const swim::Done&)>;

  std::map<TicketId, TaskDone> tasks;  // the core completes every task
  std::uint64_t last_ticket = 0;
  boost::asio::steady_timer swim_timer;
  Instant armed_for = never;
};

// The view that was published last.
struct Published {
  explicit Published(const config::Config& config) : view_maker(config, random_bits()) {}

  ViewMaker view_maker;
  api::ViewPtr view;
  Instant view_made{};
  bool publish_posted = false;
  bool ring_changed = true;
};

struct Draining {
  Draining(boost::asio::io_context& io, Drain::Options options)
      : drain(options), drain_timer(io), timers(io) {}

  Drain drain;
  boost::asio::steady_timer drain_timer;
  net::Timers timers;               // of `notice`
  std::unique_ptr<AskOnce> notice;  // tells the app which keys it will lose
  bool app_ready = false;           // the app has responded, or there is none to notify
  bool evicted = false;             // this node evicted itself, and the others were informed
  bool workers_empty = false;       // while departing
};

// Whether another process has the address that this member advertises.
struct OwnAddress {
  explicit OwnAddress(boost::asio::io_context& io) : address_timer(io), first_member_timer(io) {}

  std::string address_taken_by;  // that process; empty: none. Nothing is sent to other members meanwhile
  obs::LogPace address_claims;
  bool address_confirmed_taken = false;  // since the last check
  boost::asio::steady_timer address_timer;
  Instant first_member_at = never;  // from then on, this node may be the first member
  boost::asio::steady_timer first_member_timer;
};

struct ControlPlane::State final : ControlParts,
                                   CoreLoop,
                                   Published,
                                   Draining,
                                   OwnAddress,
                                   api::Admin,
                                   std::enable_shared_from_this<State> {
  State(boost::asio::io_context& context, const config::Config& c, obs::Metrics& m, Workers& data_threads,
        api::Configuration& in_force, OnEnd end)
      : CoreLoop(context),
        Published(c),
        Draining(context, {.notice = c.drain.notice,
                           .telling = limits::leave_periods * c.gossip.period,
                           .app_first = c.drain.app_first,
                           .prepare = c.drain.app_path.empty() ? Millis::zero() : c.drain.app_timeout}),
        OwnAddress(context),
        io(context),
        config(c),
        settings(in_force),
        words{c.node.labels, c.node.weight},
        all_metrics(m),
        metrics(m.control),
        workers(data_threads),
        on_end(std::move(end)),
        join_timer(context) {}

  // --- control_plane.cpp
  Result<Address, std::string> listen();
  void assemble();
  void start();
  void stop();
  void end(const std::string& error);
  template <class Input>
  void step(Input&& input);
  [[nodiscard]] TicketId ticket(TaskDone done);
  void on_notice(const swim::Notice&);
  void on_app();
  [[nodiscard]] std::string find_other_store() const;
  void rearm();
  void publish_soon();
  void publish();
  void join_seeds(const std::vector<std::string>& addresses);
  void limit_join();
  [[nodiscard]] PhaseInput joining() const;
  [[nodiscard]] std::vector<std::string> member_addresses() const;
  void remember_members();
  void send(swim::Send&&);
  // Whether this member may own keys.
  [[nodiscard]] bool has_place() const { return !app->settings().address.empty() || config.ring.without_app; }

  // --- control_plane_peers.cpp
  [[nodiscard]] net::TchannelOptions tchannel_options() const;
  void dispatch(net::IncomingCall);
  [[nodiscard]] bool loses_from(const net::IncomingCall&) const;  // an injected fault drops it
  void use_security();
  void adopt_gossip(net::Stream::Released, const std::string& remote);
  [[nodiscard]] bool allows(const std::string& remote) const;
  void on_turned_away(PeerPort::TurnedAway, const std::string& peer);
  void on_met(const net::TchannelIdentity&);
  void on_other_cluster(const std::string& peer, const ClusterId& theirs);
  void on_misbehaved(const std::string& peer, const std::string& what);
  void on_lost(const std::string& address);
  void meet_strangers();
  [[nodiscard]] std::string name_of(const std::string& address) const;
  void introduce();  // this node's address or its cluster's app.id changed
  void move_to(const std::string& address);
  // Checks whether another process has this node's advertised address. Called when there is reason to doubt.
  void look_who_has_our_address();
  void on_address_taken(const net::TchannelIdentity& by);
  void have_address();  // no other process has it, or this node has a new one
  void on_address_claimed(const net::TchannelIdentity& peer);  // the peer advertises this node's address

  // --- control_plane_cluster.cpp
  [[nodiscard]] api::Response evict(const std::string& member) override;
  [[nodiscard]] api::Response reap() override;
  void heal(api::Reply) override;
  void join(const std::vector<std::string>& peers_to_join, api::Reply) override;
  void find_partitions(api::Reply) override;
  void report_cluster(api::Reply) override;
  void receive_report_call(const net::IncomingCall&);
  void report(std::function<void(std::string)> done);  // this member's own (api/report.hpp)
  void ask_owners(const std::string& key, api::Reply) override;
  void change_keyring(const api::KeyringVerb&, api::Reply) override;
  [[nodiscard]] std::size_t forget_faulty();  // returns the number of members
  // Looks for lost partitions among the seeds, or among these hosts. `done` may be null.
  void heal_with_seeds(TaskDone done);
  void heal_with(const std::vector<std::string>& hosts, TaskDone done);
  void join_found(const net::Resolved&, const api::Reply&);

  // --- control_plane_self.cpp
  api::Configuration& configuration() override { return settings; }
  [[nodiscard]] api::Response change_self(const api::SelfPatch&) override;
  [[nodiscard]] api::Response register_app(const api::AppEntry&) override;
  [[nodiscard]] api::Response unregister_app() override;
  [[nodiscard]] api::Response set_fault(const std::string& peer, const std::optional<Fault>&) override;
  void move_app(std::string id, config::AppSettings);

  // --- control_plane_drain.cpp
  [[nodiscard]] api::Response start_drain(std::optional<Millis> timeout) override;
  [[nodiscard]] api::Response cancel_drain() override;
  [[nodiscard]] api::Response leave(std::optional<Millis> timeout) override;
  [[nodiscard]] api::Response drain_progress();
  void begin_leave(Millis timeout);
  void leave_ring();
  void tell_app();
  void send_notice(const std::vector<std::string>& keys, bool complete);
  void look_after_drain();
  void take(Drain::Step);
  [[nodiscard]] Drain::Seen drain_seen() const;

  boost::asio::io_context& io;
  const config::Config& config;  // as at startup
  api::Configuration& settings;  // in force
  api::Words words;              // current
  FaultsPtr faults;              // current
  obs::Metrics& all_metrics;
  obs::ControlMetrics& metrics;
  Workers& workers;
  OnEnd on_end;
  struct {
    std::string id, trouble;
    std::string differs;  // the member that keeps the keys' state in another store; empty: none
  } store;
  bool has_sessions = false;  // according to the routes in force

  std::string self;
  const std::string instance = std::to_string(random_bits());
  ClusterId cluster;
  security::PeerSecurity security;
  security::AppTokenPtr app_token;  // for the app; null: none
  RingpopTools ringpop_tools{*this};
  ClusterKeys keys{*this};
  HolderQuery holders{*this, timers};
  boost::asio::steady_timer join_timer;
  std::optional<net::SeedResolver> peer_resolver;  // of join(), which takes one request at a time
  bool resolving_peers = false;
  PeerKinds kinds;
  std::set<std::string> node_peers_named;
  Instant complained{};
  bool stopped = false;
};

// Every input of the core goes through here: pure step, then its consequences.
template <class Input>
void ControlPlane::State::step(Input&& input) {
  swim::Outbox outbox;  // its own, because a task's callback may cause another step
  input(*node, now(), outbox);
  if (statsd) statsd->on_step(outbox, node->checksum());
  for (auto& call : outbox.sends) send(std::move(call));
  for (auto& reply : outbox.replies) transport->reply(std::move(reply));
  for (const auto& notice : outbox.notices) on_notice(notice);
  for (const auto& done : outbox.done)
    if (const auto task = tasks.extract(done.ticket)) task.mapped()(done);
  metrics.tchannel_connections.set(static_cast<std::int64_t>(peers->connections()));
  if (view && Clock::now() - view_made >= limits::view_time) publish_soon();
  rearm();
}

}  // namespace ringside::control

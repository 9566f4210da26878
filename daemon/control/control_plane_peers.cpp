// Connections with other members: dispatching their calls, rejecting peers, and the address that this member
// advertises.
#include <unistd.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <utility>

#include "daemon/api/report.hpp"
#include "daemon/base/network.hpp"
#include "daemon/control/control_plane_state.hpp"
#include "daemon/obs/log.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::control {

using obs::Level;

net::TchannelOptions ControlPlane::State::tchannel_options() const {
  net::TchannelOptions options;
  options.host_port = self;
  options.process_name = "ringside[" + std::to_string(::getpid()) + "]";
  options.version = RINGSIDE_VERSION;
  options.cluster = cluster;
  options.instance = instance;
  return options;
}

void ControlPlane::State::dispatch(net::IncomingCall call) {
  const auto& request = call.request;
  if (request.service == ringpop::service) {
    if (SwimTransport::serves(request.arg1)) {
      if (loses_from(call)) return;
      // A worker's connection is meant for calls, and does not verify the source of gossip.
      if (call.secured || call.local || security.takes_plain) return transport->receive(std::move(call));
      on_misbehaved(call.peer, "it gossips on a connection for calls");
      return call.responder.answer(
          1, rejection_body("ringside.not-its-name", "gossip is taken on connections of its own"));
    }
    if (request.arg1 == ringpop::proxy_endpoint) return proxy->receive(std::move(call), *view);
    if (request.arg3.size() > limits::tchannel_tool_bytes) {  // parsed JSON takes many times its size
      metrics.gossip_errors.add();
      return call.responder.answer(1, rejection_body("ringside.bad-request", "the body is too large"));
    }
    if (ringpop_tools.serve(call)) return;
  }
  if (request.service == net::ringside_service && request.arg1 == api::keyring_endpoint)
    return keys.receive(call);
  const bool is_trusted = call.secured || call.local || security.takes_plain;
  if (request.service == net::ringside_service && view && is_trusted) {
    if (request.arg1 == api::held_keys_endpoint) return holders.receive(call);
    if (request.arg1 == api::lost_keys_endpoint) return holders.receive_loss(call);
    if (request.arg1 == api::report_endpoint) return receive_report_call(call);
  }
  call.responder.fail(tchannel::ErrorCode::bad_request, "no handler for service \"" + request.service +
                                                            "\" and method \"" + request.arg1 + "\"");
}

bool ControlPlane::State::loses_from(const net::IncomingCall& call) const {
  const Fault* fault = faults ? faults->of(call.peer) : nullptr;
  return fault != nullptr && fault->drop;
}

void ControlPlane::State::use_security() {
  if (!port) return;
  port->take(security.takes_plain, security.tls != nullptr);
  peers->set_security(security);
  app->use_token(app_token);
}

void ControlPlane::State::adopt_gossip(net::Stream::Released connection, const std::string& remote) {
  peers->adopt(std::move(connection), remote);
}

bool ControlPlane::State::allows(const std::string& remote) const {
  const auto& networks = config.security.allow_cidrs;  // checked when the configuration was loaded
  return networks.empty() || std::ranges::any_of(networks, [&](const std::string& text) {
           return Network::parse(text)->contains(remote);
         });
}

void ControlPlane::State::on_turned_away(PeerPort::TurnedAway why, const std::string& peer) {
  using Why = PeerPort::TurnedAway;
  const char* event = nullptr;
  std::string cause, remedy;
  switch (why) {
    case Why::stranger:
      metrics.connections_strangers.add();
      event = "stranger_refused";
      cause = "it is in none of the networks of security.allow_cidrs";
      remedy = "if it is a member, add its network there";
      break;
    case Why::too_many: return metrics.connections_too_many.add();
    case Why::silent: return metrics.connections_silent.add();
    case Why::plain:
      metrics.connections_plain.add();
      event = "plain_peer_refused";
      cause = "it speaks no TLS, and this member takes nothing else";
      remedy =
          "give it the same security.cluster_key_file; while a cluster moves, security.tls.plain: accept "
          "here";
      break;
    case Why::tls:
      metrics.connections_tls.add();
      event = "tls_peer_refused";
      cause = "it speaks TLS, and this member has no key for it";
      remedy = "give this member the same security.cluster_key_file";
      break;
  }
  if (Clock::now() - complained < limits::quiet_between_complaints) return;  // it is counted anyway
  complained = Clock::now();
  obs::log(Level::warn, event, {{"peer", peer}, {"cause", cause}, {"remedy", remedy}});
}

void ControlPlane::State::on_met(const net::TchannelIdentity& peer) {
  if (peer.host_port == self && !peer.instance.empty() && peer.instance != instance) on_address_claimed(peer);
  // A member without an app.id takes the one of the members that it has dialled.
  if (cluster.app.empty() && !peer.cluster.app.empty() && peer.dialled) {
    cluster.app = peer.cluster.app;
    boost::asio::post(io, [self = shared_from_this()] {
      if (!self->stopped) self->introduce();
    });
  }
  if (kinds.learn(peer)) publish_soon();
  const bool fits = config.ring.identity == config::Identity::address && config.node.labels.empty();
  if (peer.host_port.empty()) return;  // a client, not a member
  if (fits || peer.language != "node" || node_peers_named.size() >= limits::node_peers_named) return;
  if (!node_peers_named.insert(peer.host_port).second) return;
  obs::log(
      Level::error, "ringpop_node_peer",
      {{"peer", peer.host_port},
       {"cause", "a ringpop-node member hashes addresses and drops labels, this node uses names or labels"},
       {"meaning", "the two disagree on the owners of keys"},
       {"remedy", "run the whole cluster with ring.identity: address and without node.labels"}});
}

void ControlPlane::State::on_other_cluster(const std::string& peer, const ClusterId& theirs) {
  metrics.connections_other_cluster.add();
  if (Clock::now() - complained < limits::quiet_between_complaints) return;  // it is counted anyway
  complained = Clock::now();
  obs::log(Level::warn, "other_cluster_refused",
           {{"peer", peer},
            {"cause", "it belongs to " + to_text(theirs) + ", and this member to " + to_text(cluster)},
            {"remedy",
             "if the two belong together, set the same cluster and app.id on both; otherwise correct "
             "join.seeds. A "
             "former member's address is forgotten after some minutes"}});
}

void ControlPlane::State::on_misbehaved(const std::string& peer, const std::string& what) {
  metrics.gossip_errors.add();
  if (Clock::now() - complained < limits::quiet_between_complaints) return;  // it is counted anyway
  complained = Clock::now();
  obs::log(Level::warn, "peer_misbehaved", {{"peer", peer}, {"cause", what}});
}

// Posted, because a connection may break while it is being used.
void ControlPlane::State::on_lost(const std::string& address) {
  boost::asio::post(io, [self = shared_from_this(), address] {
    if (self->stopped) return;
    self->step(
        [&](swim::Node& core, Now time, swim::Outbox& out) { core.connection_lost(time, address, out); });
  });
}

// In a cluster with Ringpop nodes, the kind of each member must be known before the first request for it. So
// members that have not been pinged yet are dialled. Each handshake produces a new view, which dials the next
// members.
void ControlPlane::State::meet_strangers() {
  if (!kinds.full() && !kinds.any_ringpop()) return;
  std::vector<std::string> members;
  for (const auto& member : view->members)
    if (!member.self && member.status == ringpop::Status::alive) members.push_back(member.address);
  if (kinds.full()) kinds.keep_only(members);
  for (const auto& address : kinds.strangers(members, limits::strangers_dialled)) peers->meet(address);
}

std::string ControlPlane::State::name_of(const std::string& address) const {
  if (!view) return {};
  for (const auto& member : view->members)  // the name of a member without one is its address
    if (member.address == address && member.name != address) return member.name;
  return {};
}

void ControlPlane::State::introduce() {
  peers->introduce(self, cluster);
}

void ControlPlane::State::move_to(const std::string& to) {
  self = to;
  seeds->set_self(self);
  if (!address_taken_by.empty()) have_address();  // the new address has no known conflict
  introduce();
  step([&](swim::Node& core, Now time, swim::Outbox& out) { core.move(time, self, out); });
  publish_soon();
}

// Repeats while another process has the address, until no other process responds there. If this member moves
// before the response arrives, the response is about the former address and is ignored.
void ControlPlane::State::look_who_has_our_address() {
  peers->identify(self, [this, asked = self](const net::TchannelIdentity& there) {
    if (asked == self && there.instance != instance) on_address_taken(there);
  });
  if (address_taken_by.empty()) return;
  address_timer.expires_after(3 * limits::own_address_time);
  address_timer.async_wait([self = shared_from_this()](boost::system::error_code aborted) {
    if (aborted || self->stopped) return;
    if (!std::exchange(self->address_confirmed_taken, false)) {
      obs::log(Level::info, "address_is_ours", {{"address", self->self}});
      self->have_address();
    }
    self->look_who_has_our_address();
  });
}

void ControlPlane::State::have_address() {
  address_taken_by.clear();
  address_timer.cancel();
  transport->set_silent(false);
  rearm();
  publish_soon();
}

void ControlPlane::State::on_address_taken(const net::TchannelIdentity& by) {
  address_confirmed_taken = true;
  if (!address_taken_by.empty()) return;
  address_taken_by = by.process_name.empty() ? "another process" : by.process_name;
  obs::log(
      Level::error, "address_shared",
      {{"address", self},
       {"cause", "another process answers at the address that this member advertises: " + address_taken_by},
       {"meaning", "other members cannot distinguish the two. This one serves no keys"},
       {"remedy", "set a different advertise (--advertise) on each member"}});
  transport->set_silent(true);
  rearm();
  publish_soon();
  look_who_has_our_address();
  address_keeper->on_judged(false);  // if ringside chose the address, it may choose another
}

// A connection to the address shows which process has it. The other member does the same.
void ControlPlane::State::on_address_claimed(const net::TchannelIdentity& peer) {
  if (address_claims.due(Clock::now()))
    obs::log(
        Level::warn, "address_claimed",
        {{"address", self},
         {"peer", peer.remote},
         {"cause", "the member there (" + peer.process_name + ") advertises the same address as this one"},
         {"remedy", "set a different advertise (--advertise) on each member"}});
  look_who_has_our_address();
}

}  // namespace ringside::control

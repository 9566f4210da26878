// Connections with other members: dispatching their calls, rejecting peers, and the address that this member
// advertises.
#include <algorithm>

#include "daemon/api/ring_history.hpp"
#include "daemon/base/network.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/obs/log.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::control {

using obs::Level;

void ControlPlane::call_proxy(net::ProxyCall call) {
  post([this, call = std::move(call)]() mutable { proxy->send(std::move(call)); });
}

void ControlPlane::receive(net::IncomingCall call) {
  post([this, call = std::move(call)]() mutable { dispatch(std::move(call)); });
}

void ControlPlane::announce(std::string key, std::function<void(ownership::Announced)> done) {
  post([this, key = std::move(key), done = std::move(done)]() mutable {
    directory_.announce(std::move(key), std::move(done));
  });
}

std::string ControlPlane::load_for_ping() const {
  if (!view || !view->routes || !routes::need_loads(*view->routes) || api::ringpop_member(*view) != nullptr)
    return {};
  return ownership::to_text(workers_.key_service().loads.own());
}

void ControlPlane::on_load(const std::string& peer, std::string_view text) {
  if (const auto load = ownership::read_load(text); load && view && view->ring->find_address(peer))
    workers_.key_service().loads.with(
        [&](ownership::Loads& loads, ownership::Load) { loads.report(peer, *load); });
}

void ControlPlane::dispatch(net::IncomingCall call) {
  const auto& request = call.request;
  const bool is_trusted = call.secured || call.local || security.takes_plain;
  if (request.service == ringpop::service) {
    if (SwimTransport::serves(request.arg1)) {
      const FaultsPtr& faults = view_maker.base.faults;
      const Fault* injected = faults ? faults->of(call.peer) : nullptr;
      if (injected != nullptr && injected->drop) return;
      // An untrusted call came through a worker, which does not verify the sender. Such gossip is rejected.
      if (is_trusted) return transport->receive(std::move(call));
      on_misbehaved(call.peer, "it sent gossip on a connection meant for calls");
      return reject(call.responder, "ringside.not-its-name",
                    "gossip is only accepted on a dedicated connection");
    }
    if (request.arg1 == ringpop::proxy_endpoint) return proxy->receive(std::move(call), *view);
    if (request.arg3.size() > limits::tchannel_tool_bytes) {  // limits memory: parsed JSON is far larger
      metrics.gossip_errors.add();
      return reject(call.responder, "ringside.bad-request", "the body is too large");
    }
    if (ringpop_tools_.serve(call)) return;
  }
  if (request.service == net::ringside_service && request.arg1 == api::keyring_endpoint)
    return receive_keyring_command(call);
  if (request.service == net::ringside_service && view && is_trusted) {
    if (request.arg1 == ownership::held_keys_endpoint || request.arg1 == ownership::released_keys_endpoint)
      return handover_driver_.receive(call);
    if (request.arg1 == has_store_endpoint) return arbiter_.receive(call);
    if (request.arg1 == ownership::lost_keys_endpoint) return handover_driver_.receive_unpin_request(call);
    if (request.arg1 == ownership::learned_keys_endpoint || request.arg1 == ownership::still_held_endpoint)
      return directory_.receive(call);
    if (request.arg1 == api::key_endpoint || request.arg1 == api::erased_key_endpoint ||
        request.arg1 == api::past_owner_endpoint)
      return receive_key_question(call);
    const auto send_report = [responder = call.responder](std::string own_report) {
      responder.answer(0, std::move(own_report));
    };
    if (request.arg1 == api::report_endpoint) return report(send_report);
    if (request.arg1 == api::failed_turns_endpoint) return report_failed_turns(send_report);
  }
  call.responder.fail(tchannel::ErrorCode::bad_request, "no handler for service \"" + request.service +
                                                            "\" and method \"" + request.arg1 + "\"");
}

void ControlPlane::set_security(security::PeerSecurity between_members, security::AppTokenPtr for_app,
                                Webhooks::Secrets for_webhooks) {
  security = std::move(between_members);
  app_token = std::move(for_app);
  webhook_secrets = std::move(for_webhooks);
  apply_security();
}

void ControlPlane::apply_security() {
  if (!port) return;
  port->take(security.takes_plain, security.tls != nullptr);
  peers->set_security(security);
  app->use_token(app_token);
}

void ControlPlane::adopt(PeerProtocol protocol, net::Stream::Released connection, std::string remote) {
  switch (protocol) {
    case PeerProtocol::tchannel: return peers->adopt(std::move(connection), remote);
    case PeerProtocol::http2: return workers_.adopt_http2(connection.fd, std::move(connection.bytes));
    case PeerProtocol::calls: return workers_.adopt_calls(connection.fd, std::move(connection.bytes));
    case PeerProtocol::tls:
      return workers_.adopt_tls(connection.fd, std::move(connection.bytes), std::move(remote));
    case PeerProtocol::undecided: return;
  }
}

void ControlPlane::adopt_gossip(net::Stream::Released connection, std::string remote) {
  post([this, connection = std::move(connection), remote = std::move(remote)]() mutable {
    peers->adopt(std::move(connection), remote);
  });
}

bool ControlPlane::allows(const std::string& remote) const {
  const auto& networks = config.security.allow_cidrs;  // validated on load, so parse() cannot fail
  return networks.empty() || std::ranges::any_of(networks, [&](const std::string& text) {
           return Network::parse(text)->contains(remote);
         });
}

void ControlPlane::on_turned_away(PeerPort::TurnedAway why, const std::string& peer) {
  using Why = PeerPort::TurnedAway;
  const auto count_and_log = [&](obs::Counter& counter, const char* event, const char* cause,
                                 const char* remedy) {
    counter.add();
    if (!peer_warnings.due(Clock::now())) return;  // the log is rate-limited, the counter is not
    obs::log(Level::warn, event, {{"peer", peer}, {"cause", cause}, {"remedy", remedy}});
  };
  switch (why) {
    case Why::too_many: return metrics.connections_too_many.add();
    case Why::silent: return metrics.connections_silent.add();
    case Why::stranger:
      return count_and_log(metrics.connections_strangers, "stranger_refused",
                           "its address is not in security.allow_cidrs",
                           "if it is a member, add its network there");
    case Why::plain:
      return count_and_log(metrics.connections_plain, "plain_peer_refused",
                           "it connected without TLS, which this member requires",
                           "give it the same security.cluster_key_file; during a migration to TLS, set "
                           "security.tls.plain: accept on this member");
    case Why::tls:
      return count_and_log(metrics.connections_tls, "tls_peer_refused",
                           "it connected with TLS, but this member has no key for it",
                           "give this member the same security.cluster_key_file");
  }
}

void ControlPlane::on_peer_handshake(const net::TchannelIdentity& peer) {
  if (peer.host_port == self && !peer.instance.empty() && peer.instance != instance) on_address_claimed(peer);
  // A node without an app.id adopts the peer's app.id, but only if this node opened the connection.
  if (cluster.app.empty() && !peer.cluster.app.empty() && peer.dialled) {
    cluster.app = peer.cluster.app;
    post([this] { peers->introduce(self, cluster); });
  }
  if (kinds.learn(peer)) publish_soon();
  const bool is_ringpop_compatible =
      config.ring.identity == config::Identity::address && config.node.labels.empty();
  if (peer.host_port.empty()) return;  // a client, not a member
  if (is_ringpop_compatible || peer.language != "node" || node_peers_named.size() >= limits::node_peers_named)
    return;
  if (!node_peers_named.insert(peer.host_port).second) return;
  obs::log(Level::error, "ringpop_node_peer",
           {{"peer", peer.host_port},
            {"cause",
             "a ringpop-node member hashes addresses and drops labels, but this node uses names or labels"},
            {"meaning", "the two disagree on the owners of keys"},
            {"remedy", "run the whole cluster with ring.identity: address and without node.labels"}});
}

void ControlPlane::on_other_cluster(const std::string& peer, const ClusterId& theirs) {
  metrics.connections_other_cluster.add();
  if (!peer_warnings.due(Clock::now())) return;  // the log is rate-limited, the counter is not
  obs::log(Level::warn, "other_cluster_refused",
           {{"peer", peer},
            {"cause", "it belongs to " + to_text(theirs) + ", and this member to " + to_text(cluster)},
            {"remedy",
             "if the two belong together, set the same cluster and app.id on both; otherwise correct "
             "join.seeds. A former member's address is forgotten after a few minutes"}});
}

void ControlPlane::on_misbehaved(const std::string& peer, const std::string& what) {
  metrics.gossip_errors.add();
  if (!peer_warnings.due(Clock::now())) return;  // the log is rate-limited, the counter is not
  obs::log(Level::warn, "peer_misbehaved", {{"peer", peer}, {"cause", what}});
}

// Reports a broken connection to swim::Node. Uses post(), because the caller may still use the connection.
void ControlPlane::peer_lost(const std::string& address) {
  post([this, address] { step(&swim::Node::connection_lost, address); });
}

// In a cluster with Ringpop nodes, each member's kind (ringside or Ringpop) must be known before the first
// request for that member. So members of unknown kind are dialled, a few at a time. Each handshake leads to
// publish(), which calls this function again for the next members.
void ControlPlane::dial_unknown_peers() {
  if (!kinds.full() && !kinds.any_ringpop()) return;
  std::vector<std::string> members;
  for (const auto& member : view->members)
    if (!member.self && member.status == ringpop::Status::alive) members.push_back(member.address);
  if (kinds.full()) kinds.keep_only(members);
  for (const auto& address : kinds.strangers(members, limits::strangers_dialled)) peers->meet(address);
}

std::string ControlPlane::name_of(const std::string& address) const {
  const api::MemberView* member = view ? api::member_at(*view, address) : nullptr;
  // Returns "" for an unknown member, and for an unnamed member, whose `name` is its address.
  return member == nullptr || member->name == address ? "" : member->name;
}

void ControlPlane::change_own_address(const std::string& to) {
  self = to;
  seeds->set_self(self);
  if (!address_taken_by.empty()) on_address_free();  // the new address has no known conflict
  peers->introduce(self, cluster);
  step(&swim::Node::move, self);
  publish_soon();
}

// Dials this node's advertised address to see whether another process answers, and repeats while one does.
// A response is ignored if this node has changed its address since the dial.
void ControlPlane::check_own_address() {
  peers->identify(self, [this, dialled_address = self](const net::TchannelIdentity& responder_identity) {
    if (dialled_address == self && responder_identity.instance != instance)
      on_address_taken(responder_identity);
  });
  if (!address_taken_by.empty()) address_timer_.after(3 * limits::own_address_time);
}

void ControlPlane::recheck_own_address() {
  if (!std::exchange(address_confirmed_taken, false)) {
    obs::log(Level::info, "address_is_ours", {{"address", self}});
    on_address_free();
  }
  check_own_address();
}

void ControlPlane::on_address_free() {
  address_taken_by.clear();
  address_timer_.cancel();
  transport->set_silent(false);
  rearm_swim_timer();
  publish_soon();
}

void ControlPlane::on_address_taken(const net::TchannelIdentity& by) {
  address_confirmed_taken = true;
  if (!address_taken_by.empty()) return;
  address_taken_by = by.process_name.empty() ? "another process" : by.process_name;
  obs::log(Level::error, "address_shared",
           {{"address", self},
            {"cause",
             "another process is responding at the address that this member advertises: " + address_taken_by},
            {"meaning", "other members cannot distinguish the two. This one serves no keys"},
            {"remedy", "give each member its own advertise address (--advertise)"}});
  transport->set_silent(true);
  rearm_swim_timer();
  publish_soon();
  check_own_address();
  address_keeper->on_reachability_checked(
      false);  // may switch to another address, if ringside chose the current one
}

// A peer advertises this node's address. Both members dial that address to learn which of them has it.
void ControlPlane::on_address_claimed(const net::TchannelIdentity& peer) {
  if (address_claims.due(Clock::now()))
    obs::log(
        Level::warn, "address_claimed",
        {{"address", self},
         {"peer", peer.remote},
         {"cause", "the member there (" + peer.process_name + ") advertises the same address as this one"},
         {"remedy", "give each member its own advertise address (--advertise)"}});
  check_own_address();
}

}  // namespace ringside::control

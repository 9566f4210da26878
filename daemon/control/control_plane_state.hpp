// The data members of ControlPlane (control_plane.hpp). Used only on the control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>

#include "daemon/api/answers.hpp"
#include "daemon/base/cluster_id.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/control/app/app_watch.hpp"
#include "daemon/control/drain.hpp"
#include "daemon/control/membership/address_keeper.hpp"
#include "daemon/control/membership/members_keeper.hpp"
#include "daemon/control/membership/peer_kinds.hpp"
#include "daemon/control/membership/peer_port.hpp"
#include "daemon/control/membership/seed_keeper.hpp"
#include "daemon/control/membership/swim_transport.hpp"
#include "daemon/control/one_shot_request.hpp"
#include "daemon/control/ringpop/ringpop_proxy.hpp"
#include "daemon/control/ringpop/statsd_exporter.hpp"
#include "daemon/control/view_maker.hpp"
#include "daemon/control/webhooks.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/net/tchannel_peers.hpp"
#include "daemon/obs/log_throttle.hpp"
#include "daemon/swim/node.hpp"

namespace ringside::control {

using net::now;

inline std::uint64_t random_bits() {
  std::random_device device;
  const std::uint64_t high = device();  // separate statement, as evaluation order varies by compiler
  return (high << 32) | device();
}

// Called when swim::Node has completed a long-running task, such as healing a partition.
using TaskDone = std::function<void(const swim::Done&)>;

struct ControlState {
  ControlState(boost::asio::io_context& context, const config::Config& at_start, obs::Metrics& all)
      : io(context), config(at_start), all_metrics(all) {}

  boost::asio::io_context& io;
  const config::Config& config;  // the configuration at startup; reloads do not change it
  obs::Metrics& all_metrics;
  obs::ControlMetrics& metrics = all_metrics.control;
  net::Timers timers{io};

  // The components, created by ControlPlane::listen(), create_components() and start().
  std::optional<net::ListeningSocket> listening;
  std::optional<swim::Node> node;
  std::optional<net::TchannelPeers> peers;
  std::optional<SwimTransport> transport;
  std::optional<RingpopProxy> proxy;
  std::optional<PeerPort> port;
  std::optional<MembersKeeper> members_keeper;
  std::optional<SeedKeeper> seeds;
  std::optional<AddressKeeper> address_keeper;
  std::optional<AppWatch> app;
  std::unique_ptr<AppObserver> observer;  // null: the adapter is off
  std::optional<StatsdExporter> statsd;   // set only with observability.statsd
  Webhooks::Secrets webhook_secrets;
  std::unique_ptr<Webhooks> webhooks;
  std::optional<net::SeedResolver> peer_resolver;  // resolves the peers of join(), one request at a time
  bool resolving_peers = false;
  bool changing_keys = false;

  std::map<CommandId, TaskDone> tasks;  // pending tasks' callbacks; removed when swim::Node reports Done
  std::uint64_t last_command_id = 0;

  // `view` is the most recently published view; the other fields serve to build and schedule the next one.
  ViewMaker view_maker{config, metrics, random_bits()};
  api::ViewPtr view;
  Instant view_made_at{};
  bool publish_posted = false;

  Drain drain{{.notice = config.drain.notice,
               .announce_timeout = limits::leave_periods * config.gossip.period,
               .app_first = config.drain.app_first,
               .prepare = config.drain.app_path.empty() ? Millis::zero() : config.drain.app_timeout,
               .has_turns = has_turns(config)}};
  std::optional<OneShotRequest> drain_notice;  // the POST that tells the app which keys it will lose
  bool app_ready = false;      // the app has responded to drain_notice, or no response is expected
  bool goodbye_said = false;   // the other members know that this node no longer serves anything
  bool evicted = false;        // this node has told the other members to mark it as faulty
  bool workers_empty = false;  // while departing: the workers have no connection left

  // State of the check whether another process has this node's advertised address.
  std::string address_taken_by;  // the other process's TChannel process_name; empty: there is no conflict
  obs::LogThrottle address_claims;
  bool address_confirmed_taken = false;  // the other process has responded since the last check
  Instant first_member_at = never;       // when this node may start a cluster if no seed responds
  Instant join_fails_since = never;      // since when no seed has responded in any join round

  api::LabelsAndWeight labels_and_weight{config.node.labels,
                                         config.node.weight};  // the current labels and weight
  struct {
    std::string id, trouble;
    bool lacks_connections = false;
    std::vector<api::Warning> warnings;
  } store;
  // The setting on which this node disagrees with the ring, which keeps it out of the ring.
  std::optional<swim::SharedSetting> mismatched_setting;
  bool has_sessions = false;  // whether any current route has the option `session`

  std::string self;
  const std::string instance = std::to_string(random_bits());
  ClusterId cluster;
  security::PeerSecurity security;
  security::AppTokenPtr app_token;  // sent with requests to the app; null: none
  PeerKinds kinds;
  // The incompatible ringpop-node peers for which an error has already been logged.
  std::set<std::string> node_peers_named;
  obs::LogThrottle peer_warnings;
};

}  // namespace ringside::control

// Builds the view, which is the snapshot of members, ring, readiness and warnings that the workers and the
// API read.
#include "daemon/control/view_maker.hpp"

#include <unistd.h>

#include <algorithm>
#include <set>

#include "daemon/api/events.hpp"
#include "daemon/api/ring_history.hpp"
#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/config/about.hpp"
#include "daemon/config/show.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/routes/rule.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/swim/member.hpp"
#include "daemon/swim/ring_input.hpp"

namespace ringside::control {
namespace {

using ringpop::Status;

constexpr std::string_view internal_prefix = "__";
constexpr std::int64_t max_members_in_warning = 3;  // most members that one warning lists

api::MemberApp app_of(const swim::MemberRow& row) {
  if (reachable(row.status)) return api::MemberApp::up;
  if (row.status != Status::leave) return api::MemberApp::unknown;
  if (row.app == swim::App::ready) return row.damped ? api::MemberApp::up : api::MemberApp::unknown;
  if (row.app == swim::App::excluded) return api::MemberApp::up;
  return row.app == swim::App::down ? api::MemberApp::down : api::MemberApp::none;
}

api::MemberView member_view_of(const swim::MemberRow& row, const std::string& self, const PeerKinds& kinds) {
  api::MemberView view{row.name, row.address, row.status, row.incarnation, {}, row.address == self};
  view.app = app_of(row);
  view.silent = row.silent;
  view.damped = row.damped;
  view.unreachable = row.unreachable;
  view.weight = row.weight;
  view.app_life = swim::label_of(row.labels, swim::life_label);
  view.actor_types = swim::label_of(row.labels, swim::actors_label);
  view.process = swim::label_of(row.labels, swim::process_label);
  view.gone = swim::is_gone(row.labels);
  view.kind = view.self ? PeerKind::ringside : kinds.of(row.address);
  view.version = view.self ? RINGSIDE_VERSION : kinds.version_of(row.address);
  for (const auto& label : row.labels)
    if (!label.first.starts_with(internal_prefix)) view.labels.push_back(label);
  return view;
}

// Returns the distinct lists of actor types among the ring's servers.
std::set<std::string_view> actor_type_lists(const api::View& view) {
  std::set<std::string_view> lists;
  for (const api::MemberView& member : view.members)
    if (!member.actor_types.empty() && view.ring->find_address(member.address))
      lists.insert(member.actor_types);
  return lists;
}

void set_gauges(const std::vector<swim::MemberRow>& rows, const ring::Snapshot& ring,
                obs::ControlMetrics& metrics) {
  const auto count = [&](Status status) {
    return std::ranges::count(rows, status, &swim::MemberRow::status);
  };
  metrics.members_alive.set(count(Status::alive));
  metrics.members_suspect.set(count(Status::suspect));
  metrics.members_faulty.set(count(Status::faulty));
  metrics.members_leave.set(count(Status::leave));
  metrics.members_tombstone.set(count(Status::tombstone));
  metrics.members_unverified.set(
      std::ranges::count_if(rows, [](const auto& row) { return row.unverified && reachable(row.status); }));
  metrics.ring_servers.set(static_cast<std::int64_t>(ring.servers().size()));
}

std::string make_session_suffix(const std::string& secret, const std::string& host) {
  static constexpr std::string_view characters = "abcdefghijklmnopqrstuvwxyz234567";
  const auto digest = security::hmac_sha256(secret, "session mark of " + host);
  std::string suffix;
  for (std::size_t i = 0; i < routes::session_suffix_length; ++i) suffix += characters[digest[i] % 32];
  return suffix;
}

std::string outvoted_text(const std::string& by, const std::string& own_name) {
  return "this node cannot reach " + by +
         ", which uses the same store and is on the active side of the network partition, so this node "
         "serves no keys; " +
         (by == own_name ? "both have the same name, so give each its own node.name, and a listen.peer or "
                           "advertise address that the other can reach"
                         : "fix the network between them, give both the same cluster key "
                           "(security.cluster_key_file), or correct join.seeds");
}

// join.alone would let each member serve all keys, so it is only suggested if no other cause is likely.
std::string remedy_for_seeds(const PhaseInput& input) {
  if (input.turned_away)
    return "give all members the same cluster, app.id and cluster key (security.cluster_key_file) or CA";
  if (input.lacks_own_record)
    return "start one, or correct join.seeds; the name must list members before they are ready (in "
           "Kubernetes: publishNotReadyAddresses of the headless Service)";
  return "start one, correct join.seeds, or set join.alone to serve without a seed";
}

constexpr const char* cannot_call_text =
    "other members connect to this node, but it can connect to none of them, so it owns no keys and is not "
    "ready; allow its outgoing connections to their peer ports";

}  // namespace

PhaseOutput decide_phase(const PhaseInput& input) {
  if (input.leaving)
    return {api::Phase::draining, "this node is leaving the cluster; send requests to another one"};
  if (input.draining)
    return {api::Phase::draining,
            "this node is being drained and its keys have moved to other members; send requests to another "
            "one, or bring it back with `ringside drain --cancel`"};
  if (!input.address_taken_by.empty())
    return {api::Phase::joining, "another member (" + input.address_taken_by +
                                     ") is responding at the address that this one advertises; give each "
                                     "member its own advertise address"};
  if (!input.outvoted_by.empty()) return {api::Phase::joining, outvoted_text(input.outvoted_by, input.name)};
  if (input.was_ready) return {api::Phase::ready, ""};
  const std::string seeds = std::to_string(input.seeds) + " configured seeds (join.seeds)";
  if (input.store_obstacle && !input.store_obstacle->empty() && input.store_trouble.empty())
    return {api::Phase::joining, *input.store_obstacle};
  if (!input.store_obstacle && !input.seeds_looked_up)
    return {api::Phase::joining, "the " + seeds + " are being looked up; try again in a moment"};
  if (!input.store_obstacle && !input.round_done)
    return {api::Phase::joining,
            "the first attempt to contact the " + seeds + " has not finished; try again in a moment"};
  if (input.seeds > 0 && !input.joined && !input.may_be_alone)
    return {api::Phase::joining, "none of the " + seeds + " has responded" +
                                     (input.last_error.empty() ? "" : "; last error: " + input.last_error) +
                                     "; " + remedy_for_seeds(input)};
  if (input.min_members > 0 && input.known < static_cast<std::size_t>(input.min_members))
    return {api::Phase::joining, std::to_string(input.known) + " of " + std::to_string(input.min_members) +
                                     " members are known; start the others or lower join.min_members"};
  if (!input.store_trouble.empty())
    return {api::Phase::joining, "the store (state.store) has not responded yet: " + input.store_trouble};
  return {api::Phase::ready, ""};
}

ViewMaker::ViewMaker(const config::Config& config, obs::ControlMetrics& metrics, std::uint64_t random_bits)
    : config_(config), metrics_(metrics) {
  base.local_health_max = config.gossip.lifeguard.health_max;
  base.name = config.node.name;
  base.cluster = config.cluster;
  base.boot_id = hex(random_bits, 8);
  base.identity = config.ring.identity == config::Identity::name ? "name" : "address";
  base.points = config.ring.points;
  base.has_turns = has_turns(config);
  base.dev = config.dev;
  base.callbacks = config::callbacks_of(config);
  base.serves_metrics = config.observability.metrics;
  base.started = net::wall_now();
  // The index starts at the current time in ms, so that clients do not see it go back after a restart.
  base.index = static_cast<std::uint64_t>(base.started.time_since_epoch().count());
  base.events = std::make_shared<const api::EventLog>();
  base.pid = ::getpid();
}

void ViewMaker::set_settings(const config::Config& in_force) {
  base.settings = std::make_shared<const api::View::ShownConfig>(api::View::ShownConfig{
      config::show_masked(in_force), config::digest(in_force), config::features(in_force)});
  base.queue_limits =
      in_force.queues.empty() ? nullptr : std::make_shared<const config::QueueLimits>(in_force.queues);
  if (base.routes && *base.routes == in_force.routes) return;
  base.routes = std::make_shared<const routes::Rules>(in_force.routes);
}

std::shared_ptr<api::View> ViewMaker::make(const swim::Node& node, const ViewInputs& inputs) {
  const auto rows = node.members();
  auto view = std::make_shared<api::View>(base);
  view->address = node.self();
  view->app = inputs.app.app();
  view->app_settings = inputs.app.settings();
  view->app_addresses = inputs.app.addresses();
  view->adapter = inputs.adapter;
  view->drain = inputs.drain;
  view->cluster_app = inputs.cluster_app;
  view->membership_checksum = node.checksum();
  view->local_health = node.health();
  std::size_t known = 0;
  view->members.reserve(rows.size());
  for (const auto& row : rows) {
    view->members.push_back(member_view_of(row, node.self(), inputs.kinds));
    const api::Measured measured{node.rtt(row.address), node.damp_score(inputs.now, row.address)};
    if (measured.rtt || measured.damp_score != 0)
      view->measured.emplace_hint(view->measured.end(), row.address, measured);
    if (reachable(row.status) || row.status == Status::leave) ++known;
  }
  if (base.routes && routes::have_sessions(*base.routes))
    view->session_suffixes = session_suffixes(view->members);
  if (std::exchange(ring_stale_, false)) build_ring(node, rows);
  view->ring = ring_;
  view->points = base.points;
  view->store_differs = inputs.mismatched_setting == swim::SharedSetting::store;
  view->ownership = ownership_;
  // A higher incarnation means that this node has refuted a report that it is suspect or dead.
  if (std::exchange(incarnation_, node.incarnation()) != node.incarnation())
    cache_valid_since_ = ++latest_since_;
  // While no app supports an actor's type, the actor's row is handled by its key's owner. A change of actor
  // types can therefore move the row even though ownership has not changed.
  if (previous_view_ && actor_type_lists(*previous_view_) != actor_type_lists(*view))
    cache_valid_since_ = ++latest_since_;
  view->cache_valid_since = cache_valid_since_;
  set_phase(node, inputs, known, *view);
  warn_of_ringpop_node(*view);
  warn_of_ringpop_weights(*view);
  warn_of_settings(rows, inputs, *view);
  warn_of_self(node, inputs, *view);
  warn_of_lease_verdict(inputs.lease_verdict, *view);
  set_gauges(rows, *ring_, metrics_);
  if (previous_view_) {  // the first view keeps the index and the empty event log of `base`
    view->index = previous_view_->index + (api::views_look_the_same(*previous_view_, *view) ? 0 : 1);
    auto new_events = api::events_between(*previous_view_, *view, net::wall_now());
    metrics_.events.add(new_events.size());
    view->events =
        new_events.empty() ? previous_view_->events : previous_view_->events->with(std::move(new_events));
  }
  view->history = api::RingHistory::next(previous_view_ ? *previous_view_ : base, *view, net::wall_now());
  previous_view_ = view;
  return view;
}

// Returns all members' session suffixes, sorted. The suffix is the part of a session id that identifies the
// session's member (routes/session.hpp). It is an HMAC of the member's name and app_life, which identifies
// the app's current run. So a suffix survives a restart of ringside, but changes when the app has lost its
// sessions.
std::vector<api::SessionSuffix> ViewMaker::session_suffixes(const std::vector<api::MemberView>& members) {
  // Picks one item per name, preferably a reachable one: a member with a new address may appear twice.
  std::map<std::string_view, const api::MemberView*> hosts;
  for (const auto& member : members) {
    const api::MemberView*& host = hosts[member.name];
    if (host == nullptr || reachable(member.status)) host = &member;
  }
  std::map<std::string, std::vector<std::string>> suffixes_by_host;
  std::vector<api::SessionSuffix> all;
  for (const auto& [name, member] : hosts) {
    const std::string host = member->name + (member->app_life.empty() ? "" : " since " + member->app_life);
    auto& suffixes = suffixes_by_host[host];
    if (const auto known = suffixes_.find(host); known != suffixes_.end())
      suffixes = std::move(known->second);
    if (suffixes.empty())
      for (const auto& secret : session_suffix_secrets_)
        suffixes.push_back(make_session_suffix(secret, host));
    for (const auto& suffix : suffixes) all.push_back({suffix, member->name, &suffix == &suffixes.front()});
  }
  std::ranges::sort(all, {}, &api::SessionSuffix::suffix);
  suffixes_ = std::move(
      suffixes_by_host);  // drops the cached suffixes of members that are gone or have a new app_life
  return all;
}

void ViewMaker::build_ring(const swim::Node& node, const std::vector<swim::MemberRow>& rows) {
  auto servers = swim::ring_servers(rows);
  const std::uint64_t version = ring_ ? ring_->version() + 1 : 1;
  // A node with another ring.points uses the ring's number too, so that it forwards to the right owners.
  const int former_points = base.points;
  if (const auto* const member = swim::ring_settings(rows).points)
    base.points = swim::points_of(member->labels);
  ring_ = ring_ && base.points == former_points
              ? ring::change(*ring_, std::move(servers), version)
              : ring::build(std::move(servers), static_cast<std::uint32_t>(base.points), version);
  // Incarnations are timestamps. The newest one, `seen`, replaces `time` if this node's clock is behind.
  std::int64_t seen = 0;
  for (const auto& row : rows) seen = std::max(seen, row.incarnation);
  const std::int64_t time = net::wall_now().time_since_epoch().count();
  ownership_ =
      std::make_shared<const ring::OwnershipHistory>(ownership_->after(*ring_, node.self(), time, seen));
  // While this node's clock is behind, a key that comes back would get the same ownership time as before, and
  // its stale cached row would look valid.
  if (std::max(time, seen) <= latest_since_) cache_valid_since_ = ++latest_since_;
  latest_since_ = std::max({latest_since_, time, seen});
  metrics_.ring_changes.add();
  obs::log(obs::Level::info, "ring_changed",
           {{"version", version},
            {"servers", std::uint64_t{ring_->servers().size()}},
            {"checksum", "0x" + hex(ring_->checksum(), 8)}});
}

// ringpop-node supports neither names nor labels: it hashes addresses, and strips labels from the gossip that
// it relays. If this node uses names or labels, the two would silently disagree on owners.
void ViewMaker::warn_of_ringpop_node(api::View& view) const {
  const bool is_ringpop_compatible =
      config_.ring.identity == config::Identity::address && config_.node.labels.empty();
  std::string addresses;
  std::int64_t count = 0;
  for (const auto& member : view.members) {
    if (is_ringpop_compatible || member.kind != PeerKind::ringpop_node || !reachable(member.status)) continue;
    if (++count <= max_members_in_warning) addresses += (addresses.empty() ? "" : ", ") + member.address;
  }
  metrics_.ringpop_node_misfits.set(count);
  if (count == 0) return;
  if (count > max_members_in_warning)
    addresses += " and " + std::to_string(count - max_members_in_warning) + " more";
  view.warnings.push_back(
      {"ringpop_node_peer",
       "ringpop-node at " + addresses +
           " hashes addresses and drops labels, but this node uses names or labels: the two disagree on the "
           "owners of keys. Run the whole cluster with ring.identity: address and without node.labels"});
}

// Warns if weights or ring.points make this node disagree with a Ringpop member on owners. This is checked
// at run time, because the members may be unknown when those options are configured.
void ViewMaker::warn_of_ringpop_weights(api::View& view) const {
  const api::MemberView* peer = api::ringpop_member(view);
  if (peer == nullptr) return;
  const auto weighted = std::ranges::find_if(view.members, [](const api::MemberView& member) {
    return reachable(member.status) && member.weight != 1;
  });
  if (weighted != view.members.end())
    add_error(view,
              {"weight_beside_ringpop", weighted->name + " has weight " + std::to_string(weighted->weight) +
                                            ", and the Ringpop node at " + peer->address +
                                            " does not support weights: the two disagree on the owners "
                                            "of keys. Reset it with: ringside weight 1"});
  if (view.points != limits::ringpop_points)
    add_error(view, {"points_beside_ringpop",
                     "this node's ring has " + std::to_string(view.points) +
                         " points for each member, and that of the Ringpop node at " + peer->address +
                         " has 100: the two disagree on the owners of keys. Set ring.points to 100 on all "
                         "members and restart them"});
}

// Warns about members that are kept out of the ring by a differing setting. Every member reports them,
// because an operator may ask any member.
void ViewMaker::warn_of_settings(const std::vector<swim::MemberRow>& rows, const ViewInputs& inputs,
                                 api::View& view) const {
  const auto ring = swim::ring_settings(rows);
  std::map<swim::SharedSetting, const swim::MemberRow*> excluded;  // this node, or else the first member
  for (const auto& row : rows) {
    if (row.address == view.address) {
      if (inputs.mismatched_setting && !inputs.drain.leaving) excluded[*inputs.mismatched_setting] = &row;
    } else if (row.status == Status::leave && row.app != swim::App::ready && !row.silent) {
      const auto store = swim::store_of(row.labels);  // also empty while the member opens its store
      if (const auto setting =
              ring.excludes(swim::points_of(row.labels), store.empty() ? std::nullopt : std::optional(store)))
        excluded.emplace(*setting, &row);
    }
  }
  if (const auto* const row = excluded[swim::SharedSetting::points])
    add_error(view,
              {"points_differ", "the member " + row->name +
                                    " has ring.points: " + std::to_string(swim::points_of(row->labels)) +
                                    ", and owns no keys while a member with " + std::to_string(view.points) +
                                    " is in the ring; give all members the same ring.points"});
  if (const auto* const row = excluded[swim::SharedSetting::store]; row != nullptr && ring.store != nullptr)
    add_error(view, {"store_differs",
                     "the member " + row->name + " owns no keys, because " + ring.store->name +
                         " keeps their state in another store; give all members the same state.store (a file "
                         "is for the members of one machine, postgres://... for several)"});
}

// Adds the warning to the view, and logs it only when it first appears.
void ViewMaker::add_error(api::View& view, api::Warning warning) const {
  const bool logged =
      previous_view_ && std::ranges::any_of(previous_view_->warnings, [&](const api::Warning& other) {
        return other.code == warning.code;
      });
  if (!logged) obs::log(obs::Level::error, warning.code, {{"cause", warning.detail}});
  view.warnings.push_back(std::move(warning));
}

void ViewMaker::warn_of_self(const swim::Node& node, const ViewInputs& inputs, api::View& view) const {
  if (const std::string other = node.yielded_to(); !other.empty()) {
    view.name_conflict = "the live member at " + other + " uses the name '" + view.name +
                         "' too, so this node has left the ring; give one of them a different node.name";
    view.warnings.push_back({"name_conflict", view.name_conflict});
  }
  std::ranges::copy(inputs.store_warnings, std::back_inserter(view.warnings));
  if (auto warning = inputs.app.pile_up_warning()) view.warnings.push_back(std::move(*warning));
  const auto* self = api::member_at(view, view.address);
  if (self != nullptr && self->damped)
    view.warnings.push_back({"damped",
                             "this node has left and returned too often, and stays out of the ring for a few "
                             "minutes (gossip.damping.enabled); find out why it or its app fails"});
  if (node.cannot_call())
    add_error(view, {"peers_unreachable", cannot_call_text});
  else if (self != nullptr && self->unreachable)
    view.warnings.push_back(
        {"address_unreachable",
         "no other member can connect to " + view.address +
             ", the address that this node advertises, so it owns no keys; set advertise to one that they "
             "can connect to, publish the port, or open the firewall for it"});
}

void ViewMaker::warn_of_lease_verdict(const ownership::LeaseArbiter::Verdict& verdict,
                                      api::View& view) const {
  view.awaits_lease = verdict.awaits_lease;
  view.gives_way = verdict.gives_way();
  if (!verdict.outvoted_by.empty())
    add_error(view, {"outvoted", outvoted_text(verdict.outvoted_by, view.name)});
  else if (verdict.lacks_store)
    add_error(view, {"store_lost_alone",
                     "other members reach the store and this one does not, so it owns no keys; check its "
                     "connection to the store"});
  else if (verdict.in_doubt)
    view.warnings.push_back(
        {"owners_in_doubt",
         "some members of this store cannot reach each other, so each read is checked against the store; if "
         "that lasts, look for them in the table ringside_members"});
}

void ViewMaker::set_phase(const swim::Node& node, const ViewInputs& inputs, std::size_t known,
                          api::View& view) {
  PhaseInput input = inputs.joining;
  input.draining = inputs.drain.state != api::DrainState::none;
  input.leaving = inputs.drain.leaving;
  input.was_ready = was_ready_;
  input.outvoted_by = inputs.lease_verdict.outvoted_by;
  input.name = view.name;
  input.round_done = node.first_round_done();
  input.seeds = config_.join.seeds.size();
  input.joined = input.joined || known > 1;
  input.known = known;
  input.min_members = config_.join.min_members;
  auto [phase, reason] = decide_phase(input);
  view.phase = phase;
  // A node that drains before it was ever ready counts as joined if others own all keys, so that it forwards.
  const auto& owners = view.ring->servers();
  const bool only_forwards =
      !owners.empty() && std::ranges::count(owners, view.address, &ring::Server::address) == 0;
  view.has_joined = was_ready_ || phase == api::Phase::ready || (input.draining && only_forwards);
  if (!input.outvoted_by.empty()) view.has_joined = false;
  view.phase_reason = std::move(reason);
  // Reports not ready without a lease. Requests would be served, but their commits would wait, and this node
  // may be about to find itself on the losing side of a partition.
  if (phase == api::Phase::ready && inputs.lease_verdict.awaits_lease)
    view.phase_reason =
        "this node is waiting for its lease in the store (state.store); try again in a moment";
  if (phase == api::Phase::ready && node.cannot_call()) view.phase_reason = cannot_call_text;
  metrics_.ready.set(phase == api::Phase::ready && view.phase_reason.empty() ? 1 : 0);
  if (phase != api::Phase::ready || std::exchange(was_ready_, true)) return;
  obs::log(obs::Level::info, "serving", {{"address", view.address}, {"members", std::uint64_t{known}}});
  if (input.seeds > 0 && !input.joined)
    obs::log(
        obs::Level::info, "serving_alone",
        {{"cause", "no seed has responded" + (input.last_error.empty() ? "" : ": " + input.last_error)},
         {"meaning", "this node owns every key until it finds another member, and keeps trying the seeds"},
         {"remedy",
          "check that the seeds in join.seeds are running and reachable, or set join.min_members"}});
}

}  // namespace ringside::control

// Passes gossip to the lease arbiter and carries out its decisions. The arbiter uses the members' leases in
// the store to tell whether a silent member is dead or just cut off. Its verdict says whether this member
// must stop serving.
//
// A turn is the period in which a request has access to its key, normally exclusive. A pinned key stays on
// one member while it is in use, even if the ring changes. A view is the snapshot of the members and the ring
// that the control thread publishes to the workers.
#include "daemon/control/arbiter_driver.hpp"

#include <algorithm>
#include <utility>

#include "daemon/config/about.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {
namespace {

ownership::GossipView::Status gossip_status_of(const swim::MemberRow& row) {
  using enum ownership::GossipView::Status;
  if (swim::is_gone(row.labels)) return gone;
  if (row.status == ringpop::Status::suspect) return suspect;
  const bool is_dead = row.status == ringpop::Status::faulty || row.status == ringpop::Status::tombstone;
  return is_dead || row.silent ? absent : heard;
}

ownership::MemberRecord::Role role_in(const api::View& view, bool is_settled) {
  using enum ownership::MemberRecord::Role;
  if (view.ring->find_address(view.address)) return owner;
  const bool may_stand_in = view.drain.leaving && view.ring->servers().empty();
  if (api::has_drained(view.drain)) return may_stand_in ? holder : idle;
  const bool may_hold = view.drain.state != api::DrainState::none || api::can_pin_keys(view);
  return may_hold || (!is_settled && view.app.state != api::AppState::none) ? holder : idle;
}

}  // namespace

void ArbiterDriver::start() {
  is_active_ = !plane_.config.state.store.empty();
  if (!is_active_) return;
  verdict_.awaits_lease = true;
  keys::KeyService& service = plane_.workers_.key_service();
  const std::string id = process_id();
  std::optional<ownership::Admission> admission;
  if (plane_.store_seeds_) admission.emplace(id, !config::has_database(plane_.config));
  service.member_lease.open(
      id, [this] { plane_.post([this] { carry_out_decisions(); }); }, std::move(admission));
  timer_.after(limits::store_check);
}

std::string ArbiterDriver::process_id() const {
  return std::to_string(plane_.workers_.key_service().process);
}

void ArbiterDriver::stop() {
  timer_.cancel();
  if (std::exchange(is_active_, false)) plane_.workers_.key_service().member_lease.mute();
}

void ArbiterDriver::with_arbiter(const std::function<void(ownership::LeaseArbiter&)>& use) const {
  if (is_active_) plane_.workers_.key_service().member_lease.use(use);
}

void ArbiterDriver::on_view() {
  if (!is_active_) return;
  const api::View& view = *plane_.view;
  // A member that is drained before it is admitted counts as joined, so that it forwards requests. Its admission must go on
  // all the same. The drain may be cancelled, and if it took a lease, the applicants that know it would count as admitted.
  const bool awaits_admission = plane_.store_seeds_ && !plane_.store_seeds_->obstacle().empty();
  ownership::GossipView next{.self = {.cluster = view.cluster,
                                      .name = view.name,
                                      .address = view.address,
                                      .ring = view.ring->checksum()},
                             .has_joined = gossip_view_.has_joined || (view.has_joined && !awaits_admission),
                             .isolated_since = plane_.node->isolated_since(),
                             .is_unanswered = plane_.node->is_unanswered(),
                             .lacks_report = view.lacks_report};
  bool have_keys_moved = next.self.ring != gossip_view_.self.ring;
  for (const swim::MemberRow& row : plane_.node->members()) {
    if (row.address == view.address) continue;
    const auto status = gossip_status_of(row);
    const bool has_store = swim::label_of(row.labels, swim::store_label) == plane_.store.id;
    next.peers[row.address] = {status, has_store && reachable(row.status),
                               std::string(swim::label_of(row.labels, ringpop::identity_label)),
                               std::string(swim::label_of(row.labels, swim::process_label))};
    // Keys that are pinned to a member move when it becomes absent or returns, even if the ring doesn't
    // change.
    constexpr auto absent = ownership::GossipView::Status::absent;
    if ((status == absent) != (gossip_view_.peers[row.address].status == absent)) have_keys_moved = true;
  }
  if (have_keys_moved) keys_moved_at_ = Clock::now();
  next.self.is_settled = gossip_view_.self.is_settled && !have_keys_moved;
  next.self.role = role_in(view, next.self.is_settled);
  gossip_view_ = std::move(next);
  plane_.workers_.key_service().member_lease.on_gossip(Clock::now(), gossip_view_);
  plane_.post(
      [this] { carry_out_decisions(); });  // posted, because carry_out_decisions() may publish another view
}

void ArbiterDriver::on_notice(const swim::Notice& notice) {
  if (const auto* death = std::get_if<swim::DeathProved>(&notice))
    with_arbiter([death](ownership::LeaseArbiter& arbiter) { arbiter.on_proof_of_death(death->address); });
  if (std::holds_alternative<swim::ProbeInconclusive>(notice))
    with_arbiter([](ownership::LeaseArbiter& arbiter) { arbiter.on_inconclusive(Clock::now()); });
}

// Whether turns that started before keys last moved may still be running or uncommitted. Workers receive a
// new view with a short delay, so turns that started during that delay count too.
bool ArbiterDriver::has_earlier_turns() const {
  keys::KeyService& service = plane_.workers_.key_service();
  const Instant now = Clock::now(), known_at = keys_moved_at_ + limits::ring_propagation_time;
  bool found = now < known_at;
  const auto is_earlier = [&](const keys::TurnQueue::Running& run) {
    return (run.takes_turn || !run.reads_only) && run.began.steady <= known_at;
  };
  service.scan(keys::Table::List::in_use, [&](keys::Table&, const keys::Key& key) {
    const bool is_stuck =
        key.has_unstored() && service.store.cannot_write(now, service.store.server_of(key.hash));
    found =
        found || is_stuck || (key.activity && std::ranges::any_of(key.activity->queue.running, is_earlier));
  });
  return found;
}

void ArbiterDriver::tick() {
  timer_.after(limits::store_check);
  if (!gossip_view_.self.is_settled) gossip_view_.self.is_settled = !has_earlier_turns();
  on_view();
  bool should_ask_peers = false;
  with_arbiter([&should_ask_peers](const ownership::LeaseArbiter& arbiter) {
    should_ask_peers = arbiter.asks_peers(Clock::now());
  });
  if (should_ask_peers) ask_peers_about_store();
  if (plane_.store_seeds_) plane_.store_seeds_->retry();
  // Gossip backs off in its search for the other side of a partition, but this member serves nothing until
  // that side is found, so try on every tick.
  if (const api::MemberView* winner = api::find_member(*plane_.view, verdict_.outvoted_by))
    if (winner->address != plane_.self) plane_.heal_with({winner->address}, nullptr);
}

void ArbiterDriver::carry_out_decisions() {
  std::vector<std::string> probes, accused;
  ownership::LeaseArbiter::Verdict verdict;
  ownership::AddressBook unheard;
  with_arbiter([&](ownership::LeaseArbiter& arbiter) {
    probes = arbiter.take_probes();
    accused = arbiter.take_accused();
    unheard = arbiter.unheard_members();
    verdict = arbiter.verdict(Clock::now());
    plane_.all_metrics.state.cache_trusted.set(Clock::now() < arbiter.permit().trusts_until ? 1 : 0);
  });
  for (const std::string& address : probes) probe_for_death(address);
  for (const std::string& address : accused) plane_.step(&swim::Node::accuse, address);
  if (is_active_ && plane_.store_seeds_) {
    auto admission = plane_.workers_.key_service().member_lease.admission();
    // With join.alone a member joins without being admitted, and its last verdict then goes out of date.
    if (gossip_view_.has_joined) admission.to_contact.clear();
    plane_.store_seeds_->update(std::move(admission), std::move(unheard));
  }
  if (verdict != verdict_) apply_verdict(std::move(verdict));
}

// Applies a new verdict. If this member has to stop serving, ViewMaker logs the reason.
void ArbiterDriver::apply_verdict(ownership::LeaseArbiter::Verdict verdict) {
  const auto before = std::exchange(verdict_, std::move(verdict));
  plane_.workers_.key_service().store.fails_only_here = verdict_.lacks_store;
  if (before.in_doubt != verdict_.in_doubt)
    obs::log(obs::Level::info, verdict_.in_doubt ? "owners_in_doubt" : "owners_agree",
             {{"meaning", verdict_.in_doubt ? "each read is checked against the store"
                                            : "reads come from memory again"}});
  if (before.gives_way() && !verdict_.gives_way()) obs::log(obs::Level::info, "serving_again", {});
  plane_.on_app();
}

// Checks whether the member refuses connections. Gossip doesn't carry a proof of death, so each member has to
// obtain its own.
void ArbiterDriver::probe_for_death(const std::string& address) {
  plane_.peers->call(
      address, json_call(net::ringside_service, has_store_endpoint, "{}"), Clock::now() + limits::store_check,
      [this, address](const net::CallResult& result) {
        if (!result && result.error().code == make_error_code(Errc::refused))
          with_arbiter([&](ownership::LeaseArbiter& arbiter) { arbiter.on_proof_of_death(address); });
      });
}

// Asks whether other members can reach the store. Several are asked at once, because this member's neighbours
// may have lost the store too.
void ArbiterDriver::ask_peers_about_store() {
  const auto& servers = plane_.view->ring->servers();
  for (std::size_t left = std::min(servers.size(), limits::store_check_peers); left > 0; --left) {
    const std::size_t index = next_peer_index_++ % servers.size();
    if (servers[index].address == plane_.self) continue;
    plane_.peers->call(
        servers[index].address, json_call(net::ringside_service, has_store_endpoint, "{}"),
        Clock::now() + limits::store_check, [this, index](const net::CallResult& result) {
          if (!is_active_ || !result || result->code != 0 || result->arg3 != "true") return;
          next_peer_index_ = index;
          with_arbiter([](ownership::LeaseArbiter& arbiter) { arbiter.on_peer_has_store(Clock::now()); });
          carry_out_decisions();
        });
  }
}

void ArbiterDriver::receive(const net::IncomingCall& call) const {
  bool vouches = false;
  with_arbiter(
      [&vouches](const ownership::LeaseArbiter& arbiter) { vouches = arbiter.vouches(Clock::now()); });
  call.responder.answer(0, vouches ? "true" : "false");
  // A caller that isn't a living member may have found this member's lease in the store. If the caller is a
  // restarted seed, it knows no member to join, so contact the seeds from here.
  if (!call.peer.empty() && !plane_.node->is_living(call.peer) && plane_.seeds)
    plane_.heal_with_seeds(nullptr);
}

}  // namespace ringside::control

// Maintains this node's own row in the member list. Only this node changes the row, and always with a higher
// incarnation (SWIM section 4.2, spec C.4). The node is in the ring unless it has left, its app is down, it
// is damped (damping.hpp), its incoming or outgoing connections fail (inbound_reachability.hpp,
// failed_pings.hpp), or another member uses its name.
//
// A node is damped, that is, kept out of the ring for a while, after it has left and returned too often
// (flapping). A helper is a member that pings a target on this node's behalf, in response to a ping-req.
#include <algorithm>
#include <tuple>

#include "daemon/swim/node.hpp"

namespace ringside::swim {
namespace {

constexpr const char* nonce_label = "__nonce";  // applications cannot set labels with "__" (spec C.7)

// Returns the operator's labels plus the internal ones. A ringpop-node peer relays this node's row without
// labels (checksum 0), and that copy would override a row with a negative label checksum, so a nonce label is
// added to make the checksum positive. For compatibility with ringpop-node, a node that has neither a name
// nor operator labels gets no labels at all, not even for `reason` (why it is out of the ring) or `gone`.
ringpop::Labels own_labels(const Config& config, const char* reason, bool gone = false) {
  ringpop::Labels::List labels = config.labels.list();
  if (!config.name.empty()) labels.emplace_back(ringpop::identity_label, config.name);
  if (labels.empty()) return labels;
  if (config.weight != 1) labels.emplace_back(weight_label, std::to_string(config.weight));
  if (config.points != limits::ringpop_points)
    labels.emplace_back(points_label, std::to_string(config.points));
  if (!config.store.empty()) labels.emplace_back(store_label, config.store);
  if (!config.process.empty()) labels.emplace_back(process_label, config.process);
  if (!config.actor_types.empty()) labels.emplace_back(actors_label, config.actor_types);
  if (!config.app_life.empty()) labels.emplace_back(life_label, config.app_life);
  if (reason != nullptr) labels.emplace_back(app_label, reason);
  if (gone) labels.emplace_back(gone_label, "1");
  std::sort(labels.begin(), labels.end());
  ringpop::Labels::List with_nonce = labels;
  for (int nonce = 0; config.label_nonce && label_checksum(with_nonce) <= 0; ++nonce) {
    with_nonce = labels;
    with_nonce.emplace_back(nonce_label, std::to_string(nonce));
    std::sort(with_nonce.begin(), with_nonce.end());
  }
  return with_nonce;
}

const char* app_label_value(App app) {
  if (app == App::excluded) return is_excluded;
  return app == App::ready ? nullptr : app == App::down ? app_is_down : app_is_absent;
}

}  // namespace

Member Node::initial_own_row(const Config& config, Now now) {
  const ringpop::Labels labels = own_labels(config, app_label_value(config.app_state));
  return {.status = config.app_state == App::ready ? ringpop::Status::alive : ringpop::Status::leave,
          .label_checksum = label_checksum(labels),
          .incarnation = now.wall.time_since_epoch().count(),
          .labels = labels};
}

ringpop::Labels Node::own_labels_for(ringpop::Status status) const {
  if (status != ringpop::Status::leave || own_state_.left || own_state_.yielded)
    return own_labels(config_, nullptr, own_state_.gone);
  if (own_state_.reachability.unreachable() || cannot_call()) return own_labels(config_, is_unreachable);
  return own_labels(config_, own_state_.app == App::ready && own_state_.damped
                                 ? is_damped
                                 : app_label_value(own_state_.app));
}

void Node::set_self(Now now, ringpop::Status status, std::int64_t above, Outbox& out) {
  const ringpop::Status before = me().status;
  const std::int64_t incarnation =
      std::max({now.wall.time_since_epoch().count(), me().incarnation + 1, above + 1});
  const bool ring_changed = members_.set_self(status, incarnation, own_labels_for(status));
  dissemination_.record(change_of(self(), me()));
  out.measures.push_back({Stat::changes_declared, 1, status});
  out.notices.emplace_back(
      MemberChanged{self(), std::string(name_of(self(), me().labels)), before, status, incarnation, self()});
  if (ring_changed) out.notices.emplace_back(RingInputChanged{});
}

void Node::update_self(Now now, Outbox& out) {
  if (own_state_.left && me().status == ringpop::Status::faulty) return;  // see evict_self()
  const bool out_of_ring = own_state_.left || own_state_.yielded || own_state_.damped ||
                           is_out_as_unreachable() || cannot_call() || own_state_.app != App::ready;
  const auto status = out_of_ring ? ringpop::Status::leave : ringpop::Status::alive;
  if (me().status == status && me().labels == own_labels_for(status)) return;
  const bool was_in_ring = reachable(me().status);
  set_self(now, status, 0, out);
  if (!ready_) return;
  if (was_in_ring || !out_of_ring) announce_self(now);
  if (out_of_ring) return;
  for (const std::string& address : namesakes()) resolve_name_conflict(now, address, out);
}

// Gossips this node's row at once, because the rings differ until the others know whether this node owns
// keys.
void Node::announce_self(Now now) {
  if (config_.death_fanout > 0) urgent_gossip_.add(now.steady);
}

void Node::apply_wanted_app(Now now, Outbox& out) {
  if (own_state_.app == own_state_.wanted_app) return;
  own_state_.app = own_state_.wanted_app;
  own_state_.next_app_change = now.steady + config_.app_pause;
  if (own_state_.app == App::ready && std::exchange(own_state_.app_was_ready, true))
    count_own_return(now, out);
  update_self(now, out);
}

void Node::count_own_return(Now now, Outbox& out) {
  own_state_.score.add(now.steady, DampScore::penalty);
  consider_damping(now, out);
}

void Node::consider_damping(Now now, Outbox& out) {
  if (!config_.damping.enabled || !ready_ || own_state_.damped || own_state_.left) return;
  const int score = own_state_.score.at(now.steady);
  if (score < config_.damping.suppress) return;
  const auto others = static_cast<std::size_t>(
      std::ranges::count_if(members_.rows(), [](const auto& row) { return damped(row.member); }));
  if (!may_damp(members_.living_count() + 1, others, members_.pingable_count(),
                config_.damping.max_share.value))
    return;  // the ring cannot spare this node; the check is repeated when this node next flaps
  own_state_.damped = true;
  own_state_.damped_until =
      std::max(own_state_.score.falls_to(config_.damping.reuse), now.steady + Millis(1));
  out.notices.emplace_back(
      Damped{score, std::chrono::duration_cast<Millis>(own_state_.damped_until - now.steady).count()});
  update_self(now, out);
}

void Node::end_damping(Now now, Outbox& out) {
  own_state_.damped = false;
  own_state_.damped_until = never;
  out.notices.emplace_back(DampingEnded{});
  update_self(now, out);
}

// Asks helpers to ping this node. The helpers are verified members or, if there are none, any live members.
void Node::check_inbound_reachability(Now now, Outbox& out) {
  std::vector<const std::string*> helpers = pick_verified_peers("", config_.ping_req_size);
  if (helpers.empty()) helpers = pick_gossiping_peers(config_.ping_req_size);
  const std::uint64_t check = own_state_.reachability.begin(now.steady, helpers.size());
  send_ping_reqs(now, {&Node::on_reachability_response, check}, helpers, self(), config_.ping_req_timeout,
                 out);
}

void Node::on_reachability_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  HelperReport report = handle_ping_req_response(now, call, answer, out);
  // A helper's failure to reach this node is ignored if this process was paused during the check.
  if (pauses_.paused_since(call.sent) && report != HelperReport::reachable) report = HelperReport::nothing;
  const auto verdict = own_state_.reachability.on_helper(now.steady, call.number, report);
  if (!verdict) return;
  const bool is_reachable = *verdict == InboundReachability::Verdict::reachable;
  out.notices.emplace_back(
      ReachabilityChecked{self(), is_reachable, call.to, report == HelperReport::refused});
  if (ready_) update_self(now, out);
}

// Counts a ping that failed although a helper reached its target. It is ignored if the helper was slow too,
// because the ping may then just have been late.
void Node::count_failed_ping(Now now, const Call& call, const std::string& target, Outbox& out) {
  if (!config_.verify_newcomers || now.steady - call.sent >= config_.ping_timeout_min) return;
  own_state_.failed_pings.add(target, members_.pingable_count());
  if (cannot_call()) update_self(now, out);
}

void Node::forget_failed_pings(Now now, Outbox& out) {
  if (std::exchange(own_state_.failed_pings, {}).are_blocked()) update_self(now, out);
}

// The last member stays in the ring even if nobody can connect to it, because an empty ring can't serve any
// requests.
bool Node::is_out_as_unreachable() const {
  return own_state_.reachability.unreachable() &&
         std::ranges::any_of(members_.rows(), [this](const auto& row) {
           return row.address != self() && in_ring(row.member);
         });
}

// A single message tells the other members that the old address is faulty and the new one is alive. The old
// address is faulty only at the incarnation that this node had there, so a new member that takes over that
// address is not affected.
void Node::move(Now now, const std::string& address, Outbox& out) {
  if (address == self()) return;
  const std::string old = self();
  const Member* there = members_.find(address);
  const std::int64_t theirs = there == nullptr ? 0 : there->incarnation;
  if (there != nullptr) remove(now, address, out);
  const std::int64_t incarnation =
      std::max({now.wall.time_since_epoch().count(), me().incarnation + 1, theirs + 1});
  members_.move_self(address, incarnation);
  own_state_.reachability.on_address_changed(now.steady);
  out.notices.emplace_back(RingInputChanged{});
  if (!ready_) {  // this node has not joined yet, so it need not announce that the old address is dead
    members_.evict(old);
    dissemination_.forget(old);
    dissemination_.record(change_of(self(), me()));
    return;
  }
  const Member& past_self = *members_.find(old);
  dissemination_.record(change_of(old, past_self));
  dissemination_.record(change_of(self(), me()));
  rotation_.add(old, rng_);
  transitions_.on_status(now.steady, old, past_self.status, past_self.incarnation, {});
  const std::string name(name_of(address, me().labels));
  out.notices.emplace_back(
      MemberChanged{old, name, me().status, past_self.status, past_self.incarnation, self()});
  out.notices.emplace_back(MemberChanged{address, name, std::nullopt, me().status, incarnation, self()});
}

bool Node::is_namesake(const std::string& address, const Member& member) const {
  return address != self() && in_ring(member) && name_of(address, member.labels) == config_.name;
}

std::vector<std::string> Node::namesakes() const {
  std::vector<std::string> found;
  if (config_.name.empty()) return found;
  for (const auto& [address, member] : members_.rows())
    if (is_namesake(address, member)) found.push_back(address);
  return found;
}

// Handles another member that has this node's name. Usually it is this member's own old row, left over from a
// run at a different address, so it is declared faulty at that row's incarnation. If the other member is in
// fact alive, it refutes, and both then know that two live members share a name. The one with the lower
// incarnation leaves the ring until the other is gone.
void Node::resolve_name_conflict(Now now, const std::string& address, Outbox& out) {
  const Member* other = members_.find(address);
  if (other == nullptr || !is_namesake(address, *other) || !reachable(me().status)) return;
  const std::int64_t incarnation = other->incarnation;
  const auto [last, is_new] = same_name_incarnations_.try_emplace(address, incarnation);
  if (!is_new && last->second >= incarnation) return;  // this incarnation has been handled already
  last->second = incarnation;

  // A row older than this process (own_state_.born) is probably left over from this member's previous run.
  const bool is_past = std::tie(incarnation, address) < std::tie(own_state_.first_incarnation, self());
  const bool other_is_later = std::tie(incarnation, address) > std::tie(me().incarnation, self());
  if (is_new && is_past) return declare_status(now, address, ringpop::Status::faulty, incarnation, out);
  out.notices.emplace_back(NameConflict{config_.name, self(), address});
  if (!other_is_later) return;  // the other member will leave the ring
  if (is_new) {                 // take a higher incarnation than the other member, so that it leaves
    set_self(now, me().status, incarnation, out);
  } else {
    own_state_.yielded = true;
    set_self(now, ringpop::Status::leave, incarnation, out);
  }
}

}  // namespace ringside::swim

// This node's row in the member list. Only this node changes it, always with a higher incarnation (SWIM
// section 4.2, spec C.4). The node is in the ring unless it has left, its app is down, it is damped
// (damping.hpp), no member can connect to it (own_reach.hpp), or another member uses its name.
#include <algorithm>
#include <tuple>

#include "daemon/swim/node_state.hpp"

namespace ringside::swim {
namespace {

constexpr const char* nonce_label = "__nonce";  // applications cannot set labels with "__" (spec C.7)

// The operator's labels and the internal ones. A negative label checksum would lose to "no labels", which is
// what a ringpop-node peer relays about this node, so a nonce makes it positive. If there is no name and no
// operator's label, the reason is omitted too, for compatibility with ringpop-node.
ringpop::Labels own_labels(const Config& config, const char* reason) {
  ringpop::Labels::List labels = config.labels.list();
  if (!config.name.empty()) labels.emplace_back(ringpop::identity_label, config.name);
  if (labels.empty()) return labels;
  if (config.weight != 1) labels.emplace_back(weight_label, std::to_string(config.weight));
  if (!config.store.empty()) labels.emplace_back(store_label, config.store);
  if (!config.actor_types.empty()) labels.emplace_back(actors_label, config.actor_types);
  if (!config.app_life.empty()) labels.emplace_back(life_label, config.app_life);
  if (reason != nullptr) labels.emplace_back(app_label, reason);
  std::sort(labels.begin(), labels.end());
  ringpop::Labels::List with_nonce = labels;
  for (int nonce = 0; config.label_nonce && label_checksum(with_nonce) <= 0; ++nonce) {
    with_nonce = labels;
    with_nonce.emplace_back(nonce_label, std::to_string(nonce));
    std::sort(with_nonce.begin(), with_nonce.end());
  }
  return with_nonce;
}

}  // namespace

Node::State::OwnLabels::OwnLabels(const Config& config)
    : plain(own_labels(config, nullptr)),
      app_down(own_labels(config, app_is_down)),
      no_app(own_labels(config, app_is_absent)),
      damped(own_labels(config, is_damped)),
      unreachable(own_labels(config, is_unreachable)) {}

const ringpop::Labels& Node::State::OwnLabels::with(App app) const {
  return app == App::ready ? plain : app == App::down ? app_down : no_app;
}

const ringpop::Labels& Node::State::labels_in(ringpop::Status status) const {
  if (status != ringpop::Status::leave || own.left || own.yielded) return own.labels.plain;
  if (own.reach.unreachable()) return own.labels.unreachable;
  return own.app == App::ready && own.damped ? own.labels.damped : own.labels.with(own.app);
}

ringpop::Change Node::State::self_change() const {
  const Member& me = members.me();
  return {members.self(), me.status, me.incarnation, members.self(), me.incarnation, me.labels};
}

void Node::State::set_self(Now now, ringpop::Status status, std::int64_t above, Outbox& out) {
  const ringpop::Status before = members.me().status;
  const std::int64_t incarnation =
      std::max({now.wall.time_since_epoch().count(), members.me().incarnation + 1, above + 1});
  const bool ring_changed = members.set_self(status, incarnation, labels_in(status));
  dissemination.record(self_change());
  out.measures.push_back({Stat::changes_declared, 1, status});
  out.notices.emplace_back(MemberChanged{members.self(),
                                         std::string(name_of(members.self(), members.me().labels)), before,
                                         status, incarnation, members.self()});
  if (ring_changed) out.notices.emplace_back(RingInputChanged{});
}

void Node::State::update_self(Now now, Outbox& out) {
  const bool out_of_ring = own.left || own.yielded || own.damped || is_kept_out() || own.app != App::ready;
  const auto status = out_of_ring ? ringpop::Status::leave : ringpop::Status::alive;
  if (members.me().status == status && members.me().labels == labels_in(status)) return;
  set_self(now, status, 0, out);
  if (out_of_ring || !ready) return;
  announce_self(now);
  for (const std::string& address : namesakes()) meet_namesake(now, address, out);
}

// Until the other members know that this node owns keys, their rings differ from its ring.
void Node::State::announce_self(Now now) {
  if (config.death_fanout > 0 && reachable(members.me().status)) urgent.add(now.steady);
}

void Node::State::take_app(Now now, Outbox& out) {
  if (own.app == own.wanted_app) return;
  own.app = own.wanted_app;
  own.next_app_change = now.steady + config.app_pause;
  if (own.app == App::ready && std::exchange(own.app_was_ready, true)) count_own_return(now, out);
  update_self(now, out);
}

void Node::State::count_own_return(Now now, Outbox& out) {
  own.score.add(now.steady, DampScore::penalty);
  consider_damping(now, out);
}

void Node::State::consider_damping(Now now, Outbox& out) {
  if (!config.damping.enabled || !ready || own.damped || own.left) return;
  const int score = own.score.at(now.steady);
  if (score < config.damping.suppress) return;
  const auto others = static_cast<std::size_t>(
      std::ranges::count_if(members.rows(), [](const auto& row) { return damped(row.member); }));
  if (!may_damp(members.living_count() + 1, others, members.pingable_count(), config.damping.max_share.value))
    return;  // checked again at the next return
  own.damped = true;
  own.damped_until = std::max(own.score.falls_to(config.damping.reuse), now.steady + Millis(1));
  out.notices.emplace_back(
      Damped{score, std::chrono::duration_cast<Millis>(own.damped_until - now.steady).count()});
  update_self(now, out);
}

void Node::State::end_damping(Now now, Outbox& out) {
  own.damped = false;
  own.damped_until = never;
  out.notices.emplace_back(DampingEnded{});
  update_self(now, out);
}

// Asks verified members; if there are none, any live member, in the ring or not.
void Node::State::check_own_reach(Now now, Outbox& out) {
  std::vector<const std::string*> helpers = pick_others("", config.ping_req_size);
  if (helpers.empty()) {
    for (const auto& [address, member] : members.rows())
      if (address != members.self() && lives(member.status, member.labels)) helpers.push_back(&address);
    rng.shuffle(std::span(helpers));
    helpers.resize(std::min(helpers.size(), static_cast<std::size_t>(std::max(config.ping_req_size, 0))));
  }
  const std::uint64_t check = own.reach.begin(now.steady, helpers.size());
  send_ping_reqs(now, ReachHelp{check}, helpers, members.self(), config.ping_req_timeout, out);
}

void Node::State::on_answer(Now now, ReachHelp& purpose, const Call& call, const Answer& answer,
                            Outbox& out) {
  HelperSays says = take_help(now, call, answer, out);
  // No helper could reach this node while the process was paused.
  if (local.pauses.paused_since(call.sent) && says != HelperSays::reachable) says = HelperSays::nothing;
  const auto verdict = own.reach.on_helper(now.steady, purpose.check, says);
  if (!verdict) return;
  const bool is_reachable = *verdict == OwnReach::Verdict::reachable;
  out.notices.emplace_back(
      OwnAddressJudged{members.self(), is_reachable, call.to, says == HelperSays::refused});
  if (ready) update_self(now, out);
}

// The last member stays in the ring even if nobody can connect to it: an empty ring serves no request.
bool Node::State::is_kept_out() const {
  return own.reach.unreachable() && std::ranges::any_of(members.rows(), [this](const auto& row) {
           return row.address != members.self() && in_ring(row.member);
         });
}

// The other members learn in one message that the old address is faulty, at the incarnation that this node
// had there, and that the new one is alive. A new member at the old address is not affected.
void Node::State::move(Now now, const std::string& address, Outbox& out) {
  if (address == members.self()) return;
  const std::string old = members.self();
  const Member* there = members.find(address);
  const std::int64_t theirs = there == nullptr ? 0 : there->incarnation;
  if (there != nullptr) remove(now, address, out);
  const std::int64_t incarnation =
      std::max({now.wall.time_since_epoch().count(), members.me().incarnation + 1, theirs + 1});
  members.move_self(address, incarnation);
  own.reach.moved(now.steady);
  out.notices.emplace_back(RingInputChanged{});
  if (!ready) {  // no member knows the old address
    members.evict(old);
    dissemination.forget(old);
    dissemination.record(self_change());
    return;
  }
  const Member& past_self = *members.find(old);
  dissemination.record({old, past_self.status, past_self.incarnation, members.self(),
                        members.me().incarnation, past_self.labels});
  dissemination.record(self_change());
  rotation.add(old, rng);
  transitions.on_status(now.steady, old, past_self.status, past_self.incarnation, {});
  const std::string name(name_of(address, members.me().labels));
  out.notices.emplace_back(
      MemberChanged{old, name, members.me().status, past_self.status, past_self.incarnation, members.self()});
  out.notices.emplace_back(
      MemberChanged{address, name, std::nullopt, members.me().status, incarnation, members.self()});
}

std::vector<std::string> Node::State::namesakes() const {
  std::vector<std::string> found;
  if (config.name.empty()) return found;
  for (const auto& [address, member] : members.rows()) {
    if (address != members.self() && in_ring(member) && name_of(address, member.labels) == config.name)
      found.push_back(address);
  }
  return found;
}

// A member that returns under its name at another address finds its old row in the list, and declares it
// faulty at that row's incarnation. If the other member is in fact alive it refutes, and both know that two
// live members use one name. The one with the lower incarnation leaves the ring until the other is gone.
void Node::State::meet_namesake(Now now, const std::string& address, Outbox& out) {
  const Member* other = members.find(address);
  const bool is_one = other != nullptr && address != members.self() && in_ring(*other) &&
                      name_of(address, other->labels) == config.name;
  if (!is_one || !reachable(members.me().status)) return;
  const std::int64_t incarnation = other->incarnation;
  const auto [last, is_new] = met.try_emplace(address, incarnation);
  if (!is_new && last->second >= incarnation) return;  // nothing has changed
  last->second = incarnation;

  // Uses this node's first incarnation: refuting a newcomer's claim has raised the current one.
  const bool is_past = std::tie(incarnation, address) < std::tie(own.born, members.self());
  const bool other_is_later =
      std::tie(incarnation, address) > std::tie(members.me().incarnation, members.self());
  if (is_new && is_past) return declare(now, address, ringpop::Status::faulty, incarnation, out);
  out.notices.emplace_back(NameConflict{config.name, members.self(), address});
  if (!other_is_later) return;  // the other member will leave the ring
  if (is_new) {                 // it takes this node for its predecessor: refute, and it will leave
    set_self(now, members.me().status, incarnation, out);
  } else {
    own.yielded = true;
    set_self(now, ringpop::Status::leave, incarnation, out);
  }
}

}  // namespace ringside::swim

// A Node's inputs, operator commands, and changes to the member list. Every change goes through apply() or
// set_self(), so its consequences (gossip, timers, notices) are implemented in one place.
//
// An incarnation is the version number of a member's row, which the member raises to refute gossip about it.
// A goodbye is a member's announcement that it no longer serves anything. "Spec" refers to
// proto/spec/ringpop.md.
#include "daemon/swim/node.hpp"

#include <algorithm>
#include <array>
#include <cassert>
#include <limits>
#include <utility>

namespace ringside::swim {
namespace {

// Incarnations that are further ahead of this node's clock than this are rejected. An incarnation near 2^53
// could never be refuted, because JavaScript peers cannot count beyond that. A wrong clock can't cause a
// rejection, since Linux clocks only cover the years 1970 to 2262. The limit advances with the clock, so even
// an incarnation right at the limit can be refuted.
constexpr std::int64_t clock_tolerance = Millis(std::chrono::years(300)).count();

void measure_changes(Stat stat, std::span<const ringpop::Change> changes, Outbox& out) {
  std::array<std::int64_t, 5> counts{};
  for (const ringpop::Change& change : changes) ++counts.at(static_cast<std::size_t>(change.status));
  for (std::size_t i = 0; i < counts.size(); ++i)
    if (counts[i] > 0) out.measures.push_back({stat, counts[i], static_cast<ringpop::Status>(i)});
}

void report_refused_changes(const ChangesRefused& refused, Outbox& out) {
  const std::size_t count =
      refused.above_cap + refused.ahead_of_time + refused.bad_address + refused.too_many_new;
  if (count == 0) return;
  out.measures.push_back({Stat::changes_refused, static_cast<std::int64_t>(count)});
  out.notices.emplace_back(refused);
}

}  // namespace

Node::Node(std::string self, Config config, Rng rng, Now now)
    : config_(std::move(config)),
      rng_(rng),
      members_(std::move(self), initial_own_row(config_, now), config_.members_max),
      pauses_(now.steady, 2 * config_.period),
      heard_at_(now.steady),
      own_state_{me().incarnation,
                 config_.app_state,
                 config_.app_state,
                 config_.app_state == App::ready,
                 DampScore(config_.damping.half_life),
                 InboundReachability(config_.verify_newcomers)} {
  dissemination_.record(change_of(members_.self(), me()));  // this node's first pings announce it (spec D.5)
}

bool Node::apply(Now now, std::span<const ringpop::Change> changes, Learned how, std::string_view sender,
                 Outbox& out) {
  measure_changes(Stat::changes_received, changes, out);
  const auto softened = untrusted_reporters_.downgrade_death_reports(now.steady, members_, changes);
  if (!softened.empty()) changes = softened;
  const bool counts = how == Learned::by_gossip && !changes.empty() && sender != self();
  const std::size_t newcomers_max =
      counts ? newcomer_quota_.remaining(now.steady, sender) : std::numeric_limits<std::size_t>::max();
  // A new member needs no ping if a seed has verified it, because the operator chose the seeds.
  const Newcomers newcomers = !config_.verify_newcomers ? Newcomers::vouched
                              : how == Learned::by_join ? Newcomers::as_told
                                                        : Newcomers::unverified;
  for (const std::string& address : members_.rows_to_evict_for(changes)) remove(now, address, out);
  const std::int64_t incarnation_max = now.wall.time_since_epoch().count() + clock_tolerance;
  const Applied applied = members_.apply(changes, incarnation_max, newcomers_max, newcomers);
  if (counts) newcomer_quota_.consume(now.steady, sender, applied.newcomers);
  if (dissemination_.set_limit(config_.retransmit_mult, members_.living_count()))
    out.measures.push_back({Stat::piggyback_limit, dissemination_.limit()});
  for (const Update& update : applied.updates) handle_accepted_change(now, update, how, newcomers, out);
  if (!applied.updates.empty())
    out.measures.push_back({Stat::members_reachable, static_cast<std::int64_t>(members_.reachable_count())});
  if (unverified_.size() > 0) {
    hold_predecessors_in_ring(applied.updates);
    accept_vouched_members(now, changes, how, sender, out);
  }
  heal_clock_.set_lonely(now.steady, members_.faulty_count() > members_.living_count());
  if (members_.pingable_count() == 0) {
    isolated_since_ = never;
    forget_failed_pings(now, out);
  }
  report_refused_changes(applied.refused, out);
  if (how == Learned::by_gossip) count_confirmations(changes);
  if (applied.ring_changed) out.notices.emplace_back(RingInputChanged{});
  if (applied.refute_above) {
    if (applied.called_faulty) count_own_return(now, out);
    set_self(now, me().status, *applied.refute_above, out);
    health_.add(1);  // a higher score is worse: the accusation suggests that this node answers too slowly
    own_state_.reachability.request(now.steady);
    out.notices.emplace_back(Refuted{me().incarnation, applied.called_alive});
  }
  const bool has_news = !applied.updates.empty() || applied.refute_above;
  if (config_.name.empty() || !ready_) return has_news;  // become_ready() checks for name conflicts later
  for (const Update& update : applied.updates) resolve_name_conflict(now, update.change->address, out);
  if (own_state_.yielded && namesakes().empty()) {
    own_state_.yielded = false;
    update_self(now, out);
  }
  return has_news;
}

void Node::handle_accepted_change(Now now, const Update& update, Learned how, Newcomers newcomers,
                                  Outbox& out) {
  const ringpop::Change& change = *update.change;
  const std::string name(name_of(change.address, change.labels));
  if (!update.before) {
    rotation_.add(change.address, rng_);
    catch_up_.on_list_grew(now.steady);
    if (!is_vouched(change, newcomers))
      unverified_.add(now.steady, change.address, how == Learned::by_catch_up && !change.unverified);
  }
  if (update.returned) flap_scores_.record_return(now.steady, name);
  // A member that was suspect or dead may have been cut off, so its death reports are distrusted for a while.
  // Members outside the ring never become suspect, so for them missed pings are the only sign.
  const bool was_doubted = update.before == ringpop::Status::leave
                               ? left_members_.silent(change.address)
                               : update.before && update.before != ringpop::Status::alive;
  const bool is_cleared = change.status == ringpop::Status::alive || change.status == ringpop::Status::leave;
  if (update.returned || (was_doubted && is_cleared))
    untrusted_reporters_.record_return(now.steady, change.address);
  const bool left_ring = update.before && reachable(*update.before) && !reachable(change.status);
  const bool said_goodbye =
      update.before && change.status == ringpop::Status::leave && is_gone(change.labels);
  if ((left_ring || said_goodbye) && how == Learned::by_gossip && config_.death_fanout > 0 &&
      prober_.started())
    urgent_gossip_.add(now.steady);
  queue_for_gossip(change, how);
  // Counts the members that could confirm a suspicion: all except the suspect and its first accuser.
  const std::size_t others =
      members_.reachable_count() - std::min<std::size_t>(members_.reachable_count(), 2);
  const std::string_view accuser = how == Learned::by_gossip ? std::string_view(change.source) : "";
  transitions_.on_status(now.steady, change.address, change.status, change.incarnation, {accuser, others});
  if (change.status == ringpop::Status::leave)
    left_members_.add(now.steady, change, !update.before && config_.catch_up);
  else
    left_members_.remove(change.address);
  out.notices.emplace_back(
      MemberChanged{change.address, name, update.before, change.status, change.incarnation, change.source});
  out.measures.push_back({Stat::changes_applied, 1, change.status});
  if (update.says_unreachable) out.notices.emplace_back(MemberUnreachable{name, change.address});
}

// A dead member keeps its place in the ring while a new member with its name is pinged (newcomers.hpp). This
// runs after the whole batch is applied, because the death and the new member may come in either order.
void Node::hold_predecessors_in_ring(std::span<const Update> updates) {
  for (const Update& update : updates) {
    const std::string& address = update.change->address;
    const Member& member = *members_.find(address);
    const std::string_view name = name_of(address, member.labels);
    const bool has_died = update.before && reachable(*update.before) && !member.unverified &&
                          member.status == ringpop::Status::faulty;
    if (!has_died || name == address || name == config_.name) continue;
    const auto& rows = members_.rows();
    const auto successor = std::ranges::find_if(rows, [&](const auto& row) {
      return unverified_.has_no_failed_ping(row.address) && reachable(row.member.status) &&
             name_of(row.address, row.member.labels) == name;
    });
    if (successor == rows.end()) continue;
    members_.hold_place(address);
    unverified_.set_predecessor(successor->address, std::string(name));
  }
}

// Accepts new members without a ping if a seed, or two other peers, have verified them.
void Node::accept_vouched_members(Now now, std::span<const ringpop::Change> changes, Learned how,
                                  std::string_view sender, Outbox& out) {
  if (how != Learned::by_join && how != Learned::by_catch_up) return;
  for (const ringpop::Change& change : changes) {
    if (change.unverified) continue;
    if (how == Learned::by_join || unverified_.record_voucher(change.address, sender))
      mark_verified(now, change.address, out);
  }
}

void Node::queue_for_gossip(const ringpop::Change& change, Learned how) {
  if (how == Learned::by_join || how == Learned::by_catch_up) return dissemination_.forget(change.address);
  ringpop::Change gossip = change;
  gossip.unverified = false;
  // A member list names its sender as the source of every row, but the sender must not count as an accuser.
  if (how == Learned::by_list && gossip.status == ringpop::Status::suspect) gossip.source.clear();
  dissemination_.record(std::move(gossip));
}

// Counts additional members' accusations against an existing suspect (Lifeguard's confirmations). Each new
// confirmation is gossiped, so that other members count it too. Peers without Lifeguard ignore it as a
// duplicate.
void Node::count_confirmations(std::span<const ringpop::Change> changes) {
  for (const ringpop::Change& change : changes) {
    if (change.status == ringpop::Status::suspect &&
        transitions_.confirm(change.address, change.incarnation, change.source))
      dissemination_.record(change);
  }
}

void Node::declare_status(Now now, const std::string& address, ringpop::Status status,
                          std::int64_t incarnation, Outbox& out) {
  const Member* member = members_.find(address);
  if (member == nullptr) return;
  const ringpop::Change change{address, status, incarnation, self(), me().incarnation, member->labels};
  out.measures.push_back({Stat::changes_declared, 1, status});
  apply(now, std::span(&change, 1), Learned::by_gossip, self(), out);
}

void Node::run_transition(Now now, const Transitions::Due& due, Outbox& out) {
  using enum ringpop::Status;
  assert(due.from != alive && due.from != leave && "no timer runs in this state");
  if (due.from == tombstone) return remove(now, due.address, out);
  declare_status(now, due.address, due.from == suspect ? faulty : tombstone, due.incarnation, out);
}

void Node::remove(Now now, const std::string& address, Outbox& out) {
  const Member* member = members_.find(address);
  assert(member != nullptr);
  out.notices.emplace_back(MemberChanged{address, std::string(name_of(address, member->labels)),
                                         member->status, std::nullopt, member->incarnation, self()});
  members_.evict(address);
  transitions_.cancel(address);
  rotation_.remove(address);
  left_members_.remove(address);
  release_predecessor(address, out);
  unverified_.remove(now.steady, address);
  dissemination_.forget(address);
  death_probes_.erase(address);
  same_name_incarnations_.erase(address);
}

void Node::detect_pause(Now now, Outbox& out) {
  if (!config_.lifeguard.oversleep) return;
  const Duration late = pauses_.measure_lateness(now.steady, std::min(next_deadline(), prober_.answer_due()));
  if (late == Duration{}) return;
  isolated_since_ = never;
  transitions_.extend_after_pause(now.steady, late, 2 * config_.period);
  health_.add(1);
  out.notices.emplace_back(ProcessPaused{std::chrono::duration_cast<Millis>(late).count()});
}

Send& Node::send(Now now, Purpose purpose, const std::string& to, ringpop::Request body, Duration wait,
                 Outbox& out) {
  // The call names the member expected at `to`, because another member may have taken over the address.
  const Member* known = members_.find(to);
  const std::string addressee(known == nullptr ? "" : label_of(known->labels, ringpop::identity_label));
  const CallId id{++last_call_};
  calls_.emplace(id, Call{std::move(purpose), to, now.steady, dissemination_.mark()});
  return out.sends.emplace_back(Send{id, to, std::move(body), now.steady + wait, addressee});
}

Send& Node::request_list(Now now, Purpose purpose, const std::string& to, Outbox& out) {
  return send(now, std::move(purpose), to, ringpop::Join{config_.app, self(), incarnation()},
              config_.join_timeout, out);
}

ringpop::Change Node::change_of(const std::string& address, const Member& member) const {
  return {address, member.status, member.incarnation, self(), incarnation(), member.labels};
}

Instant Node::next_deadline() const {
  Instant death_ping = never;
  for (const auto& [address, probe] : death_probes_) death_ping = std::min(death_ping, probe.next_ping());
  return std::min({prober_.next_deadline(), joiner_.next_deadline(), transitions_.next_deadline(),
                   urgent_gossip_.next_deadline(), catch_up_.next_deadline(), heal_clock_.next_deadline(),
                   death_ping, unverified_.next_deadline(), own_state_.reachability.next_deadline(),
                   own_state_.damped_until, prober_.started() ? left_members_.next_deadline() : never,
                   own_state_.app == own_state_.wanted_app ? never : own_state_.next_app_change});
}

void Node::on_request(Now now, ReplyId id, const ringpop::Request& request, Outbox& out) {
  detect_pause(now, out);
  heard_at_ = now.steady;
  if (std::visit([this](const auto& body) { return members_.pingable(body.source); }, request))
    isolated_since_ = never;
  std::visit([&](const auto& body) { serve(now, id, body, out); }, request);
}

void Node::on_response(Now now, CallId id, Result<ringpop::Response> answer, Outbox& out) {
  detect_pause(now, out);
  auto item = calls_.extract(id);
  if (item.empty()) return;  // a late or duplicate response
  if (answer) heard_at_ = now.steady;
  const Call& call = item.mapped();
  if (answer && members_.pingable(call.to)) isolated_since_ = never;
  (this->*call.on_answer)(now, call, answer, out);
}

void Node::on_deadline(Now now, Outbox& out) {
  detect_pause(now, out);
  if (prober_.overdue(now.steady)) {
    prober_.stop_waiting();
    conclude_probe(now, Prober::Outcome::unreachable, out);
  }
  while (const auto due = transitions_.pop_due(now.steady)) run_transition(now, *due, out);
  if (own_state_.next_app_change <= now.steady) apply_wanted_app(now, out);
  if (own_state_.damped_until <= now.steady) end_damping(now, out);
  if (joiner_.next_deadline() <= now.steady) ask_seeds(now, out);
  run_death_probes(now, out);
  ping_newcomers(now, out);
  if (prober_.started()) ping_left_members(now, out);
  if (own_state_.reachability.next_deadline() <= now.steady) check_inbound_reachability(now, out);
  if (urgent_gossip_.next_deadline() <= now.steady) send_urgent_pings(now, out);
  if (prober_.next_deadline() <= now.steady) start_period(now, out);
  if (catch_up_.next_deadline() <= now.steady) catch_up_now(now, out);
  if (heal_clock_.next_deadline() <= now.steady &&
      heal_clock_.should_check_now(now.steady, members_.living_count() + 1, rng_))
    out.notices.emplace_back(HealDue{});
  assert(next_deadline() > now.steady);
}

void Node::leave(Now now, Outbox& out) {
  own_state_.yielded = false;
  own_state_.left = true;
  update_self(now, out);
}

void Node::say_goodbye(Now now, CommandId command_id, Outbox& out) {
  // A node that has evicted itself is already faulty, which tells the others the same thing as a goodbye.
  if (me().status != ringpop::Status::leave || notification_) return out.done.push_back({command_id, {}, ""});
  own_state_.gone = true;
  update_self(now, out);
  notify_peers(now, command_id, pick_urgent_recipients(), config_.ping_timeout_min, out);
}

void Node::rejoin(Now now, Outbox& out) {
  assert(!own_state_.gone);
  own_state_.yielded = own_state_.left = false;
  // Members listed as `leave` may have rejoined too, so ping them soon. Otherwise, if all members left and
  // rejoined, each would form its own ring.
  left_members_.ping_all_soon(now.steady);
  update_self(now, out);
}

void Node::set_app(Now now, App app, Outbox& out, bool is_urgent) {
  own_state_.wanted_app = app;
  if (is_urgent || now.steady >= own_state_.next_app_change) apply_wanted_app(now, out);
}

void Node::set_app_life(Now now, std::string life, Outbox& out) {
  config_.app_life = std::move(life);
  update_self(now, out);
}

void Node::set_store(Now now, std::string store, std::string process, Outbox& out) {
  config_.store = std::move(store);
  config_.process = std::move(process);
  update_self(now, out);
}

void Node::set_actor_types(Now now, std::string types, Outbox& out) {
  config_.actor_types = std::move(types);
  update_self(now, out);
}

void Node::set_labels_and_weight(Now now, ringpop::Labels labels, int weight, Outbox& out) {
  config_.labels = std::move(labels);
  config_.weight = weight;
  update_self(now, out);
}

void Node::start_gossip(Now now) {
  if (ready_ && !prober_.started()) prober_.start(now.steady);
}

void Node::tick(Now now, CommandId command_id, Outbox& out) {
  if (!ready_) return out.done.push_back({command_id, {}, "not joined yet"});
  pending_tick_commands_.push_back(command_id);
  if (prober_.resting()) start_period(now, out);
}

std::size_t Node::reap(Now now, Outbox& out) {
  std::vector<std::pair<std::string, std::int64_t>> faulty;
  for (const auto& [address, member] : members_.rows())
    if (member.status == ringpop::Status::faulty && address != self())
      faulty.emplace_back(address, member.incarnation);
  for (const auto& [address, incarnation] : faulty)
    declare_status(now, address, ringpop::Status::tombstone, incarnation, out);
  return faulty.size();
}

void Node::evict(Now now, const std::string& address, Outbox& out) {
  const Member* member = members_.find(address);
  if (member == nullptr || address == self()) return;
  declare_status(now, address, ringpop::Status::tombstone, member->incarnation, out);
}

void Node::evict_self(Now now, CommandId command_id, Outbox& out) {
  if (notification_) return out.done.push_back({command_id, {}, "this node is evicting itself already"});
  own_state_.yielded = own_state_.damped = false;
  own_state_.left = true;  // otherwise the app's next state change would put this node back in the ring
  own_state_.reachability.stop();
  own_state_.damped_until = never;
  set_self(now, ringpop::Status::faulty, 0, out);
  std::vector<const std::string*> peers = members_.pingable_except("");
  rng_.shuffle(std::span(peers));
  const std::size_t share = (peers.size() * static_cast<std::size_t>(config_.evict_ping_percent) + 99) / 100;
  peers.resize(std::min({peers.size(), share, static_cast<std::size_t>(dissemination_.limit())}));
  if (members_.pingable_count() == 0) peers = pick_urgent_recipients();
  notify_peers(now, command_id, peers, config_.ping_timeout, out);
}

// Pings the peers, and completes the command once every ping has succeeded or failed.
void Node::notify_peers(Now now, CommandId command_id, std::span<const std::string* const> peers,
                        Duration wait, Outbox& out) {
  notification_ = Notification{command_id, now.steady, peers.size()};
  for (const std::string* address : peers)
    send_ping(now, {&Node::on_notification_response}, *address, wait, out);
  if (peers.empty()) end_notification(now, out);
}

void Node::on_notification_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  handle_ping_response(now, call, answer, out);
  if (--notification_->unanswered == 0) end_notification(now, out);
}

void Node::end_notification(Now now, Outbox& out) {
  assert(notification_);
  if (!own_state_.gone)
    out.measures.push_back({Stat::self_eviction_time, micros(now.steady - notification_->began)});
  out.done.push_back({notification_->command_id, {}, ""});
  notification_.reset();
}

std::string Node::yielded_to() const {
  if (!own_state_.yielded) return "";
  const auto others = namesakes();
  return others.empty() ? "" : others.front();
}

std::vector<MemberRow> Node::members() const {
  auto rows = members_.as_rows();
  for (MemberRow& row : rows) row.silent = left_members_.silent(row.address);
  return rows;
}

bool Node::is_living(const std::string& address) const {
  const Member* member = members_.find(address);
  return member != nullptr && still_gossips(member->status, member->labels);
}

bool Node::is_in_ring(const std::string& address) const {
  const Member* member = members_.find(address);
  return member != nullptr && in_ring(*member);
}

std::optional<Duration> Node::rtt(const std::string& address) const {
  const Member* member = members_.find(address);
  if (member == nullptr || member->rtt_micros == 0) return std::nullopt;
  return std::chrono::microseconds(member->rtt_micros);
}

int Node::damp_score(Instant now, const std::string& address) const {
  const Member* member = members_.find(address);
  if (member == nullptr) return 0;
  return address == self() ? own_state_.score.at(now)
                           : flap_scores_.score(now, name_of(address, member->labels));
}

std::size_t Node::unverified_count() const {
  if (unverified_.size() == 0) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(members_.rows(), [](const auto& row) {
    return row.member.unverified && reachable(row.member.status);
  }));
}

}  // namespace ringside::swim

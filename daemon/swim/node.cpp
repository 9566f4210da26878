// Inputs of a Node, and changes of the member list. All changes go through apply() or set_self(), so their
// effects (gossip, timers, notices) are implemented once.
#include "daemon/swim/node.hpp"

#include <algorithm>
#include <array>
#include <cassert>
#include <limits>
#include <utility>

#include "daemon/swim/node_state.hpp"

namespace ringside::swim {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t clock_tolerance = Millis(24h).count();
// JavaScript peers cannot count beyond 2^53; no incarnation above this is accepted.
constexpr std::int64_t incarnation_limit = (std::int64_t{1} << 53) - 1 - clock_tolerance;

void measure_changes(Stat stat, std::span<const ringpop::Change> changes, Outbox& out) {
  std::array<std::int64_t, 5> counts{};
  for (const ringpop::Change& change : changes) ++counts.at(static_cast<std::size_t>(change.status));
  for (std::size_t i = 0; i < counts.size(); ++i)
    if (counts[i] > 0) out.measures.push_back({stat, counts[i], static_cast<ringpop::Status>(i)});
}

void note_refused(const ChangesRefused& refused, Outbox& out) {
  const std::size_t count =
      refused.above_cap + refused.ahead_of_time + refused.bad_address + refused.too_many_new;
  if (count == 0) return;
  out.measures.push_back({Stat::changes_refused, static_cast<std::int64_t>(count)});
  out.notices.emplace_back(refused);
}

}  // namespace

Member Node::State::first_self(const Config& config, Now now) {
  const OwnLabels labels(config);
  Member me;
  if (config.app_state != App::ready) me.status = ringpop::Status::leave;
  me.labels = labels.with(config.app_state);
  me.label_checksum = label_checksum(me.labels);
  me.incarnation = now.wall.time_since_epoch().count();
  return me;
}

Node::State::State(std::string self_address, Config c, Rng r, Now now)
    : config(std::move(c)),
      rng(r),
      members(std::move(self_address), first_self(config, now), config.members_max),
      left_members(config.left_ping_pause, config.reap.faulty),
      prober(config.period),
      transitions(config),
      local{LocalHealth(config.lifeguard.health_max), PauseDetector(now.steady, 2 * config.period),
            now.steady},
      urgent(config.period),
      full_syncs(config.full_syncs_max, config.full_sync_pause),
      trust{NewcomerQuota(config.newcomers), Unverified(limits::newcomer_pings),
            UntrustedReporters(config.heal.doubt)},
      flaps(config.damping.half_life, config.members_max),
      joiner(config),
      catch_up(config.catch_up, config.period),
      own{members.me().incarnation,
          OwnLabels(config),
          config.app_state,
          config.app_state,
          config.app_state == App::ready,
          DampScore(config.damping.half_life),
          OwnReach(config.verify_newcomers)},
      heals{HealClock(config)} {
  dissemination.record(self_change());  // the first pings carry exactly this (spec D.5)
}

std::int64_t Node::State::incarnation_max(Now now) const {
  const std::int64_t today = now.wall.time_since_epoch().count();
  return std::min(std::max(today, past.highest_incarnation), incarnation_limit) + clock_tolerance;
}

bool Node::State::apply(Now now, std::span<const ringpop::Change> changes, Learned how,
                        std::string_view sender, Outbox& out) {
  if (how == Learned::by_join && !ready) {
    for (const ringpop::Change& change : changes)
      past.highest_incarnation =
          std::min(std::max(past.highest_incarnation, change.incarnation), incarnation_limit);
  }
  measure_changes(Stat::changes_received, changes, out);
  const auto softened = trust.reporters.soften(now.steady, members, changes);
  if (!softened.empty()) changes = softened;
  const bool counts = how == Learned::by_gossip && !changes.empty() && sender != members.self();
  const std::size_t newcomers_max =
      counts ? trust.quota.left(now.steady, sender) : std::numeric_limits<std::size_t>::max();
  // The operator has named the seeds, so their lists are trusted. Other lists are treated like gossip.
  const Newcomers newcomers = !config.verify_newcomers  ? Newcomers::vouched
                              : how == Learned::by_join ? Newcomers::as_told
                                                        : Newcomers::unverified;
  for (const std::string& address : members.in_the_way_of(changes)) remove(now, address, out);
  const Applied applied = members.apply(changes, incarnation_max(now), newcomers_max, newcomers);
  if (counts) trust.quota.take(now.steady, sender, applied.newcomers);
  if (dissemination.set_limit(config.retransmit_mult, members.living_count()))
    out.measures.push_back({Stat::piggyback_limit, dissemination.limit()});
  for (const Update& update : applied.updates) follow_up(now, update, how, newcomers, out);
  if (!applied.updates.empty())
    out.measures.push_back({Stat::members_reachable, static_cast<std::int64_t>(members.reachable_count())});
  if (trust.unverified.size() > 0) {
    keep_places(applied.updates);
    take_vouched(now, changes, how, sender, out);
  }
  heals.clock.set_lonely(now.steady, members.faulty_count() > members.living_count());
  note_refused(applied.refused, out);
  if (how == Learned::by_gossip) take_confirmations(changes);
  if (applied.ring_changed) out.notices.emplace_back(RingInputChanged{});
  if (applied.refute_above) {
    if (applied.called_faulty) count_own_return(now, out);
    set_self(now, members.me().status, *applied.refute_above, out);
    local.health.add(1);  // a member got no answer from this node
    own.reach.request(now.steady);
    out.notices.emplace_back(Refuted{members.me().incarnation, applied.called_alive});
  }
  const bool news = !applied.updates.empty() || applied.refute_above;
  if (config.name.empty() || !ready) return news;  // become_ready() compares the names
  for (const Update& update : applied.updates) meet_namesake(now, update.change->address, out);
  if (own.yielded && namesakes().empty()) {
    own.yielded = false;
    update_self(now, out);
  }
  return news;
}

void Node::State::follow_up(Now now, const Update& update, Learned how, Newcomers newcomers, Outbox& out) {
  const ringpop::Change& change = *update.change;
  const std::string name(name_of(change.address, change.labels));
  if (!update.before) {
    rotation.add(change.address, rng);
    catch_up.grew(now.steady);
    if (!is_vouched(change, newcomers))
      trust.unverified.add(now.steady, change.address, how == Learned::by_catch_up && !change.unverified);
  }
  if (update.returned) flaps.returned(now.steady, name);
  // This includes a member that returns with status `leave`.
  const bool was_accused =
      update.before && update.before != ringpop::Status::alive && update.before != ringpop::Status::leave;
  const bool is_cleared = change.status == ringpop::Status::alive || change.status == ringpop::Status::leave;
  if (update.returned || (was_accused && is_cleared)) trust.reporters.returned(now.steady, change.address);
  const bool died = update.before && reachable(*update.before) && change.status == ringpop::Status::faulty;
  if (died && how == Learned::by_gossip && config.death_fanout > 0 && prober.started())
    urgent.add(now.steady);
  spread(change, how);
  // Neither the suspect nor its first accuser can confirm the suspicion.
  const std::size_t others = members.reachable_count() - std::min<std::size_t>(members.reachable_count(), 2);
  const std::string_view accuser = how == Learned::by_gossip ? std::string_view(change.source) : "";
  transitions.on_status(now.steady, change.address, change.status, change.incarnation, {accuser, others});
  if (change.status == ringpop::Status::leave)
    left_members.add(now.steady, change.address, lives(change.status, change.labels), change.incarnation,
                     !update.before && config.catch_up);
  else
    left_members.remove(change.address);
  out.notices.emplace_back(
      MemberChanged{change.address, name, update.before, change.status, change.incarnation, change.source});
  out.measures.push_back({Stat::changes_applied, 1, change.status});
  if (update.says_unreachable) out.notices.emplace_back(MemberUnreachable{name, change.address});
}

// A dead member keeps its place in the ring while a new member with its name is pinged (newcomers.hpp). This
// needs the whole batch, which may contain the two in any order.
void Node::State::keep_places(std::span<const Update> updates) {
  for (const Update& update : updates) {
    const std::string& address = update.change->address;
    const Member& member = *members.find(address);
    const std::string_view name = name_of(address, member.labels);
    const bool has_died = update.before && reachable(*update.before) && !member.unverified &&
                          member.status == ringpop::Status::faulty;
    if (!has_died || name == address || name == config.name) continue;
    const auto& rows = members.rows();
    const auto successor = std::ranges::find_if(rows, [&](const auto& row) {
      return trust.unverified.is_promising(row.address) && reachable(row.member.status) &&
             name_of(row.address, row.member.labels) == name;
    });
    if (successor == rows.end()) continue;
    members.hold_place(address);
    trust.unverified.set_place(successor->address, std::string(name));
  }
}

// The list of a seed vouches for the members that the seed has reached. Otherwise two lists are needed.
void Node::State::take_vouched(Now now, std::span<const ringpop::Change> changes, Learned how,
                               std::string_view sender, Outbox& out) {
  if (how != Learned::by_join && how != Learned::by_catch_up) return;
  for (const ringpop::Change& change : changes) {
    if (change.unverified) continue;
    if (how == Learned::by_join || trust.unverified.vouched(change.address, sender))
      reached(now, change.address, out);
  }
}

void Node::State::spread(const ringpop::Change& change, Learned how) {
  if (how == Learned::by_join || how == Learned::by_catch_up) return dissemination.forget(change.address);
  ringpop::Change told = change;
  told.unverified = false;
  // The sender of the list is not an accuser.
  if (how == Learned::by_list && told.status == ringpop::Status::suspect) told.source.clear();
  dissemination.record(std::move(told));
}

// A confirmation is the same change with another source (Lifeguard). It is gossiped, so that other members
// count it. Peers that do not count sources see nothing new in it.
void Node::State::take_confirmations(std::span<const ringpop::Change> changes) {
  for (const ringpop::Change& change : changes) {
    if (change.status == ringpop::Status::suspect &&
        transitions.confirm(change.address, change.incarnation, change.source))
      dissemination.record(change);
  }
}

void Node::State::declare(Now now, const std::string& address, ringpop::Status status,
                          std::int64_t incarnation, Outbox& out) {
  const Member* member = members.find(address);
  if (member == nullptr) return;
  const ringpop::Change change{address,       status, incarnation, members.self(), members.me().incarnation,
                               member->labels};
  out.measures.push_back({Stat::changes_declared, 1, status});
  apply(now, std::span(&change, 1), Learned::by_gossip, members.self(), out);
}

void Node::State::run_transition(Now now, const Transitions::Due& due, Outbox& out) {
  switch (due.from) {
    case ringpop::Status::suspect:
      declare(now, due.address, ringpop::Status::faulty, due.incarnation, out);
      return;
    case ringpop::Status::faulty:
      declare(now, due.address, ringpop::Status::tombstone, due.incarnation, out);
      return;
    case ringpop::Status::tombstone: return remove(now, due.address, out);
    case ringpop::Status::alive:
    case ringpop::Status::leave: break;
  }
  assert(false && "no timer runs in this state");
}

void Node::State::remove(Now now, const std::string& address, Outbox& out) {
  const Member* member = members.find(address);
  assert(member != nullptr);
  out.notices.emplace_back(MemberChanged{address, std::string(name_of(address, member->labels)),
                                         member->status, std::nullopt, member->incarnation, members.self()});
  members.evict(address);
  transitions.cancel(address);
  rotation.remove(address);
  left_members.remove(address);
  give_up_place(address, out);
  trust.unverified.remove(now.steady, address);
  dissemination.forget(address);
  death_probes.erase(address);
  met.erase(address);
}

void Node::State::detect_pause(Now now, Outbox& out) {
  if (!config.lifeguard.oversleep) return;
  const Duration late = local.pauses.late(now.steady, std::min(next_deadline(), prober.answer_due()));
  if (late == Duration{}) return;
  transitions.paused(now.steady, late, 2 * config.period);
  local.health.add(1);
  out.notices.emplace_back(Overslept{std::chrono::duration_cast<Millis>(late).count()});
}

void Node::State::send(Now now, Purpose purpose, const std::string& to, ringpop::Request body, Duration wait,
                       Outbox& out) {
  // Addresses are reused. Only at a seed address is any member accepted, whatever its name.
  const auto* heal = std::get_if<HealJoin>(&purpose);
  const bool joins = std::holds_alternative<JoinSeed>(purpose);
  const bool is_from_join = joins && !joiner.was_offered(to);
  const bool to_seed = joins || (heal != nullptr && heal->to_seed);
  const Member* known = to_seed ? nullptr : members.find(to);
  const std::string addressee(known == nullptr ? "" : label_of(known->labels, ringpop::identity_label));
  const CallId id{++calls.last};
  calls.open.emplace(id, Call{std::move(purpose), to, now.steady, dissemination.mark()});
  out.sends.push_back({id, to, std::move(body), now.steady + wait, addressee, is_from_join});
}

Instant Node::State::next_deadline() const {
  return std::min({prober.next_deadline(), joiner.next_deadline(), transitions.next_deadline(),
                   urgent.next_deadline(), catch_up.next_deadline(), heals.clock.next_deadline(),
                   death_probes.next_ping(), trust.unverified.next_deadline(), own.reach.next_deadline(),
                   own.damped_until, own.app == own.wanted_app ? never : own.next_app_change});
}

Node::Node(std::string self, Config config, Rng rng, Now now)
    : state_(std::make_unique<State>(std::move(self), std::move(config), rng, now)) {}
Node::~Node() = default;
Node::Node(Node&&) noexcept = default;
Node& Node::operator=(Node&&) noexcept = default;

void Node::join(Now now, std::span<const std::string> seeds, Outbox& out) {
  state_->join(now, seeds, out);
}

void Node::on_request(Now now, ReplyId id, const ringpop::Request& request, Outbox& out) {
  state_->detect_pause(now, out);
  state_->local.heard_at = now.steady;
  std::visit([&](const auto& body) { state_->serve(now, id, body, out); }, request);
}

void Node::on_response(Now now, CallId id, Result<ringpop::Response> answer, Outbox& out) {
  state_->detect_pause(now, out);
  auto entry = state_->calls.open.extract(id);
  if (entry.empty()) return;  // a late or second answer
  if (answer) state_->local.heard_at = now.steady;
  State::Call& call = entry.mapped();
  std::visit([&](auto& purpose) { state_->on_answer(now, purpose, call, answer, out); }, call.purpose);
}

void Node::on_deadline(Now now, Outbox& out) {
  State& s = *state_;
  s.detect_pause(now, out);
  if (s.prober.overdue(now.steady)) s.stop_waiting(now, out);
  while (const auto due = s.transitions.pop_due(now.steady)) s.run_transition(now, *due, out);
  if (s.own.next_app_change <= now.steady) s.take_app(now, out);
  if (s.own.damped_until <= now.steady) s.end_damping(now, out);
  if (s.joiner.next_deadline() <= now.steady) s.ask_seeds(now, out);
  if (s.death_probes.next_ping() <= now.steady) s.run_death_probes(now, out);
  if (s.trust.unverified.next_deadline() <= now.steady) s.ping_newcomers(now, out);
  if (s.own.reach.next_deadline() <= now.steady) s.check_own_reach(now, out);
  if (s.urgent.next_deadline() <= now.steady) s.send_urgent(now, out);
  if (s.prober.next_deadline() <= now.steady) s.start_period(now, out);
  if (s.catch_up.next_deadline() <= now.steady) s.catch_up_now(now, out);
  if (s.heals.clock.next_deadline() <= now.steady) s.consider_heal(now, out);
  assert(next_deadline() > now.steady);
}

void Node::connection_lost(Now now, const std::string& address, Outbox& out) {
  state_->detect_pause(now, out);
  state_->connection_lost(now, address, out);
}

void Node::move(Now now, const std::string& address, Outbox& out) {
  state_->move(now, address, out);
}

void Node::leave(Now now, Outbox& out) {
  state_->own.yielded = false;
  state_->own.left = true;
  state_->update_self(now, out);
}

void Node::rejoin(Now now, Outbox& out) {
  state_->own.yielded = state_->own.left = false;
  // If all members have drained, nobody else would tell them, and each would return to a ring of its own.
  state_->left_members.ping_all_soon(now.steady);
  state_->update_self(now, out);
}

void Node::set_app(Now now, App app, Outbox& out) {
  state_->own.wanted_app = app;
  if (now.steady >= state_->own.next_app_change) state_->take_app(now, out);
}

void Node::set_app_life(Now now, std::string life, Outbox& out) {
  state_->config.app_life = std::move(life);
  state_->own.labels = State::OwnLabels(state_->config);
  state_->update_self(now, out);
}

void Node::set_store(Now now, std::string store, Outbox& out) {
  state_->config.store = std::move(store);
  state_->own.labels = State::OwnLabels(state_->config);
  state_->update_self(now, out);
}

void Node::set_actor_types(Now now, std::string types, Outbox& out) {
  state_->config.actor_types = std::move(types);
  state_->own.labels = State::OwnLabels(state_->config);
  state_->update_self(now, out);
}

void Node::set_words(Now now, ringpop::Labels labels, int weight, Outbox& out) {
  state_->config.labels = std::move(labels);
  state_->config.weight = weight;
  state_->own.labels = State::OwnLabels(state_->config);
  state_->update_self(now, out);
}

void Node::stop_gossip() {
  state_->prober.stop();
}

void Node::start_gossip(Now now) {
  if (state_->ready && !state_->prober.started()) state_->prober.start(now.steady);
}

void Node::tick(Now now, TicketId ticket, Outbox& out) {
  state_->tick(now, ticket, out);
}

std::size_t Node::reap(Now now, Outbox& out) {
  return state_->reap(now, out);
}

void Node::evict(Now now, const std::string& address, Outbox& out) {
  state_->evict(now, address, out);
}

void Node::heal(Now now, std::optional<TicketId> ticket, std::span<const std::string> hosts, Outbox& out) {
  state_->start_heal(now, ticket, hosts, out);
}

void Node::evict_self(Now now, TicketId ticket, Outbox& out) {
  state_->evict_self(now, ticket, out);
}

Instant Node::next_deadline() const {
  return state_->next_deadline();
}
bool Node::ready() const {
  return state_->ready;
}
bool Node::first_round_done() const {
  return state_->joiner.rounds() > 0 || state_->ready;
}
Node::Joining Node::joining() const {
  const Joiner& joiner = state_->joiner;
  return {joiner.named_ourselves(), joiner.was_turned_away(), joiner.last_error()};
}
const std::string& Node::self() const {
  return state_->members.self();
}
ringpop::Status Node::status() const {
  return state_->members.me().status;
}
bool Node::left() const {
  return state_->own.left;
}
std::string Node::yielded_to() const {
  if (!state_->own.yielded) return "";
  const auto others = state_->namesakes();
  return others.empty() ? "" : others.front();
}
std::int64_t Node::incarnation() const {
  return state_->members.me().incarnation;
}
std::vector<MemberRow> Node::members() const {
  auto rows = state_->members.as_rows();
  for (MemberRow& row : rows) row.silent = state_->left_members.silent(row.address);
  return rows;
}
std::size_t Node::member_count() const {
  return state_->members.rows().size();
}
bool Node::is_in_ring(const std::string& address) const {
  const Member* member = state_->members.find(address);
  return member != nullptr && in_ring(*member);
}
std::optional<Duration> Node::rtt(const std::string& address) const {
  const Member* member = state_->members.find(address);
  if (member == nullptr || member->rtt_micros == 0) return std::nullopt;
  return std::chrono::microseconds(member->rtt_micros);
}
int Node::damp_score(Instant now, const std::string& address) const {
  const Member* member = state_->members.find(address);
  if (member == nullptr) return 0;
  return address == self() ? state_->own.score.at(now)
                           : state_->flaps.score(now, name_of(address, member->labels));
}
std::size_t Node::unverified_count() const {
  if (state_->trust.unverified.size() == 0) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(state_->members.rows(), [](const auto& row) {
    return row.member.unverified && reachable(row.member.status);
  }));
}
std::uint32_t Node::checksum() const {
  return state_->checksum();
}
std::size_t Node::pending_changes() const {
  return state_->dissemination.size();
}
int Node::health() const {
  return state_->local.health.score();
}
bool Node::gossips() const {
  return state_->prober.started();
}
std::span<const Duration> Node::period_times() const {
  return state_->prober.times();
}

}  // namespace ringside::swim

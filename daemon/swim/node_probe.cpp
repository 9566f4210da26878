// Probes: one ping in each protocol period, ping-reqs through helpers if it fails, then a verdict (SWIM
// section 3.1, spec E.3). Also the pings outside of the periods: to new members, and to announce a death at
// once.
#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/swim/node_state.hpp"

namespace ringside::swim {
namespace {

using namespace std::chrono_literals;

// "Not ready" is the answer of a member that has just started: it is alive and will gossip soon. Ringpop
// would suspect it, which only makes it refute.
bool is_not_ready(const Result<ringpop::Response>& answer) {
  if (!answer) return false;
  const auto* rejection = std::get_if<ringpop::Rejection>(&*answer);
  return rejection != nullptr && rejection->type == "ringpop.not-ready";
}

// A whole list as an answer (spec D.3) has its sender as the source of every row, also of `alive` rows, which
// only the member itself can declare.
bool is_list(std::span<const ringpop::Change> changes) {
  return std::ranges::any_of(changes, [](const ringpop::Change& change) {
    return change.status == ringpop::Status::alive && change.source != change.address;
  });
}

}  // namespace

void Node::State::start_period(Now now, Outbox& out) {
  const std::string* target = rotation.next(rng, [&](const std::string& address) {
    return members.pingable(address) || left_members.wants_ping(now.steady, address);
  });
  if (target == nullptr) return end_period(now, out);
  const Duration wait = unheard(now) ? Duration(config.ping_timeout_min) : local.health.stretch(ping_wait());
  const Prober::Target probed{*target, members.find(*target)->incarnation};
  const std::uint64_t probe = prober.begin(now.steady, probed, now.steady + wait);
  send_ping(now, ProbePing{probe}, *target, wait, out);
}

// Ten times the usual duration of a period, which includes any ping-reqs.
Duration Node::State::ping_wait() const {
  const Duration least = std::min(config.ping_timeout_min, config.ping_timeout);
  return std::clamp<Duration>(10 * prober.usual_time(), least, config.ping_timeout);
}

// If this node is cut off, every probe fails, and the normal timeouts would make each last many seconds. No
// helper answers, so no member is accused. Frequent pings restore contact as soon as the network is back.
bool Node::State::unheard(Now now) const {
  constexpr auto a_while = 3s;
  return config.ping_timeout_min < config.ping_timeout && now.steady - local.heard_at > a_while;
}

void Node::State::end_period(Now now, Outbox& out, bool reached) {
  const bool probed = !prober.resting();
  if (unheard(now))
    prober.end_unheard(now.steady);
  else
    prober.end(now.steady, reached, 1 + local.health.score());
  if (probed) {
    out.measures.push_back({Stat::period_time, micros(prober.last_time())});
    out.measures.push_back({Stat::period_delay, micros(prober.delay())});
  }
  for (const TicketId ticket : admin.ticks) out.done.push_back({ticket, {}, ""});
  admin.ticks.clear();
}

void Node::State::send_ping(Now now, Purpose purpose, const std::string& target, Duration wait, Outbox& out) {
  std::vector<ringpop::Change> changes = dissemination.all();
  // Buddy system (Lifeguard): a suspect is notified by every ping, even after the retransmit limit.
  const Member* member = config.lifeguard.buddy ? members.find(target) : nullptr;
  if (member != nullptr && member->status == ringpop::Status::suspect &&
      std::ranges::find(changes, target, &ringpop::Change::address) == changes.end())
    changes.push_back({target, member->status, member->incarnation, members.self(), members.me().incarnation,
                       member->labels});
  out.measures.push_back({Stat::changes_issued, static_cast<std::int64_t>(changes.size())});
  send(now, std::move(purpose), target,
       ringpop::Ping{config.app, members.self(), members.me().incarnation, checksum(), std::move(changes)},
       wait, out);
}

// Another member may answer at the address of one that is gone.
bool Node::State::take_pong(Now now, const Call& call, const Answer& answer, Outbox& out, Stat time) {
  if (!is_not_ready(answer)) {
    const auto* response = answer ? std::get_if<ringpop::PingResponse>(&*answer) : nullptr;
    if (response == nullptr) return false;
    dissemination.delivered(call.told);
    apply(now, response->changes, is_list(response->changes) ? Learned::by_list : Learned::by_gossip,
          response->source, out);
    if (response->checksum != checksum()) catch_up.differs(now.steady);
    if (!response->source.empty() && response->source != call.to) return false;
  }
  out.measures.push_back({time, micros(now.steady - call.sent)});
  if (!local.pauses.paused_since(call.sent)) members.measured(call.to, now.steady - call.sent);
  reached(now, call.to, out);
  return true;
}

void Node::State::on_answer(Now now, ProbePing& purpose, const Call& call, const Answer& answer,
                            Outbox& out) {
  const std::string& target = call.to;
  const bool answered = take_pong(now, call, answer, out);
  if (!prober.pinging(purpose.probe)) return;
  if (answered) {
    left_members.answered(now.steady, target);
    local.health.add(-1);
    return end_period(now, out);
  }
  if (local.pauses.paused_since(call.sent))
    return end_period(now, out, false);  // the answer may have been missed
  out.notices.emplace_back(ProbeFailed{target});
  const DeathProbe::PingResult result = result_of(call, answer);
  if (result == DeathProbe::PingResult::silent) own.reach.own_ping_failed();
  if (!members.pingable(target)) {  // it has status `leave` and cannot become suspect
    end_period(now, out, false);
    const Member* member = members.find(target);
    if (left_members.failed(now.steady, target) && member != nullptr)
      declare(now, target, ringpop::Status::tombstone, member->incarnation, out);
    return;
  }
  if (result != DeathProbe::PingResult::silent && continue_as_death_probe(now, prober.target(), result, out))
    return end_period(now, out, false);
  ask_helpers(now, purpose.probe, out);
}

std::vector<const std::string*> Node::State::pick_others(std::string_view but, int most) {
  std::vector<const std::string*> others = members.pingable_but(but);
  std::erase_if(others, [this](const std::string* address) { return trust.unverified.contains(*address); });
  rng.shuffle(std::span(others));
  others.resize(std::min(others.size(), static_cast<std::size_t>(std::max(most, 0))));
  return others;
}

void Node::State::send_ping_reqs(Now now, const Purpose& purpose, std::span<const std::string* const> helpers,
                                 const std::string& target, Duration wait, Outbox& out) {
  out.measures.push_back({Stat::helpers_asked, static_cast<std::int64_t>(helpers.size())});
  for (const std::string* helper : helpers) {
    out.measures.push_back({Stat::changes_issued, static_cast<std::int64_t>(dissemination.size())});
    send(now, purpose, *helper,
         ringpop::PingReq{members.self(), members.me().incarnation, target, checksum(), dissemination.all()},
         wait, out);
  }
}

HelperSays Node::State::take_help(Now now, const Call& call, const Answer& answer, Outbox& out) {
  if (!answer && answer.error() == make_error_code(Errc::refused)) return HelperSays::gone;
  const auto* response = answer ? std::get_if<ringpop::PingReqResponse>(&*answer) : nullptr;
  if (response == nullptr) return HelperSays::nothing;
  dissemination.delivered(call.told);
  out.measures.push_back({Stat::ping_req_time, micros(now.steady - call.sent)});
  apply(now, response->changes, is_list(response->changes) ? Learned::by_list : Learned::by_gossip, call.to,
        out);
  if (response->ping_status) return HelperSays::reachable;
  return response->refused ? HelperSays::refused : HelperSays::unreachable;
}

void Node::State::ask_helpers(Now now, std::uint64_t probe, Outbox& out) {
  const std::string& target = prober.target().address;
  const auto helpers = pick_others(target, config.ping_req_size);
  if (helpers.empty()) {
    local.health.add(1);  // without helpers this node may be at fault
    return conclude(now, Prober::Outcome::unreachable, out);
  }
  const Duration wait = unheard(now) ? 2 * config.ping_timeout_min : config.ping_req_timeout;
  prober.ask(now.steady, helpers.size(), now.steady + wait);
  send_ping_reqs(now, ProbeHelp{probe}, helpers, target, wait, out);
}

void Node::State::on_answer(Now now, ProbeHelp& purpose, const Call& call, const Answer& answer,
                            Outbox& out) {
  HelperSays says = take_help(now, call, answer, out);
  if (!prober.asking(purpose.probe)) return;  // there is a verdict already
  if (local.pauses.paused_since(call.sent) && says != HelperSays::reachable) says = HelperSays::nothing;
  const auto outcome = prober.on_helper(now.steady, call.to, says);
  if (outcome) conclude(now, *outcome, out);
}

void Node::State::stop_waiting(Now now, Outbox& out) {
  prober.stop_waiting();
  conclude(now, Prober::Outcome::unreachable, out);
}

void Node::State::conclude(Now now, Prober::Outcome outcome, Outbox& out) {
  // If the helpers are silent too, this node may be at fault.
  const bool reached = outcome == Prober::Outcome::reachable;
  if (!reached) local.health.add(prober.silent_helpers());
  const Prober::Target target = prober.target();
  end_period(now, out, reached);
  switch (outcome) {
    case Prober::Outcome::reachable: break;
    case Prober::Outcome::inconclusive: out.notices.emplace_back(ProbeInconclusive{target.address}); break;
    case Prober::Outcome::unreachable:
      declare(now, target.address, ringpop::Status::suspect, target.incarnation, out);
      // A helper that also failed to reach the target confirms the suspicion (Lifeguard). So the suspicion
      // does not have to wait until the helper probes the target in its own rotation.
      for (const std::string& witness : prober.witnesses())
        transitions.confirm(target.address, target.incarnation, witness);
      break;
  }
}

void Node::State::ping_newcomers(Now now, Outbox& out) {
  while (const auto address = trust.unverified.take(now.steady)) {
    const Member* member = members.find(*address);
    assert(member != nullptr);
    // Also while its app is down: it will own keys as soon as the app is ready.
    if (lives(member->status, member->labels))
      send_ping(now, NewcomerPing{}, *address, ping_wait(), out);
    else
      not_reached(now, *address, out);
  }
}

// A timeout causes no suspicion: the member may be starting, and the rotation will probe it too.
void Node::State::on_answer(Now now, NewcomerPing&, const Call& call, const Answer& answer, Outbox& out) {
  if (!take_pong(now, call, answer, out)) not_reached(now, call.to, out);
}

void Node::State::reached(Now now, const std::string& address, Outbox& out) {
  if (!trust.unverified.contains(address)) return;
  give_up_place(address, out);
  trust.unverified.remove(now.steady, address);
  if (members.verify(address)) out.notices.emplace_back(RingInputChanged{});
  if (!ready || config.name.empty()) return;
  // It may share this node's name and have yielded already. Then only the conflict is reported.
  const Member* member = members.find(address);
  const bool has_yielded = member != nullptr && member->status == ringpop::Status::leave &&
                           address != members.self() && name_of(address, member->labels) == config.name;
  if (has_yielded) out.notices.emplace_back(NameConflict{config.name, members.self(), address});
  meet_namesake(now, address, out);
}

void Node::State::not_reached(Now now, const std::string& newcomer, Outbox& out) {
  trust.unverified.failed(now.steady, newcomer);
  give_up_place(newcomer, out);
}

// The first ping to the successor has ended: the dead member with its name leaves the ring.
void Node::State::give_up_place(std::string_view successor, Outbox& out) {
  const std::string name = trust.unverified.take_place(successor);
  if (!name.empty() && members.give_up_places(name)) out.notices.emplace_back(RingInputChanged{});
}

void Node::State::send_urgent(Now now, Outbox& out) {
  urgent.take(now.steady);
  for (const std::string* address : pick_others("", config.death_fanout))
    send_ping(now, UrgentPing{}, *address, ping_wait(), out);
}

// A timeout causes no suspicion here either.
void Node::State::on_answer(Now now, UrgentPing&, const Call& call, const Answer& answer, Outbox& out) {
  take_pong(now, call, answer, out);
}

}  // namespace ringside::swim

// Death probes (death_probe.hpp): their pings and ping-reqs, and the effects of the verdict.
#include "daemon/swim/node_state.hpp"

namespace ringside::swim {

bool Node::State::may_probe_death(const std::string& address) const {
  return config.proof_of_death && ready && prober.started() && members.pingable(address);
}

void Node::State::connection_lost(Now now, const std::string& address, Outbox& out) {
  left_members.doubt(now.steady, address);
  if (!may_probe_death(address)) return;
  if (DeathProbe* probe = death_probes.start(address, members.find(address)->incarnation))
    ping_for_death(now, address, *probe, out);
}

// The ping of a protocol period was refused or its connection broke: it counts as the first ping of a death
// probe. Returns false if no death probe can start.
bool Node::State::continue_as_death_probe(Now now, const Prober::Target& target,
                                          DeathProbe::PingResult result, Outbox& out) {
  if (!may_probe_death(target.address)) return false;
  if (death_probes.contains(target.address)) return true;
  DeathProbe* probe = death_probes.start(target.address, target.incarnation);
  if (probe == nullptr) return false;
  advance(now, target.address, *probe, probe->on_ping(now.steady, result, alone_with(target.address)), out);
  return true;
}

bool Node::State::alone_with(const std::string& address) const {
  return members.pingable_count() == (members.pingable(address) ? 1 : 0);
}

void Node::State::ping_for_death(Now now, const std::string& address, DeathProbe& probe, Outbox& out) {
  probe.pinging();
  send_ping(now, DeathPing{probe.number()}, address, local.health.stretch(ping_wait()), out);
}

void Node::State::on_answer(Now now, DeathPing& purpose, const Call& call, const Answer& answer,
                            Outbox& out) {
  const bool answered = take_pong(now, call, answer, out);
  DeathProbe* probe = death_probes.find(call.to, purpose.number);
  if (probe == nullptr) return;
  if (!answered && local.pauses.paused_since(call.sent)) return death_probes.erase(call.to);
  if (!answered) out.notices.emplace_back(ProbeFailed{call.to});
  const auto result = answered ? DeathProbe::PingResult::alive : result_of(call, answer);
  advance(now, call.to, *probe, probe->on_ping(now.steady, result, alone_with(call.to)), out);
}

// Addresses are reused: the answer of another member or cluster proves a death as a refused connection does.
DeathProbe::PingResult Node::State::result_of(const Call& call, const Answer& failed) {
  using enum DeathProbe::PingResult;
  if (failed) {
    const auto* rejection = std::get_if<ringpop::Rejection>(&*failed);
    const auto* response = std::get_if<ringpop::PingResponse>(&*failed);
    const bool other_cluster = rejection != nullptr && (rejection->message == other_cluster_message ||
                                                        rejection->type == other_member_rejection);
    const bool other_member = response != nullptr && !response->source.empty() && response->source != call.to;
    return other_cluster || other_member ? refused : silent;
  }
  if (failed.error() == make_error_code(Errc::refused)) return refused;
  if (failed.error() == make_error_code(Errc::other_cluster)) return refused;
  if (failed.error() == make_error_code(Errc::connection_lost)) return lost;
  return silent;
}

void Node::State::on_answer(Now now, DeathHelp& purpose, const Call& call, const Answer& answer,
                            Outbox& out) {
  HelperSays says = take_help(now, call, answer, out);
  DeathProbe* probe = death_probes.find(purpose.target, purpose.number);
  if (probe == nullptr) return;  // there is a verdict already
  const bool heard = says == HelperSays::reachable || says == HelperSays::refused;
  if (!heard && local.pauses.paused_since(call.sent)) says = HelperSays::nothing;
  advance(now, purpose.target, *probe, probe->on_helper(says), out);
}

void Node::State::advance(Now now, const std::string& address, DeathProbe& probe, DeathProbe::Next next,
                          Outbox& out) {
  using Next = DeathProbe::Next;
  const Member* member = members.find(address);
  if (!members.pingable(address) || member->incarnation != probe.incarnation())
    return death_probes.erase(address);  // it has come back, or left
  if (next == Next::wait) return;
  if (next == Next::ping) return ping_for_death(now, address, probe, out);
  if (next == Next::ask) {
    const auto helpers = pick_others(address, config.ping_req_size);
    if (helpers.empty()) return advance(now, address, probe, Next::unreachable, out);
    probe.ask(helpers.size());
    return send_ping_reqs(now, DeathHelp{probe.number(), address}, helpers, address, config.ping_req_timeout,
                          out);
  }
  const DeathProbe ended = probe;
  death_probes.erase(address);
  if (next == Next::inconclusive) {
    local.health.add(ended.silent_helpers());
    out.notices.emplace_back(ProbeInconclusive{address});
  } else if (next == Next::unreachable) {
    local.health.add(alone_with(address) ? 1 : ended.silent_helpers());
    declare(now, address, ringpop::Status::suspect, ended.incarnation(), out);
    // No member is left to confirm the suspicion, but a refusal cannot be caused by slowness.
    if (ended.refused()) transitions.confirm_all(address, ended.incarnation());
  } else if (next == Next::dead) {
    out.notices.emplace_back(DeathProved{address, ended.incarnation(), ended.refused_helpers()});
    declare(now, address, ringpop::Status::faulty, ended.incarnation(), out);
  }
}

void Node::State::run_death_probes(Now now, Outbox& out) {
  for (const auto& [address, number] : death_probes.due(now.steady)) {
    DeathProbe& probe = *death_probes.find(address, number);
    probe.pinging();
    advance(now, address, probe, DeathProbe::Next::ping, out);
  }
}

}  // namespace ringside::swim

// Sends the pings and ping-reqs of death probes (death_probe.hpp), and applies their verdicts.
//
// A death probe starts when a connection to a member fails. If the member's host also refuses connections
// from helpers (other members that are asked to ping it), it is declared dead without waiting for the suspect
// timeout.
#include "daemon/swim/node.hpp"

namespace ringside::swim {

bool Node::may_probe_death(const std::string& address) const {
  return config_.proof_of_death && ready_ && prober_.started() && members_.pingable(address);
}

DeathProbe* Node::start_death_probe(const std::string& address, std::int64_t incarnation) {
  if (death_probes_.size() >= limits::inquests || death_probes_.contains(address)) return nullptr;
  return &death_probes_.try_emplace(address, ++last_death_probe_, incarnation).first->second;
}

DeathProbe* Node::find_death_probe(const std::string& address, std::uint64_t number) {
  const auto at = death_probes_.find(address);
  return at == death_probes_.end() || at->second.number() != number ? nullptr : &at->second;
}

void Node::connection_lost(Now now, const std::string& address, Outbox& out) {
  detect_pause(now, out);
  left_members_.ping_soon(now.steady, address);
  if (!may_probe_death(address)) return;
  if (DeathProbe* probe = start_death_probe(address, members_.find(address)->incarnation))
    advance_death_probe(now, address, *probe, DeathProbe::Next::ping, out);
}

// Starts a death probe after a protocol period's ping was refused or lost its connection. That ping counts as
// the death probe's first. Returns false if no death probe can start.
bool Node::continue_as_death_probe(Now now, const Prober::Target& target, DeathProbe::PingResult result,
                                   Outbox& out) {
  if (!may_probe_death(target.address)) return false;
  if (death_probes_.contains(target.address)) return true;
  DeathProbe* probe = start_death_probe(target.address, target.incarnation);
  if (probe == nullptr) return false;
  advance_death_probe(now, target.address, *probe,
                      probe->on_ping(now.steady, result, has_no_helper_for(target.address)), out);
  return true;
}

bool Node::has_no_helper_for(const std::string& address) const {
  return members_.pingable_count() == (members_.pingable(address) ? 1 : 0);
}

void Node::on_death_probe_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  const bool answered = handle_ping_response(now, call, answer, out);
  DeathProbe* probe = find_death_probe(call.to, call.number);
  if (probe == nullptr) return;
  if (!answered && pauses_.paused_since(call.sent)) {
    death_probes_.erase(call.to);
    return;
  }
  if (!answered) out.notices.emplace_back(ProbeFailed{call.to});
  const auto result = answered ? DeathProbe::PingResult::alive : classify_failed_ping(call, answer);
  advance_death_probe(now, call.to, *probe, probe->on_ping(now.steady, result, has_no_helper_for(call.to)),
                      out);
}

// Classifies a failed ping. If a different member or cluster responds, the target is gone, which counts as a
// refused connection.
DeathProbe::PingResult Node::classify_failed_ping(const Call& call, const Answer& failed) {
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

void Node::on_death_probe_ping_req_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  HelperReport report = handle_ping_req_response(now, call, answer, out);
  DeathProbe* probe = find_death_probe(call.target, call.number);
  if (probe == nullptr) return;  // the probe ended before this helper answered
  const bool heard = report == HelperReport::reachable || report == HelperReport::refused;
  if (!heard && pauses_.paused_since(call.sent)) report = HelperReport::nothing;
  advance_death_probe(now, call.target, *probe, probe->on_helper(report), out);
  if (report == HelperReport::reachable) count_failed_ping(now, call, call.target, out);
}

void Node::advance_death_probe(Now now, const std::string& address, DeathProbe& probe, DeathProbe::Next next,
                               Outbox& out) {
  using Next = DeathProbe::Next;
  const Member* member = members_.find(address);
  if (!members_.pingable(address) || member->incarnation != probe.incarnation()) {
    death_probes_.erase(address);  // obsolete probe: the member is dead, has left or has a new incarnation
    return;
  }
  if (next == Next::wait) return;
  if (next == Next::ping) {
    probe.pinging();
    return send_ping(now, {&Node::on_death_probe_ping_response, probe.number()}, address,
                     health_.stretch(adaptive_ping_timeout()), out);
  }
  if (next == Next::ask) {
    const auto helpers = pick_verified_peers(address, config_.ping_req_size);
    if (helpers.empty()) return advance_death_probe(now, address, probe, Next::unreachable, out);
    probe.ask(helpers.size());
    return send_ping_reqs(now, {&Node::on_death_probe_ping_req_response, probe.number(), address}, helpers,
                          address, config_.ping_req_timeout, out);
  }
  const DeathProbe ended = probe;
  death_probes_.erase(address);
  if (next == Next::inconclusive) {
    health_.add(ended.silent_helpers());
    on_inconclusive(now, address, out);
  } else if (next == Next::unreachable) {
    health_.add(has_no_helper_for(address) ? 1 : ended.silent_helpers());
    declare_status(now, address, ringpop::Status::suspect, ended.incarnation(), out);
    // A refused connection shows that the member is not just slow, so it gets the shortest suspect timeout.
    if (ended.refused()) transitions_.confirm_all(address, ended.incarnation());
  } else if (next == Next::dead) {
    out.notices.emplace_back(DeathProved{address, ended.incarnation(), ended.refused_helpers()});
    declare_status(now, address, ringpop::Status::faulty, ended.incarnation(), out);
  }
}

void Node::run_death_probes(Now now, Outbox& out) {
  std::vector<std::string> due;  // collected first, because advance_death_probe() may erase a probe
  for (const auto& [address, probe] : death_probes_)
    if (probe.next_ping() <= now.steady) due.push_back(address);
  for (const std::string& address : due)
    advance_death_probe(now, address, death_probes_.at(address), DeathProbe::Next::ping, out);
}

}  // namespace ringside::swim

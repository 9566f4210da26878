// Regular probes: one ping per protocol period, ping-reqs through helpers if the ping fails, and then a
// verdict (SWIM section 3.1, spec E.3). This file also sends the pings outside the protocol periods, which
// verify new members, check on members that have left, and announce ring changes immediately.
//
// A helper is a member that pings a target on this node's behalf, in response to a ping-req. A turn is the
// period in which a request has access to its key, normally exclusive. A pinned key stays on one member while
// it is in use, even if the ring changes.
#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/swim/node.hpp"

namespace ringside::swim {
namespace {

using namespace std::chrono_literals;

// Whether the changes are a whole member list (spec D.3). A list has its sender as the source of every row,
// whereas in gossip the source of an `alive` change is always the member itself.
bool is_full_member_list(std::span<const ringpop::Change> changes) {
  return std::ranges::any_of(changes, [](const ringpop::Change& change) {
    return change.status == ringpop::Status::alive && change.source != change.address;
  });
}

}  // namespace

void Node::start_period(Now now, Outbox& out) {
  const std::string* target = rotation_.next(rng_, [&](const std::string& address) {
    return members_.pingable(address) || left_members_.is_probed(address);
  });
  if (target == nullptr) return end_period(now, out);
  const Duration wait =
      seems_cut_off(now) ? Duration(config_.ping_timeout_min) : health_.stretch(adaptive_ping_timeout());
  const Prober::Target probed{*target, members_.find(*target)->incarnation};
  const std::uint64_t probe = prober_.begin(now.steady, probed, now.steady + wait);
  send_ping(now, {&Node::on_probe_ping_response, probe}, *target, wait, out);
}

// Returns the ping timeout: ten times the usual duration of a probe (including its ping-reqs), clamped to
// [ping_timeout_min, ping_timeout].
Duration Node::adaptive_ping_timeout() const {
  const Duration least = std::min(config_.ping_timeout_min, config_.ping_timeout);
  return std::clamp<Duration>(10 * prober_.usual_time(), least, config_.ping_timeout);
}

// Whether no peer has been heard from for a while, which suggests that this node is cut off. Probes then use
// short timeouts, because frequent pings restore contact sooner once the network is back.
bool Node::seems_cut_off(Now now) const {
  constexpr auto silence_threshold = 3s;
  return config_.ping_timeout_min < config_.ping_timeout && now.steady - heard_at_ > silence_threshold;
}

void Node::end_period(Now now, Outbox& out, bool reached) {
  const bool probed = !prober_.resting();
  if (seems_cut_off(now))
    prober_.end_while_cut_off(now.steady);
  else
    prober_.end(now.steady, reached, 1 + health_.score());
  if (probed) {
    out.measures.push_back({Stat::period_time, micros(prober_.last_time())});
    out.measures.push_back({Stat::period_delay, micros(prober_.delay())});
  }
  for (const CommandId command_id : pending_tick_commands_) out.done.push_back({command_id, {}, ""});
  pending_tick_commands_.clear();
}

void Node::send_ping(Now now, Purpose purpose, const std::string& target, Duration wait, Outbox& out) {
  std::vector<ringpop::Change> changes = dissemination_.all();
  // A ping to a suspect always tells it of the suspicion, so that it can refute (Lifeguard's buddy system).
  const Member* member = config_.lifeguard.buddy ? members_.find(target) : nullptr;
  if (member != nullptr && member->status == ringpop::Status::suspect &&
      std::ranges::find(changes, target, &ringpop::Change::address) == changes.end())
    changes.push_back(change_of(target, *member));
  out.measures.push_back({Stat::changes_issued, static_cast<std::int64_t>(changes.size())});
  send(now, std::move(purpose), target,
       ringpop::Ping{config_.app, self(), me().incarnation, checksum(), std::move(changes)}, wait, out);
}

// Addresses get reused, so a response only counts if it comes from the member that was pinged.
bool Node::handle_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out, Stat time) {
  // A member that has just started answers "not ready". That counts as success: the member is alive and will
  // gossip soon. Ringpop would suspect the member, which only causes a refutation.
  const auto* rejection = body_of<ringpop::Rejection>(answer);
  if (rejection == nullptr || rejection->type != "ringpop.not-ready") {
    const auto* response = body_of<ringpop::PingResponse>(answer);
    if (response == nullptr) return false;
    dissemination_.delivered(call.last_change_sent);
    apply(now, response->changes,
          is_full_member_list(response->changes) ? Learned::by_list : Learned::by_gossip, response->source,
          out);
    if (response->checksum != checksum()) catch_up_.on_checksum_differs(now.steady);
    if (!response->source.empty() && response->source != call.to) return false;
  }
  out.measures.push_back({time, micros(now.steady - call.sent)});
  if (!pauses_.paused_since(call.sent)) members_.record_round_trip(call.to, now.steady - call.sent);
  mark_verified(now, call.to, out);
  forget_failed_pings(now, out);
  return true;
}

void Node::on_probe_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  const std::string& target = call.to;
  const bool answered = handle_ping_response(now, call, answer, out);
  if (!prober_.pinging(call.number)) return;
  if (answered) {
    left_members_.on_ping_answered(now.steady, target);
    health_.add(-1);
    return end_period(now, out);
  }
  if (pauses_.paused_since(call.sent)) return end_period(now, out, false);  // this process paused: no verdict
  out.notices.emplace_back(ProbeFailed{target});
  failed_ping_sent_ = call.sent;
  const DeathProbe::PingResult result = classify_failed_ping(call, answer);
  if (result == DeathProbe::PingResult::silent) own_state_.reachability.own_ping_failed();
  if (!members_.pingable(target)) {  // a target with status `leave` cannot become suspect
    end_period(now, out, false);
    return on_left_member_missed_ping(now, target, result, out);
  }
  if (result != DeathProbe::PingResult::silent && continue_as_death_probe(now, prober_.target(), result, out))
    return end_period(now, out, false);
  ask_helpers(now, call.number, out);
}

std::vector<const std::string*> Node::pick_verified_peers(std::string_view excluded, int most) {
  std::vector<const std::string*> others = members_.pingable_except(excluded);
  std::erase_if(others, [this](const std::string* address) { return unverified_.contains(*address); });
  rng_.shuffle(std::span(others));
  others.resize(std::min(others.size(), static_cast<std::size_t>(std::max(most, 0))));
  return others;
}

std::vector<const std::string*> Node::pick_gossiping_peers(int most) {
  std::vector<const std::string*> living;
  for (const auto& [address, member] : members_.rows())
    if (address != self() && still_gossips(member.status, member.labels)) living.push_back(&address);
  rng_.shuffle(std::span(living));
  living.resize(std::min(living.size(), static_cast<std::size_t>(std::max(most, 0))));
  return living;
}

// A draining member normally gets updates by pinging the members of the ring. If the ring is empty it would
// get them late, so it is told directly.
std::vector<const std::string*> Node::pick_urgent_recipients() {
  auto listeners = pick_gossiping_peers(config_.death_fanout);
  if (members_.pingable_count() > 0) return listeners;
  std::vector<const std::string*> draining;
  for (const auto& [address, member] : members_.rows())
    if (address != self() && member.status == ringpop::Status::leave && member.has_left &&
        !left_members_.silent(address))
      draining.push_back(&address);
  rng_.shuffle(std::span(draining));
  std::copy_n(draining.begin(), std::min<std::ptrdiff_t>(std::ssize(draining), config_.death_fanout),
              std::back_inserter(listeners));
  return listeners;
}

void Node::send_ping_reqs(Now now, const Purpose& purpose, std::span<const std::string* const> helpers,
                          const std::string& target, Duration wait, Outbox& out) {
  out.measures.push_back({Stat::helpers_asked, static_cast<std::int64_t>(helpers.size())});
  for (const std::string* helper : helpers) {
    out.measures.push_back({Stat::changes_issued, static_cast<std::int64_t>(dissemination_.size())});
    send(now, purpose, *helper,
         ringpop::PingReq{self(), me().incarnation, target, checksum(), dissemination_.all()}, wait, out);
  }
}

HelperReport Node::handle_ping_req_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  if (!answer && answer.error() == make_error_code(Errc::refused)) return HelperReport::gone;
  const auto* response = body_of<ringpop::PingReqResponse>(answer);
  if (response == nullptr) return HelperReport::nothing;
  dissemination_.delivered(call.last_change_sent);
  out.measures.push_back({Stat::ping_req_time, micros(now.steady - call.sent)});
  apply(now, response->changes,
        is_full_member_list(response->changes) ? Learned::by_list : Learned::by_gossip, call.to, out);
  if (response->ping_status) return HelperReport::reachable;
  return response->refused ? HelperReport::refused : HelperReport::unreachable;
}

void Node::ask_helpers(Now now, std::uint64_t probe, Outbox& out) {
  const std::string& target = prober_.target().address;
  const auto helpers = pick_verified_peers(target, config_.ping_req_size);
  if (helpers.empty()) {
    health_.add(1);  // no helper can confirm the failure, so this node may be at fault
    return conclude_probe(now, Prober::Outcome::unreachable, out);
  }
  const Duration wait = seems_cut_off(now) ? 2 * config_.ping_timeout_min : config_.ping_req_timeout;
  prober_.on_helpers_asked(now.steady, helpers.size(), now.steady + wait);
  send_ping_reqs(now, {&Node::on_probe_ping_req_response, probe}, helpers, target, wait, out);
}

void Node::on_probe_ping_req_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  HelperReport report = handle_ping_req_response(now, call, answer, out);
  // Let the helper vouch for a new member. Otherwise, a member that only this node can't reach would never
  // enter this node's ring.
  if (report == HelperReport::reachable)
    if (const std::string& target = body_of<ringpop::PingReqResponse>(answer)->target;
        unverified_.record_voucher(target, call.to))
      mark_verified(now, target, out);
  if (!prober_.asking(call.number)) return;  // the probe ended before this helper answered
  if (pauses_.paused_since(call.sent) && report != HelperReport::reachable) report = HelperReport::nothing;
  if (report == HelperReport::reachable) count_failed_ping(now, call, prober_.target().address, out);
  const auto outcome = prober_.on_helper(now.steady, call.to, report);
  if (outcome) conclude_probe(now, *outcome, out);
}

void Node::conclude_probe(Now now, Prober::Outcome outcome, Outbox& out) {
  // Each silent helper worsens this node's health score, because the fault may be this node's own.
  const bool reached = outcome == Prober::Outcome::reachable;
  if (!reached) health_.add(prober_.silent_helpers());
  const Prober::Target target = prober_.target();
  end_period(now, out, reached);
  if (outcome == Prober::Outcome::inconclusive) on_inconclusive(now, target.address, out);
  if (outcome != Prober::Outcome::unreachable) return;
  declare_status(now, target.address, ringpop::Status::suspect, target.incarnation, out);
  // A helper that also failed to reach the target confirms the suspicion (Lifeguard). So the suspicion
  // does not have to wait until the helper probes the target in its own rotation.
  for (const std::string& witness : prober_.witnesses())
    transitions_.confirm(target.address, target.incarnation, witness);
}

// If this is the last member still running, no helper responds, so all its probes are inconclusive. That
// looks the same as being cut off, so the node waits a long time before it suspects the others. Nobody can
// confirm those suspicions, so they take a long time to expire as well.
void Node::on_inconclusive(Now now, const std::string& address, Outbox& out) {
  out.notices.emplace_back(ProbeInconclusive{address});
  isolated_since_ = std::min(isolated_since_, now.steady);
  if (now.steady - isolated_since_ < 3 * config_.suspect_timeout) return;
  for (const MemberRow& row : members_.as_rows())
    if (row.status == ringpop::Status::alive && row.address != self())
      declare_status(now, row.address, ringpop::Status::suspect, row.incarnation, out);
}

void Node::accuse(Now now, const std::string& address, Outbox& out) {
  if (!members_.pingable(address)) return;
  const std::int64_t incarnation = members_.find(address)->incarnation;
  declare_status(now, address, ringpop::Status::suspect, incarnation, out);
  transitions_.confirm_all(address, incarnation);
}

// Handles a missed ping to a member with status `leave`. The member may still be running turns, and perhaps
// only the link to it has failed, so helpers are asked until Config::left_member_max_wait has passed.
void Node::on_left_member_missed_ping(Now now, const std::string& address, DeathProbe::PingResult result,
                                      Outbox& out) {
  if (result != DeathProbe::PingResult::refused && left_members_.may_retry_ping(now.steady, address))
    return send_ping_reqs(now, {&Node::on_left_member_ping_req_response},
                          pick_verified_peers(address, config_.ping_req_size), address,
                          config_.ping_req_timeout, out);
  if (left_members_.on_ping_failed(now.steady, address))
    declare_status(now, address, ringpop::Status::tombstone, members_.find(address)->incarnation, out);
}

void Node::ping_left_members(Now now, Outbox& out) {
  while (const auto address = left_members_.take_ping(now.steady)) {
    const auto incarnation = static_cast<std::uint64_t>(members_.find(*address)->incarnation);
    send_ping(now, {&Node::on_left_member_ping_response, incarnation}, *address,
              health_.stretch(adaptive_ping_timeout()), out);
  }
}

void Node::on_left_member_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  const bool answered = handle_ping_response(now, call, answer, out);
  const Member* member = members_.find(call.to);
  const bool has_changed = member == nullptr || std::cmp_not_equal(member->incarnation, call.number);
  // A draining member loses its sessions and pinned keys once it counts as silent, so retry after a single
  // late response.
  if (!answered && !has_changed && !left_members_.silent(call.to) &&
      classify_failed_ping(call, answer) != DeathProbe::PingResult::refused &&
      (!call.requester.is_retry || pauses_.paused_since(call.sent)))
    return send_ping(now,
                     {.on_answer = call.on_answer, .number = call.number, .requester = {.is_retry = true}},
                     call.to, health_.stretch(config_.ping_timeout), out);
  left_members_.end_ping();
  if (answered) return left_members_.on_ping_answered(now.steady, call.to);
  if (has_changed) return;
  out.notices.emplace_back(ProbeFailed{call.to});
  on_left_member_missed_ping(now, call.to, classify_failed_ping(call, answer), out);
}

void Node::on_left_member_ping_req_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  if (handle_ping_req_response(now, call, answer, out) == HelperReport::reachable)
    left_members_.on_ping_answered(now.steady, body_of<ringpop::PingReqResponse>(answer)->target);
}

void Node::ping_newcomers(Now now, Outbox& out) {
  while (const auto address = unverified_.take_due_ping(now.steady)) {
    const Member* member = members_.find(*address);
    assert(member != nullptr);
    // A member whose app is down is pinged too, so that it can own keys as soon as the app is ready.
    if (still_gossips(member->status, member->labels))
      send_ping(now, {&Node::on_newcomer_ping_response}, *address, adaptive_ping_timeout(), out);
    else
      on_newcomer_unreached(now, *address, out);
  }
}

// A new member that does not answer is not suspected here: it may be starting, and regular probes cover it.
void Node::on_newcomer_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  if (!handle_ping_response(now, call, answer, out)) on_newcomer_unreached(now, call.to, out);
}

void Node::mark_verified(Now now, const std::string& address, Outbox& out) {
  if (!unverified_.contains(address)) return;
  release_predecessor(address, out);
  unverified_.remove(now.steady, address);
  if (members_.verify(address)) out.notices.emplace_back(RingInputChanged{});
  if (!ready_ || config_.name.empty()) return;
  // resolve_name_conflict() ignores a member that has left the ring, so a name conflict with one is reported
  // here.
  const Member* member = members_.find(address);
  const bool has_yielded = member != nullptr && member->status == ringpop::Status::leave &&
                           address != self() && name_of(address, member->labels) == config_.name;
  if (has_yielded) out.notices.emplace_back(NameConflict{config_.name, self(), address});
  resolve_name_conflict(now, address, out);
}

void Node::on_newcomer_unreached(Now now, const std::string& newcomer, Outbox& out) {
  unverified_.on_ping_failed(now.steady, newcomer);
  release_predecessor(newcomer, out);
}

// If `successor` is a member's new address, removes the old address that hold_predecessors_in_ring() kept in
// the ring.
void Node::release_predecessor(std::string_view successor, Outbox& out) {
  const std::string name = unverified_.take_predecessor(successor);
  if (!name.empty() && members_.release_held_places(name)) out.notices.emplace_back(RingInputChanged{});
}

void Node::send_urgent_pings(Now now, Outbox& out) {
  urgent_gossip_.on_sent(now.steady);
  auto peers = pick_verified_peers("", config_.death_fanout);
  // Several members may enter an empty ring at the same time. Each of them owns all keys until it hears of
  // the others, so tell members outside the ring too.
  if (peers.empty()) peers = pick_urgent_recipients();
  for (const std::string* address : peers)
    send_ping(now, {&Node::on_urgent_ping_response}, *address, adaptive_ping_timeout(), out);
}

// A failed urgent ping causes no suspicion: its only purpose is to spread changes.
void Node::on_urgent_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  handle_ping_response(now, call, answer, out);
}

}  // namespace ringside::swim

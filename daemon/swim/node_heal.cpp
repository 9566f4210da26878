// Merging partitions (healer.hpp). Each target gets a join, whose answer is its member list, and then one
// ping with the changes that it needs. Several attempts may be in progress; each has a number.
#include <algorithm>
#include <cassert>

#include "daemon/swim/node_state.hpp"

namespace ringside::swim {
namespace {

constexpr std::size_t heals_max = 4;  // concurrent attempts

std::string why(const std::string& target, const Result<ringpop::Response>& answer) {
  if (!answer) return target + ": " + answer.error().message();
  const auto* rejection = std::get_if<ringpop::Rejection>(&*answer);
  return target + ": " + (rejection != nullptr ? rejection->message : "not the answer that was asked for");
}

}  // namespace

void Node::State::consider_heal(Now now, Outbox& out) {
  if (heals.clock.take(now.steady, members.living_count() + 1, rng)) out.notices.emplace_back(HealDue{});
}

void Node::State::start_heal(Now now, std::optional<TicketId> ticket, std::span<const std::string> hosts,
                             Outbox& out) {
  out.measures.push_back({Stat::heal_started});
  heals.clock.saw_hosts(hosts.size());
  if ((!ready && !ticket) || heals.running.size() >= heals_max) {
    if (ticket) out.done.push_back({*ticket, {}, "too many heals are under way"});
    return;
  }
  std::vector<std::string> wanted(hosts.begin(), hosts.end());
  if (heals.clock.lonely()) {  // the lost members may not be among the seeds
    for (const auto& [address, member] : members.rows())
      if (member.status == ringpop::Status::faulty) wanted.push_back(address);
  }
  const std::uint64_t number = ++heals.last;
  heals.running.emplace(number, RunningHeal{Heal(members, wanted, config.heal_failures_max, rng),
                                            ticket,
                                            {hosts.begin(), hosts.end()}});
  next_heal_target(now, number, out);
}

void Node::State::next_heal_target(Now now, std::uint64_t number, Outbox& out) {
  const auto at = heals.running.find(number);
  assert(at != heals.running.end());
  const std::string target = at->second.heal.take_target();
  if (!target.empty()) {
    out.measures.push_back({Stat::heal_attempted});
    const bool to_seed = std::ranges::find(at->second.seeds, target) != at->second.seeds.end();
    return send(now, HealJoin{number, to_seed}, target, join_request(), config.join_timeout, out);
  }
  const Heal& heal = at->second.heal;
  if (!heal.targets_reached().empty() || heal.failures() > 0)
    out.notices.emplace_back(HealEnded{heal.targets_reached().size(), heal.failures(), heal.last_error()});
  if (at->second.ticket) out.done.push_back({*at->second.ticket, heal.targets_reached(), ""});
  heals.running.erase(at);
}

void Node::State::on_answer(Now now, HealJoin& purpose, const Call& call, const Answer& answer, Outbox& out) {
  Heal& heal = heals.running.at(purpose.heal).heal;
  const auto* response = answer ? std::get_if<ringpop::JoinResponse>(&*answer) : nullptr;
  if (response == nullptr) {
    heal.failed(why(call.to, answer));
    return next_heal_target(now, purpose.heal, out);
  }
  note_dialect(call.to, *response, out);
  heal.reached(call.to, response->membership);
  if (!ready) {  // no seed has answered, and an operator has named this member instead
    take_first_list(now, call.to, *response, out);
    joiner.stop();
    become_ready(now, 1, out);
  }

  std::vector<ringpop::Change> tell;
  const Repair first = repair(members, response->membership);
  if (first.needed()) {
    heals.clock.repaired(now.steady);
    apply(now, first.for_us, Learned::by_gossip, call.to, out);
    tell = first.for_them;
  } else {
    apply(now, response->membership, Learned::by_list, call.to, out);
    tell = members.as_changes();
  }
  if (tell.empty()) return next_heal_target(now, purpose.heal, out);
  // Not through the dissemination: these changes are for the target only.
  send(now, HealPing{purpose.heal}, call.to,
       ringpop::Ping{config.app, members.self(), members.me().incarnation, checksum(), std::move(tell)},
       config.ping_timeout, out);
}

void Node::State::on_answer(Now now, HealPing& purpose, const Call& call, const Answer& answer, Outbox& out) {
  if (!answer || !std::holds_alternative<ringpop::PingResponse>(*answer))
    heals.running.at(purpose.heal).heal.failed(why(call.to, answer));
  next_heal_target(now, purpose.heal, out);
}

}  // namespace ringside::swim

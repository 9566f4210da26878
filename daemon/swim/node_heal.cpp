// Merges partitions (healer.hpp). Each target is first sent a join request, to which it responds with its
// member list, and then one ping with the changes that it needs. Several attempts may run at once, each
// identified by a number.
#include <algorithm>
#include <utility>

#include "daemon/swim/node.hpp"

namespace ringside::swim {
namespace {

constexpr std::size_t heals_max = 4;  // concurrent attempts

std::string heal_error_text(const std::string& target, const Result<ringpop::Response>& answer) {
  if (!answer) return target + ": " + answer.error().message();
  const auto* rejection = std::get_if<ringpop::Rejection>(&*answer);
  return target + ": " + (rejection != nullptr ? rejection->message : "not the answer that was asked for");
}

// Builds a `suspect` change. It must keep the member's labels, because a suspect stays in the ring, and its
// keys would move if it lost its name or weight.
ringpop::Change make_suspicion(const std::string& address, std::int64_t incarnation,
                               const ringpop::Labels& labels) {
  return {address, ringpop::Status::suspect, incarnation, "", 0, labels};
}

// The members that each side has to suspect before the two lists can be merged. The changes have no source,
// because gossip is never sent back to the member that it names as its source.
struct SuspicionsBeforeMerge {
  std::vector<ringpop::Change> for_us;
  std::vector<ringpop::Change> for_them;
};

SuspicionsBeforeMerge find_suspicions_before_merge(const Membership& ours,
                                                   std::span<const ringpop::Change> theirs) {
  SuspicionsBeforeMerge found;
  for (const ringpop::Change& row : theirs) {
    const Member* known = ours.find(row.address);
    if (known == nullptr) continue;
    const Standing here{known->status, known->incarnation};  // labels are left out of the comparison
    const Standing there{row.status, row.incarnation};
    if (reachable(there.status) && !reachable(here.status) && overrides(here, there))
      found.for_them.push_back(make_suspicion(row.address, here.incarnation, row.labels));
    if (reachable(here.status) && !reachable(there.status) && overrides(there, here))
      found.for_us.push_back(make_suspicion(row.address, there.incarnation, known->labels));
  }
  return found;
}

}  // namespace

void Node::heal(Now now, std::optional<CommandId> command_id, std::span<const std::string> hosts,
                Outbox& out) {
  out.measures.push_back({Stat::heal_started});
  heal_clock_.set_seed_count(hosts.size());
  if ((!ready_ && !command_id) || heals_.size() >= heals_max) {
    if (command_id) out.done.push_back({*command_id, {}, "too many heals are in progress"});
    return;
  }
  std::set<std::string> wanted(hosts.begin(), hosts.end());
  if (heal_clock_.lonely()) {  // most peers are faulty: try them too, since they may not be seeds
    for (const auto& [address, member] : members_.rows())
      if (member.status == ringpop::Status::faulty) wanted.insert(address);
  }
  Heal attempt{command_id, {hosts.begin(), hosts.end()}};
  for (const std::string& host : wanted) {  // targets are the hosts that are unknown, faulty or gone
    if (host != self() && !is_living(host)) attempt.targets.push_back(host);
  }
  rng_.shuffle(std::span(attempt.targets));
  heals_.emplace(++last_heal_, std::move(attempt));
  contact_next_heal_target(now, last_heal_, out);
}

void Node::contact_next_heal_target(Now now, std::uint64_t number, Outbox& out) {
  Heal& attempt = heals_.at(number);
  const std::size_t failures = attempt.errors.size();
  if (!attempt.targets.empty() && std::cmp_less(failures, std::max(config_.heal_failures_max, 1))) {
    out.measures.push_back({Stat::heal_attempted});
    Send& sent = request_list(now, {&Node::on_heal_list, number}, attempt.targets.back(), out);
    if (std::ranges::count(attempt.seeds, sent.to) > 0) sent.addressee.clear();
    return attempt.targets.pop_back();
  }
  if (!attempt.reached.empty() || failures > 0)
    out.notices.emplace_back(
        HealEnded{attempt.reached.size(), failures, failures > 0 ? attempt.errors.back() : ""});
  if (attempt.command_id) out.done.push_back({*attempt.command_id, attempt.reached, ""});
  heals_.erase(number);
}

void Node::on_heal_list(Now now, const Call& call, const Answer& answer, Outbox& out) {
  Heal& attempt = heals_.at(call.number);
  const auto* response = body_of<ringpop::JoinResponse>(answer);
  if (response == nullptr) {
    attempt.errors.push_back(heal_error_text(call.to, answer));
    return contact_next_heal_target(now, call.number, out);
  }
  check_checksum_dialect(call.to, *response, out);
  attempt.reached.push_back(call.to);
  // Skips the targets that are live in the received list: they are in the same partition as its sender.
  for (const ringpop::Change& row : response->membership)
    if (still_gossips(row.status, row.labels)) std::erase(attempt.targets, row.address);
  if (!ready_) {  // no seed has responded, so join through the target that the operator named
    merge_join_response(now, call.to, *response, out);
    joiner_.stop();
    become_ready(now, 1, out);
  }

  std::vector<ringpop::Change> changes_to_send;
  const SuspicionsBeforeMerge suspicions = find_suspicions_before_merge(members_, response->membership);
  if (!suspicions.for_us.empty() || !suspicions.for_them.empty()) {
    heal_clock_.on_suspicions_sent(now.steady);
    apply(now, suspicions.for_us, Learned::by_gossip, call.to, out);
    changes_to_send = suspicions.for_them;
  } else {
    apply(now, response->membership, Learned::by_list, call.to, out);
    changes_to_send = members_.as_changes();
  }
  if (changes_to_send.empty()) return contact_next_heal_target(now, call.number, out);
  // The ping bypasses dissemination_, because these changes are for the target only.
  send(now, {&Node::on_heal_ping_response, call.number}, call.to,
       ringpop::Ping{config_.app, self(), me().incarnation, checksum(), std::move(changes_to_send)},
       config_.ping_timeout, out);
}

void Node::on_heal_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out) {
  if (body_of<ringpop::PingResponse>(answer) == nullptr)
    heals_.at(call.number).errors.push_back(heal_error_text(call.to, answer));
  contact_next_heal_target(now, call.number, out);
}

}  // namespace ringside::swim

#include "daemon/messages/model/permit_issuer.hpp"

#include <algorithm>

#include "daemon/messages/limits.hpp"

namespace ringside::messages {
namespace {

constexpr Instant at_once = Instant::min();
constexpr std::int64_t unsent_batch = INT64_MAX;

}  // namespace

// An outdated claim can be skipped, because a member always sends a new one after it has received a grant.
void PermitIssuer::apply(const PermitBatch& batch, const PermitClaim& claim, Instant now) {
  const auto at = queues_.try_emplace(claim.queue).first;
  Queue& queue = at->second;
  if (claim.pause > Millis::zero()) queue.paused_until = std::max(queue.paused_until, now + claim.pause);
  if (queue.last_permit && claim.unused > 0)
    *queue.last_permit -= find_limit_(claim.queue).interval * std::min(claim.unused, limits::permits_ahead);
  const auto [known, is_new] = queue.claims.try_emplace(batch.from);
  members_[batch.from].claim_count += is_new;
  known->second.report = batch.report;
  if (known->second.granted_in <= batch.acknowledged) set_claim(at, known, claim.held, claim.wanted);
  schedule(at, at_once);
}

// Removes the claim if nothing is left of it.
void PermitIssuer::set_claim(Queues::iterator at, Claims::iterator of_member, std::int64_t held,
                             std::int64_t wanted) {
  Queue& queue = at->second;
  auto& [member, claim] = *of_member;
  queue.held += held - std::exchange(claim.held, held);
  claim.wanted = wanted;
  if (wanted > 0 && !claim.ticket) claim.ticket = queue.line.push(member, member);
  if (wanted == 0 && claim.ticket) queue.line.remove(*std::exchange(claim.ticket, std::nullopt));
  if (held > 0 || wanted > 0) return;
  const auto totals = members_.find(member);
  totals->second.unsent_grants.erase(at->first);
  if (--totals->second.claim_count == 0) members_.erase(totals);
  queue.claims.erase(of_member);
}

void PermitIssuer::remove_unreported(const PermitBatch& batch) {
  remove_claims(batch.from, [&](const Claim& claim) {
    return claim.report != batch.report && claim.granted_in <= batch.acknowledged;
  });
}

void PermitIssuer::remove_member(const std::string& member) {
  remove_claims(member, [](const Claim&) { return true; });
}

void PermitIssuer::remove_claims(const std::string& member,
                                 const std::function<bool(const Claim&)>& is_chosen) {
  if (!has_claims_of(member)) return;
  for (auto at = queues_.begin(); at != queues_.end(); ++at) {
    const auto claim = at->second.claims.find(member);
    if (claim == at->second.claims.end() || !is_chosen(claim->second)) continue;
    set_claim(at, claim, 0, 0);
    schedule(at, at_once);
  }
}

void PermitIssuer::keep_only(const QueueFilter& is_kept) {
  for (auto next = queues_.begin(); next != queues_.end();) {
    const auto at = next++;
    if (is_kept(at->first)) continue;
    while (!at->second.claims.empty()) set_claim(at, at->second.claims.begin(), 0, 0);
    schedule(at, never);
    queues_.erase(at);
  }
}

void PermitIssuer::reconsider_all() {
  for (auto at = queues_.begin(); at != queues_.end(); ++at) schedule(at, at_once);
}

void PermitIssuer::issue(Instant now, const QueueFilter& may_grant) {
  while (next_issue() <= now) issue(queues_.find(agenda_.begin()->second), now, may_grant);
}

// The rate is enforced with the generic cell rate algorithm (a leaky bucket), which spaces permits evenly. Members take
// turns regardless of how many permits they hold. Otherwise, if the rate is the tighter limit, a member with one long
// job would get nothing until that job has ended.
void PermitIssuer::issue(Queues::iterator at, Instant now, const QueueFilter& may_grant) {
  auto& [name, queue] = *at;
  const PermitLimit limit = find_limit_(name);
  const auto next_permit = [&, &state = queue] {
    return std::max(state.paused_until, state.last_permit && limit.interval > Duration::zero()
                                            ? *state.last_permit + limit.interval
                                            : now);
  };
  schedule(at, never);
  if (queue.claims.empty()) {
    if (next_permit() > now && queues_.size() <= limits::remembered_queues)
      return schedule(at, next_permit());
    return void(queues_.erase(at));
  }
  if (!queue.line.can_pop() || !may_grant(name)) return;
  while (queue.line.can_pop() && (limit.concurrency == 0 || queue.held < limit.concurrency)) {
    if (next_permit() > now) return schedule(at, next_permit());
    queue.last_permit = std::max(next_permit(), now - limits::rate_catch_up);
    const auto claim = queue.claims.find(*queue.line.pop());
    queue.line.release(claim->first);
    claim->second.ticket.reset();
    claim->second.granted_in = unsent_batch;
    ++members_[claim->first].unsent_grants[name];
    set_claim(at, claim, claim->second.held + 1, claim->second.wanted - 1);
  }
}

void PermitIssuer::schedule(Queues::iterator at, Instant time) {
  agenda_.erase({std::exchange(at->second.issue_at, time), at->first});
  if (time != never) agenda_.emplace(time, at->first);
}

std::vector<PermitGrant> PermitIssuer::take_grants(const std::string& member, std::int64_t batch,
                                                   std::size_t most) {
  std::vector<PermitGrant> grants;
  while (grants.size() < most && has_grants_for(member)) {
    auto& unsent = members_.at(member).unsent_grants;
    auto first = unsent.extract(unsent.begin());
    queues_.at(first.key()).claims.at(member).granted_in = batch;
    grants.push_back({std::move(first.key()), first.mapped()});
  }
  return grants;
}

bool PermitIssuer::has_grants_for(const std::string& member) const {
  const auto found = members_.find(member);
  return found != members_.end() && !found->second.unsent_grants.empty();
}

}  // namespace ringside::messages

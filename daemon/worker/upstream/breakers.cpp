// One worker's circuit breakers for other members. A detour sends a request through a third member (the
// relay) when this node cannot reach its target. "Suspect", "refutation" and "incarnation" are the terms of
// the SWIM gossip protocol.
#include "daemon/worker/upstream/breakers.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::worker {
namespace {

// Returns the longest time that gossip needs to declare a member dead: the timeouts of a ping, of an indirect
// ping, and of a suspicion that no other member confirms.
Duration time_to_declare_dead(const config::Config& config) {
  const auto& gossip = config.gossip;
  return gossip.ping_timeout + gossip.ping_req_timeout +
         gossip.suspect_timeout * std::max(1, gossip.lifeguard.suspect_factor);
}

}  // namespace

Breakers::Breakers(Context& context)
    : context_(context),
      policy_{.failures = context.config.forward.breaker.failures,
              .open = context.config.forward.breaker.open,
              .detour = limits::detour_time,
              .hold = time_to_declare_dead(context.config),
              .idle = limits::breaker_idle_time} {}

Breakers::FailingMember* Breakers::find(std::string_view address) {
  const auto found = std::ranges::find(failing_members_, address, &FailingMember::address);
  return found == failing_members_.end() ? nullptr : &*found;
}

Breakers::Answer Breakers::decide_for_failing_member(std::string_view address, bool allows_detour) {
  FailingMember* record = find(address);
  if (record == nullptr) return {};
  const std::string_view relay = allows_detour ? pick_relay(*record) : std::string_view();
  const Verdict verdict = record->breaker.ask(Clock::now(), policy_, !relay.empty());
  if (verdict == Verdict::send && allows_detour && relay.empty()) record->avoided_relays.clear();
  // If the member is suspect, hold the request instead of refusing it. A suspicion soon ends, either with a
  // new owner or with a refutation that makes a detour possible again.
  return {verdict == Verdict::refuse && is_suspect(address) ? Verdict::hold : verdict, relay, true};
}

void Breakers::avoid_relay(std::string_view address, std::string_view relay) {
  FailingMember* const record = find(address);
  if (record != nullptr && std::ranges::count(record->avoided_relays, relay) == 0)
    record->avoided_relays.emplace_back(relay);
}

bool Breakers::is_suspect(std::string_view address) const {
  const api::MemberView* const member = api::member_at(*context_.view, address);
  return member != nullptr && member->status == ringpop::Status::suspect;
}

bool Breakers::has_left_but_runs(const api::MemberView& member) const {
  return context_.view->has_turns && member.status == ringpop::Status::leave && api::is_running_peer(member);
}

// Picks a member to relay a request to the record's member; empty if there is none. The choice is random, to
// spread the load. A suspect owner gets no relay, as it may soon leave the ring.
std::string_view Breakers::pick_relay(const FailingMember& record) {
  const api::MemberView* owner = api::member_at(*context_.view, record.address);
  if (owner == nullptr || (owner->status != ringpop::Status::alive && !has_left_but_runs(*owner))) return {};
  std::vector<std::string_view> candidates;
  for (const api::MemberView& member : context_.view->members) {
    const bool can_relay =
        !member.self && member.status == ringpop::Status::alive && member.kind == PeerKind::ringside;
    if (can_relay && find(member.address) == nullptr &&
        std::ranges::count(record.avoided_relays, member.address) == 0)
      candidates.push_back(member.address);
  }
  return candidates.empty() ? std::string_view() : candidates[context_.rng.below(candidates.size())];
}

int Breakers::retry_after_s(std::string_view address) {
  const FailingMember* record = find(address);
  if (record == nullptr) return 1;
  const auto left = std::chrono::ceil<std::chrono::seconds>(record->breaker.probe_at() - Clock::now());
  return std::max(1, static_cast<int>(left.count()));
}

void Breakers::failed(std::string_view address, std::string_view why) {
  FailingMember* record = find(address);
  if (record == nullptr) {
    const std::int64_t incarnation = incarnation_of(address);
    if (incarnation == 0) return;
    record = &failing_members_.emplace_back(FailingMember{std::string(address), incarnation});
    if (!review_timer_.pending()) review_timer_.after(policy_.idle);
  }
  if (!record->breaker.fail(Clock::now(), policy_)) return;
  context_.metrics.breakers_opened.add();
  context_.metrics.breakers_open.add(1);
  obs::log(obs::Level::warn, "breaker_opened",
           {{"target", address},
            {"failures", policy_.failures},
            {"last", why},
            {"probe_every_ms", std::int64_t{std::chrono::duration_cast<Millis>(policy_.open).count()}}});
}

void Breakers::remove(std::string_view address) {
  const auto found = std::ranges::find(failing_members_, address, &FailingMember::address);
  if (found == failing_members_.end()) return;
  if (found->breaker.open()) {
    context_.metrics.breakers_open.add(-1);
    obs::log(obs::Level::info, "breaker_closed", {{"target", address}});
  }
  failing_members_.erase(found);
}

// A new incarnation may be a new process, so it is probed immediately. The breaker isn't reset, though,
// because a broken link also causes suspicions and refutations, and each refutation raises the incarnation.
// After every reset, requests would have to wait again before they could take a detour.
void Breakers::review() {
  Instant next = never;
  for (std::size_t i = failing_members_.size(); i-- > 0;) {
    FailingMember& record = failing_members_[i];
    const std::int64_t incarnation = incarnation_of(record.address);
    if (incarnation == 0 || record.breaker.stale_at(policy_) <= Clock::now()) {
      remove(std::string(record.address));  // a copy, because the record is destroyed
      continue;
    }
    if (std::exchange(record.incarnation, incarnation) != incarnation) record.breaker.end_pause();
    next = std::min(next, record.breaker.stale_at(policy_));
  }
  if (next != never) review_timer_.at(next);
}

// Returns 0 for this node itself, so that it never gets a breaker. This node can end up dialling itself after
// taking over another member's address.
std::int64_t Breakers::incarnation_of(std::string_view address) const {
  const api::MemberView* member = api::member_at(*context_.view, address);
  return member != nullptr && !member->self && (reachable(member->status) || has_left_but_runs(*member))
             ? member->incarnation
             : 0;
}

}  // namespace ringside::worker

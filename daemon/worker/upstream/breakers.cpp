#include "daemon/worker/upstream/breakers.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::worker {
namespace {

// Returns the longest time that gossip needs to declare a member dead: the timeouts of a ping, of an indirect
// ping, and of a suspicion that no other member confirms.
Duration death_time(const config::Config& config) {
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
              .hold = death_time(context.config)} {}

Breakers::Record* Breakers::find(std::string_view address) {
  const auto found = std::ranges::find(troubled_, address, &Record::address);
  return found == troubled_.end() ? nullptr : &*found;
}

Breakers::Answer Breakers::ask_troubled(std::string_view address, bool may_go_round) {
  Record* record = find(address);
  if (record == nullptr) return {};
  const std::string_view other = may_go_round ? way_round(address) : std::string_view();
  return {record->breaker.ask(Clock::now(), policy_, !other.empty()), other};
}

bool Breakers::works_outside_ring(const api::MemberView& member) const {
  return context_.view->has_turns && member.status == ringpop::Status::leave && api::is_running_peer(member);
}

// Picks a member to relay a request to the owner at `address`; empty if there is none. The choice is random,
// since any one relay may be cut off too. A suspect owner gets no relay, as it may soon leave the ring.
std::string_view Breakers::way_round(std::string_view address) {
  const api::MemberView* owner = api::member_at(*context_.view, address);
  if (owner == nullptr || (owner->status != ringpop::Status::alive && !works_outside_ring(*owner))) return {};
  std::vector<std::string_view> others;
  for (const api::MemberView& member : context_.view->members) {
    const bool passes_on =
        !member.self && member.status == ringpop::Status::alive && member.kind == PeerKind::ringside;
    if (passes_on && find(member.address) == nullptr) others.push_back(member.address);
  }
  return others.empty() ? std::string_view() : others[context_.rng.below(others.size())];
}

int Breakers::retry_after_s(std::string_view address) {
  const Record* record = find(address);
  if (record == nullptr) return 1;
  const auto left = std::chrono::ceil<std::chrono::seconds>(record->breaker.probe_at() - Clock::now());
  return std::max(1, static_cast<int>(left.count()));
}

void Breakers::failed(std::string_view address, std::string_view why) {
  Record* record = find(address);
  if (record == nullptr) {
    const std::int64_t incarnation = incarnation_of(address);
    if (incarnation == 0) return;
    record = &troubled_.emplace_back(Record{std::string(address), incarnation, {}});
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
  const auto found = std::ranges::find(troubled_, address, &Record::address);
  if (found == troubled_.end()) return;
  if (found->breaker.open()) {
    context_.metrics.breakers_open.add(-1);
    obs::log(obs::Level::info, "breaker_closed", {{"target", address}});
  }
  troubled_.erase(found);
}

void Breakers::forget_absent() {
  for (std::size_t i = troubled_.size(); i-- > 0;) {
    const Record& record = troubled_[i];
    if (incarnation_of(record.address) == record.incarnation) continue;
    const std::string address = record.address;  // copied, because the record is removed
    remove(address);
  }
}

// This node can dial itself after taking over a member's address. The result is then 0, so it has no breaker.
std::int64_t Breakers::incarnation_of(std::string_view address) const {
  const api::MemberView* member = api::member_at(*context_.view, address);
  return member != nullptr && !member->self && (reachable(member->status) || works_outside_ring(*member))
             ? member->incarnation
             : 0;
}

}  // namespace ringside::worker

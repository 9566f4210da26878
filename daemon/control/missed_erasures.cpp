#include "daemon/control/missed_erasures.hpp"

#include <algorithm>
#include <set>

#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"

namespace ringside::control {

void MissedErasures::add_unreachable() {
  // A member that has moved is still listed at its former address, so one reachable row is enough.
  std::set<std::string_view> reachable;
  for (const api::MemberView& member : plane_.view->members)
    if (member.self || (plane_.can_query(member) && member.status != ringpop::Status::suspect))
      reachable.insert(member.name);
  for (const api::MemberView& member : plane_.view->members)
    if (!reachable.contains(member.name)) add(member);
  catch_up();
}

void MissedErasures::add_silent(std::span<const api::MemberReport> responses) {
  const auto& members = plane_.view->members;
  for (const api::MemberReport& each : responses) {
    if (each.report) continue;
    const auto member = std::ranges::find(members, each.address, &api::MemberView::address);
    if (member != members.end()) add(*member);
  }
  catch_up();
}

void MissedErasures::add(const api::MemberView& member) {
  if (member.self || member.gone || is_ringpop(member.kind)) return;
  notes_[member.name].missed_at = Clock::now();
  if (notes_.size() > limits::members)
    notes_.erase(
        std::ranges::min_element(notes_, {}, [](const auto& each) { return each.second.missed_at; }));
}

void MissedErasures::catch_up() {
  if (notes_.empty()) return;
  Instant next = never;
  for (const api::MemberView& member : plane_.view->members) {
    const auto found = notes_.find(member.name);
    if (found == notes_.end() || !plane_.can_query(member)) continue;
    Note& note = found->second;
    if (note.retry_at <= Clock::now()) call(member, note);
    next = std::min(next, note.retry_at);
  }
  if (next != never) retry_timer_.at(next);
}

void MissedErasures::call(const api::MemberView& member, Note& note) {
  note.retry_at = never;
  const Instant sent_at = Clock::now();
  const auto on_response = [this, name = member.name, sent_at](const net::CallResult& result) {
    const auto found = notes_.find(name);
    if (found == notes_.end()) return;
    Note& pending = found->second;
    if (result && result->code == 0 && pending.missed_at <= sent_at) {
      notes_.erase(found);
      return;
    }
    pending.retry_at = Clock::now() + pending.backoff;
    pending.backoff = std::min(2 * pending.backoff, max_backoff);
    catch_up();
  };
  const api::KeyReportRequest all_keys{.key = "", .is_prefix = true};
  plane_.peers->call(member.address,
                     json_call(net::ringside_service, api::erased_key_endpoint, api::to_json(all_keys)),
                     sent_at + limits::member_ask_time, on_response);
}

}  // namespace ringside::control

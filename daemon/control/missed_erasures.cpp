#include "daemon/control/missed_erasures.hpp"

#include <algorithm>
#include <utility>

#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"

namespace ringside::control {

void MissedErasures::add_unreachable() {
  for (const api::MemberView& member : plane_.view->members)
    if (!member.self && !is_ringpop(member.kind) && !plane_.can_query(member))
      processes_[member.address] = member.process;
}

void MissedErasures::add_silent(std::span<const api::MemberReport> responses) {
  for (const api::MemberReport& each : responses)
    if (!each.report) add_and_retry(each.address);
}

void MissedErasures::add_and_retry(const std::string& address) {
  const auto& members = plane_.view->members;
  const auto member = std::ranges::find(members, address, &api::MemberView::address);
  if (member == members.end()) return;
  processes_[address] = member->process;
  retry_timer_.after(limits::member_ask_time);
}

void MissedErasures::catch_up() {
  if (processes_.empty()) return;
  const auto noted = std::exchange(processes_, {});
  for (const api::MemberView& member : plane_.view->members) {
    const auto found = noted.find(member.address);
    if (found == noted.end() || is_ringpop(member.kind)) continue;
    const bool has_restarted =
        !found->second.empty() && !member.process.empty() && found->second != member.process;
    if (has_restarted) continue;  // its memory went with the old process
    if (!plane_.can_query(member)) {
      processes_.insert(*found);
      continue;
    }
    plane_.peers->call(member.address,
                       json_call(net::ringside_service, api::erased_key_endpoint,
                                 api::to_json(api::KeyReportRequest{.key = "", .is_prefix = true})),
                       Clock::now() + limits::member_ask_time,
                       [this, address = member.address](const net::CallResult& result) {
                         if (!result || result->code != 0) add_and_retry(address);
                       });
  }
}

}  // namespace ringside::control

// Lookup functions for a view and its ring, and the display names of the enums in view.hpp.
//
// A view is an immutable snapshot of the ring, the members and this node's state. A pinned key stays on the
// member that is serving it (its holder), even if the ring assigns it to another.
#include "daemon/api/view.hpp"

#include <algorithm>
#include <array>

#include "daemon/api/reads.hpp"
#include "daemon/base/hex.hpp"

namespace ringside::api {

std::string hex32(std::uint32_t value) {
  return "0x" + hex(value, 8);
}

std::string_view phase_name(Phase phase) noexcept {
  constexpr std::array names{"joining", "ready", "draining"};
  return names.at(static_cast<std::size_t>(phase));
}

std::string_view to_string(DrainState state) noexcept {
  constexpr std::array names{"none", "preparing", "announcing", "finishing", "drained", "departing"};
  return names.at(static_cast<std::size_t>(state));
}

std::string_view to_string(AppState state) noexcept {
  constexpr std::array names{"none", "starting", "up", "restarting", "down"};
  return names.at(static_cast<std::size_t>(state));
}

std::string_view to_string(MemberApp app) noexcept {
  constexpr std::array names{"unknown", "up", "down", "none"};
  return names.at(static_cast<std::size_t>(app));
}

bool has_drained(const DrainView& drain) noexcept {
  return drain.overdue || drain.state == DrainState::drained || drain.state == DrainState::departing;
}

ringpop::Status shown_status(const MemberView& member) noexcept {
  const bool is_alive = member.app != MemberApp::unknown && !member.silent;
  return member.status == ringpop::Status::leave && is_alive ? ringpop::Status::alive : member.status;
}

const MemberView* ringpop_member(const View& view) noexcept {
  const auto found = std::ranges::find_if(view.members, [](const MemberView& member) {
    return reachable(member.status) && is_ringpop(member.kind);
  });
  return found == view.members.end() ? nullptr : &*found;
}

PeerKind kind_of(const View& view, std::string_view address) noexcept {
  const MemberView* member = member_at(view, address);
  return member == nullptr ? PeerKind::unknown : member->kind;
}

double share_at(const ring::Snapshot& ring, std::string_view address) noexcept {
  const auto id = ring.find_address(address);
  return id ? ring.share_ppm(*id) / 1e6 : 0.0;
}

std::string_view app_id_of(const View& view) noexcept {
  return view.app_id.empty() ? view.app_settings.id : view.app_id;
}

std::string_view session_suffix_of(const View& view, std::string_view name) noexcept {
  const auto found = std::ranges::find_if(view.session_suffixes, [name](const SessionSuffix& suffix) {
    return suffix.current && suffix.name == name;
  });
  return found == view.session_suffixes.end() ? std::string_view() : found->suffix;
}

const MemberView* find_member(const View& view, std::string_view name) noexcept {
  const auto rank = [&](const MemberView& member) {
    const bool in_ring = view.ring->find_address(member.address).has_value();
    return std::array{in_ring, member.self, member.status != ringpop::Status::tombstone, !member.silent};
  };
  const MemberView* found = nullptr;
  for (const MemberView& member : view.members) {
    if (member.name != name && member.address != name) continue;
    if (found == nullptr || rank(member) > rank(*found)) found = &member;
  }
  return found;
}

const MemberView* member_at(const View& view, std::string_view address) noexcept {
  const auto it = std::ranges::lower_bound(view.members, address, std::less<>(), &MemberView::address);
  return it != view.members.end() && it->address == address ? &*it : nullptr;
}

const MemberView* only_member_on(const View& view, const std::string& host) {
  const std::string prefix = host.find(':') == std::string::npos ? host + ':' : '[' + host + "]:";
  const MemberView* found = nullptr;
  for (auto it = std::ranges::lower_bound(view.members, prefix, {}, &MemberView::address);
       it != view.members.end() && it->address.starts_with(prefix); ++it) {
    if (it->status == ringpop::Status::faulty || it->status == ringpop::Status::tombstone) continue;
    if (found != nullptr) return nullptr;
    found = &*it;
  }
  return found;
}

int damp_score(const View& view, std::string_view address) noexcept {
  const auto measured = view.measured.find(address);
  return measured == view.measured.end() ? 0 : measured->second.damp_score;
}

// This node's app is assumed to be up until its first probe, so that it keeps its sessions when ringside
// restarts.
bool still_serves(const View& view, const MemberView& member) noexcept {
  const AppView& app = view.app;
  const bool is_missing =
      app.state == AppState::down || (app.state == AppState::starting && !app.reason.empty());
  if (member.self && view.gives_way) return false;
  if (member.self) return !has_drained(view.drain) && !(app.required && is_missing) && !view.store_differs;
  const bool is_leaving = member.status == ringpop::Status::leave && !member.silent &&
                          (member.app == MemberApp::up || member.app == MemberApp::unknown);
  return reachable(member.status) || is_leaving;
}

bool is_serving_holder(const View& view, std::string_view name) noexcept {
  const MemberView* const member = name.empty() ? nullptr : find_member(view, name);
  return member != nullptr && (still_serves(view, *member) || (view.has_turns && may_use_keys(*member)));
}

bool is_running_peer(const MemberView& member) noexcept {
  const bool is_alive =
      reachable(member.status) || (member.status == ringpop::Status::leave && !member.silent);
  return is_alive && !member.self && !is_ringpop(member.kind);
}

bool may_use_keys(const MemberView& member) noexcept {
  return is_running_peer(member) && member.app != MemberApp::none;
}

bool can_pin_keys(const View& view) noexcept {
  if (view.drain.ends_pins || view.gives_way) return false;
  if (view.store_differs || view.app.state == AppState::none) return false;
  return !view.app.required || view.app.state == AppState::up || view.app.state == AppState::restarting;
}

}  // namespace ringside::api

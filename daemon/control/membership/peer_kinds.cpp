#include "daemon/control/membership/peer_kinds.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"

namespace ringside::control {
namespace {

PeerKind kind_of(const net::TchannelIdentity& peer) noexcept {
  if (!peer.ringside_version.empty()) return PeerKind::ringside;
  if (peer.language == "go") return PeerKind::ringpop_go;
  if (peer.language == "node") return PeerKind::ringpop_node;
  return PeerKind::unknown;
}

}  // namespace

bool PeerKinds::learn(const net::TchannelIdentity& peer) {
  if (peer.host_port.empty()) return false;  // a client, not a member
  const auto known = kinds_.find(peer.host_port);
  if (known == kinds_.end() && full()) return false;
  const Peer entry{kind_of(peer), peer.ringside_version.substr(0, limits::version_bytes)};
  const bool has_changed = known == kinds_.end() || known->second != entry;
  kinds_.insert_or_assign(peer.host_port, entry);
  return has_changed;
}

PeerKind PeerKinds::of(std::string_view address) const {
  const auto known = kinds_.find(address);
  return known == kinds_.end() ? PeerKind::unknown : known->second.kind;
}

std::string PeerKinds::version_of(std::string_view address) const {
  const auto known = kinds_.find(address);
  return known == kinds_.end() ? "" : known->second.version;
}

bool PeerKinds::any_ringpop() const {
  return std::ranges::any_of(kinds_, [](const auto& item) { return is_ringpop(item.second.kind); });
}

std::vector<std::string> PeerKinds::strangers(const std::vector<std::string>& members, std::size_t max) {
  std::vector<std::string> out;
  for (const auto& address : members) {
    if (out.size() >= max) break;
    if (!kinds_.contains(address) && already_returned_.insert(address).second) out.push_back(address);
  }
  return out;
}

bool PeerKinds::full() const {
  return std::max(kinds_.size(), already_returned_.size()) >= limits::peer_kinds;
}

void PeerKinds::keep_only(const std::vector<std::string>& members) {
  const auto gone = [&](const std::string& address) { return !std::ranges::binary_search(members, address); };
  std::erase_if(kinds_, [&](const auto& item) { return gone(item.first); });
  std::erase_if(already_returned_, gone);
}

}  // namespace ringside::control

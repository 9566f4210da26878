// Tracks what kind of peer (ringside or Ringpop) runs at each address, and each ringside's version, based on
// the init messages of their TChannel connections. The latest message wins, because a host keeps its address
// when it migrates from Ringpop to ringside. A peer often connects before gossip reports it, so non-members
// are stored too, until the table is full. Runs on the control thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/peer_kind.hpp"
#include "daemon/net/tchannel_link.hpp"

namespace ringside::control {

class PeerKinds {
 public:
  // Records the peer's kind and version. Returns true if the table changed.
  bool learn(const net::TchannelIdentity&);
  [[nodiscard]] PeerKind of(std::string_view address) const;
  [[nodiscard]] std::string version_of(std::string_view address) const;  // empty: unknown, or not a ringside
  // Whether any known peer is a Ringpop node. Only then are members dialled just to learn their kind.
  [[nodiscard]] bool any_ringpop() const;
  // Returns up to `max` of `members` whose kind is unknown. Later calls do not return these addresses again.
  std::vector<std::string> strangers(const std::vector<std::string>& members, std::size_t max);
  // Whether the table has reached limits::peer_kinds.
  [[nodiscard]] bool full() const;
  void keep_only(const std::vector<std::string>& members);  // forgets peers not in the sorted `members`

 private:
  struct Peer {
    PeerKind kind = PeerKind::unknown;
    std::string version;  // the peer's ringside version; empty: not a ringside
    friend bool operator==(const Peer&, const Peer&) = default;
  };
  std::map<std::string, Peer, std::less<>> kinds_;
  std::set<std::string> already_returned_;
};

}  // namespace ringside::control

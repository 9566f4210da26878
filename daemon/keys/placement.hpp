// The one function that says where a key is served: for requests, calls of /v1/state, alarms, an adapter's
// timers and `ringside lookup`. Pure. forward::Routing decides what happens if that member refuses a request.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>

#include "daemon/ring/snapshot.hpp"

namespace ringside::keys {

// Views into the ring or into the member list. An empty address: nobody.
struct Member {
  std::string_view name, address;
};

// What this node knows about the key and the cluster.
struct Knowledge {
  const ring::Snapshot& ring;
  std::string_view self;  // this node's address

  // The key's holder (stay.hpp), if one is known and still serves its keys.
  Member holder{};
  // For a key that has state or stays: the last ring for which all members have reported their keys
  // (handover.hpp), and the later ones. Null: they have never reported. Empty: the key needs no handover.
  std::span<const ring::SnapshotPtr> handover_rings{};
  // This node's app serves while the ring is empty: all members leave, but this one still runs.
  bool may_stand_in = false;
  // Restricts the ring to the members, by address, whose app can serve the key. Null: all can.
  std::function<bool(std::string_view address)> can_host{};
  // False: this node has never joined. It serves no key, because the owners may run without its knowledge.
  bool has_joined = true;
};

struct Place {
  // The first rule that applies decides.
  enum class Rule : std::uint8_t {
    holder,    // the key stays at a member that is not its owner in the ring
    owner,     // of the ring
    host,      // the next member in the ring, because the owner's app cannot serve the key
    no_host,   // no app in the ring can
    stand_in,  // this node, because the ring is empty
    no_owner,  // the ring is empty, or names this node before it has joined
  };

  Rule rule = Rule::no_owner;
  Member member{};  // with `holder`, `owner` and `host`
  // This node is the owner or the host, but another member may still hold or use the key. Requests wait until
  // that is known.
  bool awaits_handover = false;
};

// `hash` is ring::fingerprint32(key).
[[nodiscard]] Place place(std::string_view key, std::uint32_t hash, const Knowledge&);

}  // namespace ringside::keys

// The only function that picks the member to serve a key: for requests, /v1/state calls, alarms, an adapter's
// timers and `ringside lookup`. Pure. forward::Routing decides what happens if that member refuses a request.
//
// A *pin* keeps a key on one member, regardless of who owns it in the hash ring. In a *handover*, a key's new
// owner waits for the former owners to *report* which keys they still use. A *layout* is the ring plus the
// actor types that each member supports. An *adapter* implements another system's API on top of ringside.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "daemon/ownership/layout.hpp"

namespace ringside::ownership {

// A member's name and address, as views into the ring or the member list. An empty address: no member.
struct Member {
  std::string_view name, address;
};

// What this node knows about the key and the cluster.
struct PlacementInputs {
  const ring::Snapshot& ring;
  std::string_view self;  // this node's address

  // The member that the key is pinned to (pin.hpp), if one is known and is still serving its keys.
  Member holder{};
  const AwaitedReports* awaited = nullptr;  // null: the key needs no handover
  // Whether this node's app may serve the key if the ring is empty, as when all members are leaving.
  bool may_stand_in = false;
  // Returns whether the app of the member at `address` can serve the key in the layout `former`, or in the
  // current layout if `former` is null. Members that can't are skipped. If the function is unset, all members
  // can.
  std::function<bool(std::string_view address, const Layout* former)> can_host{};
  // False if this node has never joined. It then places no keys, because its ring may be missing the real
  // owners.
  bool has_joined = true;
  // The address of the member that the request is being offered to for load balancing, or empty. That member
  // may refuse it.
  std::string_view offered{};
  bool may_be_pinned = false;  // the key could be pinned to any member, so it must wait for all reports
};

struct Place {
  // The first rule that applies decides.
  enum class Rule : std::uint8_t {
    holder,    // the key is pinned to a member other than its owner in the ring
    offered,   // the request is offered to a member in the ring that has spare capacity
    owner,     // the key's owner in the ring
    host,      // the next member in the ring whose app can serve the key; the owner's app cannot
    no_host,   // no app of a member in the ring can serve the key
    stand_in,  // this node, because the ring is empty
    no_owner,  // the ring is empty, or this node has never joined
  };

  Rule rule = Rule::no_owner;
  Member
      member{};  // the member that serves the key; set for the rules `holder`, `offered`, `owner` and `host`
  // The key is placed on this node (as owner, host or stand-in), but it may still be pinned to another member
  // or in use there. Requests wait until the other members have reported their keys (takeover.hpp).
  bool awaits_handover = false;
};

// `hash` is ring::fingerprint32(key).
[[nodiscard]] Place place(std::string_view key, std::uint32_t hash, const PlacementInputs&);

}  // namespace ringside::ownership

// Decides which member serves a key. Calls ownership::place() with this worker's view of the cluster, and
// converts the result for forward::Routing. All results contain string views into context.view.
//
// A pin keeps a key on the member whose app serves it (the pin holder), even if the hash ring names another
// owner. A stand-in serves keys while the ring is empty. A request spills when it goes to a less loaded
// member than its key's owner.
#pragma once

#include "daemon/forward/routing.hpp"
#include "daemon/ownership/pin.hpp"
#include "daemon/ownership/placement.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

// A request's options for placing its key. With the defaults, the key is placed at its ring owner.
struct PlacementOptions {
  bool is_exclusive = false;  // the key has state or `pin`, so a new owner must wait for the handover
  bool uses_pin = false;      // set from the request, because routes do not cover session keys
  std::optional<ownership::PinUse> pin_use{};  // how the request uses a pin; nullopt: ignore pins
  bool may_stand_in = false;                   // a draining node may serve the key if the ring is empty
  // The request may come from a handler that the drain is waiting for, or from a member for which this node
  // stands in.
  bool is_awaited_by_drain = false;
  bool needs_no_app = false;  // any member may stand in while no app is up
  Instant started{};          // when the request came to this node
  // The address of the member that was chosen for its spare capacity; empty: none.
  std::string_view offered{};
  std::string_view holder{};  // the name of the pin holder, if only the request knows it
};

// Returns where a request with these options is served. `hash` must be ring::fingerprint32(key).
[[nodiscard]] ownership::Place place_of(const Context&, std::string_view key, std::uint32_t hash,
                                        const PlacementOptions&, Instant now);
// Returns where the key is served now. The adapter, which serves the API of another runtime, may place its
// keys by rules of its own, and those come first. Used for timers, erasures and lookups.
[[nodiscard]] ownership::Place place_of(const Context&, std::string_view key);

// Whether this node may be chosen for a new key or session, or for a request that spills.
[[nodiscard]] bool takes_offers(const api::View&);
// The error for a request that would pin a new key when `member` has reached limits::placed_keys.
[[nodiscard]] api::Problem too_many_keys(std::string_view member);

// Builds the input of forward::Routing. `hops` is the number of members that have forwarded the request.
[[nodiscard]] forward::Cluster cluster_of(const Context&, const ownership::Place&, int hops);

}  // namespace ringside::worker

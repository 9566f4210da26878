// Calls keys::place() with this worker's view, and converts the result for forward::Routing. All results
// contain string views into context.view.
#pragma once

#include "daemon/forward/routing.hpp"
#include "daemon/keys/placement.hpp"
#include "daemon/keys/stay.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

// What a request asks of its key's place. By default it is the owner in the ring.
struct PlaceWish {
  bool is_exclusive = false;                 // the key has state or stays, so its handover is awaited
  std::optional<keys::StayUse> by_holder{};  // how it uses the key's holder; nullopt: it ignores the holder
  bool may_stand_in = false;                 // with an empty ring, this node may serve it while draining
  bool is_of_handler = false;  // it may come from a handler of this node's app, which a drain waits for
};

// `hash` is ring::fingerprint32(key).
[[nodiscard]] keys::Place place_of(const Context&, std::string_view key, std::uint32_t hash, const PlaceWish&,
                                   Instant now);
// Where the key's app runs now, with the adapter's rules. For timers, erasures and lookups.
[[nodiscard]] keys::Place place_of(const Context&, std::string_view key);

// What the routing of a request needs to know. `hops`: members that have forwarded it; 0 at the entry.
[[nodiscard]] forward::Cluster cluster_of(const Context&, const keys::Place&, int hops);

}  // namespace ringside::worker

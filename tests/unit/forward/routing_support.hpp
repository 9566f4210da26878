// Rings, keys and requests for the tests of forward::Routing. This node is "a" at "a:1".
#pragma once

#include <span>
#include <string>
#include <utility>
#include <vector>

#include "daemon/forward/routing.hpp"
#include "daemon/ownership/placement.hpp"

namespace ringside::test {

using namespace ringside::forward;
using namespace std::chrono_literals;

inline const Instant start_of_time{};

inline ring::SnapshotPtr ring_of(std::vector<std::string> names, std::uint64_t version,
                                 std::string suffix = ":1") {
  std::vector<ring::Server> servers;
  for (const auto& name : names) servers.push_back({name, name + suffix});
  return ring::build(std::move(servers), 100, version);
}

inline std::string key_of(const ring::Snapshot& ring, std::string_view name) {
  for (int i = 0;; ++i) {
    std::string key = "key-" + std::to_string(i);
    if (ring.server(*ring.owner(key)).name == name) return key;
  }
}

// What this node knows besides the ring. The fields are those of Cluster and ownership::PlacementInputs.
struct Known {
  bool joined = true;
  bool app_unavailable = false;
  bool may_stand_in = false;
  Instant owner_until{};
  ownership::Member holder{};
  bool lacks_reports = false;  // the other members have never reported their keys
  std::string_view host_address{};
};

// Places the key as the shell does (daemon/worker/state/placement.cpp). The result has views into the ring.
inline Cluster cluster_of(const ring::Snapshot& ring, std::string_view key, const Known& known = {}) {
  const ownership::AwaitedReports never_reported{{ownership::Layout()}};
  const ownership::Place place = ownership::place(key, ring::fingerprint32(key),
                                                  {.ring = ring,
                                                   .self = "a:1",
                                                   .holder = known.holder,
                                                   .awaited = known.lacks_reports ? &never_reported : nullptr,
                                                   .may_stand_in = known.may_stand_in});
  return {.ring_version = ring.version(),
          .joined = known.joined,
          .app_unavailable = known.app_unavailable,
          .owner = {place.member.name, place.member.address},
          .is_holder = place.rule == ownership::Place::Rule::holder,
          .awaits_handover = place.awaits_handover,
          .stands_in = place.rule == ownership::Place::Rule::stand_in,
          .owner_until = known.owner_until,
          .host_address = known.host_address};
}

inline Subject subject(std::string_view key, int hops = 0, bool repeatable = false) {
  return {key, hops, repeatable, start_of_time + 5s};
}

}  // namespace ringside::test

// Finds the owners of some sample keys as seen by many different nodes. Building a ring for each node's view
// would take milliseconds, and while members come and go, every view is different. However, the order in
// which servers follow a key on the ring is the same in all views. So each key stores all servers in that
// order, and its owner in a view is the first server that the view contains.
//
// The result matches ring::Snapshot::owner(), as long as no two servers share a name. Single-threaded.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "daemon/ring/hash.hpp"
#include "daemon/ring/snapshot.hpp"

namespace ringside::sim {

class KeySample {
 public:
  KeySample(std::size_t keys, std::uint32_t points) : points_(points) {
    for (std::size_t i = 0; i < keys; ++i)
      keys_.push_back({ring::fingerprint32("key-" + std::to_string(i)), {}});
  }

  // Adds a server that views may contain from now on. Servers are numbered from 0 in the order of addition.
  void add(const ring::Server& server) {
    const auto single_server_ring = ring::build({server}, points_, 1);
    const auto number = static_cast<std::uint32_t>(addresses_.size());
    addresses_.push_back(server.address);
    for (Key& key : keys_) {
      const Candidate candidate{
          single_server_ring->points()[single_server_ring->position(key.hash)].hash - key.hash,
          number};  // modulo 2^32
      const auto comes_before = [this](const Candidate& a, const Candidate& b) {
        return a.distance != b.distance ? a.distance < b.distance
                                        : addresses_[a.server] < addresses_[b.server];
      };
      key.servers.insert(std::ranges::upper_bound(key.servers, candidate, comes_before), candidate);
    }
  }

  [[nodiscard]] std::size_t keys() const { return keys_.size(); }
  // Returns the key's owner in a view. `is_in(number)` says whether the view contains that server.
  template <class IsIn>
  [[nodiscard]] std::optional<std::size_t> owner(std::size_t key, const IsIn& is_in) const {
    for (const Candidate& candidate : keys_[key].servers)
      if (is_in(candidate.server)) return candidate.server;
    return std::nullopt;
  }

 private:
  struct Candidate {
    std::uint32_t distance;  // distance on the ring from the key to the server's next point
    std::uint32_t server;
  };
  struct Key {
    std::uint32_t hash;
    std::vector<Candidate> servers;  // all servers, in ascending distance from the key
  };
  std::vector<Key> keys_;
  std::uint32_t points_;
  std::vector<std::string> addresses_;  // indexed by server number; the lower address wins a hash collision
};

}  // namespace ringside::sim

// An immutable snapshot of the ring (spec: proto/spec/ringpop.md, ring). It is built on the control thread
// and shared by pointer with every worker. A ring change derives a new snapshot from the old one. A lookup
// costs one hash and one or two steps from the index (points.hpp), with no lock and no allocation.
//
// A *server* is a member on the ring. Its points are the hashes of "NAME#0", "NAME#1" and so on. A server
// without a name hashes its address followed directly by the number, exactly as in Ringpop.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/ring/points.hpp"

namespace ringside::ring {

struct Server {
  std::string name;     // hashed to place the server's points; equals `address` if the member has no name
  std::string address;  // host:port of the member's peer listener
  int weight = 1;       // factor for the server's number of points on the ring
  friend auto operator<=>(const Server&, const Server&) = default;
};

// Appends the first `count` points of a server, unsorted. Every node computes the same hashes for them.
void append_points(const Server&, MemberId id, std::uint32_t count, std::vector<Point>&);

class Snapshot {
 public:
  // Returns the first server at or after the key's hash, wrapping (spec F.5). Empty ring: nullopt.
  [[nodiscard]] std::optional<MemberId> owner(std::string_view key) const noexcept;
  // Like owner(), for the hash of a key.
  [[nodiscard]] std::optional<MemberId> owner_of(std::uint32_t hash) const noexcept;
  // Fills `out` with up to out.size() distinct servers in ring order, the owner first; returns how many.
  std::size_t owners(std::string_view key, std::span<MemberId> out) const noexcept;
  // The index in points() of the point that owns the hash. The ring must not be empty.
  [[nodiscard]] std::size_t position(std::uint32_t hash) const noexcept { return points_.position(hash); }

  [[nodiscard]] const Server& server(MemberId id) const noexcept { return servers_[id.value]; }
  [[nodiscard]] std::span<const Server> servers() const noexcept { return servers_; }     // sorted by address
  [[nodiscard]] std::span<const Point> points() const noexcept { return points_.all(); }  // sorted by hash
  // If several servers have this name, returns the one with the lowest address.
  [[nodiscard]] std::optional<MemberId> find_name(std::string_view name) const noexcept;
  [[nodiscard]] std::optional<MemberId> find_address(std::string_view address) const noexcept;

  // Ringpop's ring checksum: Fingerprint32 of the sorted names joined by ';'.
  [[nodiscard]] std::uint32_t checksum() const noexcept { return checksum_; }
  // A hash of the servers' names and weights and of the number of points per server. Two nodes with equal
  // digests agree on the owners of all keys. Ringpop's checksum covers only the names.
  [[nodiscard]] std::uint32_t digest() const noexcept { return digest_; }
  // Returns ringpop-go's `checksums.replica`: Fingerprint32 over "hash-address;" of all points. This is slow:
  // each call builds and hashes about 27 bytes per point.
  [[nodiscard]] std::uint32_t replica_checksum() const;
  // Counts the changes of the ring on this node, from 1. Not comparable between nodes.
  [[nodiscard]] std::uint64_t version() const noexcept { return version_; }
  // Share of the hash space a server owns, in millionths.
  [[nodiscard]] std::uint32_t share_ppm(MemberId id) const noexcept;

 private:
  friend std::shared_ptr<const Snapshot> build(std::vector<Server>, std::uint32_t, std::uint64_t);
  friend std::shared_ptr<const Snapshot> change(const Snapshot&, std::vector<Server>, std::uint64_t);
  std::vector<Server> servers_;
  std::vector<MemberId> by_name_;  // ids of all servers, sorted by name, then id
  Points points_;
  // Number of hashes that each server owns; cached for member lists.
  std::vector<std::uint64_t> owned_hashes_;
  std::uint32_t points_per_weight_ = 0;
  std::uint32_t checksum_ = 0;
  std::uint32_t digest_ = 0;
  std::uint64_t version_ = 0;
};

using SnapshotPtr = std::shared_ptr<const Snapshot>;

// Builds a ring in which each server has `points` * weight points. With 100 points and weight 1, the ring is
// the same as in every Ringpop implementation. Servers may come in any order, and if two share an address,
// the first is kept. Points are ordered by hash, then by address (bytewise), then by index.
SnapshotPtr build(std::vector<Server> servers, std::uint32_t points, std::uint64_t version);

// Builds the ring of `servers`, the complete new list. The result equals that of build() with the same points
// per server, but takes less time: the points of unchanged servers are copied from `before`, not hashed.
SnapshotPtr change(const Snapshot& before, std::vector<Server> servers, std::uint64_t version);

}  // namespace ringside::ring

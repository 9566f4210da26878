// A ring's points (the servers' virtual nodes), sorted by hash, with an index for fast lookups. The hash
// space is cut into equal slices that hold one or two points on average, and the index stores where each
// slice starts. Hashes are evenly distributed, so a key's point is rarely more than two steps from the start
// of its slice, whatever the size of the ring. A binary search would need log2(n) steps and mispredict half
// of its branches. The last point is followed by sentinel points (the padding) that name the first point's
// server, so a search that runs past the last point stops there and in effect wraps around.
//
// A point stores hash and server together, because a lookup reads both. This saves a cache line.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "daemon/base/ids.hpp"

namespace ringside::ring {

inline constexpr std::uint64_t hash_space = std::uint64_t{1} << 32;

struct Point {
  std::uint32_t hash;
  MemberId server;
  friend bool operator==(const Point&, const Point&) = default;
};

// Orders points by hash, then by server id. Ids follow the order of addresses, so the server with the lowest
// address wins a hash collision.
[[nodiscard]] inline bool comes_before(const Point& a, const Point& b) noexcept {
  const auto rank = [](const Point& point) { return (std::uint64_t{point.hash} << 32) | point.server.value; };
  return rank(a) < rank(b);
}

class Points {
 public:
  // The constructor appends this many sentinel points. Callers can reserve room to avoid a reallocation.
  static constexpr std::size_t padding = 4;

  Points() = default;
  // The points must be sorted by hash. If several have the same hash, the first one owns it.
  explicit Points(std::vector<Point> sorted);

  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }
  [[nodiscard]] std::span<const Point> all() const noexcept { return {points_.data(), count_}; }

  // The server of the first point at or after the hash, wrapping around. Requires !empty().
  [[nodiscard]] MemberId owner(std::uint32_t hash) const noexcept {
    return points_[first_at_or_after(hash)].server;
  }
  // The index in all() of the point that owns the hash. Requires !empty().
  [[nodiscard]] std::size_t position(std::uint32_t hash) const noexcept {
    const std::size_t at = first_at_or_after(hash);
    return at == count_ ? 0 : at;
  }

 private:
  // The index of the first point at or after the hash; count_ if there is none. Each step counts how many of
  // the next four points are below the hash. Branching on each point instead would make a lookup 50% slower.
  // Sentinel points follow the last point, so reading four points at once never leaves points_.
  [[nodiscard]] std::size_t first_at_or_after(std::uint32_t hash) const noexcept {
    std::size_t at = slice_starts_[hash >> slice_shift_];
    for (;;) {
      const Point* next = points_.data() + at;
      std::size_t below = 0;
      for (std::size_t i = 0; i < padding; ++i) below += next[i].hash < hash ? 1 : 0;
      at += below;
      if (below < padding) [[likely]]
        return at;
    }
  }

  std::vector<Point> points_;  // count_ sorted points, followed by `padding` sentinel points
  // For each slice (the top bits of a hash), the index of the first point at or after the slice's start.
  std::vector<std::uint32_t> slice_starts_;
  std::size_t count_ = 0;
  unsigned slice_shift_ = 0;
};

}  // namespace ringside::ring

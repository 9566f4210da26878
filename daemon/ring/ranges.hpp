// Operations on ranges of the hash space: which hashes a server owns, how two sets of ranges differ, and what
// would move if the ring had different members. The results are exact over all 2^32 hashes.
#pragma once

#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/ring/snapshot.hpp"

namespace ringside::ring {

inline constexpr std::uint32_t last_hash = std::numeric_limits<std::uint32_t>::max();

// An inclusive range of hashes. An interval that wraps around is represented as two ranges.
struct Range {
  std::uint32_t from = 0;
  std::uint32_t to = 0;
  friend auto operator<=>(const Range&, const Range&) = default;
};

// The ranges that a server owns, in ascending order. No two are adjacent.
[[nodiscard]] std::vector<Range> ranges(const Snapshot&, MemberId);
// Like ranges(), for the server at `address`; empty if it is not in the ring.
[[nodiscard]] std::vector<Range> ranges_at(const Snapshot&, std::string_view address);

// The hashes in `a` and not in `b`. In `a`, `b` and the result, the ranges are ascending and not adjacent.
[[nodiscard]] std::vector<Range> difference(std::span<const Range> a, std::span<const Range> b);

// The addresses of the servers that own hashes of these ranges. The ring must not be empty.
[[nodiscard]] std::set<std::string> owners_of(const Snapshot&, std::span<const Range>);

[[nodiscard]] std::uint64_t hashes_in(std::span<const Range>) noexcept;  // the number of hashes in the ranges

// One server's share of the hash space in a Plan.
struct Share {
  Server server;
  std::uint64_t before = 0, after = 0;  // number of hashes that the server owns without and with the change
};
// The number of hashes that would move from one server to another.
struct Move {
  std::optional<std::size_t> from, to;  // old and new owner, as indexes into Plan::shares; nullopt: no owner
  std::uint64_t hashes = 0;
};
// What would change if servers were added to the ring or removed from it.
struct Plan {
  std::vector<Share> shares;  // existing and added servers, sorted by address
  std::vector<Move> moves;    // one item per pair of old and new owner, sorted by `from`, then `to`
};
// Computes the effect of removing `removed` and adding `added`. An added server gets `points` * weight
// points. If its address is unknown (empty), it wins all hash collisions with other servers.
[[nodiscard]] Plan plan(const Snapshot&, std::span<const Server> added, std::span<const MemberId> removed,
                        std::uint32_t points);

}  // namespace ringside::ring

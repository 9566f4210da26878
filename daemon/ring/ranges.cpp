// Computes which hash ranges each server owns. A point is one of a server's virtual nodes on the ring.
#include "daemon/ring/ranges.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "daemon/base/stable_sort.hpp"

namespace ringside::ring {
namespace {

constexpr std::uint32_t no_owner = last_hash;

struct OwnedRange {
  Range range;
  std::uint32_t owner;
};

// Divides the hash space by owner, in ascending order. A point owns the hashes after its predecessor, up to
// and including its own. The first point also owns the hashes after the last point.
std::vector<OwnedRange> owned_ranges(std::span<const Point> points) {
  std::vector<OwnedRange> result;
  if (points.empty()) return {{{0, last_hash}, no_owner}};
  result.reserve(points.size() + 1);
  std::uint64_t next = 0;
  const auto extend_to = [&](std::uint32_t last, std::uint32_t owner) {
    if (last < next) return;  // an earlier point has the same hash and already owns it
    const auto from = static_cast<std::uint32_t>(next);
    next = std::uint64_t{last} + 1;
    if (!result.empty() && result.back().owner == owner)
      result.back().range.to = last;
    else
      result.push_back({{from, last}, owner});
  };
  for (const Point& point : points) extend_to(point.hash, point.server.value);
  extend_to(last_hash, points.front().server.value);
  return result;
}

std::optional<std::size_t> owner_or_nullopt(std::uint32_t owner) {
  return owner == no_owner ? std::nullopt : std::optional<std::size_t>(owner);
}

// The ring after a planned change. `shares` also lists removed servers. Point::server indexes `shares`.
struct PlannedRing {
  std::vector<Share> shares;
  std::vector<std::uint32_t> share_index_of;  // id in the old ring -> index into `shares`
  std::vector<Point> points;
};

PlannedRing planned_ring(const Snapshot& ring, std::span<const Server> added,
                         std::span<const MemberId> removed, std::uint32_t points_each) {
  struct Candidate {
    Server server;
    std::optional<std::uint32_t> id;  // the id in the old ring; nullopt: an added server
    std::uint32_t points = 0;
  };
  std::vector<Candidate> candidates;
  for (std::uint32_t id = 0; id < ring.servers().size(); ++id)
    candidates.push_back({ring.servers()[id], id, 0});
  for (const Server& newcomer : added)
    candidates.push_back({newcomer, std::nullopt, points_each * static_cast<std::uint32_t>(newcomer.weight)});
  stable_sort(candidates,
              [](const Candidate& a, const Candidate& b) { return a.server.address < b.server.address; });

  PlannedRing result;
  result.share_index_of.resize(ring.servers().size());
  for (const Candidate& candidate : candidates) {
    const auto share_index = static_cast<std::uint32_t>(result.shares.size());
    result.shares.push_back({candidate.server});
    if (candidate.id) result.share_index_of[*candidate.id] = share_index;
    append_points(candidate.server, MemberId{share_index}, candidate.points, result.points);
  }
  std::vector<bool> is_removed(ring.servers().size());
  for (const MemberId id : removed) is_removed[id.value] = true;
  for (const Point& point : ring.points())
    if (!is_removed[point.server.value])
      result.points.push_back({point.hash, MemberId{result.share_index_of[point.server.value]}});
  std::ranges::sort(result.points, comes_before);
  return result;
}

}  // namespace

std::vector<Range> ranges(const Snapshot& ring, MemberId id) {
  std::vector<Range> owned;
  for (const OwnedRange& piece : owned_ranges(ring.points()))
    if (piece.owner == id.value) owned.push_back(piece.range);
  return owned;
}

std::vector<Range> ranges_at(const Snapshot& ring, std::string_view address) {
  const auto id = ring.find_address(address);
  return id ? ranges(ring, *id) : std::vector<Range>();
}

std::vector<Range> difference(std::span<const Range> a, std::span<const Range> b) {
  std::vector<Range> remainder;
  auto first_overlap = b.begin();
  for (const Range& range : a) {
    std::uint64_t from = range.from;
    while (first_overlap != b.end() && first_overlap->to < range.from) ++first_overlap;
    for (auto each = first_overlap; each != b.end() && each->from <= range.to; ++each) {
      if (each->from > from) remainder.push_back({static_cast<std::uint32_t>(from), each->from - 1});
      from = std::uint64_t{each->to} + 1;
    }
    if (from <= range.to) remainder.push_back({static_cast<std::uint32_t>(from), range.to});
  }
  return remainder;
}

std::set<std::string> owners_of(const Snapshot& ring, std::span<const Range> list) {
  std::set<std::string> owners;
  for (const Range& range : list) {
    for (std::uint64_t hash = range.from; hash <= range.to;) {
      const Point& point = ring.points()[ring.position(static_cast<std::uint32_t>(hash))];
      owners.insert(ring.server(point.server).address);
      if (point.hash < hash) break;  // the search wrapped around, so this point owns all remaining hashes
      hash = std::uint64_t{point.hash} + 1;
    }
  }
  return owners;
}

std::uint64_t hashes_in(std::span<const Range> list) noexcept {
  std::uint64_t sum = 0;
  for (const Range& range : list) sum += std::uint64_t{range.to} - range.from + 1;
  return sum;
}

Plan plan(const Snapshot& ring, std::span<const Server> added, std::span<const MemberId> removed,
          std::uint32_t points) {
  PlannedRing after = planned_ring(ring, added, removed, points);
  auto before = owned_ranges(ring.points());
  for (OwnedRange& piece : before)
    if (piece.owner != no_owner) piece.owner = after.share_index_of[piece.owner];
  const auto now = owned_ranges(after.points);

  Plan result{std::move(after.shares), {}};
  std::map<std::pair<std::uint32_t, std::uint32_t>, std::uint64_t> moved;
  std::uint64_t from = 0;
  for (std::size_t i = 0, j = 0; i < before.size() && j < now.size();) {
    const std::uint32_t to = std::min(before[i].range.to, now[j].range.to);
    const std::uint64_t hashes = to - from + 1;
    if (before[i].owner != no_owner) result.shares[before[i].owner].before += hashes;
    if (now[j].owner != no_owner) result.shares[now[j].owner].after += hashes;
    if (before[i].owner != now[j].owner) moved[{before[i].owner, now[j].owner}] += hashes;
    from = std::uint64_t{to} + 1;
    if (before[i].range.to == to) ++i;
    if (now[j].range.to == to) ++j;
  }
  for (const auto& [pair, hashes] : moved)
    result.moves.push_back({owner_or_nullopt(pair.first), owner_or_nullopt(pair.second), hashes});
  return result;
}

}  // namespace ringside::ring

// Construction of rings, and lookups (spec F.5).
//
// Builds a ring from the previous one; a build from scratch starts from an empty ring. Ids follow the order
// of addresses, so retained servers keep their relative order, and so do their points and names. Added
// servers are hashed, sorted and merged in, removed servers are dropped, and retained servers are not hashed
// or sorted again. All nodes that know the same servers have the same points in the same order (spec F.4 to
// F.6).
#include "daemon/ring/snapshot.hpp"

#include <algorithm>
#include <cassert>
#include <charconv>
#include <iterator>
#include <limits>
#include <utility>

#include "daemon/base/joined.hpp"
#include "daemon/base/stable_sort.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::ring {
namespace {

constexpr MemberId removed_id{std::numeric_limits<std::uint32_t>::max()};

// The mapping of servers between two rings.
struct ServerChanges {
  std::vector<MemberId> new_id_of;  // old id -> new id, or `removed_id`
  std::vector<MemberId> added;      // new ids, ascending
};

// Sorts the servers by address. If two share an address, the first is kept.
std::vector<Server> sorted_by_address(std::vector<Server> servers) {
  stable_sort(servers, [](const Server& a, const Server& b) { return a.address < b.address; });
  servers.erase(std::ranges::unique(servers, {}, &Server::address).begin(), servers.end());
  return servers;
}

// Maps old ids to new ones. A server with a new name or weight counts as added, because its points differ.
ServerChanges changed_servers(std::span<const Server> before, std::span<const Server> after) {
  ServerChanges result;
  result.new_id_of.assign(before.size(), removed_id);
  std::size_t old = 0;
  for (std::size_t i = 0; i < after.size(); ++i) {
    const MemberId id{static_cast<std::uint32_t>(i)};
    while (old < before.size() && before[old].address < after[i].address) ++old;
    if (old < before.size() && before[old] == after[i])
      result.new_id_of[old] = id;
    else
      result.added.push_back(id);
  }
  return result;
}

std::uint32_t points_of(const Server& server, std::uint32_t points_each) {
  return points_each * static_cast<std::uint32_t>(server.weight);
}

std::vector<Point> points_of(std::span<const MemberId> added, std::span<const Server> servers,
                             std::uint32_t points_each) {
  std::vector<Point> points;
  points.reserve(added.size() * points_each);
  for (const MemberId id : added)
    append_points(servers[id.value], id, points_of(servers[id.value], points_each), points);
  // The lambda lets the compiler inline comes_before(); a function pointer would not.
  std::ranges::sort(points, [](const Point& a, const Point& b) { return comes_before(a, b); });
  return points;
}

std::vector<Point> merged_points(std::span<const Point> before, const ServerChanges& change,
                                 const std::vector<Point>& added, std::size_t count) {
  std::vector<Point> points;
  points.reserve(count + Points::padding);
  points.resize(count);  // sized in advance, so that the loop below needs no capacity checks
  auto to = points.begin();
  auto next = added.begin();
  for (const Point& point : before) {
    const Point kept{point.hash, change.new_id_of[point.server.value]};
    if (kept.server == removed_id) continue;
    while (next != added.end() && comes_before(*next, kept)) *to++ = *next++;
    *to++ = kept;
  }
  assert(points.end() - to == added.end() - next);
  std::copy(next, added.end(), to);
  return points;
}

std::vector<MemberId> merged_names(std::span<const MemberId> before, const ServerChanges& change,
                                   std::span<const Server> servers) {
  const auto by_name = [&](MemberId a, MemberId b) {
    const int order = servers[a.value].name.compare(servers[b.value].name);
    return order != 0 ? order < 0 : a < b;
  };
  std::vector<MemberId> kept;
  kept.reserve(before.size());
  for (const MemberId id : before) {
    if (change.new_id_of[id.value] != removed_id) kept.push_back(change.new_id_of[id.value]);
  }
  std::vector<MemberId> added = change.added;
  std::sort(added.begin(), added.end(), by_name);
  std::vector<MemberId> names;
  names.reserve(servers.size());
  std::merge(kept.begin(), kept.end(), added.begin(), added.end(), std::back_inserter(names), by_name);
  return names;
}

std::uint32_t names_checksum(std::span<const MemberId> by_name, std::span<const Server> servers) {
  const auto name_of = [servers](MemberId id) -> std::string_view { return servers[id.value].name; };
  return fingerprint32(joined(by_name, ";", name_of));
}

std::uint32_t digest_of(std::span<const MemberId> by_name, std::span<const Server> servers,
                        std::uint32_t points_each) {
  std::string text = std::to_string(points_each);
  for (const MemberId id : by_name) {
    const Server& server = servers[id.value];
    text.append(";").append(server.name).append("*").append(std::to_string(server.weight));
  }
  return fingerprint32(text);
}

// Returns how many hashes each server owns. A point owns the hashes after the previous point, up to and
// including its own. The first point also owns the hashes after the last point.
std::vector<std::uint64_t> hashes_per_server(std::span<const Point> points, std::size_t servers) {
  std::vector<std::uint64_t> owned(servers);
  if (points.empty()) return owned;
  std::uint64_t previous = points.back().hash - hash_space;  // underflows; the subtraction below undoes that
  for (const Point& point : points) {
    owned[point.server.value] += point.hash - previous;
    previous = point.hash;
  }
  return owned;
}

}  // namespace

// A point is the hash of "name#i". If the name is the address, the '#' is omitted, as in Ringpop (spec F.4).
// So points can collide: point 15 of host:2100 and point 5 of host:21001 both hash "host:210015".
void append_points(const Server& server, MemberId id, std::uint32_t count, std::vector<Point>& points) {
  const std::string prefix = server.name == server.address ? server.address : server.name + "#";
  std::string text;
  for (std::uint32_t i = 0; i < count; ++i) {
    text = prefix;
    text += std::to_string(i);
    points.push_back({fingerprint32(text), id});
  }
}

SnapshotPtr build(std::vector<Server> servers, std::uint32_t points, std::uint64_t version) {
  Snapshot empty_ring;
  empty_ring.points_per_weight_ = points;
  return change(empty_ring, std::move(servers), version);
}

SnapshotPtr change(const Snapshot& before, std::vector<Server> servers, std::uint64_t version) {
  auto ring = std::make_shared<Snapshot>();
  ring->servers_ = sorted_by_address(std::move(servers));
  ring->points_per_weight_ = before.points_per_weight_;
  ring->version_ = version;
  const ServerChanges change = changed_servers(before.servers_, ring->servers_);
  std::size_t count = 0;
  for (const Server& server : ring->servers_) count += points_of(server, ring->points_per_weight_);
  ring->points_ = Points(merged_points(
      before.points(), change, points_of(change.added, ring->servers_, ring->points_per_weight_), count));
  ring->by_name_ = merged_names(before.by_name_, change, ring->servers_);
  ring->checksum_ = names_checksum(ring->by_name_, ring->servers_);
  ring->digest_ = digest_of(ring->by_name_, ring->servers_, ring->points_per_weight_);
  ring->owned_hashes_ = hashes_per_server(ring->points(), ring->servers_.size());
  return ring;
}

std::optional<MemberId> Snapshot::owner(std::string_view key) const noexcept {
  return owner_of(fingerprint32(key));
}

std::optional<MemberId> Snapshot::owner_of(std::uint32_t hash) const noexcept {
  if (points_.empty()) return std::nullopt;
  return points_.owner(hash);
}

std::size_t Snapshot::owners(std::string_view key, std::span<MemberId> out) const noexcept {
  if (points_.empty()) return 0;
  const auto all = points_.all();
  const std::size_t wanted = std::min(out.size(), servers_.size());
  std::size_t at = position(fingerprint32(key));
  std::size_t found = 0;
  for (std::size_t visited = 0; visited < all.size() && found < wanted; ++visited) {
    const MemberId candidate = all[at].server;
    const auto chosen = out.first(found);
    if (std::find(chosen.begin(), chosen.end(), candidate) == chosen.end()) out[found++] = candidate;
    if (++at == all.size()) at = 0;
  }
  return found;
}

std::optional<MemberId> Snapshot::find_address(std::string_view address) const noexcept {
  const auto it = std::ranges::lower_bound(servers_, address, std::less<>(), &Server::address);
  if (it == servers_.end() || it->address != address) return std::nullopt;
  return MemberId{static_cast<std::uint32_t>(it - servers_.begin())};
}

std::optional<MemberId> Snapshot::find_name(std::string_view name) const noexcept {
  const auto at = std::lower_bound(by_name_.begin(), by_name_.end(), name,
                                   [&](MemberId id, std::string_view n) { return server(id).name < n; });
  if (at == by_name_.end() || server(*at).name != name) return std::nullopt;
  return *at;
}

// The hashed text (2.7 MB for 1,000 servers) is written to a raw buffer: string::append() took twice as long.
std::uint32_t Snapshot::replica_checksum() const {
  constexpr std::size_t digits_max = 10;
  std::size_t bytes_max = 0;
  for (const Server& server : servers_)  // the 2 is for the "-" and ";" in each point's text
    bytes_max += points_of(server, points_per_weight_) * (digits_max + server.address.size() + 2);
  const auto text = std::make_unique_for_overwrite<char[]>(bytes_max);
  char* end = text.get();
  for (const Point& point : points()) {
    const std::string& address = server(point.server).address;
    end = std::to_chars(end, end + digits_max, point.hash).ptr;
    *end++ = '-';
    end = std::copy(address.begin(), address.end(), end);
    *end++ = ';';
  }
  return fingerprint32({text.get(), end});
}

std::uint32_t Snapshot::share_ppm(MemberId id) const noexcept {
  return static_cast<std::uint32_t>(owned_hashes_[id.value] * 1'000'000 / hash_space);
}

}  // namespace ringside::ring

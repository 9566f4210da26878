// The slice of a key, and the slices in which a member can get keys.
#include "daemon/ring/slice.hpp"

#include <catch2/catch.hpp>
#include <map>
#include <set>

#include "daemon/base/rng.hpp"
#include "daemon/ownership/placement.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::slice_test {
namespace {

using namespace ring;
using Addresses = std::set<std::string, std::less<>>;

std::string address_of(std::uint64_t member) {
  return "10.0.0." + std::to_string(member) + ":7000";
}

SnapshotPtr draw_ring(Rng& rng, std::uint64_t members, std::uint32_t points) {
  std::vector<Server> servers;
  for (std::uint64_t i = 0; i < members; ++i)
    servers.push_back({std::to_string(rng.next()), address_of(i), rng.chance(1, 4) ? 2 : 1});
  return build(std::move(servers), points, 1);
}

Slices slices_of(const Snapshot& ring, std::string_view self, const Addresses& skipped = {}) {
  return slices_at(ring, self, [&](std::string_view address) { return skipped.contains(address); });
}

}  // namespace

// Stores contain these numbers. They are the first three hex digits in proto/vectors/farmhash.
TEST_CASE("the slice of a key never changes") {
  for (const auto& [key, slice] : {std::pair<std::string_view, Slice>{"", 0xdc5},
                                   {"a", 0x3c9},
                                   {"hello world", 0x19a},
                                   {"10.1.2.3:21299", 0xff4},
                                   {"0123456789abcdefghijklmno", 0x026},
                                   {"\xf0\x9f\x98\x80 emoji", 0x36c}}) {
    CAPTURE(key);
    CHECK(slice_of(key) == slice);
  }
  CHECK(slice_of(0x000fffffU) == 0);
  CHECK(slice_of(0x00100000U) == 1);
  CHECK(slice_of(0xffffffffU) == 4095);
}

TEST_CASE("a lone member has all slices, and a member outside the ring has none") {
  Rng rng(1);
  CHECK(slices_of(*draw_ring(rng, 1, 1), address_of(0)).all());
  CHECK(slices_of(*draw_ring(rng, 0, 100), address_of(0)).none());
  const auto ring = draw_ring(rng, 2, 100);
  CHECK(slices_of(*ring, address_of(0), {address_of(1)}).all());
  CHECK(slices_of(*ring, address_of(2), {address_of(0), address_of(1)}).none());
}

TEST_CASE("the slices of a member include each key that is placed at it, whichever members are skipped") {
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    Rng rng(seed);
    const std::uint64_t members = 1 + rng.below(9);
    const auto ring = draw_ring(rng, members, rng.chance(1, 2) ? 1 : 30);
    Addresses may_be_skipped, skipped;
    for (std::uint64_t i = 0; i < members; ++i) {
      if (!rng.chance(1, 2)) continue;
      may_be_skipped.insert(address_of(i));
      if (rng.chance(2, 3)) skipped.insert(address_of(i));
    }
    std::map<std::string, Slices, std::less<>> slices;
    for (const Server& each : ring->servers())
      slices[each.address] = slices_of(*ring, each.address, may_be_skipped);

    const ownership::PlacementInputs known{
        .ring = *ring, .self = {}, .can_host = [&](std::string_view at, const ownership::Layout*) {
          return !skipped.contains(at);
        }};
    for (int i = 0; i < 2000; ++i) {
      const std::string key = std::to_string(rng.next());
      const std::string_view at = ownership::place(key, fingerprint32(key), known).member.address;
      if (!at.empty() && !slices.find(at)->second[static_cast<std::size_t>(slice_of(key))])
        FAIL("seed " << seed << ": " << at << " lacks the slice of " << key);
    }
  }
}

TEST_CASE("a member has exactly the slices that it would own without the members that may be skipped") {
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    const std::uint32_t points = rng.chance(1, 2) ? 1 : 100;
    const auto ring = draw_ring(rng, 1 + rng.below(9), points);
    const std::string self = address_of(0);
    Addresses skipped;
    std::vector<Server> rest;
    for (const Server& each : ring->servers()) {
      if (rng.chance(1, 3)) skipped.insert(each.address);
      if (each.address == self || !skipped.contains(each.address)) rest.push_back(each);
    }

    // Each range of the ring ends at a point, so a slice's owners are those of its points and of its last hash.
    const auto without = build(std::move(rest), points, 2);
    Slices expected;
    const auto note = [&](std::uint32_t hash) {
      if (without->server(*without->owner_of(hash)).address == self)
        expected.set(static_cast<std::size_t>(slice_of(hash)));
    };
    for (const Point& point : without->points()) note(point.hash);
    for (std::uint32_t slice = 0; slice < slice_count; ++slice) note(slice << 20 | 0xfffff);
    CHECK((slices_of(*ring, self, skipped) ^ expected).count() == 0);
  }
}

}  // namespace ringside::slice_test

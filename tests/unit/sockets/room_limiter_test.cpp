#include "daemon/sockets/model/room_limiter.hpp"

#include <algorithm>
#include <array>
#include <catch2/catch.hpp>

#include "daemon/base/rng.hpp"

namespace ringside::room_limiter_test {

using sockets::RoomLimiter;

// Requests are named by their index.
struct Requests {
  explicit Requests(RoomLimiter::Limits limits) : limiter(limits) {}

  // Adds a request for each letter, which is its room. Returns those that may start at once.
  std::string add(std::uint64_t owner, std::string_view rooms) {
    std::string started;
    for (const char room : rooms) {
      if (limiter.acquire(claims.at(added), owner, static_cast<std::uint64_t>(room)))
        started += std::to_string(added);
      ++added;
    }
    return started;
  }
  std::string admitted() {
    std::string started;
    while (const RoomLimiter::Claim* claim = limiter.next()) started += std::to_string(claim - claims.data());
    return started;
  }
  std::string end(std::size_t request) {
    claims.at(request).release();
    return admitted();
  }

  RoomLimiter limiter;
  std::array<RoomLimiter::Claim, 64> claims;
  std::size_t added = 0;
};

TEST_CASE("the requests of a large room wait in order, and leave slots to other rooms") {
  Requests requests({.total = 100, .per_owner = 100, .per_room = 2});
  CHECK(requests.add(1, "aaaab") == "014");
  CHECK((requests.claims[0].has_backlog() && !requests.claims[4].has_backlog()));
  CHECK(requests.end(1) == "2");
  CHECK(requests.add(1, "a").empty());
  CHECK(requests.end(0) == "3");
}

TEST_CASE("busy rooms leave half of their owner's slots to rooms that have nothing in flight") {
  Requests requests({.total = 100, .per_owner = 6, .per_room = 4});
  CHECK(requests.add(1, "aaaabbcde") == "012467");
  CHECK(requests.end(0) == "8");
}

TEST_CASE("a hung owner leaves slots to the other owners") {
  Requests requests({.total = 8, .per_owner = 4, .per_room = 4});
  CHECK(requests.add(1, "abcdef") == "0123");
  CHECK(requests.add(2, "ghi") == "678");
}

TEST_CASE("owners take turns when the worker's slots are all taken") {
  Requests requests({.total = 2, .per_owner = 8, .per_room = 8});
  CHECK(requests.add(1, "abcd") == "01");
  CHECK(requests.add(2, "e").empty());
  CHECK(requests.end(0) == "4");
  CHECK(requests.end(4) == "2");
}

TEST_CASE(
    "a waiting request can leave, follow its key to another owner, or get a slot when the limit grows") {
  Requests requests({.total = 100, .per_owner = 1, .per_room = 1});
  CHECK(requests.add(1, "abcd") == "0");
  CHECK(requests.end(1).empty());
  requests.claims[2].move_to(2);
  CHECK(requests.admitted() == "2");
  requests.limiter.set_per_owner(2);
  CHECK(requests.admitted() == "3");
}

TEST_CASE("no sequence of requests exceeds a limit or loses a slot") {
  constexpr RoomLimiter::Limits limits{.total = 7, .per_owner = 4, .per_room = 2};
  Requests requests(limits);
  std::array<std::uint64_t, 64> owners{}, rooms{};
  const auto has_slot = [&](std::size_t index) {
    return requests.claims[index].has_slot_of(requests.limiter);
  };
  Rng rng(1);
  for (int step = 0; step < 5000; ++step) {
    const std::size_t chosen = rng.below(64);
    RoomLimiter::Claim& claim = requests.claims[chosen];
    if (claim.is_waiting() && rng.below(2) == 0)
      claim.move_to(owners[chosen] = rng.below(3));
    else if (claim.is_waiting() || has_slot(chosen))
      claim.release();
    else
      (void)requests.limiter.acquire(claim, owners[chosen] = rng.below(3), rooms[chosen] = rng.below(4));
    (void)requests.admitted();

    std::size_t total = 0;
    std::array<std::size_t, 3> by_owner{};
    std::array<std::size_t, 12> by_room{};
    for (std::size_t index = 0; index < 64; ++index) {
      if (!has_slot(index)) continue;
      ++total;
      ++by_owner[owners[index]];
      ++by_room[owners[index] * 4 + rooms[index]];
    }
    REQUIRE((total <= limits.total && std::ranges::max(by_owner) <= limits.per_owner &&
             std::ranges::max(by_room) <= limits.per_room));
  }
  for (RoomLimiter::Claim& claim : requests.claims) claim.release();
  CHECK(requests.add(0, "abcde") == "0123");
  CHECK(requests.add(1, "abcd") == "567");
}

}  // namespace ringside::room_limiter_test

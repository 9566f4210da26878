// The recent changes to this member's ring, used to find out who owned a key at an earlier time (GET
// /v1/lookup/{key}?at=). Instead of whole rings, the history records which servers were added and removed.
// Histories are immutable, and each view (snapshot of the cluster's state) holds the history that led up to
// its ring.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "daemon/api/stats.hpp"

namespace ringside::api {

struct RingHistory {
  // A server that was added or removed. A change of weight or address is recorded as a departure plus an
  // arrival.
  struct Move {
    ring::Server server;
    std::string cause;  // such as "b failed"
  };
  struct Change {
    WallTime at;
    std::vector<Move> departures{}, arrivals{};
  };

  // Returns the history for the view `after`. The result is null until the node has joined, because its ring
  // is incomplete before that. The oldest changes are dropped to stay within limits::ring_history_moves.
  [[nodiscard]] static std::shared_ptr<const RingHistory> next(const View& before, const View& after,
                                                               WallTime now);

  WallTime since;                                        // the ring is known from this time on
  std::vector<std::shared_ptr<const Change>> changes{};  // oldest first
};

// A member also asks the other members, because its own history may be too short or wrong. It does so by
// calling this endpoint of the TChannel service `ringside`.
inline constexpr std::string_view past_owner_endpoint = "/past-owner";

// Returns this member's report on who owned the key at the time `at`, as JSON. If the history begins after
// `at`, the report names no owner and only gives the start of the history (`known_since`).
[[nodiscard]] std::string past_owner_report(const View&, std::string_view key, WallTime at);
// Builds the response to the client: the owner that most reports name, or an error if no member's history
// goes back far enough.
[[nodiscard]] Response past_owner_answer(std::string_view key, WallTime at, std::span<const MemberReport>);

}  // namespace ringside::api

// The recent changes of this member's ring, to tell who owned a key at an earlier time (GET /v1/lookup/{key}?at=).
// It keeps the servers that came and went, not the rings. A history is immutable, and each view holds the one that
// leads to its ring.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "daemon/api/stats.hpp"

namespace ringside::api {

struct RingHistory {
  struct Move {  // a new weight or address is a departure and an arrival
    ring::Server server;
    std::string cause;  // as in "b failed"
  };
  struct Change {
    WallTime at;
    std::vector<Move> departures{}, arrivals{};
  };

  // Returns the history for `after`: null until it has joined, because its ring is incomplete until then. The oldest
  // changes are dropped beyond limits::ring_history_moves.
  [[nodiscard]] static std::shared_ptr<const RingHistory> next(const View& before, const View& after,
                                                               WallTime now);

  WallTime since;                                        // the ring is known from this time on
  std::vector<std::shared_ptr<const Change>> changes{};  // oldest first
};

// A member asks the others too, because its own history may be too short or wrong. It calls this endpoint of
// the TChannel service `ringside`.
inline constexpr std::string_view past_owner_endpoint = "/past-owner";

// This member's answer, as JSON. It has only `known_since` if the history begins after `at`.
[[nodiscard]] std::string past_owner_report(const View&, std::string_view key, WallTime at);
// The response to the client: the owner that most reports name, or an error if none knows one.
[[nodiscard]] Response past_owner_answer(std::string_view key, WallTime at, std::span<const Reported>);

}  // namespace ringside::api

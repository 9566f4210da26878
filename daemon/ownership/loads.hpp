// Tracks the load of each member, as far as this node knows it, and chooses the member that a request is
// offered to (decisions/0092). The known loads may be stale, so each offer carries a bound, and the receiver
// refuses the offer if its actual load has reached that bound. Pure.
//
// An *offer* is a forwarded request that the receiver may refuse. On a route with `spill`, a request may go
// to another member if its key's owner is busy. A *pinned* key stays on the member that was chosen for it.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "daemon/base/rng.hpp"
#include "daemon/base/text_hash.hpp"
#include "daemon/ring/snapshot.hpp"

namespace ringside::ownership {

struct Load {
  std::uint32_t keys = 0;      // sessions and pinned keys
  std::uint32_t requests = 0;  // requests in flight on routes with `spill`
};
[[nodiscard]] std::string to_text(Load);  // `KEYS REQUESTS`, in decimal
[[nodiscard]] std::optional<Load> read_load(std::string_view);

inline constexpr std::uint32_t no_bound = UINT32_MAX;

// The member to offer a request to.
struct Choice {
  MemberId member;
  std::uint32_t bound = no_bound;  // the member takes the request only while its load is below this
};

class Loads {
 public:
  // The inputs of a choice, apart from the loads of the other members.
  struct Question {
    const ring::Snapshot& ring;
    std::string_view self;  // this node's address
    Load own;
    std::span<const std::string> refused;  // addresses of the members that have refused the request, in order
  };

  void report(std::string_view address, Load);  // records the load that a member has reported
  void keep_only(const ring::Snapshot&);        // forgets the members that are not in the ring

  // Chooses the member for a new key or session, or returns nullopt if this node should keep it. If
  // `may_keep` is false, another member is chosen as long as the ring has one that hasn't refused, up to the
  // limit on offers. A load must differ from the mean by at least `margin` keys to count as different. To
  // spread out bursts, the choice counts as one more key of the chosen member until that member's next
  // report.
  [[nodiscard]] std::optional<Choice> begin(const Question&, bool may_keep, std::uint32_t margin, Rng&);

  // Chooses the member for a request on a route with `spill`, which may be this node. This is consistent
  // hashing with bounded loads (Mirrokni, Thorup, Zadimoghaddam 2018). Returns nullopt if the ring is empty,
  // or if a member has refused an offer that had no bound.
  [[nodiscard]] std::optional<Choice> spill(const Question&, std::string_view key) const;

 private:
  [[nodiscard]] std::optional<Load> load_of(const Question&, const ring::Server&) const;

  boost::unordered_flat_map<std::string, Load, TextHash, std::equal_to<>> loads_by_address_;
};

}  // namespace ringside::ownership

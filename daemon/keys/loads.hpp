// The loads of the members, as far as this node knows, and the member to which a request is offered
// (decisions/0092). Pure. The loads may be stale, so an offer has a bound, which its receiver checks.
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

namespace ringside::keys {

struct Load {
  std::uint32_t keys = 0;      // sessions and held keys
  std::uint32_t requests = 0;  // requests in flight on routes with `spill`
};
[[nodiscard]] std::string to_text(Load);  // `KEYS REQUESTS`, in decimal
[[nodiscard]] std::optional<Load> read_load(std::string_view);

inline constexpr std::uint32_t no_bound = UINT32_MAX;

struct Choice {
  MemberId member;
  std::uint32_t bound = no_bound;  // the member takes the request only while its load is below this
};

class Loads {
 public:
  // What a choice is based on, besides the loads of others.
  struct Question {
    const ring::Snapshot& ring;
    std::string_view self;  // this node's address
    Load own;
    std::span<const std::string> refused;  // addresses of the members that have refused the request, in order
  };

  void report(std::string_view address, Load);
  void keep_only(const ring::Snapshot&);  // forgets the members that are not in the ring

  // Chooses the member for a new key or session. nullopt: this node keeps it. If this node cannot (`may_keep`),
  // there is a choice while the ring has a member that has not refused. `margin`: as limits::room_margin.
  // The choice counts as a key of that member until its next report, so that a burst is spread.
  [[nodiscard]] std::optional<Choice> begin(const Question&, bool may_keep, std::uint32_t margin, Rng&);

  // Chooses the member for a request with `spill`, which may be this node (Mirrokni, Thorup, Zadimoghaddam
  // 2018). nullopt: the ring is empty, or a member has refused an offer without a bound.
  [[nodiscard]] std::optional<Choice> spill(const Question&, std::string_view key) const;

 private:
  [[nodiscard]] std::optional<Load> load_of(const Question&, const ring::Server&) const;

  boost::unordered_flat_map<std::string, Load, TextHash, std::equal_to<>> by_address_;
};

}  // namespace ringside::keys

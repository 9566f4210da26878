// Slices partition the keys by their hash on the ring. All stored data of a key belongs to the key's slice,
// and each slice lives on one store server (decisions/0089). Pure: no clock, I/O or threads.
#pragma once

#include <bitset>
#include <cstdint>
#include <functional>
#include <string_view>

#include "daemon/ring/snapshot.hpp"

namespace ringside::ring {

// The top 12 bits of a key's hash. Stores contain these numbers, so the definition can never change.
using Slice = std::int16_t;
inline constexpr int slice_bits = 12;
inline constexpr std::size_t slice_count = std::size_t{1} << slice_bits;
using Slices = std::bitset<slice_count>;
inline const Slices all_slices = Slices().set();

[[nodiscard]] constexpr Slice slice_of(std::uint32_t hash) {
  return static_cast<Slice>(hash >> (32 - slice_bits));
}
[[nodiscard]] Slice slice_of(std::string_view key);

// Returns the slices that contain keys which the ring could assign to the member at `self`. `may_be_skipped`
// returns whether the member at the given address might be unable to host a key, which then goes to the next
// member on the ring.
[[nodiscard]] Slices slices_at(const Snapshot&, std::string_view self,
                               const std::function<bool(std::string_view address)>& may_be_skipped);

}  // namespace ringside::ring

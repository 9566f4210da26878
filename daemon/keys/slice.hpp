// Slices divide the keys by their hash on the ring. Everything that is stored of a key lies in the key's slice,
// and a slice lies on one server of the store (decisions/0089). Pure.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <functional>
#include <string_view>

#include "daemon/ring/snapshot.hpp"

namespace ringside::keys {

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

// Returns the slices in which place() can choose the member at `self` by the ring. `may_be_skipped` tells
// whether Knowledge::can_host may be false for the member at an address.
[[nodiscard]] Slices slices_at(const ring::Snapshot&, std::string_view self,
                               const std::function<bool(std::string_view address)>& may_be_skipped);

// A server of the store. 0 is the one that state.store names; the others are workers of Citus.
using ServerId = std::uint8_t;
inline constexpr std::size_t most_servers = 32;  // server 0 passes on the work of any further workers
using ServerSet = std::uint32_t;                 // bit i stands for server i
using ServerMap = std::array<ServerId, slice_count>;

}  // namespace ringside::keys

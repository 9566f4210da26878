// The version of a key's row, which every write checks and increments.
#pragma once

#include <compare>
#include <cstdint>
#include <string>

#include "daemon/base/rng.hpp"

namespace ringside::keys {

// Identifies one state of one key's row, as in `17-a3f9c1`: the row's change count and 24 random bits. The random
// bits keep versions distinct when two members change the same row. Stored as one number.
// 0: the key has no row.
struct Version {
  static constexpr int random_bits = 24;

  std::int64_t number = 0;

  [[nodiscard]] std::int64_t count() const { return number >> random_bits; }
  [[nodiscard]] Version next(Rng& rng) const {
    const auto random = static_cast<std::int64_t>(rng.next() >> (64 - random_bits));
    return {((count() + 1) << random_bits) | random};
  }
  friend auto operator<=>(const Version&, const Version&) = default;
};
[[nodiscard]] std::string to_string(Version);

}  // namespace ringside::keys

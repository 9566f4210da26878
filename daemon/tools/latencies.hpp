// A histogram of durations in constant memory: exact to the microsecond below 256 us, and with an error of
// less than 1% above.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>

#include "daemon/base/time.hpp"

namespace ringside::tools {

class Latencies {
 public:
  void add(Duration took) {
    const auto micros =
        std::chrono::duration_cast<std::chrono::microseconds>(std::max(took, Duration{})).count();
    ++counts_[std::min(slot_of(static_cast<std::uint64_t>(micros)), slots - 1)];
    ++count_;
    longest_ = std::max(longest_, took);
  }

  // Returns a percentile, given in thousandths: at(990) is p99. Zero if the histogram is empty.
  [[nodiscard]] Duration at(int permille) const {
    std::uint64_t wanted = (count_ * static_cast<std::uint64_t>(permille) + 999) / 1000;
    for (std::size_t slot = 0; slot < slots && wanted > 0; ++slot) {
      if (counts_[slot] >= wanted)
        return std::min<Duration>(std::chrono::microseconds(slot_upper_bound(slot)), longest_);
      wanted -= counts_[slot];
    }
    return {};
  }
  [[nodiscard]] Duration longest() const { return longest_; }

 private:
  static constexpr std::uint64_t steps = 128;       // slots (buckets) between two consecutive powers of two
  static constexpr std::size_t slots = 32 * steps;  // covers three days; longer times go in the last slot

  // Returns the index in counts_. Values from 2 * steps upwards share a slot if only their low bits differ.
  static std::size_t slot_of(std::uint64_t micros) {
    if (micros < 2 * steps) return micros;
    const auto dropped = static_cast<std::size_t>(std::bit_width(micros) - std::bit_width(2 * steps - 1));
    return dropped * steps + (micros >> dropped);
  }
  static std::uint64_t slot_upper_bound(std::size_t slot) {
    if (slot < 2 * steps) return slot;
    const std::size_t dropped = slot / steps - 1;
    return ((slot - dropped * steps + 1) << dropped) - 1;
  }

  std::array<std::uint64_t, slots> counts_{};
  std::uint64_t count_ = 0;
  Duration longest_{};
};

}  // namespace ringside::tools

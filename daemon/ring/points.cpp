// Builds the index for lookups on the ring. The hash space is cut into equal slices, and the index stores the
// position of the first point in each.
#include "daemon/ring/points.hpp"

#include <algorithm>
#include <bit>
#include <limits>
#include <numeric>
#include <utility>

namespace ringside::ring {

Points::Points(std::vector<Point> sorted) : points_(std::move(sorted)), count_(points_.size()) {
  if (count_ == 0) return;
  // Appends sentinel points (the padding). They have the maximum hash, so no search runs past them.
  points_.reserve(count_ + padding);
  points_.insert(points_.end(), padding, {std::numeric_limits<std::uint32_t>::max(), points_.front().server});

  const int bits = std::max(1, static_cast<int>(std::bit_width(count_)) - 1);
  slice_shift_ = static_cast<unsigned>(32 - bits);
  slice_starts_.resize(std::size_t{1} << bits);
  // Counts the points of each slice of the hash space. The prefix sums then give each slice's start index.
  for (const Point& point : all()) ++slice_starts_[point.hash >> slice_shift_];
  std::exclusive_scan(slice_starts_.begin(), slice_starts_.end(), slice_starts_.begin(), std::uint32_t{0});
}

}  // namespace ringside::ring

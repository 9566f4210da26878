// One worker's request statistics: the count for each owner, and the most requested keys. GET /v1/stats sums
// them over all workers. This code runs for every request, so it allocates only when it sees a new owner.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "daemon/api/stats.hpp"
#include "daemon/api/view.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/base/text_hash.hpp"
#include "daemon/forward/hot_keys.hpp"

namespace ringside::worker {

struct Load {
  explicit Load(std::uint64_t seed) : rng(seed) {}

  // Counts one attempt for the member at `address`. `key` is empty if the request has no key.
  // Keys are sampled at random, because a fixed interval would always miss some keys of a periodic pattern.
  void count(std::string_view address, std::string_view key);
  void forget_absent(const api::View&);
  [[nodiscard]] api::Stats stats() const;

  boost::unordered_flat_map<std::string, std::uint64_t, TextHash, std::equal_to<>> owners;
  forward::HotKeys keys;
  Rng rng;
};

}  // namespace ringside::worker

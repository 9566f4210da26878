// Finds the most requested keys, in constant memory: Space-Saving (Metwally, Agrawal, El Abbadi: Efficient
// computation of frequent and top-k elements in data streams, 2005). Each slot counts one key. A key without
// a slot takes over the slot with the lowest count and inherits that count, which is its maximum error. A key
// with more than 1/`slots` of the requests always has a slot.
//
// All counts are halved periodically, so that old hot keys fade. Only the constructor and sorted() allocate
// memory.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/stable_sort.hpp"

namespace ringside::forward {

class HotKeys {
 public:
  static constexpr std::uint64_t halved_after = 65'536;  // counted() at which all counts are halved

  struct Slot {
    std::uint64_t count = 0;  // upper bound of the key's request count; 0: the slot is free
    std::uint64_t error = 0;  // `count` is too high by at most this much
    std::uint32_t bytes = 0;  // length of the whole key
    // The key's first bytes, which shown() returns.
    std::array<char, limits::hot_key_bytes> first{};
    [[nodiscard]] std::string_view shown() const noexcept {
      return {first.data(), std::min<std::size_t>(bytes, first.size())};
    }
  };

  HotKeys() : hashes_(limits::hot_keys), slots_(limits::hot_keys) {}

  // Counts one request. `hash` must cover the whole key, because a slot stores only the key's first bytes.
  void count(std::string_view key, std::uint64_t hash) {
    if (++counted_ >= halved_after) halve_counts();
    for (std::size_t i = 0; i < hashes_.size(); ++i)
      if (hashes_[i] == hash && slots_[i].count > 0 && holds_key(slots_[i], key)) {
        ++slots_[i].count;
        return;
      }
    const auto least = std::ranges::min_element(slots_, {}, &Slot::count);
    hashes_[static_cast<std::size_t>(least - slots_.begin())] = hash;
    least->error = least->count++;
    least->bytes = static_cast<std::uint32_t>(key.size());
    std::ranges::copy(key.substr(0, least->first.size()), least->first.begin());
  }

  // The number of requests counted so far. It is halved whenever the per-key counts are.
  [[nodiscard]] std::uint64_t counted() const noexcept { return counted_; }
  // The slots in use, highest count first.
  [[nodiscard]] std::vector<Slot> sorted() const {
    std::vector<Slot> used;
    for (const Slot& slot : slots_)
      if (slot.count > 0) used.push_back(slot);
    stable_sort(used, [](const Slot& a, const Slot& b) { return a.count > b.count; });
    return used;
  }

 private:
  static bool holds_key(const Slot& slot, std::string_view key) noexcept {
    return slot.bytes == key.size() && slot.shown() == key.substr(0, slot.first.size());
  }

  void halve_counts() {
    counted_ /= 2;
    for (Slot& slot : slots_) {
      slot.count /= 2;
      slot.error /= 2;
    }
  }

  std::vector<std::uint64_t> hashes_;  // the key hash of each slot; kept apart, so a search scans only hashes
  std::vector<Slot> slots_;
  std::uint64_t counted_ = 0;
};

}  // namespace ringside::forward

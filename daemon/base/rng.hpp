// The only source of randomness in the deterministic, I/O-free code: xoshiro256** seeded by splitmix64
// (Blackman and Vigna, 2018), so that one seed gives the same bits on every compiler and library.
// std::shuffle and std::uniform_int_distribution do not guarantee that.
#pragma once

#include <array>
#include <bit>
#include <cassert>
#include <cstdint>
#include <span>
#include <utility>

namespace ringside {

class Rng {
 public:
  explicit constexpr Rng(std::uint64_t seed) noexcept {
    for (auto& word : state_) {
      seed += 0x9e3779b97f4a7c15U;
      std::uint64_t z = seed;
      z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9U;
      z = (z ^ (z >> 27)) * 0x94d049bb133111ebU;
      word = z ^ (z >> 31);
    }
  }

  constexpr std::uint64_t next() noexcept {
    const std::uint64_t result = std::rotl(state_[1] * 5, 7) * 9;
    const std::uint64_t t = state_[1] << 17;
    state_[2] ^= state_[0];
    state_[3] ^= state_[1];
    state_[1] ^= state_[2];
    state_[0] ^= state_[3];
    state_[2] ^= t;
    state_[3] = std::rotl(state_[3], 45);
    return result;
  }

  // Returns a uniform number in [0, bound), by rejection sampling.
  constexpr std::uint64_t below(std::uint64_t bound) noexcept {
    assert(bound != 0);
    const std::uint64_t limit = -bound % bound;
    for (;;) {
      const std::uint64_t x = next();
      if (x >= limit) return x % bound;
    }
  }

  // True with probability parts / whole.
  constexpr bool chance(std::uint64_t parts, std::uint64_t whole) noexcept { return below(whole) < parts; }

  template <class T>
  constexpr void shuffle(std::span<T> items) noexcept {
    for (std::size_t i = items.size(); i > 1; --i) std::swap(items[i - 1], items[below(i)]);
  }

  // Returns a new generator seeded from this one. Drawing from the new generator does not advance this one.
  constexpr Rng fork() noexcept { return Rng(next()); }

 private:
  std::array<std::uint64_t, 4> state_{};
};

}  // namespace ringside

// Limits retries of requests that may already have run to a percentage of all requests in the last 10 s. A
// failing app loses many requests at once, and retrying all of them would double its load at the worst
// moment. The first few retries are always allowed, so that a daemon with little traffic can still retry.
// Each worker has its own budget.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

#include "daemon/base/time.hpp"

namespace ringside::forward {

class RetryBudget {
 public:
  static constexpr std::uint64_t always = 10;  // retries that are always allowed per ten seconds

  explicit RetryBudget(int percent) : percent_(static_cast<std::uint64_t>(percent)) {}

  void count_request(Instant now) noexcept {
    advance_to(now);
    ++buckets_[index_of(newest_second_)].requests;
    ++requests_;
  }

  // Takes one retry from the budget. Returns false if the budget is exhausted.
  [[nodiscard]] bool take(Instant now) noexcept {
    advance_to(now);
    if (retries_ >= std::max(always, requests_ * percent_ / 100)) return false;
    ++buckets_[index_of(newest_second_)].retries;
    ++retries_;
    return true;
  }

 private:
  static constexpr std::int64_t window_seconds =
      10;  // number of one-second buckets, including the current one

  struct Bucket {
    std::uint64_t requests = 0, retries = 0;
  };

  static std::size_t index_of(std::int64_t second) noexcept {
    return static_cast<std::size_t>(second % window_seconds);
  }

  // Drops the buckets that have left the window.
  void advance_to(Instant now) noexcept {
    const auto second = std::chrono::duration_cast<std::chrono::seconds>(now.time_since_epoch()).count();
    if (second <= newest_second_) return;
    for (auto expired = std::max(newest_second_ + 1, second - window_seconds + 1); expired <= second;
         ++expired) {
      Bucket& bucket = buckets_[index_of(expired)];
      requests_ -= bucket.requests;
      retries_ -= bucket.retries;
      bucket = {};
    }
    newest_second_ = second;
  }

  std::uint64_t percent_;
  std::array<Bucket, window_seconds> buckets_{};
  std::int64_t newest_second_ = 0;            // the second that the newest bucket covers
  std::uint64_t requests_ = 0, retries_ = 0;  // sums over all buckets
};

}  // namespace ringside::forward

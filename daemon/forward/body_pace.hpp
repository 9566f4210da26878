// Measures how fast a client sends a request body. Time during which the next hop applies backpressure does
// not count, because the client cannot send then.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::forward {

class BodyPace {
 public:
  // Restarts all time measurements. Bytes that have already arrived still count.
  void start(Instant now) { started_at_ = last_progress_at_ = last_milestone_at_ = now; }

  // Records that `bytes` more bytes of the body have arrived.
  void arrived(Instant now, std::size_t bytes) {
    last_progress_at_ = now;
    if (bytes_ % limits::stall_bytes + bytes >= limits::stall_bytes) last_milestone_at_ = now;
    bytes_ += bytes;
  }

  // Records that the next hop applied backpressure from the arrival of the last bytes until `now`.
  void delayed_until(Instant now) {
    const Duration waited = now - std::exchange(last_progress_at_, now);
    started_at_ += waited;
    last_milestone_at_ += waited;
  }

  [[nodiscard]] std::uint64_t bytes() const { return bytes_; }
  // Returns how long the client has been silent although it was free to send.
  [[nodiscard]] Duration pause(Instant now) const { return now - last_progress_at_; }
  // Returns when the body begins to count as stalled. Sending fast earlier does not postpone this time.
  [[nodiscard]] Instant stalled_at() const { return last_milestone_at_ + limits::stall_time; }

  // Whether `grace` has elapsed and the client's average rate is below limits::body_bytes_a_second.
  [[nodiscard]] bool is_too_slow(Instant now, Duration grace) const {
    const auto seconds = std::chrono::floor<std::chrono::seconds>(now - started_at_).count();
    return now - started_at_ >= grace &&
           bytes_ < static_cast<std::uint64_t>(seconds) * limits::body_bytes_a_second;
  }

 private:
  std::uint64_t bytes_ = 0;
  Instant started_at_{};
  Instant last_progress_at_{};   // when bytes last arrived, or backpressure last ended
  Instant last_milestone_at_{};  // when the body last reached a multiple of limits::stall_bytes
};

}  // namespace ringside::forward

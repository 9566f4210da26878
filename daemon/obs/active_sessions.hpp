// Counts the clients' sticky sessions that are active at this node's app, meaning that they had a request
// within limits::session_idle. All workers share one fixed-size, lock-free table. A drain waits until no
// session is active (control/drain.hpp).
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::obs {

class ActiveSessions {
 public:
  // Allocates the table and starts counting sessions; until then no memory is used. Call from one thread.
  void enable() {
    if (memory_) return;
    memory_ = std::make_unique<Slot[]>(limits::session_slots);
    slots_.store(memory_.get(), std::memory_order_release);
  }

  // Records that a session is active. `session` is the hash of its id. If all of its candidate slots are
  // taken, the least recently used one is overwritten.
  void touch(std::uint32_t session, Instant now) const noexcept {
    Slot* const slots = slots_.load(std::memory_order_acquire);
    if (slots == nullptr) return;
    const std::uint64_t new_value = std::uint64_t{session} << 32 | seconds(now);
    Slot* oldest = nullptr;
    std::uint64_t oldest_value = 0;
    for (std::uint32_t i = 0; i < candidate_slots; ++i) {
      auto& slot = slots[(session + i) % limits::session_slots];
      const std::uint64_t value = slot.load(std::memory_order_relaxed);
      if (value >> 32 == session && value != 0) return slot.store(new_value, std::memory_order_relaxed);
      if (oldest != nullptr && last_use_of(value) >= last_use_of(oldest_value)) continue;
      oldest = &slot;
      oldest_value = value;
    }
    oldest->store(new_value, std::memory_order_relaxed);
  }

  // Stops counting a session as active.
  void end(std::uint32_t session) const noexcept {
    Slot* const slots = slots_.load(std::memory_order_acquire);
    if (slots == nullptr) return;
    for (std::uint32_t i = 0; i < candidate_slots; ++i) {
      auto& slot = slots[(session + i) % limits::session_slots];
      if (slot.load(std::memory_order_relaxed) >> 32 == session) slot.store(0, std::memory_order_relaxed);
    }
  }

  [[nodiscard]] std::int64_t count(Instant now) const noexcept {
    const Slot* const slots = slots_.load(std::memory_order_acquire);
    std::int64_t active = 0;
    constexpr auto idle = static_cast<std::uint32_t>(std::chrono::seconds(limits::session_idle).count());
    for (std::size_t i = 0; slots != nullptr && i < limits::session_slots; ++i) {
      const std::uint32_t seen = last_use_of(slots[i].load(std::memory_order_relaxed));
      if (seen != 0 && seen + idle >= seconds(now)) ++active;
    }
    return active;
  }

 private:
  using Slot = std::atomic<std::uint64_t>;  // session hash << 32, plus last use in seconds; 0: free
  static constexpr std::uint32_t candidate_slots = 8;

  static std::uint32_t seconds(Instant now) noexcept {
    return static_cast<std::uint32_t>(
        std::chrono::duration_cast<std::chrono::seconds>(now.time_since_epoch()).count() + 1);
  }
  static std::uint32_t last_use_of(std::uint64_t value) noexcept { return static_cast<std::uint32_t>(value); }

  std::unique_ptr<Slot[]> memory_;
  std::atomic<Slot*> slots_ = nullptr;  // null before enable()
};

}  // namespace ringside::obs

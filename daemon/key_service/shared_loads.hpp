// This node's own load, and what it knows of the others' (keys/loads.hpp). Shared by all threads.
#pragma once

#include <algorithm>
#include <mutex>

#include "daemon/keys/loads.hpp"
#include "daemon/obs/metric.hpp"

namespace ringside::keys {

class SharedLoads {
 public:
  explicit SharedLoads(const obs::Gauge& held_keys) : held_keys_(held_keys) {}

  // Calls `use` with the Loads and the own Load, under the lock. `use` must not call the KeyService.
  auto with(const auto& use) {
    const std::lock_guard lock(mutex_);
    return use(others_, own_locked());
  }
  [[nodiscard]] Load own() {
    return with([](Loads&, Load load) { return load; });
  }

  // Counts a request in this part of the load, if that is below `bound`. give_back() must follow.
  using Part = std::uint32_t Load::*;
  [[nodiscard]] bool take(Part part, std::uint32_t bound) {
    const std::lock_guard lock(mutex_);
    if (own_locked().*part >= bound) return false;
    ++(taken_.*part);
    return true;
  }
  void give_back(Part part, bool began_session) {
    const std::lock_guard lock(mutex_);
    --(taken_.*part);
    new_sessions_ += began_session;
  }

  // Call once a second with the number of active sessions. A new session may count there only from its second
  // request, which a client without cookies never sends. So the new ones that do not show up fade.
  void count_sessions(std::uint32_t active) {
    const std::lock_guard lock(mutex_);
    new_sessions_ -= std::min(new_sessions_, active - std::min(active, sessions_));
    if (++seconds_ % 8 == 0) new_sessions_ = new_sessions_ * 7 / 8;
    sessions_ = active;
  }

 private:
  [[nodiscard]] Load own_locked() const {
    return {static_cast<std::uint32_t>(held_keys_.value()) + sessions_ + new_sessions_ + taken_.keys,
            taken_.requests};
  }

  const obs::Gauge& held_keys_;
  std::mutex mutex_;
  Loads others_;
  Load taken_;
  std::uint32_t sessions_ = 0, new_sessions_ = 0, seconds_ = 0;
};

}  // namespace ringside::keys

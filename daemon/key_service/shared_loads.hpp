// Thread-safe access to this member's own load and the last known loads of the others (ownership/loads.hpp).
//
// A load has two counts: sessions plus keys pinned to (kept on) the member, and requests in flight.
#pragma once

#include <algorithm>
#include <mutex>

#include "daemon/obs/metric.hpp"
#include "daemon/ownership/loads.hpp"

namespace ringside::keys {

class SharedLoads {
 public:
  explicit SharedLoads(const obs::Gauge& held_keys) : held_keys_(held_keys) {}

  // Calls `use` under the lock, with the other members' Loads and this member's Load. `use` must not call the
  // KeyService.
  auto with(const auto& use) {
    const std::lock_guard lock(mutex_);
    return use(other_loads_, own_load_locked());
  }
  // This member's current load.
  [[nodiscard]] ownership::Load own() {
    return with([](ownership::Loads&, ownership::Load load) { return load; });
  }

  // take() adds one request to the chosen count of the load, and returns false instead if that count has
  // reached `bound`. Each successful take() must be followed by give_back().
  using Part = std::uint32_t ownership::Load::*;
  [[nodiscard]] bool take(Part counter, std::uint32_t bound) {
    const std::lock_guard lock(mutex_);
    if (own_load_locked().*counter >= bound) return false;
    ++(reserved_.*counter);
    return true;
  }
  void give_back(Part counter, bool began_session) {
    const std::lock_guard lock(mutex_);
    --(reserved_.*counter);
    new_sessions_ += began_session;
  }

  // Call once a second with the number of active sessions. A new session may only appear in that number from
  // its second request, which a client without cookies never sends. So new sessions are counted separately,
  // and that count decays if they don't show up.
  void count_sessions(std::uint32_t active) {
    const std::lock_guard lock(mutex_);
    new_sessions_ -= std::min(new_sessions_, active - std::min(active, sessions_));
    if (++seconds_ % 8 == 0) new_sessions_ = new_sessions_ * 7 / 8;
    sessions_ = active;
  }

 private:
  [[nodiscard]] ownership::Load own_load_locked() const {
    return {static_cast<std::uint32_t>(held_keys_.value()) + sessions_ + new_sessions_ + reserved_.keys,
            reserved_.requests};
  }

  const obs::Gauge& held_keys_;
  std::mutex mutex_;
  ownership::Loads other_loads_;
  ownership::Load reserved_;  // added by take() and not yet given back
  std::uint32_t sessions_ = 0, new_sessions_ = 0, seconds_ = 0;
};

}  // namespace ringside::keys

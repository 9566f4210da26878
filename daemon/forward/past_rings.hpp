// Remembers the rings of the last ten seconds, to tell whether this node owned a key recently. While a ring
// change propagates, members disagree about who owns a key. A request that runs out of hops is then served by
// the last node on its path that owned the key recently, instead of failing. Each worker has its own
// instance.
#pragma once

#include <deque>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"
#include "daemon/ring/snapshot.hpp"

namespace ringside::forward {

class PastRings {
 public:
  // Records a ring that has just been replaced. Only the newest limits::past_rings rings are kept.
  void note(Instant now, ring::SnapshotPtr replaced) {
    while (!rings_.empty() && (rings_.front().expires_at <= now || rings_.size() >= limits::past_rings))
      rings_.pop_front();
    rings_.push_back({std::move(replaced), now + limits::owned_lately});
  }
  // Drops all recorded rings. Called while the app is down, because it cannot serve its former keys then.
  void forget() { rings_.clear(); }

  // Whether the member at `address` owned `key` in any of the remembered rings.
  [[nodiscard]] bool owned(Instant now, std::string_view key, std::string_view address) const {
    for (const PastRing& past : rings_) {
      if (past.expires_at <= now) continue;
      const auto id = past.ring->owner(key);
      if (id && past.ring->server(*id).address == address) return true;
    }
    return false;
  }

 private:
  struct PastRing {
    ring::SnapshotPtr ring;
    Instant expires_at;
  };
  std::deque<PastRing> rings_;  // the oldest first
};

}  // namespace ringside::forward

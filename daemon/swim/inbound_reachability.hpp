// Checks whether other members can connect to this member's advertised address (decision 0058). A member that
// is behind a firewall or NAT, or has a wrong `advertise`, can reach all the others while none of them can
// reach it, so all requests for its keys fail. To detect this, the member asks others to ping it, by sending
// a ping-req with itself as the target. It does so after joining, and whenever it has been declared suspect
// or faulty. While it is unreachable, it owns no keys and keeps repeating the check.
//
// A refused connection proves that this node is unreachable. A timeout may have other causes, so it only
// counts after several checks in a row, and only if this node's own pings were answered in the meantime.
// InboundReachability makes the decisions, and node_self.cpp sends the ping-reqs. Control thread only.
//
// A helper is a member that pings a target on this node's behalf, when asked to by a ping-req message.
#pragma once

#include <algorithm>
#include <cassert>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "daemon/base/time.hpp"
#include "daemon/swim/prober.hpp"

namespace ringside::swim {

class InboundReachability {
 public:
  enum class Verdict : std::uint8_t { reachable, unreachable };

  explicit InboundReachability(bool enabled) : enabled_(enabled) {}

  // Schedules a check as soon as possible, but no earlier than `pause` after the previous check ended.
  void request(Instant now) {
    if (enabled_ && next_ == never && left_ == 0) next_ = std::max(now, ended_ + pause);
  }
  // Called when the address changes. The old verdict applies until a helper has reached the new address.
  void moved(Instant now) {
    abort_check();
    judged_ = false;
    if (enabled_) next_ = now;
  }
  void stop() {
    abort_check();
    unreachable_ = false;
  }
  // Call when a ping from this node times out. The network may be at fault, so the helpers' timeouts so far
  // are discarded.
  void own_ping_failed() { silences_ = 0; }
  [[nodiscard]] Instant next_deadline() const { return next_; }

  // Starts a check at next_deadline() and returns its number. With no helpers, the check is retried later.
  std::uint64_t begin(Instant now, std::size_t helpers) {
    assert(left_ == 0);
    next_ = helpers == 0 ? now + pause : never;
    left_ = helpers;
    reached_ = refused_ = silent_ = false;
    return ++number_;
  }
  // Records a helper's report. Returns the verdict if it is the first one or has changed, else nullopt.
  [[nodiscard]] std::optional<Verdict> on_helper(Instant now, std::uint64_t check, HelperReport says) {
    if (check != number_ || left_ == 0) return std::nullopt;
    --left_;
    reached_ = reached_ || says == HelperReport::reachable;
    refused_ = refused_ || says == HelperReport::refused;
    silent_ = silent_ || says == HelperReport::unreachable;
    if (!reached_ && left_ > 0) return std::nullopt;
    left_ = 0;
    ended_ = now;
    silences_ = reached_ ? 0 : silences_ + (silent_ ? 1 : 0);
    const bool is_sure = reached_ || refused_ || silences_ >= silences_wanted;
    const bool is_news = is_sure && (!judged_ || unreachable_ == reached_);
    if (is_sure) {
      unreachable_ = !reached_;
      judged_ = true;
    }
    if (!reached_) next_ = now + pause;
    if (!is_news) return std::nullopt;
    return unreachable_ ? Verdict::unreachable : Verdict::reachable;
  }

  [[nodiscard]] bool unreachable() const { return unreachable_; }

  static constexpr Duration pause = std::chrono::seconds(1);  // minimum time between two checks

 private:
  static constexpr int silences_wanted = 3;

  void abort_check() {
    next_ = never;
    left_ = 0;
    ++number_;
    silences_ = 0;
  }

  bool enabled_;
  Instant next_ = never;
  Instant ended_{};  // end of the last check
  std::uint64_t number_ = 0;
  std::size_t left_ = 0;                                     // helpers that have not answered
  bool reached_ = false, refused_ = false, silent_ = false;  // what helpers of this check have reported
  int silences_ = 0;                                         // consecutive checks with a timeout
  bool judged_ = false;
  bool unreachable_ = false;
};

}  // namespace ringside::swim

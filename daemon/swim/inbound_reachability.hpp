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
    if (enabled_ && next_check_ == never && pending_helpers_ == 0)
      next_check_ = std::max(now, last_check_end_ + pause);
  }
  // Called when the address changes. The old verdict applies until a helper has reached the new address.
  void on_address_changed(Instant now) {
    abort_check();
    has_verdict_ = false;
    if (enabled_) next_check_ = now;
  }
  void stop() {
    abort_check();
    unreachable_ = false;
  }
  // Call when a ping from this node times out. The network may be at fault, so the helpers' timeouts so far
  // are discarded.
  void own_ping_failed() { timed_out_checks_ = 0; }
  [[nodiscard]] Instant next_deadline() const { return next_check_; }

  // Starts a check at next_deadline() and returns its number. With no helpers, the check is retried later.
  std::uint64_t begin(Instant now, std::size_t helpers) {
    assert(pending_helpers_ == 0);
    next_check_ = helpers == 0 ? now + pause : never;
    pending_helpers_ = helpers;
    any_reached_ = any_refused_ = any_timed_out_ = false;
    return ++check_number_;
  }
  // Records a helper's report. Returns the verdict if it is the first one or has changed, else nullopt.
  [[nodiscard]] std::optional<Verdict> on_helper(Instant now, std::uint64_t check, HelperReport report) {
    if (check != check_number_ || pending_helpers_ == 0) return std::nullopt;
    --pending_helpers_;
    any_reached_ = any_reached_ || report == HelperReport::reachable;
    any_refused_ = any_refused_ || report == HelperReport::refused;
    any_timed_out_ = any_timed_out_ || report == HelperReport::unreachable;
    if (!any_reached_ && pending_helpers_ > 0) return std::nullopt;
    pending_helpers_ = 0;
    last_check_end_ = now;
    timed_out_checks_ = any_reached_ ? 0 : timed_out_checks_ + (any_timed_out_ ? 1 : 0);
    const bool is_sure = any_reached_ || any_refused_ || timed_out_checks_ >= timed_out_checks_needed;
    const bool is_news = is_sure && (!has_verdict_ || unreachable_ == any_reached_);
    if (is_sure) {
      unreachable_ = !any_reached_;
      has_verdict_ = true;
    }
    if (!any_reached_) next_check_ = now + pause;
    if (!is_news) return std::nullopt;
    return unreachable_ ? Verdict::unreachable : Verdict::reachable;
  }

  [[nodiscard]] bool unreachable() const { return unreachable_; }

  static constexpr Duration pause = std::chrono::seconds(1);  // minimum time between two checks

 private:
  static constexpr int timed_out_checks_needed = 3;

  void abort_check() {
    next_check_ = never;
    pending_helpers_ = 0;
    ++check_number_;
    timed_out_checks_ = 0;
  }

  bool enabled_;
  Instant next_check_ = never;
  Instant last_check_end_{};  // end of the last check
  std::uint64_t check_number_ = 0;
  std::size_t pending_helpers_ = 0;  // helpers that have not answered
  bool any_reached_ = false, any_refused_ = false,
       any_timed_out_ = false;  // what helpers of this check have reported
  int timed_out_checks_ = 0;    // consecutive checks with a timeout
  bool has_verdict_ = false;
  bool unreachable_ = false;
};

}  // namespace ringside::swim

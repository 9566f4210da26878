// A circuit breaker for one other member. It opens after several consecutive failures. While it is open, only
// one request per probe interval is let through, as a probe. Any response from the member closes the breaker.
//
// A member that this node cannot reach may still be alive. After BreakerPolicy::detour, a third member relays
// the requests, if one can. Otherwise the requests wait, because gossip may soon declare the member dead and
// give its keys to new owners. After BreakerPolicy::hold, they are refused at once.
//
// There is no half-open state: if a probe's result is lost, another probe is sent after the interval. A
// breaker that sees no requests becomes stale, because without requests it cannot notice that the member has
// recovered.
#pragma once

#include <cstdint>

#include "daemon/base/time.hpp"

namespace ringside::forward {

struct BreakerPolicy {
  int failures = 5;                                 // consecutive failures that open the breaker; 0: never
  Duration open = std::chrono::milliseconds(1000);  // interval between probes
  // `detour` and `hold` are measured from the first failure.
  Duration detour{};  // after this time, requests go through another member
  Duration hold{};    // after this time, requests without a detour are refused
  Duration idle{};    // without a request for this long, the breaker is stale
};

class Breaker {
 public:
  // Send directly, send through a third member, keep the request waiting, or fail it at once.
  enum class Verdict : std::uint8_t { send, detour, hold, refuse };

  // Decides what to do with one request. `can_detour` says that a third member could relay the request. If an
  // open breaker returns `send`, this request is the probe.
  [[nodiscard]] Verdict ask(Instant now, const BreakerPolicy& policy, bool can_detour) noexcept {
    last_used_at_ = now;
    if (!open_) return Verdict::send;
    if (now >= probe_at_) {
      probe_at_ = now + policy.open;
      return Verdict::send;
    }
    if (can_detour && now >= first_failure_at_ + policy.detour) return Verdict::detour;
    return now < first_failure_at_ + policy.hold ? Verdict::hold : Verdict::refuse;
  }

  // Records a failure, and returns true if that opened the breaker. Failures while the breaker is open, such
  // as those of requests that were already in flight, have no effect.
  bool fail(Instant now, const BreakerPolicy& policy) noexcept {
    last_used_at_ = now;
    if (failures_ == 0) first_failure_at_ = now;
    if (open_ || policy.failures == 0 || ++failures_ < policy.failures) return false;
    open_ = true;
    probe_at_ = now + policy.open;
    return true;
  }

  void end_pause() noexcept { probe_at_ = {}; }  // makes the next request a probe

  [[nodiscard]] Instant stale_at(const BreakerPolicy& policy) const noexcept {
    return last_used_at_ + policy.idle;
  }
  [[nodiscard]] bool open() const noexcept { return open_; }
  [[nodiscard]] Instant probe_at() const noexcept { return probe_at_; }  // next probe's time, if open()

 private:
  bool open_ = false;
  int failures_ = 0;
  Instant first_failure_at_{};  // time of the first of the consecutive failures
  Instant probe_at_{};
  Instant last_used_at_{};
};

}  // namespace ringside::forward

// One worker's circuit breakers (daemon/forward/breaker.hpp), one for each member whose connections are
// failing. The app has no breaker, because its health check decides whether it gets requests
// (control/app/app_health.hpp). The table only lists members whose last connection failed, so it is empty in
// normal operation.
//
// A detour sends a request through a third member (the relay) when this node cannot reach its target. The
// view is this worker's current snapshot of the cluster's state.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/forward/breaker.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

class Breakers {
 public:
  using Verdict = forward::Breaker::Verdict;

  struct Answer {
    Verdict verdict = Verdict::send;
    std::string_view relay_address{};  // for Verdict::detour: the relay's address; valid until the next view
    bool has_failed = false;           // the last connection to the member failed
  };

  explicit Breakers(Context&);

  // Decides whether a request may go to `address`. `allows_detour` allows a detour through a third member.
  [[nodiscard]] Answer ask(std::string_view address, bool allows_detour) {
    return failing_members_.empty() ? Answer{} : decide_for_failing_member(address, allows_detour);
  }
  // Returns the seconds (at least 1) until the open breaker for `address` lets a probe request through.
  [[nodiscard]] int retry_after_s(std::string_view address);
  // Call when the member has responded. Closes its breaker.
  void answered(std::string_view address) {
    if (!failing_members_.empty()) remove(address);
  }
  // Records a failed connection to the member, which may open its breaker.
  void failed(std::string_view address, std::string_view why);
  // Call if `relay` cannot reach `address` either. That relay is not used for detours to `address` again
  // until a probe finds that no other relay is left.
  void avoid_relay(std::string_view address, std::string_view relay);
  // Call after the view has changed. Drops stale breakers, and those of members that are dead or have left.
  void review();

 private:
  struct FailingMember {
    std::string address;
    std::int64_t incarnation;  // the member's incarnation at the last review()
    forward::Breaker breaker{};
    std::vector<std::string> avoided_relays{};  // relays that were passed to avoid_relay()
  };
  [[nodiscard]] Answer decide_for_failing_member(std::string_view address, bool allows_detour);
  [[nodiscard]] bool is_suspect(std::string_view address) const;
  // Whether a member that has left the ring still needs to be reachable, because it may be finishing requests
  // or holding sockets that receive output.
  [[nodiscard]] bool has_left_but_runs(const api::MemberView&) const;
  [[nodiscard]] std::string_view pick_relay(const FailingMember&);  // a relay's address; empty: none
  [[nodiscard]] FailingMember* find(std::string_view address);
  void remove(std::string_view address);
  [[nodiscard]] std::int64_t incarnation_of(std::string_view address) const;  // 0 if not reachable

  Context& context_;
  forward::BreakerPolicy policy_;
  std::vector<FailingMember> failing_members_;
  net::Timer review_timer_{context_.timers, [this] { review(); }};  // runs while there are records
};

}  // namespace ringside::worker

// Decides whether a member (the target) is certainly dead, because its host refuses connections. A helper is
// a member that pings a target on this node's behalf, in response to a ping-req.
#include "daemon/swim/death_probe.hpp"

#include <algorithm>
#include <cassert>

namespace ringside::swim {
namespace {

constexpr int pings_max = 4;
constexpr int refusals_needed_alone = 2;
// The target must also refuse this many helpers (or the only helper), because a firewall might be refusing
// just this node.
constexpr int refused_helpers_wanted = 2;

}  // namespace

DeathProbe::Next DeathProbe::wait_before_next_ping(Instant now, Duration time) {
  next_ping_ = now + time;
  return Next::wait;
}

DeathProbe::Next DeathProbe::on_ping(Instant now, PingResult result, bool alone) {
  ++pings_;
  const bool may_ping_again = pings_ < pings_max;
  const Next fallback = alone ? Next::unreachable : Next::ask;
  switch (result) {
    case PingResult::alive: return Next::alive;
    case PingResult::silent: return fallback;
    case PingResult::lost:  // retry on a fresh connection; an exiting process may break several
      if (!may_ping_again) return fallback;
      return pings_ == 1 ? Next::ping : wait_before_next_ping(now, pings_ == 2 ? end_pause : refusal_pause);
    case PingResult::refused:
      ++refusals_;
      if (!alone) return Next::ask;
      if (refusals_ >= refusals_needed_alone) return Next::dead;
      return may_ping_again ? wait_before_next_ping(now, refusal_pause) : Next::unreachable;
  }
  return fallback;
}

void DeathProbe::ask(std::size_t helpers) {
  assert(helpers > 0);
  pending_helpers_ = helpers;
  helpers_ = static_cast<int>(helpers);
}

DeathProbe::Next DeathProbe::on_helper(HelperReport report) {
  assert(pending_helpers_ > 0);
  --pending_helpers_;
  switch (report) {
    case HelperReport::reachable: return Next::alive;
    case HelperReport::refused: ++refused_helpers_; [[fallthrough]];
    case HelperReport::unreachable: any_helper_missed_target_ = true; break;
    case HelperReport::gone: --helpers_; break;
    case HelperReport::nothing: ++silent_helpers_; break;
  }
  if (refused() && refused_helpers_ >= std::clamp(helpers_, 1, refused_helpers_wanted)) return Next::dead;
  if (pending_helpers_ > 0) return Next::wait;
  // If the target and all helpers refuse connections, this node may be the one that is cut off, so the target
  // only becomes suspect.
  const bool nobody_left = helpers_ == 0 && refused();
  return any_helper_missed_target_ || nobody_left ? Next::unreachable : Next::inconclusive;
}

}  // namespace ringside::swim

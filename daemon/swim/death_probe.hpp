// Fast confirmation that a member is dead (daemon/decisions/0020). When a process exits, its host immediately
// refuses new connections, so there is no need to wait for SWIM's suspect timeout. A broken or refused
// connection therefore starts a probe right away: first a ping over a fresh connection, then ping-reqs
// through other members (helpers). The target is dead if it refuses connections from this node and from two
// helpers. A timeout proves nothing, so a target that doesn't respond becomes suspect as usual.
//
// DeathProbe makes the decisions, and node_death.cpp sends the calls and applies the verdict. Control thread
// only.
#pragma once

#include <cstddef>
#include <cstdint>

#include "daemon/base/time.hpp"
#include "daemon/swim/prober.hpp"

namespace ringside::swim {

class DeathProbe {
 public:
  enum class PingResult : std::uint8_t {
    alive,
    refused,  // the probed member is no longer listening at its address
    lost,     // the connection broke, which proves nothing because it may have been stale
    silent,   // no valid response in time
  };
  enum class Next : std::uint8_t {
    wait,  // wait for more responses, or until next_ping()
    ping,
    ask,  // send ping-reqs to helpers
    // The remaining values are verdicts, which end the probe.
    alive,
    dead,
    unreachable,  // declare the member suspect
    inconclusive,
  };

  // `incarnation`: the probed member's current incarnation. The verdict does not apply to later incarnations.
  DeathProbe(std::uint64_t number, std::int64_t incarnation) : number_(number), incarnation_(incarnation) {}

  // Returns the next step after a ping. If no helper exists (`alone`), two refused pings prove the death.
  [[nodiscard]] Next on_ping(Instant now, PingResult result, bool alone);
  void ask(std::size_t helpers);  // records the number of ping-reqs sent; at least one
  [[nodiscard]] Next on_helper(HelperReport report);
  [[nodiscard]] Instant next_ping() const { return next_ping_; }  // `never` unless on_ping() said to wait
  // Call when the next ping is sent.
  void pinging() { next_ping_ = never; }

  [[nodiscard]] std::uint64_t number() const { return number_; }  // matches responses to this probe
  [[nodiscard]] std::int64_t incarnation() const { return incarnation_; }
  [[nodiscard]] bool refused() const { return refusals_ > 0; }            // a ping by this node was refused
  [[nodiscard]] int refused_helpers() const { return refused_helpers_; }  // helpers that the target refused
  [[nodiscard]] int silent_helpers() const { return silent_helpers_; }

  static constexpr Duration refusal_pause = Millis(100);
  static constexpr Duration end_pause = Millis(3);  // lets an exiting process finish before the next ping

 private:
  [[nodiscard]] Next wait_before_next_ping(Instant now, Duration);

  std::uint64_t number_;
  std::int64_t incarnation_;
  Instant next_ping_ = never;
  int pings_ = 0, refusals_ = 0;
  std::size_t pending_helpers_ = 0;  // helpers that have not responded yet
  int helpers_ = 0;  // helpers that were asked, except those that refused this node's connection
  int refused_helpers_ = 0, silent_helpers_ = 0;
  bool any_helper_missed_target_ = false;
};

}  // namespace ringside::swim

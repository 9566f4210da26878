// Infection-style dissemination (SWIM section 4.1): changes are piggybacked on pings and their answers until
// each has been sent about `limit` times (spec D.1 to D.3), which reaches all members with near certainty.
// Two additions: deaths are sent at once, and whole member lists are limited. Control thread only.
#pragma once

#include <algorithm>
#include <cassert>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/time.hpp"
#include "proto/ringpop/messages.hpp"

namespace ringside::swim {

class Dissemination {
 public:
  // Covers all changes recorded so far. A later change that replaces one of them is not covered.
  struct Mark {
    std::uint64_t serial = 0;
  };

  // factor * ceil(log10(pingable + 1)); 0 without other members: then a change is sent once (spec D.1).
  // Returns true if the limit has changed.
  bool set_limit(int factor, std::size_t pingable);
  void record(ringpop::Change change);  // replaces the recorded change of the same address
  void forget(std::string_view address);

  // As sender of a ping or ping-req: all changes. They count as sent when the call has succeeded, so
  // unanswered calls do not count towards the limit.
  [[nodiscard]] std::vector<ringpop::Change> all() const;
  [[nodiscard]] Mark mark() const { return {last_serial_}; }
  void delivered(Mark);

  // As receiver: all changes except those that the requester declared itself. They count as sent (spec D.3).
  struct Told {
    std::vector<ringpop::Change> changes;
    std::size_t filtered = 0;  // omitted changes that the requester declared
  };
  Told answer_to(std::string_view requester, std::int64_t requester_incarnation);

  [[nodiscard]] std::size_t size() const { return changes_.size(); }
  [[nodiscard]] int limit() const { return limit_; }

 private:
  struct Recorded {
    ringpop::Change change;
    std::uint64_t serial;
    int told = 0;
  };
  using Changes = std::map<std::string, Recorded, std::less<>>;  // by address
  Changes::iterator told_once_more(Changes::iterator at);        // drops it at the limit; returns the next

  Changes changes_;
  std::uint64_t last_serial_ = 0;
  int limit_ = 0;
};

// Schedules sending a change at once to a few members, instead of with the next pings (decision 0051). Until
// a death is known everywhere, requests go to the dead member. This happens at most once a period, so that
// the loss of half a cluster causes no flood. A member that enters the ring announces itself in the same way.
class UrgentGossip {
 public:
  explicit UrgentGossip(Duration period) : period_(period) {}

  void add(Instant now) {
    if (due_ == never) due_ = std::max(now, quiet_until_);
  }
  [[nodiscard]] Instant next_deadline() const { return due_; }
  void take(Instant now) {  // at next_deadline(): the changes are sent now
    due_ = never;
    quiet_until_ = now + period_;
  }

 private:
  Duration period_;
  Instant due_ = never;
  Instant quiet_until_{};
};

// Limits whole member lists (decision 0049): those sent in answers to pings (full syncs, spec D.3) and those
// fetched from peers (reverse ones, D.4).
class FullSyncs {
 public:
  // `at_once`: the burst size for sent lists, as when many members start together, and the limit of
  // concurrent fetches. `pause`: the interval between two sent lists, per row of the list.
  FullSyncs(int at_once, Millis pause) : at_once_(at_once), pause_(pause) {}

  bool may_send(Instant now, std::size_t rows) {
    const Duration pause = static_cast<int>(rows) * pause_;
    const Instant paid_at = std::max(paid_at_, now) + pause;
    if (paid_at > now + at_once_ * pause) return false;
    paid_at_ = paid_at;
    return true;
  }
  bool may_fetch() {  // true: end_fetch() has to follow
    if (fetching_ >= at_once_) return false;
    ++fetching_;
    return true;
  }
  void end_fetch() {
    assert(fetching_ > 0);
    --fetching_;
  }

 private:
  int at_once_;
  Millis pause_;
  int fetching_ = 0;
  Instant paid_at_{};  // when the pauses for all lists sent so far are over
};

}  // namespace ringside::swim

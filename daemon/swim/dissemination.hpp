// Infection-style dissemination (SWIM section 4.1). Each change is piggybacked on pings and their responses
// until it has been sent about `limit` times (proto/spec/ringpop.md, D.1 to D.3), by which time it has almost
// certainly reached every member. Unlike in SWIM, deaths are sent immediately and full syncs are
// rate-limited. Control thread only.
#pragma once

#include <algorithm>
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
  // A change's serial number. Save mark() when sending a call, and pass it to delivered() when the response
  // arrives.
  using Mark = std::uint64_t;

  // Sets how often a change is sent: factor * ceil(log10(pingable + 1)). With no other members this is 0,
  // and a change is sent once (spec D.1). Returns true if the limit has changed.
  bool set_limit(int factor, std::size_t pingable);
  void record(ringpop::Change change);  // replaces any earlier change for the same address
  void forget(std::string_view address);

  // Returns all changes, for an outgoing ping or ping-req. They count as sent only after delivered(), so
  // unanswered calls do not count towards the limit.
  [[nodiscard]] std::vector<ringpop::Change> all() const;
  [[nodiscard]] Mark mark() const { return last_serial_; }
  void delivered(Mark);

  // The changes to send in a response. answer_to() omits those that came from the requester (spec D.3).
  struct Batch {
    std::vector<ringpop::Change> changes;
    std::size_t filtered = 0;  // number of changes omitted because the requester declared them
    bool full_sync = false;    // `changes` was replaced with the whole member list
  };
  Batch answer_to(std::string_view requester, std::int64_t requester_incarnation);

  [[nodiscard]] std::size_t size() const { return changes_.size(); }
  [[nodiscard]] int limit() const { return limit_; }

 private:
  struct PendingChange {
    ringpop::Change change;
    std::uint64_t serial;
    int sends = 0;
  };
  using Changes = std::map<std::string, PendingChange, std::less<>>;  // by address
  Changes::iterator count_send(Changes::iterator at);  // erases `at` after limit_ sends; returns next item

  Changes changes_;
  std::uint64_t last_serial_ = 0;
  int limit_ = 0;
};

// Schedules extra pings that immediately tell a few members about a death, a leave, or this node's arrival on
// the ring (decisions 0051, 0090). These changes are urgent because requests keep going to the former owner
// until all members know about them. The extra pings are sent at most once per period, so that losing half of
// the cluster doesn't cause a flood.
class UrgentGossip {
 public:
  explicit UrgentGossip(Duration period) : period_(period) {}

  void add(Instant now) {
    if (due_ == never) due_ = std::max(now, quiet_until_);
  }
  [[nodiscard]] Instant next_deadline() const { return due_; }
  void on_sent(Instant now) {  // call at next_deadline(), when the changes are sent
    due_ = never;
    quiet_until_ = now + period_;
  }

 private:
  Duration period_;
  Instant due_ = never;
  Instant quiet_until_{};
};

// Rate limiter for full syncs, which are ping responses that contain the whole member list (spec D.3,
// decision 0049).
class FullSyncs {
 public:
  // `burst_size`: how many lists may be sent in a burst, as when many members start together. After a burst,
  // the interval between two lists is `pause` times the number of rows in the list.
  FullSyncs(int burst_size, Millis pause) : burst_size_(burst_size), pause_(pause) {}

  bool may_send(Instant now, std::size_t rows) {
    const Duration pause = static_cast<int>(rows) * pause_;
    const Instant refilled_at = std::max(refilled_at_, now) + pause;
    if (refilled_at > now + burst_size_ * pause) return false;
    refilled_at_ = refilled_at;
    return true;
  }

 private:
  int burst_size_;
  Millis pause_;
  Instant refilled_at_{};  // when a full burst is allowed again; each list sent moves this time forward
};

}  // namespace ringside::swim

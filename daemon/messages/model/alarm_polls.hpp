// Plans the queries with which a member finds its due alarms and messages in the store. Pure: no clock, I/O
// or threads.
//
// A slice is one of the fixed hash ranges by which stored rows are indexed.
#pragma once

#include <cstddef>
#include <optional>

#include "daemon/keys/row.hpp"

namespace ringside::messages {

// Decides which page of alarms to read next from one store server, with one query in flight at a time. A
// second instance does the same for the due time of each key's next message.
//
// There are two scans. The *current scan* reads each alarm once, limits::alarm_ahead before it is due. A
// *sweep* reads overdue alarms, which have either failed or were stored by another member too late for the
// current scan. A sweep doesn't start until the known alarms in its range have been sent, because it would
// otherwise read the same backlog over and over. Both scans pause while many alarms are waiting for their
// first attempt, and the sweep pauses first. As a result, neither failing alarms nor a backlog can hide later
// alarms.
class AlarmPolls {
 public:
  // Call once per limits::alarm_poll, with the server's slices in which this node may have keys. `next_due`:
  // the time of the earliest timer of Lane::stored.
  void tick(Now, const ring::Slices&, Instant next_due);
  // Returns the page to read; nullopt: none now. `untried`: Outboxes::untried().
  [[nodiscard]] std::optional<keys::AlarmScan> next(std::size_t untried);
  // Call one of these two with the result of reading the page that next() returned.
  void read(const keys::AlarmPage&);
  void failed();
  // Every sweep wastes effort reading the keys whose messages are paused. So while there may be such
  // messages, sweeps are limited to an average of ten pages per poll. Call when the paused paths change.
  void set_slow(bool is_slow) {
    is_sweep_throttled_ = is_slow;
    excess_sweep_pages_ = 0;
  }

 private:
  enum class ScanInFlight : std::uint8_t { nothing, sweep, current };

  std::optional<keys::AlarmScan> sweep_,
      current_scan_;  // the next page of each scan; nullopt: that scan is complete
  ScanInFlight scan_in_flight_ = ScanInFlight::nothing;
  ring::Slices slices_;
  bool is_sweep_throttled_ = false;
  int excess_sweep_pages_ = 0;  // pages read in excess of that average
  WallTime covered_until_{};    // the current scans have covered slices_ until this time
  // The next sweep will cover alarms up to `wall`. Those that have already been read have timers that are due
  // by `steady`.
  std::optional<Now> next_sweep_;
};

}  // namespace ringside::messages

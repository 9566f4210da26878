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
// current scan, or which this member had no room for. Neither scan waits for a backlog to be sent, so a backlog in one
// queue can't hide the alarms of another. To keep sweeps from reading a backlog over and over, they are less frequent while
// there is one, and read at most ten pages per poll on average. Both scans pause while many timers have yet to fire, and the
// sweep pauses first.
class AlarmPolls {
 public:
  // Call once per limits::alarm_poll, with the server's slices in which this node may have keys.
  // `has_backlog`: due alarms or messages are waiting for their turn.
  void tick(Now, const ring::Slices&, bool has_backlog = false);
  // Returns the page to read; nullopt: none now. `untried`: how many timers have yet to fire.
  [[nodiscard]] std::optional<keys::AlarmScan> next(std::size_t untried);
  // Call one of these two with the result of reading the page that next() returned.
  void read(const keys::AlarmPage&);
  void failed();
  // Lets the next sweep start without a delay, because there is room for alarms that earlier sweeps had to pass over.
  void sweep_soon() { is_sweep_wanted_ = true; }

 private:
  enum class ScanInFlight : std::uint8_t { nothing, sweep, current };

  std::optional<keys::AlarmScan> sweep_,
      current_scan_;  // the next page of each scan; nullopt: that scan is complete
  ScanInFlight scan_in_flight_ = ScanInFlight::nothing;
  ring::Slices slices_;
  std::optional<keys::AlarmScan> rest_of_sweep_;  // follows `sweep_`
  std::size_t first_slice_ = 0;                   // where the last sweep after sweep_soon() began
  bool is_sweep_wanted_ = false;
  int postponed_polls_ = 0;     // how often the next sweep has been put off because of a backlog
  int excess_sweep_pages_ = 0;  // pages read in excess of that average
  WallTime covered_until_{};    // the current scans have covered slices_ until this time
};

}  // namespace ringside::messages

#include "daemon/sockets/model/process_watch.hpp"

#include <algorithm>
#include <utility>

#include "daemon/sockets/limits.hpp"

namespace ringside::sockets {

std::vector<ProcessId> ProcessWatch::find_dead(Instant now, const Round& round) {
  // Only count time during which this member was watching and the store was accepting lease renewals.
  if (std::exchange(own_beat_, round.own_beat) == round.own_beat) return {};
  auto before = std::exchange(watched_, {});
  const Duration elapsed = now - std::exchange(last_round_at_, now);
  if (elapsed >= 3 * limits::socket_sweep) before.clear();

  std::vector<ProcessId> dead;
  for (const LifeSigns& sign : round.others) {
    WatchedProcess& each = watched_[sign.process] =
        before.try_emplace(sign.process, WatchedProcess{sign.beat, now, now}).first->second;
    if (sign.beat) {
      if (std::exchange(each.beat, sign.beat) != sign.beat) each.beat_since = now;
      each.is_foreign = sign.is_foreign;
    }
    // Time during which this member suspects others doesn't count as silence. The count is paused rather than
    // restarted, because new suspicions may keep coming.
    if (round.has_suspects) each.heard_at = std::min(now, each.heard_at + elapsed);
    const bool may_be_running = sign.is_heard || each.is_foreign;
    if (may_be_running) each.heard_at = now;
    // A missing lease doesn't prove death by itself. While keys change owners, members also remove the lease
    // of a running process that is only three seconds late with its renewal.
    each.missing_since = sign.beat || may_be_running ? never : std::min(each.missing_since, now);
    const bool has_vanished = each.missing_since <= now - limits::socket_sweep;
    const bool lacks_lease = now - each.beat_since >= limits::socket_lease_time;
    const bool is_cut_off = now - each.heard_at >= limits::socket_silence_time;
    if (has_vanished || lacks_lease || is_cut_off) dead.push_back(sign.process);
  }
  return dead;
}

}  // namespace ringside::sockets

#include "daemon/messages/model/send_limits.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

bool Destinations::try_grant_permit(const std::string& name, Destination& destination, Due& due) {
  const bool is_extra = due.permits.empty() && destination.in_flight > 0;
  if (destination.in_flight == destination.most ||
      (is_extra && (extra_permits_left_ == 0 || destination.is_slow)))
    return false;
  ++destination.in_flight;
  extra_permits_left_ -= is_extra;
  due.permits.push_back(name);
  return true;
}

Destinations::Taken Destinations::take(Due& due, std::span<const Limit> limits) {
  while (due.permits.size() < limits.size()) {
    const Limit& limit = limits[due.permits.size()];
    Destination& destination = by_name_[limit.name];
    destination.most = limit.in_flight;
    if (try_grant_permit(limit.name, destination, due)) continue;
    if (waiting_count_ == limits::deliveries_waiting) return Taken::too_many_wait;
    ++waiting_count_;
    destination.waiting.push_back(due);
    return Taken::waits;
  }
  return Taken::all;
}

void Destinations::release(const Due& due) {
  for (const std::string& name : due.permits) {
    const auto at = by_name_.find(name);
    Destination& destination = at->second;
    ++destination.released;
    if (--destination.in_flight > 0 && name == due.permits.front()) ++extra_permits_left_;
    while (!destination.waiting.empty() && try_grant_permit(name, destination, destination.waiting.front())) {
      --waiting_count_;
      resumed_.splice(resumed_.end(), destination.waiting, destination.waiting.begin());
    }
    if (destination.in_flight == 0) by_name_.erase(at);
  }
}

std::size_t Destinations::count_stalled() {
  constexpr std::size_t polls = std::chrono::minutes(1) / limits::alarm_poll;
  std::size_t count = 0;
  for (auto& [name, each] : by_name_) {
    // A destination is considered slow if none of its deliveries has ended since the last poll. To recover,
    // it must finish more deliveries than were in flight at that poll, because those may simply have timed
    // out.
    each.is_slow =
        each.in_flight_at_last_poll > 0 && each.released <= (each.is_slow ? each.in_flight_at_last_poll : 0);
    each.in_flight_at_last_poll = each.in_flight;
    count += each.waiting.size() - std::min(each.waiting.size(), polls * std::exchange(each.released, 0));
  }
  return count;
}

Due Destinations::resume() {
  Due due = std::move(resumed_.front());
  resumed_.pop_front();
  return due;
}

Instant SendWindow::opens_at() const {
  if (occupied_slots_.size() < slots_) return Instant::min();
  return slow() == slow_max_
             ? never
             : std::max(occupied_slots_.begin()->first, queue_moved_at_) + limits::alarm_slow_time;
}

SendWindow::Slot SendWindow::begin(Instant now) {
  RINGSIDE_ASSERT(opens_at() <= now);
  if (occupied_slots_.size() == slots_) occupied_slots_.erase(occupied_slots_.begin());
  ++in_flight_;
  return *occupied_slots_.emplace(now, ++last_slot_number_).first;
}

void SendWindow::end(Slot slot, Instant now) {
  const bool is_oldest = slow() == 0 && slot == *occupied_slots_.begin();
  if (is_oldest && now - slot.first >= limits::alarm_queued_time) queue_moved_at_ = now;
  --in_flight_;
  occupied_slots_.erase(slot);
}

}  // namespace ringside::messages

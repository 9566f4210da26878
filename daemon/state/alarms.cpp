#include "daemon/state/alarms.hpp"

#include <algorithm>
#include <cassert>
#include <chrono>

#include "daemon/base/limits.hpp"

namespace ringside::state {
namespace {

constexpr Millis longest_pause = std::chrono::minutes(5);

Millis pause_after(int failures) {
  return std::min<Millis>(std::chrono::seconds(1 << std::min(failures - 1, 10)), longest_pause);
}

}  // namespace

void Alarms::wait(Entries::value_type& entry, WallTime send_at) {
  entry.second.send_at = send_at;
  waiting_.emplace(send_at, entry.first);
}

void Alarms::add(std::string_view key, WallTime due) {
  const auto [at, is_new] = entries_.emplace(std::string(key), Entry{due, due});
  Entry& entry = at->second;
  if (is_new) return wait(*at, due);
  if (entry.due == due) return;
  if (entry.sent) {
    entry.next = due;
    return;
  }
  waiting_.erase({entry.send_at, at->first});
  entry.due = due;
  entry.failures = 0;
  wait(*at, due);
}

std::optional<Alarm> Alarms::next(WallTime now) {
  if (wake_at() > now) return std::nullopt;
  if (recent_.size() == at_once_) recent_.erase(recent_.begin());
  const auto found = entries_.find(waiting_.begin()->second);
  waiting_.erase(waiting_.begin());
  found->second.sent = true;
  found->second.send_at = now;
  recent_.emplace(now, found->first);
  ++under_way_;
  return Alarm{found->first, found->second.due};
}

void Alarms::ended(std::string_view key, End end, WallTime now) {
  const auto found = entries_.find(key);
  assert(found != entries_.end() && found->second.sent);
  Entry& entry = found->second;
  --under_way_;
  recent_.erase({entry.send_at, found->first});
  entry.sent = false;
  if (entry.next) {
    entry = {.due = *entry.next, .send_at = *entry.next};
    return wait(*found, entry.due);
  }
  if (end == End::failed) return wait(*found, now + pause_after(++entry.failures));
  if (end == End::again) return wait(*found, now);
  entries_.erase(found);
}

WallTime Alarms::wake_at() const {
  if (waiting_.empty()) return WallTime::max();
  if (recent_.size() < at_once_) return waiting_.begin()->first;
  if (slow() == limits::alarms_slow) return WallTime::max();
  return std::max<WallTime>(waiting_.begin()->first, recent_.begin()->first + limits::alarm_slow_time);
}

}  // namespace ringside::state

#include "daemon/dapr/actors.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/dapr/actor_name.hpp"

namespace ringside::dapr {
namespace {

constexpr auto outdated_pause = std::chrono::seconds(1);  // before a deactivation that failed is tried again

Instant steady(WallTime time, Now now) {
  return now.steady + (time - now.wall);
}

}  // namespace

Actors::~Actors() = default;

const Actors::Record* Actors::find(std::string_view key) const {
  const auto found = records_.find(key);
  return found == records_.end() ? nullptr : &found->second;
}

Actors::Record& Actors::open(std::string_view key) {
  const auto [at, is_new] = records_.try_emplace(std::string(key));
  Record& record = at->second;
  if (is_new) {
    record.key = &at->first;
    record.deadline.record = &record;
  }
  return record;
}

void Actors::erase(Record& record) {
  queue_.cancel(record.deadline);
  for (const auto& timer : record.timers) queue_.cancel(timer->deadline);
  records_.erase(records_.find(*record.key));
}

void Actors::drop_timer(Record& record, std::string_view name) {
  std::erase_if(record.timers, [this, name](const auto& each) {
    if (each->what.name != name) return false;
    queue_.cancel(each->deadline);
    return true;
  });
}

// --- what is due

std::optional<Actors::Due> Actors::next(Now now) {
  while (under_way_ < at_once_) {
    auto* const deadline = static_cast<Deadline*>(queue_.pop_due(now.steady));
    if (deadline == nullptr) return std::nullopt;
    Record& record = *deadline->record;
    if (Timer* const timer = deadline->timer) {
      timer->number = ++last_;
      ++under_way_;
      return Due{*record.key, timer->number, timer->what};
    }
    if (!record.outdated) {
      if (record.calls > 0) continue;  // leave() sets the deadline again
      const Instant end = record.used + record.idle_timeout;
      if (end > now.steady) {
        queue_.set(record.deadline, end);
        continue;
      }
    }
    record.leaving = ++last_;
    ++under_way_;
    return Due{*record.key, record.leaving, {}};
  }
  return std::nullopt;
}

void Actors::ended(const Due& due, bool cancelled, Now now) {
  --under_way_;
  Record* const record = find(due.key);
  if (record == nullptr) return;
  if (!due.timer) {
    if (record->leaving == due.number) record->leaving = 0;
    if (!record->deadline.queued() && record->active)  // its turn did not come
      queue_.set(record->deadline, now.steady + (record->outdated ? outdated_pause : record->idle_timeout));
    return;
  }
  const auto at =
      std::ranges::find(record->timers, due.number, [](const auto& each) { return each->number; });
  if (at == record->timers.end()) return;
  Timer& timer = **at;
  timer.number = 0;
  if (cancelled || !timer.schedule.advance(now.wall)) return remove_timer(due.key, due.timer->name);
  queue_.set(timer.deadline, steady(timer.schedule.due, now));
}

Instant Actors::wake_at() const {
  return under_way_ < at_once_ ? queue_.next() : never;
}

// --- calls

void Actors::expire(Record& record, Instant now) {
  record.outdated = true;
  queue_.set(record.deadline, now);
}

Actors::Entry Actors::enter(std::string_view key, std::uint64_t due, std::uint64_t stamp,
                            const ActorType& type, Instant now) {
  Record* record = find(key);
  const bool deactivates = due != 0 && record != nullptr && record->leaving == due;
  if (deactivates) {
    ++record->calls;
    return Entry::goes;
  }
  if (due != 0 && (record == nullptr || std::ranges::find(record->timers, due, [](const auto& each) {
                                          return each->number;
                                        }) == record->timers.end()))
    return Entry::is_void;
  if (record == nullptr) record = &open(key);
  if (record->active && !record->outdated && stamp != record->stamp && stamp != record->stamp_before)
    expire(*record, now);
  if (record->outdated) return Entry::outdated;
  if (record->calls >= type.stack_depth) return Entry::too_deep;
  if (!record->active) record->stamp = record->stamp_before = stamp;
  record->active = true;
  record->leaving = 0;
  record->idle_timeout = type.idle_timeout;
  record->used = now;
  ++record->calls;
  if (!record->deadline.queued()) queue_.set(record->deadline, now + record->idle_timeout);
  return Entry::goes;
}

void Actors::leave(std::string_view key, std::uint64_t due, Instant now) {
  Record* const record = find(key);
  if (record == nullptr) return;  // the app is another process meanwhile
  if (due != 0 && record->leaving == due) return erase(*record);
  if (record->calls > 0) --record->calls;
  record->used = now;
  if (!record->deadline.queued() && record->leaving == 0)
    queue_.set(record->deadline, now + record->idle_timeout);
}

// --- the state

bool Actors::is_active(std::string_view key) const {
  const Record* const record = find(key);
  return record != nullptr && record->active;
}

bool Actors::builds_on(std::string_view key, std::uint64_t stamp) const {
  const Record* const record = find(key);
  return record != nullptr && !record->outdated && (stamp == record->stamp || stamp == record->stamp_before);
}

void Actors::saves(std::string_view key, std::uint64_t stamp) {
  Record* const record = find(key);
  if (record != nullptr) record->stamp_before = std::exchange(record->stamp, stamp);
}

void Actors::lose(std::string_view key, Instant now) {
  if (Record* const record = find(key)) expire(*record, now);
}

// --- timers

void Actors::set_timer(std::string_view key, Due::Timer what, const Schedule& schedule, Now now) {
  Record& record = open(key);
  drop_timer(record, what.name);
  Timer& timer = *record.timers.emplace_back(std::make_unique<Timer>());
  timer.what = std::move(what);
  timer.schedule = schedule;
  timer.deadline.record = &record;
  timer.deadline.timer = &timer;
  queue_.set(timer.deadline, steady(schedule.due, now));
}

void Actors::remove_timer(std::string_view key, std::string_view name) {
  Record* const record = find(key);
  if (record == nullptr) return;
  drop_timer(*record, name);
  if (!record->active && record->timers.empty()) erase(*record);
}

// --- this node

void Actors::forget_all() {
  while (!records_.empty()) erase(records_.begin()->second);
}

void Actors::release(const std::function<bool(std::string_view key)>& is_ours, Instant now) {
  std::vector<Record*> idle;
  for (auto& [key, record] : records_) {
    if (record.outdated || is_ours(key)) continue;
    if (record.active)
      expire(record, now);
    else
      idle.push_back(&record);
  }
  for (Record* const record : idle) erase(*record);
}

std::map<std::string, std::size_t> Actors::count() const {
  std::map<std::string, std::size_t> counts;
  for (const auto& [key, record] : records_)
    if (record.active) ++counts[std::string(type_part(key))];
  return counts;
}

}  // namespace ringside::dapr

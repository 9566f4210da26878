// Tracks the Dapr actors that are active in this node's app, and their timers. An instance is the app's
// in-memory object for an actor, and a stamp identifies the version of the state that it has cached.
#include "daemon/dapr/actors.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/dapr/actor_name.hpp"

namespace ringside::dapr {
namespace {

// The retry backoff: undelivered_pause if a request did not reach the app, and refused_pause if the app
// responded with an error.
constexpr Millis undelivered_pause = std::chrono::seconds(1), refused_pause{100};
// After this many error responses a deactivation counts as done, because SDKs return 500 for unknown actors.
constexpr int refusals_max = 3;
// After this many deactivations have timed out, ringside activates the actor and then deactivates it again.
constexpr int timeouts_max = 2;
constexpr std::size_t timer_overhead = 400;  // bytes per timer in addition to its strings

// Converts a wall time to an Instant at most 200 years ahead, because an Instant overflows after 292 years.
Instant to_steady_time(WallTime time, Now now) {
  return now.steady + std::min<Millis>(time - now.wall, std::chrono::years(200));
}

bool means_instance_gone(int status) {
  return status / 100 == 2 || status == 404 || status == 410;
}

// Whether the status means that the app's server, or a proxy in front of it, did not pass the request to the
// SDK.
bool is_unavailable(int status) {
  return status == 408 || status == 429 || (status >= 502 && status <= 504);
}

std::size_t bytes_of(const Actors::Due::Timer& timer) {
  const Registration& texts = timer.registration;
  return timer_overhead + timer.name.size() + texts.data.size() + texts.callback.size() +
         texts.times.due_time.size() + texts.times.period.size() + texts.times.ttl.size();
}

}  // namespace

Actors::Record* Actors::find(std::string_view name) const {
  const keys::Key* const key = table_.find(name);
  return key == nullptr ? nullptr : key->attached<Record>();
}

Actors::Record& Actors::find_or_create_record(std::string_view name) {
  if (Record* const record = find(name)) return *record;
  ++totals_.actors;
  keys::Key& key = table_.record(name);
  return table_.attach(key, std::make_unique<Record>(*this, key, table_.timers()));
}

void Actors::erase(Record& record) {
  for (const auto& timer : record.timers) totals_.timer_bytes -= bytes_of(timer->what);
  if (record.lru_position) lru_list_.erase(*record.lru_position);
  mark_inactive(record);
  --totals_.actors;
  table_.detach(record.key(), record);
}

void Actors::mark_active(Record& record, std::uint64_t stamp) {
  if (std::exchange(record.active, true)) return;
  record.stamp = record.stamp_before = stamp;
  ++counts_[std::string(type_part(record.key().name))];
}

void Actors::mark_inactive(Record& record) {
  if (!std::exchange(record.active, false)) return;
  const auto count = counts_.find(type_part(record.key().name));
  if (--count->second == 0) counts_.erase(count);
}

// Erases the record of a deactivated actor. The record and its timers are kept if the deactivation only
// removed an instance left over from an earlier run of the daemon, because the timers were set for the next
// instance.
void Actors::finish_deactivation(Record& record) {
  const bool keeps_timers = may_be_inherited(record.key().name) && !record.timers.empty();
  if (history_ == History::inherited) {
    if (free_of_old_instances_.size() >= limits_.actors / limits_.tables)
      free_of_old_instances_
          .clear();  // bounds memory; the only cost is that some actors are deactivated again
    free_of_old_instances_.insert(TextHash()(record.key().name));
  }
  if (!keeps_timers || record.cleanup == Cleanup::none) return erase(record);
  mark_inactive(record);
  record.cleanup = Cleanup::none;
  record.outdated = record.stale = record.erased = record.has_moved = record.is_awaited = false;
  record.deactivation = 0;
  record.change_lane(record.queue, keys::Lane::memory);
}

bool Actors::may_be_inherited(std::string_view key) const {
  return history_ == History::inherited && !free_of_old_instances_.contains(TextHash()(key));
}

void Actors::drop_timer(Record& record, std::string_view name) {
  std::erase_if(record.timers, [this, name](const auto& each) {
    if (each->what.name != name) return false;
    totals_.timer_bytes -= bytes_of(each->what);
    return true;
  });
}

// --- what is due

Actors::Timer::Timer(Record& of, Due::Timer timer, const Schedule& times)
    : keys::Timer(of.queue, keys::Lane::memory, of.key()),
      record(of),
      what(std::move(timer)),
      schedule(times) {}

// An actor has at most one timer call in flight, because a second call would only wait and waste one of the
// limited slots for concurrent sends. A timer that fires during the call is skipped; on_timer_call_ended()
// schedules it again.
std::optional<keys::FiredTimer> Actors::Timer::fire(Now) {
  if (record.timer_call != 0) return std::nullopt;
  record.timer_call = number = ++record.actors.last_due_number_;
  return keys::FiredTimer{.key = key().name, .what = Due{key().name, number, what}};
}

std::optional<keys::FiredTimer> Actors::Record::fire(Now now) {
  if (!outdated && calls > 0) return std::nullopt;  // still in use; leave() restarts the idle timer
  if (const Instant end = last_used + idle_timeout; !outdated && end > now.steady) {
    set(end);
    return std::nullopt;
  }
  deactivation = ++actors.last_due_number_;
  return keys::FiredTimer{.key = key().name,
                          .what = Due{key().name, deactivation, {}, cleanup == Cleanup::activate}};
}

void Actors::on_due_ended(const Due& due, End end, Now now) {
  Record* const record = find(due.key);
  if (record == nullptr) return;
  if (due.timer) return on_timer_call_ended(*record, due, end, now);
  if (record->deactivation == due.number) record->deactivation = 0;
  if (record->has_moved) abandon(record->key());  // the deactivation has failed
  if (record->deactivation != 0 || record->queued() || !(record->active || record->outdated)) return;
  // Schedules another deactivation. It is urgent only for an outdated actor, whose calls have to wait for it.
  const Millis pause =
      record->outdated ? undelivered_pause : std::max(undelivered_pause, record->idle_timeout);
  record->set(now.steady + (record->refusals > 0 ? refused_pause : pause));
}

void Actors::on_timer_call_ended(Record& record, const Due& due, End end, Now now) {
  if (record.timer_call != due.number) return;  // the actor has been deactivated meanwhile
  record.timer_call = 0;
  const auto at = std::ranges::find(record.timers, due.number, [](const auto& each) { return each->number; });
  if (at != record.timers.end()) {
    (*at)->number = 0;
    Schedule& schedule = (*at)->schedule;
    if (end == End::undelivered &&
        (schedule.ends == WallTime{} || now.wall + undelivered_pause < schedule.ends))
      (*at)->set(now.steady + undelivered_pause);
    else if (end == End::cancelled || !schedule.advance(now.wall))
      drop_timer(record, due.timer->name);
  }
  for (const auto& timer : record.timers)
    if (!timer->queued()) timer->set(to_steady_time(timer->schedule.due, now));
  if (!record.active && !record.outdated && record.timers.empty()) erase(record);
}

// --- calls

void Actors::mark_outdated(Record& record, Instant now) {
  record.outdated = true;
  if (record.deactivation == 0) record.set(now);  // schedules a deactivation, unless one is in flight
}

void Actors::mark_used(Record& record, Instant now) {
  record.last_used = now;
  if (record.lru_position)
    lru_list_.splice(lru_list_.end(), lru_list_, *record.lru_position);
  else
    record.lru_position = lru_list_.insert(lru_list_.end(), &record);
}

// Once 90% of the actor limit is reached, schedules the deactivation of the least recently used actor. The
// margin is needed because deactivation takes time. If a call arrives before the deactivation starts, the
// actor stays active.
void Actors::make_room(Instant now) {
  if (totals_.actors < limits_.actors - limits_.actors / 10 || lru_list_.empty()) return;
  Record& oldest = *lru_list_.front();
  lru_list_.pop_front();
  oldest.lru_position.reset();
  oldest.idle_timeout = {};
  if (oldest.deactivation == 0) oldest.set(now);
}

Actors::Verdict Actors::enter(std::string_view key, std::uint64_t due, std::uint64_t stamp,
                              const ActorType& type, Instant now) {
  if (history_ == History::unknown) return Verdict::too_early;
  Record* record = find(key);
  const bool deactivates = due != 0 && record != nullptr && record->deactivation == due;
  if (deactivates) {
    mark_active(*record, stamp);
    record->deactivation_at_app = due;
    ++record->calls;
    return Verdict::admitted;
  }
  if (due != 0 && (record == nullptr || std::ranges::find(record->timers, due, [](const auto& each) {
                                          return each->number;
                                        }) == record->timers.end()))
    return Verdict::stale;
  if (record == nullptr) {
    make_room(now);
    if (totals_.actors >= limits_.actors) return Verdict::full;
    record = &find_or_create_record(key);
  }
  if (record->active && !record->stale && !is_cache_current(key, stamp)) invalidate(key, now);
  if (!record->active && !record->outdated && may_be_inherited(key)) {
    record->cleanup = Cleanup::activate;
    mark_outdated(*record, now);
  }
  // When an actor has moved, its deactivation waits for the running call, and that call may be waiting for
  // reentrant calls. So reentrant calls are admitted even though the actor is outdated.
  const bool is_reentrant_call = record->calls > 0 && !record->stale;
  if (record->outdated && !is_reentrant_call) return Verdict::outdated;
  if (record->calls >= type.stack_depth) return Verdict::too_deep;
  ++record->calls;
  if (record->outdated) return Verdict::admitted;
  mark_active(*record, stamp);
  record->deactivation = 0;
  record->refusals = record->timeouts = record->cleanups = 0;
  record->idle_timeout = type.idle_timeout;
  mark_used(*record, now);
  if (!record->queued()) record->set(now + record->idle_timeout);
  return Verdict::admitted;
}

void Actors::leave(std::string_view key, std::uint64_t due, std::optional<int> status, Instant now) {
  Record* const record = find(key);
  if (record == nullptr || record->calls == 0) return;  // forget() dropped the actor: the app restarted
  --record->calls;
  if (due != 0 && record->deactivation_at_app == due) return on_lifecycle_call_ended(*record, status, now);
  record->last_used = now;
  if (!record->queued() && record->deactivation == 0) record->set(now + record->idle_timeout);
}

// Handles the end of a call that ringside itself made: a deactivation, or an activation (Cleanup::activate).
void Actors::on_lifecycle_call_ended(Record& record, std::optional<int> status, Instant now) {
  const bool is_answered = status && !is_unavailable(*status);
  const bool activates = record.cleanup == Cleanup::activate;
  // Gives up after refusals_max activations, including timed-out ones, and treats the actor as deactivated.
  if (activates && (is_answered || !status) && ++record.cleanups > refusals_max)
    return finish_deactivation(record);
  if (activates && is_answered) {
    record.cleanup = Cleanup::deactivate;
    // An instance from an earlier daemon run may have old state. `stale` stops it from saving that state.
    record.stale = record.stale || may_be_inherited(record.key().name);
    record.timeouts = 0;
    record.deactivation = 0;  // makes enter() reject a second activation that may still be queued
    return record.set(now);
  }
  // After repeated timeouts, activate before deactivating: the app may have restarted and lost the actor.
  if (!status) ++record.timeouts;
  if (is_answered) record.timeouts = 0;
  if (record.timeouts >= timeouts_max) {
    record.cleanup = Cleanup::activate;
    record.outdated = true;
    record.deactivation = 0;  // makes enter() reject a deactivation that may still be queued
  }
  record.refusals = is_answered ? record.refusals + 1 : 0;
  if (is_answered && (means_instance_gone(*status) || record.refusals == refusals_max))
    return finish_deactivation(record);
  // After a timeout, on_due_ended() has already run without scheduling a retry, so the retry is scheduled
  // here.
  if (record.deactivation == 0 && !record.queued()) record.set(now + undelivered_pause);
}

// --- the state

bool Actors::is_active(std::string_view key) const {
  const Record* const record = find(key);
  return record != nullptr && record->active;
}

bool Actors::is_cache_current(std::string_view key, std::uint64_t stamp) const {
  const Record* const record = find(key);
  return record != nullptr && !record->stale && (stamp == record->stamp || stamp == record->stamp_before);
}

void Actors::begin_save(std::string_view key, std::uint64_t from, std::uint64_t to) {
  assert(is_cache_current(key, from));
  Record& record = *find(key);
  record.stamp_before = from;
  record.stamp = to;
}

// Ends a save. The old stamp must stop being accepted, because it can recur: every empty state has the stamp
// 0.
void Actors::end_save(std::string_view key, std::uint64_t stamp) {
  Record* const record = find(key);
  if (record != nullptr && record->stamp == stamp) record->stamp_before = stamp;
}

void Actors::invalidate(std::string_view key, Instant now) {
  Record* const record = find(key);
  if (record == nullptr || !record->active) return;
  record->stale = true;
  mark_outdated(*record, now);
}

void Actors::erase_state(std::string_view key, Instant now) {
  invalidate(key, now);
  if (Record* const record = find(key); record != nullptr && record->active && record->calls > 0)
    record->erased = true;
}

bool Actors::has_erased_instance(std::string_view key) const {
  const Record* const record = find(key);
  return record != nullptr && record->erased;
}

// --- timers

std::optional<std::string> Actors::set_timer(std::string_view key, Due::Timer what, const Schedule& schedule,
                                             Now now) {
  std::size_t bytes = totals_.timer_bytes + bytes_of(what);
  if (const Record* const known = find(key)) {
    const auto former = std::ranges::find(known->timers, what.name,
                                          [](const auto& each) -> auto& { return each->what.name; });
    if (former != known->timers.end())
      bytes -= bytes_of((*former)->what);
    else if (known->timers.size() >= limits_.timers_of_actor)
      return "an actor can have at most " + std::to_string(limits_.timers_of_actor) + " timers; remove some";
  } else {
    make_room(now.steady);
    if (totals_.actors >= limits_.actors)
      return "a member can host at most " + std::to_string(limits_.actors) +
             " actors; try again, or add members";
  }
  if (bytes > limits_.timer_bytes)
    return "the timers on one member are limited to " + std::to_string(limits_.timer_bytes) +
           " bytes; keep large data in the actor's state, or use reminders";
  Record& record = find_or_create_record(key);
  drop_timer(record, what.name);
  totals_.timer_bytes += bytes_of(what);
  record.timers.emplace_back(std::make_unique<Timer>(record, std::move(what), schedule))
      ->set(to_steady_time(schedule.due, now));
  return std::nullopt;
}

void Actors::remove_timer(std::string_view key, std::string_view name) {
  Record* const record = find(key);
  if (record == nullptr) return;
  drop_timer(*record, name);
  if (!record->active && !record->outdated && record->timers.empty()) erase(*record);
}

// --- this node

void Actors::set_history(History history) {
  if (history_ == History::unknown) history_ = history;
}

void Actors::new_process() {
  history_ = History::fresh;
  free_of_old_instances_ = {};
}

bool Actors::has_record(const keys::Key& key) {
  return key.attached<Record>() != nullptr;
}

void Actors::forget(keys::Key& key) {
  if (Record* const record = key.attached<Record>()) erase(*record);
}

void Actors::abandon(keys::Key& key) {
  auto& record = *key.attached<Record>();
  if (record.active && record.calls == 0) record.stale = true;
  table_.release_if_unused(key);
}

bool Actors::is_awaited(std::string_view key, std::uint64_t due) const {
  const Record* const record = find(key);
  return record != nullptr && record->is_awaited && record->uses_key() && record->deactivation_at_app == due;
}

void Actors::Record::hand_over(Instant due, keys::Lane lane) {
  if (!uses_key()) return;
  has_moved = outdated = true;
  if (is_awaited) return;
  is_awaited = lane == keys::Lane::awaited;
  change_lane(queue, lane);
  if (deactivation == 0) set(due);
}

void Actors::release(keys::Key& key, Instant now) {
  auto* const record = key.attached<Record>();
  if (record == nullptr || record->outdated) return;
  if (!record->active) return erase(*record);
  record->change_lane(record->queue, keys::Lane::moved);
  mark_outdated(*record, now);
}

}  // namespace ringside::dapr

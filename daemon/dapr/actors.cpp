#include "daemon/dapr/actors.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/dapr/actor_name.hpp"

namespace ringside::dapr {
namespace {

// Delays before a deactivation is retried: if the app did not receive it, and if the app returned an error.
constexpr Millis undelivered_pause = std::chrono::seconds(1), refused_pause{100};
// SDKs also return 500 for an unknown actor, so unlimited retries would block the actor forever.
constexpr int refusals_max = 3;
constexpr int silences_max =
    2;  // deactivations without a response, after which an activation precedes the next
constexpr std::size_t timer_overhead = 400;  // bytes per timer in addition to its strings

// An Instant counts nanoseconds, so it overflows after 292 years.
Instant steady(WallTime time, Now now) {
  return now.steady + std::min<Millis>(time - now.wall, std::chrono::years(200));
}

bool is_gone(int status) {
  return status / 100 == 2 || status == 404 || status == 410;
}

// The app's server, or a proxy before it, has not passed the request to the SDK.
bool is_unavailable(int status) {
  return status == 408 || status == 429 || (status >= 502 && status <= 504);
}

std::size_t bytes_of(const Actors::Due::Timer& timer) {
  const Registration& texts = timer.registration;
  return timer_overhead + timer.name.size() + texts.data.size() + texts.callback.size() +
         texts.times.due_time.size() + texts.times.period.size() + texts.times.ttl.size();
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
  for (const auto& timer : record.timers) {
    queue_.cancel(timer->deadline);
    timer_bytes_ -= bytes_of(timer->what);
  }
  if (record.place) by_use_.erase(*record.place);
  deactivate(record);
  records_.erase(records_.find(*record.key));
}

void Actors::activate(Record& record, std::uint64_t stamp) {
  if (std::exchange(record.active, true)) return;
  record.stamp = record.stamp_before = stamp;
  ++counts_[std::string(type_part(*record.key))];
}

void Actors::deactivate(Record& record) {
  if (!std::exchange(record.active, false)) return;
  const auto count = counts_.find(type_part(*record.key));
  if (--count->second == 0) counts_.erase(count);
}

// Timers that were set before the first call do not belong to an inherited instance, so they stay.
void Actors::deactivated(Record& record) {
  const bool keeps_timers = may_be_inherited(*record.key) && !record.timers.empty();
  if (history_ == History::inherited) {
    if (cleared_.size() >= limits_.actors) cleared_.clear();  // this costs only further deactivations
    cleared_.insert(TextHash()(*record.key));
  }
  if (!keeps_timers || record.cleanup == Cleanup::none) return erase(record);
  deactivate(record);
  record.cleanup = Cleanup::none;
  record.outdated = record.stale = record.erased = false;
  record.leaving = 0;
  queue_.cancel(record.deadline);
}

bool Actors::may_be_inherited(std::string_view key) const {
  return history_ == History::inherited && !cleared_.contains(TextHash()(key));
}

void Actors::drop_timer(Record& record, std::string_view name) {
  std::erase_if(record.timers, [this, name](const auto& each) {
    if (each->what.name != name) return false;
    queue_.cancel(each->deadline);
    timer_bytes_ -= bytes_of(each->what);
    return true;
  });
}

// --- what is due

std::optional<Actors::Due> Actors::next(Now now) {
  while (under_way_ < limits_.at_once) {
    auto* const deadline = static_cast<Deadline*>(queue_.pop_due(now.steady));
    if (deadline == nullptr) return std::nullopt;
    Record& record = *deadline->record;
    if (Timer* const timer = deadline->timer) {
      // A second timer would only wait for the turn and use up Limits::at_once. timer_ended() requeues it.
      if (record.timer_call != 0) continue;
      record.timer_call = timer->number = ++last_;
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
    return Due{*record.key, record.leaving, {}, record.cleanup == Cleanup::activate};
  }
  return std::nullopt;
}

void Actors::ended(const Due& due, End end, Now now) {
  --under_way_;
  Record* const record = find(due.key);
  if (record == nullptr) return;
  if (due.timer) return timer_ended(*record, due, end, now);
  if (record->leaving == due.number) record->leaving = 0;
  if (record->leaving != 0 || record->deadline.queued() || !(record->active || record->outdated)) return;
  // No call waits for an actor that is only idle, so an app that is down is not asked every second.
  const Millis pause =
      record->outdated ? undelivered_pause : std::max(undelivered_pause, record->idle_timeout);
  queue_.set(record->deadline, now.steady + (record->refusals > 0 ? refused_pause : pause));
}

void Actors::timer_ended(Record& record, const Due& due, End end, Now now) {
  if (record.timer_call != due.number) return;  // the actor has been deactivated meanwhile
  record.timer_call = 0;
  const auto at = std::ranges::find(record.timers, due.number, [](const auto& each) { return each->number; });
  if (at != record.timers.end()) {
    (*at)->number = 0;
    Schedule& schedule = (*at)->schedule;
    if (end == End::undelivered &&
        (schedule.ends == WallTime{} || now.wall + undelivered_pause < schedule.ends))
      queue_.set((*at)->deadline, now.steady + undelivered_pause);
    else if (end == End::cancelled || !schedule.advance(now.wall))
      drop_timer(record, due.timer->name);
  }
  for (const auto& timer : record.timers)
    if (!timer->deadline.queued()) queue_.set(timer->deadline, steady(timer->schedule.due, now));
  if (!record.active && !record.outdated && record.timers.empty()) erase(record);
}

Instant Actors::wake_at() const {
  return under_way_ < limits_.at_once ? queue_.next() : never;
}

// --- calls

void Actors::expire(Record& record, Instant now) {
  record.outdated = true;
  if (record.leaving == 0) queue_.set(record.deadline, now);  // else a second DELETE would follow the first
}

void Actors::note_use(Record& record, Instant now) {
  record.used = now;
  if (record.place)
    by_use_.splice(by_use_.end(), by_use_, *record.place);
  else
    record.place = by_use_.insert(by_use_.end(), &record);
}

// Deactivation takes time, so it begins before the limit is reached. An earlier call keeps the actor active.
void Actors::make_room(Instant now) {
  if (records_.size() < limits_.actors - limits_.actors / 10 || by_use_.empty()) return;
  Record& oldest = *by_use_.front();
  by_use_.pop_front();
  oldest.place.reset();
  oldest.idle_timeout = {};
  if (oldest.leaving == 0) queue_.set(oldest.deadline, now);
}

Actors::Entry Actors::enter(std::string_view key, std::uint64_t due, std::uint64_t stamp,
                            const ActorType& type, Instant now) {
  if (history_ == History::unknown) return Entry::too_early;
  Record* record = find(key);
  const bool deactivates = due != 0 && record != nullptr && record->leaving == due;
  if (deactivates) {
    activate(*record, stamp);
    record->leaving_at_app = due;
    ++record->calls;
    return Entry::goes;
  }
  if (due != 0 && (record == nullptr || std::ranges::find(record->timers, due, [](const auto& each) {
                                          return each->number;
                                        }) == record->timers.end()))
    return Entry::is_void;
  if (record == nullptr) {
    make_room(now);
    if (records_.size() >= limits_.actors) return Entry::full;
    record = &open(key);
  }
  if (record->active && !record->stale && !builds_on(key, stamp)) lose(key, now);
  if (!record->active && !record->outdated && may_be_inherited(key)) {
    record->cleanup = Cleanup::activate;
    expire(*record, now);
  }
  if (record->outdated) return Entry::outdated;
  if (record->calls >= type.stack_depth) return Entry::too_deep;
  activate(*record, stamp);
  record->leaving = 0;
  record->refusals = record->silences = record->cleanups = 0;
  record->idle_timeout = type.idle_timeout;
  note_use(*record, now);
  ++record->calls;
  if (!record->deadline.queued()) queue_.set(record->deadline, now + record->idle_timeout);
  return Entry::goes;
}

void Actors::leave(std::string_view key, std::uint64_t due, std::optional<int> status, Instant now) {
  Record* const record = find(key);
  if (record == nullptr || record->calls == 0) return;  // the app's process has been replaced
  --record->calls;
  if (due != 0 && record->leaving_at_app == due) return own_call_ended(*record, status, now);
  record->used = now;
  if (!record->deadline.queued() && record->leaving == 0)
    queue_.set(record->deadline, now + record->idle_timeout);
}

// Handles the result of a deactivation, or of the activation before it.
void Actors::own_call_ended(Record& record, std::optional<int> status, Instant now) {
  const bool is_answered = status && !is_unavailable(*status);
  const bool activates = record.cleanup == Cleanup::activate;
  // An activation may hang behind a deactivation that never ends, so one without a response counts, too.
  if (activates && (is_answered || !status) && ++record.cleanups > refusals_max) return deactivated(record);
  if (activates && is_answered) {
    record.cleanup = Cleanup::deactivate;
    // An inherited instance may save what it remembers when it is deactivated.
    record.stale = record.stale || may_be_inherited(*record.key);
    record.silences = 0;
    record.leaving = 0;  // a repeat that waits for the turn is stale
    return queue_.set(record.deadline, now);
  }
  // The app may have been restarted unnoticed, and lack the actor.
  if (!status) ++record.silences;
  if (is_answered) record.silences = 0;
  if (record.silences >= silences_max) {
    record.cleanup = Cleanup::activate;
    record.outdated = true;
    record.leaving = 0;  // a deactivation that waits for the turn is stale
  }
  record.refusals = is_answered ? record.refusals + 1 : 0;
  if (is_answered && (is_gone(*status) || record.refusals == refusals_max)) return deactivated(record);
  // Usually ended() schedules the retry. It has already run if the response came after the timeout.
  if (record.leaving == 0 && !record.deadline.queued()) queue_.set(record.deadline, now + undelivered_pause);
}

// --- the state

bool Actors::is_active(std::string_view key) const {
  const Record* const record = find(key);
  return record != nullptr && record->active;
}

bool Actors::builds_on(std::string_view key, std::uint64_t stamp) const {
  const Record* const record = find(key);
  return record != nullptr && !record->stale && (stamp == record->stamp || stamp == record->stamp_before);
}

void Actors::saves(std::string_view key, std::uint64_t from, std::uint64_t to) {
  assert(builds_on(key, from));
  Record& record = *find(key);
  record.stamp_before = from;
  record.stamp = to;
}

// Invalidates the former stamp, because another member can restore it: every empty state has the stamp 0.
void Actors::saved(std::string_view key, std::uint64_t stamp) {
  Record* const record = find(key);
  if (record != nullptr && record->stamp == stamp) record->stamp_before = stamp;
}

void Actors::lose(std::string_view key, Instant now) {
  Record* const record = find(key);
  if (record == nullptr || !record->active) return;
  record->stale = true;
  expire(*record, now);
}

void Actors::erase_state(std::string_view key, Instant now) {
  lose(key, now);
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
  std::size_t bytes = timer_bytes_ + bytes_of(what);
  if (const Record* const known = find(key)) {
    const auto former = std::ranges::find(known->timers, what.name,
                                          [](const auto& each) -> auto& { return each->what.name; });
    if (former != known->timers.end())
      bytes -= bytes_of((*former)->what);
    else if (known->timers.size() >= limits_.timers_of_actor)
      return "an actor has at most " + std::to_string(limits_.timers_of_actor) + " timers; remove some";
  } else {
    make_room(now.steady);
    if (records_.size() >= limits_.actors)
      return "a member hosts at most " + std::to_string(limits_.actors) +
             " actors; try again, or add members";
  }
  if (bytes > limits_.timer_bytes)
    return "the timers of a member have at most " + std::to_string(limits_.timer_bytes) +
           " bytes; keep large data in the actor's state, or use reminders";
  Record& record = open(key);
  drop_timer(record, what.name);
  timer_bytes_ = bytes;
  Timer& timer = *record.timers.emplace_back(std::make_unique<Timer>());
  timer.what = std::move(what);
  timer.schedule = schedule;
  timer.deadline.record = &record;
  timer.deadline.timer = &timer;
  queue_.set(timer.deadline, steady(schedule.due, now));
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

void Actors::forget_all() {
  history_ = History::fresh;
  cleared_ = {};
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

}  // namespace ringside::dapr

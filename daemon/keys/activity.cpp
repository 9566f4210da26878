// Tracks the requests, store reads and store writes that are in progress for one key. A *turn* is the right
// to have the app handle a request for the key, normally held by one request at a time. Several reads may
// share a turn. An *erasure* deletes the key's value, feature data and stored responses.
#include "daemon/keys/activity.hpp"

#include <algorithm>

namespace ringside::keys {

// Whether the change must be refused because the key has changed meanwhile.
bool TurnQueue::Running::conflicts_with(const Change& change, Version latest) const {
  if (is_released) return true;
  const bool sets_alarm = change.alarm.value_or(WallTime{}) != WallTime{};
  // These changes would recreate an erased key. However, a request that erased the key itself may still send
  // notifications about it.
  if (is_erased && (has_erased() ? sets_alarm : change.alarm || !change.operations.empty())) return true;
  if (may_share && is_outdated()) return true;
  // Deleting the value doesn't conflict with the request's own erasure of the key.
  if (has_erased() && change.value == ValuePtr()) return false;
  if (!change.value && change.lifetime) return changed > Changed::by_own_call;
  if (!change.value) return changed == Changed::elsewhere;  // another member may have stored a response
  return change.is_conditional && changed != Changed::no && saw != latest;
}

bool TurnQueue::Count::have_room(bool shares, bool is_exclusive, const Settings& settings) const {
  if (settings.concurrency == 0) return true;
  if (shares) return alone == 0 && shared < settings.sharing;
  return shared == 0 && std::cmp_less(alone, is_exclusive || has_exclusive ? 1 : settings.concurrency);
}

const TurnQueue::Running* TurnQueue::find_caller(std::string_view callers) const {
  const auto found =
      std::ranges::find_if(running, [callers](const Running& run) { return run.is_among(callers); });
  return found == running.end() ? nullptr : &*found;
}

TurnQueue::Count TurnQueue::turns() const {
  Count turns;
  for (const Running& run : running)
    if (run.takes_turn) turns.add(run.shares, run.is_exclusive);
  return turns;
}

// The calls that a request makes run under its turn. If that turn is shared, a call could overwrite a change
// made by another read, so a read that saw an outdated value may not change the value through a call. Returns
// true if the call must be refused.
bool TurnQueue::mark_stale_callers(const Change& change) {
  if (!change.value) return false;
  bool has_marked = false;
  for (Running& run : running)
    if (run.is_outdated() && run.is_among(change.callers)) has_marked = run.is_stale = true;
  return has_marked;
}

// Removes a request from `running`. If a nested call for the same key still runs, the call inherits the turn.
TurnQueue::Running TurnQueue::stop(std::vector<Running>::iterator at) {
  const Running run = *at;
  running.erase(at);
  if (run.takes_turn && run.turn != 0)
    if (const auto successor = std::ranges::find(running, run.turn, &Running::turn);
        successor != running.end())
      successor->takes_turn = true;
  return run;
}

void TurnQueue::note(Changed changed, std::string_view callers) {
  for (auto& run : running)
    run.changed = std::max(run.changed, run.is_among(callers) ? Changed::by_own_call : changed);
}

bool TurnQueue::is_running(RepeatId id) const {
  return std::ranges::find(running, id, &Running::repeat) != running.end();
}

void TurnQueue::note_erasure(std::string_view callers, const Parts& removed) {
  for (auto& next : waiting)
    if (next.response) next.response = erased(*next.response);
  for (auto& run : running) {
    if (!run.is_erased && run.is_among(callers)) run.erased_parts = removed;
    run.is_erased = true;
    if (run.replays) run.is_stale = true;
  }
}

void TurnQueue::remove(AccessId id) {
  const auto is_it = [id](const auto& each) { return each.id == id; };
  if (const auto at = std::ranges::find_if(running, is_it); at != running.end()) stop(at);
  std::erase_if(waiting, is_it);
}

// --- reads of the row

std::uint64_t CacheReads::join_next(std::int64_t ownership) {
  ownership_wanted_ = std::max(ownership_wanted_, ownership);
  return begun_ + 1;
}

void CacheReads::start() {
  is_wanted_ = false;
  is_reading_ = true;
  written_since_ = false;
  ++begun_;
  ownership_reading_ = std::exchange(ownership_wanted_, 0);
}

void CacheReads::finish() {
  is_reading_ = false;
  done_ = begun_;
  set_aside_.reset();
}

void CacheReads::set_aside(const Row& found) {
  is_reading_ = false;
  set_aside_ = found;
}

std::optional<Row> CacheReads::take_set_aside() {
  if (!set_aside_ || is_reading_) return std::nullopt;
  done_ = begun_;
  return std::exchange(set_aside_, std::nullopt);
}

void CacheReads::clear() {
  begun_ = done_ = 0;
  set_aside_.reset();
  invalidate_all();
}

// --- writes of the row

bool RowWrites::has_tried(Version version) const {
  return std::ranges::find(tried_, version) != tried_.end();
}

bool RowWrites::want() {
  if (is_busy()) return false;
  state_ = State::wanted;
  return true;
}

void RowWrites::start(Write& write) {
  state_ = State::writing;
  if (!has_tried(write.row.version)) tried_.push_back(write.row.version);
  write.had = stored_parts;
  writing_parts_ = write.row.parts;
}

Version RowWrites::answered(const Written& result) {
  end();
  stored_parts = result.stored ? std::move(writing_parts_) : result.now.parts;
  return result.stored ? tried_.back() : result.now.version;
}

void RowWrites::found_locked(const std::string& cause, Instant now) {
  state_ = State::wanted;
  locked_since_ = std::min(locked_since_, now);
  lock_cause_ = cause;
}

void RowWrites::failed() {
  end();
  in_doubt_ = true;
}

void RowWrites::end() {
  state_ = State::idle;
  locked_since_ = never;
  lock_cause_.clear();
}

void RowWrites::forget_tries() {
  tried_.clear();
  in_doubt_ = false;
}

void RowWrites::clear() {
  forget_tries();
  stored_parts = writing_parts_ = {};
}

// --- stored responses

StoredResponsePtr ResponseCache::response_to(RepeatId id) const {
  const auto found = std::ranges::find(recorded_, id, [](const Recorded& each) { return each.response->id; });
  return found == recorded_.end() ? nullptr : found->response;
}

const StoredResponse& ResponseCache::record(StoredResponsePtr response, Version made) {
  recorded_.push_back({std::move(response), made});
  return *recorded_.back().response;
}

void ResponseCache::erase(Version version) {
  erasure_ = version;
  for (auto& each : recorded_) each.response = erased(*each.response);
}

void ResponseCache::note_others_change(std::span<TurnQueue::Waiting> waiting) {
  ++others_changes_;
  recorded_.clear();
  for (auto& next : waiting) {
    next.response = nullptr;
    next.lookup = 0;
    next.is_looked_up = false;
  }
}

void ResponseCache::start_lookups(Key& key, std::span<TurnQueue::Waiting> waiting, const CacheReads& cache,
                                  std::vector<Lookup>& into) {
  lookup_wanted_ = false;
  ++lookups_taken_;
  for (auto& next : waiting) {
    if (!std::exchange(next.wants_lookup, false) || next.response || !cache.is_done(next.read)) continue;
    next.lookup = lookups_taken_;
    ++looking_up_;
    into.push_back({&key, next.id, next.repeat, next.is_delivery, others_changes_});
  }
}

void ResponseCache::looked_up(const Lookup& lookup, const StoredResponsePtr& found,
                              std::span<TurnQueue::Waiting> waiting) {
  --looking_up_;
  const auto next = std::ranges::find(waiting, lookup.id, &Access::id);
  if (next == waiting.end()) return;
  next->is_looked_up = others_changes_ == lookup.others_changes;
  if (!found) return;
  // A lookup that began before the last erasure was stored may have read a response that is erased now.
  const bool is_current = !erasure_ && lookups_taken_ > lookups_before_erasure_;
  next->response = is_current ? found : response_to(found->id);
  if (!next->response) next->response = erased(*found);
}

std::size_t ResponseCache::unstored_bytes(std::size_t key_bytes) const {
  std::size_t sum = 0;
  for (const auto& each : recorded_)
    if (each.first_lookup == 0) sum += key_bytes + each.response->response.size();
  return sum;
}

void ResponseCache::add_unstored(Write& write) const {
  write.erases = erasure_.has_value();
  for (const auto& each : recorded_)
    if (each.first_lookup == 0) write.answers.push_back(each.response);
}

void ResponseCache::confirm(Version stored, std::span<const TurnQueue::Waiting> waiting) {
  if (erasure_ && erasure_->count() <= stored.count()) {
    erasure_.reset();
    lookups_before_erasure_ = lookups_taken_;
  }

  // A response stays in `recorded_` while a waiting request has a lookup that began before it was stored.
  const std::uint64_t next_lookup = lookups_taken_ + 1;
  std::uint64_t earliest = next_lookup;
  for (const auto& next : waiting)
    if (next.lookup != 0) earliest = std::min(earliest, next.lookup);
  for (auto& each : recorded_)
    if (each.first_lookup == 0 && each.made.count() <= stored.count()) each.first_lookup = next_lookup;
  std::erase_if(recorded_, [earliest](const auto& each) {
    return each.first_lookup != 0 && each.first_lookup <= earliest;
  });
}

void ResponseCache::drop_unstored() {
  std::erase_if(recorded_, [](const auto& each) { return each.first_lookup == 0; });
  erasure_.reset();
}

// --- KeyActivity

bool KeyActivity::is_idle_except_markers() const {
  const auto is_marker = [](const TurnQueue::Running& each) { return bool(each.marker); };
  return std::ranges::all_of(queue.running, is_marker) && queue.waiting.empty() && gate.empty() &&
         !queue.has_own_delivery && !cache.is_busy() && !writes.is_busy() && !repeats.is_busy() && holds == 0;
}

void KeyActivity::clear() {
  cache.clear();
  writes.clear();
  repeats.clear();
}

}  // namespace ringside::keys

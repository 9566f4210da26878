// Tracks the requests, store reads and store writes that are in progress for one key. A *turn* is the right
// to have the app handle a request for the key, normally held by one request at a time. Several reads may
// share a turn. An *erasure* deletes the key's value, feature data and stored responses.
//
// A *lookup* asks the store for the response that an earlier attempt of a request has left. A *foreign*
// change is one made by another member. A *delivery* is a stored request that ringside retries until it
// succeeds.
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

bool TurnQueue::TurnCount::has_room_for(bool shares, bool is_exclusive, const Settings& settings) const {
  if (settings.concurrency == 0) return true;
  if (shares) return alone == 0 && shared < settings.sharing;
  return shared == 0 && std::cmp_less(alone, is_exclusive || has_exclusive ? 1 : settings.concurrency);
}

const TurnQueue::Running* TurnQueue::find_caller(std::string_view callers) const {
  const auto found =
      std::ranges::find_if(running, [callers](const Running& run) { return run.is_one_of_callers(callers); });
  return found == running.end() ? nullptr : &*found;
}

TurnQueue::TurnCount TurnQueue::count_turns() const {
  TurnCount turns;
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
    if (run.is_outdated() && run.is_one_of_callers(change.callers)) has_marked = run.is_stale = true;
  return has_marked;
}

// Removes a request from `running`. If a nested call for the same key still runs, the call inherits the turn.
TurnQueue::Running TurnQueue::remove_running(std::vector<Running>::iterator at) {
  const Running run = *at;
  running.erase(at);
  if (run.takes_turn && run.turn != 0)
    if (const auto successor = std::ranges::find(running, run.turn, &Running::turn);
        successor != running.end())
      successor->takes_turn = true;
  return run;
}

void TurnQueue::record_value_change(Changed changed, std::string_view callers) {
  for (auto& run : running)
    run.changed = std::max(run.changed, run.is_one_of_callers(callers) ? Changed::by_own_call : changed);
}

bool TurnQueue::is_running(RepeatId id) const {
  return std::ranges::find(running, id, &Running::repeat) != running.end();
}

void TurnQueue::record_erasure(std::string_view callers, const Parts& removed) {
  for (auto& next : waiting)
    if (next.response) next.response = erased(*next.response);
  for (auto& run : running) {
    if (!run.is_erased && run.is_one_of_callers(callers)) run.erased_parts = removed;
    run.is_erased = true;
    if (run.replays) run.is_stale = true;
  }
}

void TurnQueue::remove(AccessId id) {
  const auto has_id = [id](const auto& each) { return each.id == id; };
  if (const auto at = std::ranges::find_if(running, has_id); at != running.end()) remove_running(at);
  std::erase_if(waiting, has_id);
}

// --- reads of the row

std::uint64_t CacheReads::join_next_read(std::int64_t ownership) {
  next_read_ownership_ = std::max(next_read_ownership_, ownership);
  return last_begun_read_ + 1;
}

void CacheReads::start() {
  is_wanted_ = false;
  is_reading_ = true;
  written_since_ = false;
  ++last_begun_read_;
  current_read_ownership_ = std::exchange(next_read_ownership_, 0);
}

void CacheReads::finish_read() {
  is_reading_ = false;
  last_done_read_ = last_begun_read_;
  set_aside_row_.reset();
}

void CacheReads::discard_read() {
  is_reading_ = false;
  set_aside_row_.reset();
}

void CacheReads::set_aside(const Row& found) {
  is_reading_ = false;
  set_aside_row_ = found;
}

std::optional<Row> CacheReads::take_set_aside() {
  if (!set_aside_row_ || is_reading_) return std::nullopt;
  last_done_read_ = last_begun_read_;
  return std::exchange(set_aside_row_, std::nullopt);
}

void CacheReads::clear() {
  last_begun_read_ = last_done_read_ = 0;
  set_aside_row_.reset();
  invalidate_all();
}

// --- writes of the row

bool RowWrites::has_tried(Version version) const {
  return std::ranges::find(tried_versions_, version) != tried_versions_.end();
}

bool RowWrites::want() {
  if (is_busy()) return false;
  state_ = State::wanted;
  return true;
}

void RowWrites::start(Write& write) {
  state_ = State::writing;
  if (!has_tried(write.row.version)) tried_versions_.push_back(write.row.version);
  write.had = stored_parts;
  writing_parts_ = write.row.parts;
}

Version RowWrites::record_result(const Written& result) {
  end_write();
  stored_parts = result.stored ? std::move(writing_parts_) : result.now.parts;
  return result.stored ? tried_versions_.back() : result.now.version;
}

void RowWrites::record_row_locked(const std::string& cause, Instant now) {
  state_ = State::wanted;
  locked_since_ = std::min(locked_since_, now);
  lock_cause_ = cause;
}

void RowWrites::failed() {
  end_write();
  in_doubt_ = true;
}

void RowWrites::end_write() {
  state_ = State::idle;
  locked_since_ = never;
  lock_cause_.clear();
}

void RowWrites::forget_tried_versions() {
  tried_versions_.clear();
  in_doubt_ = false;
}

void RowWrites::clear() {
  forget_tried_versions();
  stored_parts = writing_parts_ = {};
}

// --- stored responses

StoredResponsePtr ResponseCache::response_to(RepeatId id) const {
  const auto found =
      std::ranges::find(responses_, id, [](const RecordedResponse& each) { return each.response->id; });
  return found == responses_.end() ? nullptr : found->response;
}

const StoredResponse& ResponseCache::record(StoredResponsePtr response, Version row_version) {
  responses_.push_back({std::move(response), row_version});
  return *responses_.back().response;
}

void ResponseCache::erase(Version version) {
  unstored_erasure_ = version;
  for (auto& each : responses_) each.response = erased(*each.response);
}

void ResponseCache::record_foreign_change(std::span<TurnQueue::Waiting> waiting) {
  ++foreign_changes_;
  responses_.clear();
  for (auto& next : waiting) {
    next.response = nullptr;
    next.lookup = 0;
    next.is_looked_up = false;
  }
}

void ResponseCache::start_lookups(Key& key, std::span<TurnQueue::Waiting> waiting, const CacheReads& cache,
                                  std::vector<Lookup>& into) {
  lookup_wanted_ = false;
  ++lookup_batches_;
  for (auto& next : waiting) {
    if (!std::exchange(next.wants_lookup, false) || next.response || !cache.is_done(next.read)) continue;
    next.lookup = lookup_batches_;
    ++lookups_in_flight_;
    into.push_back({&key, next.id, next.repeat, next.is_delivery, foreign_changes_});
  }
}

void ResponseCache::looked_up(const Lookup& lookup, const StoredResponsePtr& found,
                              std::span<TurnQueue::Waiting> waiting) {
  --lookups_in_flight_;
  const auto next = std::ranges::find(waiting, lookup.id, &Access::id);
  if (next == waiting.end()) return;
  next->is_looked_up = foreign_changes_ == lookup.foreign_changes;
  if (!found) return;
  // A lookup that began before the last erasure was stored may have read a response that is erased now.
  const bool is_current = !unstored_erasure_ && lookup_batches_ > lookups_before_erasure_;
  next->response = is_current ? found : response_to(found->id);
  if (!next->response) next->response = erased(*found);
}

std::size_t ResponseCache::unstored_bytes(std::size_t key_bytes) const {
  std::size_t sum = 0;
  for (const auto& each : responses_)
    if (each.first_lookup == 0) sum += key_bytes + each.response->response.size();
  return sum;
}

void ResponseCache::add_unstored_to(Write& write) const {
  write.erases = unstored_erasure_.has_value();
  for (const auto& each : responses_)
    if (each.first_lookup == 0) write.answers.push_back(each.response);
}

void ResponseCache::confirm(Version stored, std::span<const TurnQueue::Waiting> waiting) {
  if (unstored_erasure_ && unstored_erasure_->count() <= stored.count()) {
    unstored_erasure_.reset();
    lookups_before_erasure_ = lookup_batches_;
  }

  // A response stays in `responses_` while a waiting request has a lookup that began before it was stored.
  const std::uint64_t next_lookup = lookup_batches_ + 1;
  std::uint64_t earliest = next_lookup;
  for (const auto& next : waiting)
    if (next.lookup != 0) earliest = std::min(earliest, next.lookup);
  for (auto& each : responses_)
    if (each.first_lookup == 0 && each.row_version.count() <= stored.count()) each.first_lookup = next_lookup;
  std::erase_if(responses_, [earliest](const auto& each) {
    return each.first_lookup != 0 && each.first_lookup <= earliest;
  });
}

void ResponseCache::drop_unstored() {
  std::erase_if(responses_, [](const auto& each) { return each.first_lookup == 0; });
  unstored_erasure_.reset();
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

#include <algorithm>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/keys/key.hpp"

namespace ringside::keys {

bool Traffic::Running::is_among(std::string_view callers) const {
  return ticket != 0 && !callers.empty() && callers.find(hex(ticket, 16)) != callers.npos;
}

// Whether the change must be refused because the key has changed meanwhile. The rules are at struct Change.
bool Traffic::Running::comes_too_late(const Change& change, Version latest) const {
  const bool sets_alarm = change.alarm.value_or(WallTime{}) != WallTime{};
  // These would recreate an erased key. But a request that has erased its key itself may report that.
  if (is_erased &&
      (has_erased() ? sets_alarm : change.alarm || !change.messages.empty() || !change.streams.empty()))
    return true;
  if (may_share && is_outdated()) return true;
  // A deletion agrees with the request's own erasure.
  if (has_erased() && change.value == ValuePtr()) return false;
  if (!change.value && change.lifetime) return changed > Changed::by_own_call;
  if (!change.value) return changed == Changed::elsewhere;  // another member may have stored a response
  return change.over && *change.over != latest && (*change.over != saw || changed != Changed::no);
}

bool Traffic::Turns::have_room(bool shares, const Settings& settings) const {
  if (settings.concurrency == 0) return true;
  if (shares) return alone == 0 && shared < settings.sharing;
  return shared == 0 && std::cmp_less(alone, settings.concurrency);
}

bool Traffic::idle() const {
  return running.empty() && waiting.empty() && committing.empty() && !read_wanted && !write_wanted &&
         !reading && !writing && !lookup_wanted && looking_up == 0;
}

void Traffic::clear() {
  recorded.clear();
  reads_taken = reads_done = 0;
  tried.clear();
  stored_outbox = writing_outbox = nullptr;
  stored_streams = writing_streams = nullptr;
  delivered.clear();
  in_doubt = false;
  replaced_by.reset();
  tenure_wanted = tenure_reading = 0;
}

const Traffic::Running* Traffic::find_caller(std::string_view callers) const {
  const auto found =
      std::ranges::find_if(running, [callers](const Running& run) { return run.is_among(callers); });
  return found == running.end() ? nullptr : &*found;
}

Traffic::Turns Traffic::turns() const {
  Turns turns;
  for (const Running& run : running)
    if (run.takes_turn) turns.add(run.shares);
  return turns;
}

// A request's calls rely on its turn. In a shared turn they could overwrite the change of another read, so an
// outdated read changes the value by no call. Returns true if the call must be refused.
bool Traffic::mark_stale_callers(const Change& change) {
  if (!change.value) return false;
  bool has_marked = false;
  for (Running& run : running)
    if (run.is_outdated() && run.is_among(change.callers)) has_marked = run.is_stale = true;
  return has_marked;
}

// Removes a request from `running`. If a nested call for the same key still runs, the call inherits the turn.
Traffic::Running Traffic::stop(std::vector<Running>::iterator at) {
  const Running run = *at;
  running.erase(at);
  if (run.takes_turn && run.turn != 0)
    if (const auto heir = std::ranges::find(running, run.turn, &Running::turn); heir != running.end())
      heir->takes_turn = true;
  return run;
}

void Traffic::note(Changed changed, std::string_view callers) {
  for (auto& run : running)
    run.changed = std::max(run.changed, run.is_among(callers) ? Changed::by_own_call : changed);
}

bool Traffic::has_tried(Version version) const {
  return std::ranges::find(tried, version) != tried.end();
}

bool Traffic::is_running(RepeatId id) const {
  return std::ranges::find(running, id, &Running::repeat) != running.end();
}

StoredResponsePtr Traffic::response_to(RepeatId id) const {
  const auto found = std::ranges::find(recorded, id, [](const Recorded& each) { return each.response->id; });
  return found == recorded.end() ? nullptr : found->response;
}

void Traffic::erase_responses(Version version) {
  erasure = version;
  for (auto& each : recorded) each.response = erased(*each.response);
  for (auto& next : waiting)
    if (next.response) next.response = erased(*next.response);
  for (auto& run : running) {
    run.is_erased = true;
    if (run.replays) run.is_stale = true;
  }
}

void Traffic::forget_lock() {
  locked_since = never;
  lock_cause.clear();
}

}  // namespace ringside::keys

// The state machine of one key: it queues requests, applies their changes, and asks for reads and writes of
// the row. A *turn* is the right to have the app handle a request for the key, normally held by one request
// at a time. A *delivery* is a stored request that ringside retries until it succeeds, and its *receipt* is
// the record that stops it from running twice. A *fence* is an increment of the row's version, which makes a
// late write by the former owner fail.
//
// A *condition* is something that a request waits for besides its turn. A *part* is the data that one feature
// keeps in the row.
#include "daemon/keys/key.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include "daemon/base/assert.hpp"

namespace ringside::keys {

constexpr Version latest_version{std::numeric_limits<std::int64_t>::max()};
namespace {

std::unique_ptr<ResponseIds> complete_response_ids(std::span<const ResponseId> list, WallTime now) {
  auto ids = std::make_unique<ResponseIds>(Version());
  ids->add_stored(Version(), {list, now});
  return ids;
}

// Returns nullopt if the call has changed nothing.
std::optional<CallResult> result_of_call(const Draft& draft) {
  const Change& change = draft.commit->change;
  if (change.value) return CallResult{draft.version.number, draft.before.undelivered()};
  if (change.operations.empty() && !change.alarm) return std::nullopt;
  return draft.commit->call_result;
}

}  // namespace

ServerQueue& KeyContext::queue(ServerId server) {
  while (queues.size() <= server)
    queues.push_back({CommitQueue(store, static_cast<ServerId>(queues.size()))});
  return queues[server];
}

// --- requests

Begun Key::begin(Access access, Now now, StateSnapshot& snapshot, KeyContext& context) {
  TurnQueue::Waiting pending{access};
  const TurnQueue::Running* const caller = activity->queue.find_caller(std::exchange(pending.callers, {}));
  pending.takes_turn = access.takes_turn && caller == nullptr;
  pending.has_sharing_caller = caller != nullptr && caller->shares;
  pending.may_share = access.may_share && pending.takes_turn;
  if (access.takes_turn) pending.turn = caller == nullptr ? access.transaction_id : caller->turn;
  if (access.needs_fence && context.settings.stored && handover == Handover::done &&
      activity->is_idle_except_markers())
    handover = Handover::fencing;

  const StoreStatus& store = context.store;
  const ServerId server = store.server_of(hash);
  const bool is_valid = is_valid_for(access, context.settings);
  const bool cannot_read = store.cannot_read(now.steady, server);
  pending.unchecked = !is_valid && cannot_read && store.is_down_for(hash);
  pending.was_late = access.is_delivery && is_late(access.repeat, now.wall);
  const bool needs_lookup = access.repeat && (!is_valid || may_have_response(access, now.wall)) &&
                            !activity->repeats.response_to(access.repeat);
  const bool lacks_data = cannot_read && (needs_lookup || (!is_valid && !(access.reads_only && known)));
  // Even a read-only request depends on a write, if the change that it would see is not stored yet.
  const bool needs_write = !access.reads_only || has_unstored();
  // If the row stays locked after an unanswered write, new requests are refused: their changes would pile up.
  const bool is_stuck =
      activity->writes.in_doubt() && store.is_late(activity->writes.locked_since(), now.steady);
  if (lacks_data || is_stuck || (needs_write && store.cannot_write(now.steady, server)))
    return Begun::store_unavailable;
  if (!is_valid && !pending.unchecked) want_read(pending, context);

  const bool has_row = pending.read == 0 && handover != Handover::awaited;
  if (pending.repeat && has_row) pending.response = activity->repeats.response_to(pending.repeat);
  if (pending.response) pending.takes_turn = false;
  const bool is_replay_decided =
      !pending.repeat || pending.response || (!needs_lookup && !activity->queue.is_running(pending.repeat));

  // Requests that are held back by their condition must not block other requests, least of all those that they
  // are waiting for.
  auto& waiting = activity->queue.waiting;
  const auto is_in_line = [](const TurnQueue::Waiting& each) {
    return each.takes_turn && !each.is_held_back;
  };
  const bool is_next = std::ranges::none_of(waiting, is_in_line) || context.settings.concurrency == 0;
  if (is_replay_decided && has_row &&
      (!pending.takes_turn ||
       (is_next && activity->queue.count_turns().has_room_for(would_share_turn(pending), pending.is_exclusive,
                                                              context.settings))) &&
      !is_held_back(pending)) {
    start_request(pending, now, snapshot);
    return Begun::runs;
  }
  const auto queued = std::ranges::count_if(waiting, [&pending](const TurnQueue::Waiting& each) {
    return each.takes_turn && each.traffic == pending.traffic;
  });
  if (pending.takes_turn && std::cmp_greater_equal(queued, context.settings.queue_for(pending.traffic)))
    return Begun::queue_full;
  if (needs_lookup && pending.read == 0) want_lookup(pending, context);
  waiting.insert(std::ranges::upper_bound(waiting, pending.arrived, {}, &Access::arrived),
                 std::move(pending));
  return Begun::waits;
}

// Call only when the access is otherwise ready to run, because a condition may remember what it saw first.
bool Key::is_held_back(TurnQueue::Waiting& access) const {
  access.is_held_back = access.awaits_condition() && !access.condition->is_met(*this);
  access.has_met_condition = !access.is_held_back;
  return access.is_held_back;
}

// Whether the cached row may be used without reading the store. A row with a change that hasn't been sent to
// the store yet is usable, because the write will detect any conflict. Once the change has been sent, another
// member may already have overwritten it.
bool Key::is_valid_for(const Access& access, const Settings& settings) const {
  if (!settings.stored) return true;
  if (has_unstored() && !activity->writes.has_tried(row.version)) return true;
  return known && access.ownership != 0 && ownership == access.ownership && handover == Handover::done;
}

void Key::start_request(TurnQueue::Waiting& access, Now now, StateSnapshot& snapshot) {
  snapshot = {row.value_version, row.value_at(now.wall), row.alarm, access.unchecked,
              std::move(access.response)};
  snapshot.has_row = row.version != Version();
  snapshot.parts = row.parts;
  snapshot.alarm_trace = row.alarm_trace;
  snapshot.calls = row.calls;
  if (responses && access.repeat && !access.is_delivery)
    snapshot.responses = responses->use(name.size(), now.wall);
  snapshot.has_expired = snapshot.value != row.value;
  snapshot.joins_turn =
      would_share_turn(access) && std::ranges::any_of(activity->queue.running, &TurnQueue::Running::shares);
  activity->queue.running.push_back(
      {access.id, row.version, access.transaction_id, access.turn, access.takes_turn, access.reads_only,
       access.repeat, now, access.may_share, would_share_turn(access) || access.has_sharing_caller,
       snapshot.response != nullptr, access.is_delivery, access.is_exclusive, access.marker});
}

// Starts the waiting requests that can run now. A request that awaits a read or lookup keeps its queue place.
void Key::give_turns(Now now, KeyContext& context) {
  if (activity->queue.waiting.empty() || handover == Handover::awaited) return;
  TurnQueue::TurnCount turns = activity->queue.count_turns();
  bool queued = false;
  std::erase_if(activity->queue.waiting, [&](TurnQueue::Waiting& next) {
    const bool is_next = !queued || context.settings.concurrency == 0;
    if (!is_next && next.takes_turn && !next.repeat) return false;  // the fast path for most of a long queue
    bool ready = activity->cache.is_done(next.read);
    if (next.is_held_back && (!ready || is_held_back(next))) return false;
    if (ready && next.repeat) {
      if (!next.response) next.response = activity->repeats.response_to(next.repeat);
      if (next.response) next.takes_turn = false;
      // The delivery has become late (is_late()) since its lookup began, so its receipt may have been deleted
      // during the lookup. Look it up again.
      if (next.is_delivery && next.is_looked_up && !next.was_late && is_late(next.repeat, now.wall)) {
        next.was_late = true;
        next.is_looked_up = false;
        next.lookup = 0;
      }
      const bool is_new = next.is_looked_up || !may_have_response(next, now.wall);
      if (!next.response && !is_new && next.lookup == 0) want_lookup(next, context);
      const bool awaits_sizes =
          context.settings.response_bytes > 0 && !next.is_delivery && responses && responses->is_listing();
      ready = next.response || (is_new && !activity->queue.is_running(next.repeat));
      if (awaits_sizes && !next.response) ready = false;
    }
    const bool has_room =
        !next.takes_turn ||
        (is_next && turns.has_room_for(would_share_turn(next), next.is_exclusive, context.settings));
    if (!ready || !has_room) {
      queued = queued || next.takes_turn;
      return false;
    }
    if (is_held_back(next)) return false;
    if (next.takes_turn) turns.add(would_share_turn(next), next.is_exclusive);
    StateSnapshot snapshot;
    start_request(next, now, snapshot);
    context.events.emplace_back(Runs{next.id, std::move(snapshot)});
    return true;
  });
}

Committed Key::commit(AccessId id, const Change* change, Now now, KeyContext& context) {
  const auto at = std::ranges::find(activity->queue.running, id, &TurnQueue::Running::id);
  RINGSIDE_ASSERT(at != activity->queue.running.end() && (context.settings.stored || change == nullptr));
  const TurnQueue::Running run = activity->queue.remove_running(at);

  const bool sets_value = change != nullptr && change->value;
  if (run.may_share && sets_value) last_read_changed_value = true;
  if (run.may_share && !run.shares && !sets_value && run.changed == TurnQueue::Changed::no)
    last_read_changed_value = false;

  Committed committed = Committed::stored;
  if (change != nullptr && activity->queue.mark_stale_callers(*change)) {
    committed = Committed::caller_is_stale;
  } else if (change != nullptr && run.conflicts_with(*change, row.version)) {
    const bool by_own_call = run.changed == TurnQueue::Changed::by_own_call && !run.is_erased;
    committed = by_own_call ? Committed::changed_by_own_call : Committed::changed;
  } else if (change != nullptr && !apply_change(*change, run, now, context)) {
    committed = Committed::changed;
  } else if (change != nullptr) {
    if (has_unstored()) {
      activity->gate.hold(row.version, id);
      committed = Committed::waits;
    }
  } else if (run.is_stale) {
    committed = Committed::changed;
  } else if (has_unstored() && run.depends_on().count() > stored.count()) {
    activity->gate.hold(run.depends_on(), id);
    committed = Committed::waits;
  }
  give_turns(now, context);
  return committed;
}

// Returns false and changes nothing if the change is a duplicate call, or if one of its operations is stale.
bool Key::apply_change(const Change& change, const TurnQueue::Running& run, Now now, KeyContext& context) {
  RINGSIDE_ASSERT(!change.erases || (change.value && *change.value == nullptr));
  if (change.call && find_call(row.calls, change.call).is != FoundCall::Is::fresh) return false;

  Commit commit{*this, change, run, context.rng, row.alarm, row.alarm_trace};
  Draft draft{.operations = change.operations,
              .before = row.parts,
              .parts = change.erases ? Parts() : row.parts,
              .now = now.wall,
              .version = row.version.next(context.rng),
              .commit = &commit,
              .writes = !change.has_only_operations() || change.operations.has_several_types()};
  if (!change.operations.empty() || !row.parts.empty() || change.delivered || change.erases)
    for (const PartType* type : context.part_types)
      if (!type->apply(draft)) return false;

  if (change.parts_after != nullptr) *change.parts_after = draft.parts;
  if (draft.writes) change_row(std::move(draft), now, context);
  for (ActionPtr& action : commit.actions) activity->gate.hold(row.version, std::move(action));
  if (!has_unstored()) activity->gate.open(*this, latest_version, context.events);
  return true;
}

// Makes the draft (the features' updated data) and the rest of its change the key's next version.
void Key::change_row(Draft&& draft, Now now, KeyContext& context) {
  const Change& change = draft.commit->change;
  const TurnQueue::Running& run = draft.commit->request;
  if (!has_unstored()) activity->writes.stored_parts = row.parts;
  row.version = draft.version;
  row.value = row.value_at(now.wall - tombstone_time);  // a sweep may have removed it from the store
  if (change.call) row.calls = with_call(row.calls, change.call, result_of_call(draft));
  if (row.calls) row.calls = without_old_calls(row.calls, now.wall);
  if (change.erases) {
    activity->queue.record_erasure(change.callers, row.parts);
    activity->repeats.erase(row.version);
    if (responses) responses->erase();
  }
  row.parts = std::move(draft.parts);
  row.alarm = draft.commit->alarm;
  row.alarm_trace = std::move(draft.commit->alarm_trace);
  if (change.value) {
    row.value = *change.value;
    row.value_version = row.version;
    row.expires = {};
    if (row.value == nullptr) row.alarm = {};
  }
  // The lifetime applies to the value that the request saw, even if the value expired during the turn.
  if (change.lifetime && row.value_at(run.began.wall) != nullptr)
    row.expires = *change.lifetime == Millis::zero() ? WallTime{} : now.wall + *change.lifetime;
  if (row.value == nullptr) row.expires = now.wall;
  if (change.alarm) row.alarm = *change.alarm;
  if (change.alarm || row.alarm == WallTime{})
    row.alarm_trace = row.alarm == WallTime{} || change.span.empty() ? nullptr : Value::make(change.span);
  if (change.value) {
    activity->queue.record_value_change(TurnQueue::Changed::here, change.callers);
    const TurnQueue::Running* const caller = activity->queue.find_caller(change.callers);
    if (caller != nullptr && caller->may_share) last_read_changed_value = true;
  }
  if (change.response) {
    const StoredResponse& kept =
        activity->repeats.record(run.is_erased ? erased(*change.response) : change.response, row.version);
    if (!responses) responses = complete_response_ids({}, now.wall);
    responses->add({kept.id, kept.expires, kept.response.size()}, now.wall);
    if (run.is_delivery) responses->add_receipt(kept.id);
  }
  want_write(context);
}

void Key::end(AccessId id, Now now, KeyContext& context) {
  activity->queue.remove(id);
  activity->gate.remove(id);
  give_turns(now, context);
}

void Key::add_successor(AccessId id, AccessId successor) {
  const auto at = std::ranges::find(activity->queue.running, id, &TurnQueue::Running::id);
  RINGSIDE_ASSERT(at != activity->queue.running.end());
  TurnQueue::Running copy = *at;
  copy.id = successor;
  copy.takes_turn = false;
  copy.repeat = {};
  activity->queue.running.push_back(copy);
}

// --- other members

// Work that is waiting for another member to release the key must not count as use, or two members could wait
// for each other.
bool Key::is_in_use() const {
  const bool may_begin = handover != Handover::awaited;
  for (const Attachment* each = attachments.get(); each != nullptr; each = each->next_.get())
    if (may_begin && each->uses_key()) return true;
  if (!activity) return false;
  const TurnQueue& queue = activity->queue;
  // Even a GET may change the value in its turn. Long polls are ignored, as they would block the new owner.
  const auto may_change = [](const TurnQueue::Running& run) { return !run.reads_only || run.takes_turn; };
  // A failing write is retried forever. Once its requests have received their errors, the key can be
  // released, and the new owner fences off the write.
  const bool is_storing = has_unstored() && (!activity->writes.in_doubt() || activity->gate.has_responses());
  // A fence is written after the row has been read. If another member took the key in between, the fence
  // would make that member's turn fail.
  const bool is_fencing = handover == Handover::fencing && activity->cache.is_busy();
  return is_storing || is_fencing || activity->holds > 0 || std::ranges::any_of(queue.running, may_change) ||
         (may_begin && (!queue.waiting.empty() || queue.has_own_delivery));
}

void Key::invalidate_cache() {
  ownership = 0;
  if (activity) activity->cache.invalidate_all();
}

// Invalidates the cached row, because the former owner may have changed the key since the row was read.
void Key::take_over(bool needs_fence, Now now, KeyContext& context) {
  handover = needs_fence && context.settings.stored ? Handover::fencing : Handover::done;
  ownership = 0;
  activity->cache.invalidate_current();
  if (handover == Handover::fencing) want_read(context);
  if (context.settings.stored)
    for (auto& next : activity->queue.waiting) want_read(next, context);
  give_turns(now, context);
}

// Increments the row's version, so that a late write by the former owner fails. Call right after the row has
// been read from the store. All requests then see the new version, so their responses wait until it is
// stored.
void Key::fence(Now now, KeyContext& context) {
  if (handover != Handover::fencing || has_unstored()) return;
  const Change none;
  const TurnQueue::Running nobody{};
  Commit commit{*this, none, nobody, context.rng, row.alarm, row.alarm_trace};
  change_row({none.operations, row.parts, row.parts, now.wall, row.version.next(context.rng), &commit}, now,
             context);
}

// --- reads of the row

// The key sticks to one server while it has reads or lookups pending, because it may only have one batch of
// them in flight.
ServerQueue& Key::reads_queue(KeyContext& context) {
  if (!activity->cache.is_busy() && !activity->repeats.is_busy())
    activity->reader = context.store.server_of(hash);
  return context.queue(activity->reader);
}

void Key::want_read(KeyContext& context) {
  if (!activity->cache.is_wanted()) reads_queue(context).to_read.push_back(this);
  activity->cache.want();
}

void Key::want_read(TurnQueue::Waiting& access, KeyContext& context) {
  access.read = activity->cache.join_next_read(access.ownership);
  want_read(context);
}

WantedRow Key::start_read() {
  activity->cache.start();
  return {name, row.generation, {stored, activity->writes.last_tried(), row.version}};
}

void Key::read(const Loaded& loaded, Now now, KeyContext& context) {
  const Row& found = loaded.row;
  const bool is_older = activity->cache.is_outdated(found.version, stored);
  const bool is_expected = found.version == stored || activity->writes.has_tried(found.version);
  // A refused write has replaced the cached row since the read began, so the omitted parts are gone.
  if (loaded.omits_parts && !is_older && (!is_expected || found.generation != row.generation)) {
    want_read(context);
    return activity->cache.discard_read();
  }
  if (!has_unstored() && !is_older) {
    take(found, activity->cache.ownership(), now.wall, context);
    adopt_response_list(loaded.responses, now.wall);
    fence(now, context);
  }
  // If the store's row has a version unknown to this node, the unstored change conflicts with it. Waiting
  // requests must not see that change, so they wait until written() has the write's result.
  if (is_older || found.version == stored || activity->writes.has_tried(found.version))
    activity->cache.finish_read();
  else
    activity->cache.set_aside(found);
  give_turns(now, context);
}

// Refuses the requests that wait for the failed read. If the server is down, read-only ones get the cached row.
void Key::read_failed(Now now, KeyContext& context) {
  std::erase_if(activity->queue.waiting, [&](TurnQueue::Waiting& next) {
    if (activity->cache.is_done(next.read) || !activity->cache.has_begun(next.read)) return false;
    next.unchecked = next.reads_only && known && context.store.is_down_for(hash);
    if (!next.unchecked) context.events.emplace_back(Refused{next.id});
    return !next.unchecked;
  });
  activity->cache.finish_read();
  give_turns(now, context);
}

// Like read_failed() and lookup_failed(), except that the reads and lookups continue after their requests are
// gone.
void Key::reads_are_late(Now now, KeyContext& context) {
  std::erase_if(activity->queue.waiting, [&](TurnQueue::Waiting& next) {
    const bool awaits_lookup =
        !next.response && (next.wants_lookup || (next.lookup != 0 && !next.is_looked_up));
    if (activity->cache.is_done(next.read) && !awaits_lookup) return false;
    const bool has_fallback = next.reads_only && known && !awaits_lookup;
    if (has_fallback && !context.store.is_down_for(hash)) return false;  // the server may be merely slow
    next.read = 0;
    next.unchecked = has_fallback;
    if (!next.unchecked) context.events.emplace_back(Refused{next.id});
    return !next.unchecked;
  });
  give_turns(now, context);
}

// Versions in the store only grow, unless the row is deleted as a tombstone.
void Key::check_for_loss(Version found, WallTime now, KeyContext& context) const {
  if (found != stored && found.count() <= stored.count() && now < kept_until)
    context.losses.push_back({name, stored, found});
}

// Any member may delete the value from now on, which determines the earliest time at which the tombstone can
// be removed. One hour is subtracted to allow for clock skew.
void Key::set_stored_version(Version version, WallTime now) {
  stored = version;
  const WallTime ends = row.expires == WallTime{} ? now : std::min(row.expires, now);
  kept_until =
      std::chrono::floor<decltype(kept_until)::duration>(ends + tombstone_time - std::chrono::hours(1));
}

// Replaces the cached row with the store's row, but keeps the cached parts if the row hasn't changed.
void Key::take(const Row& found, std::int64_t valid_for_ownership, WallTime now, KeyContext& context) {
  check_for_loss(found.version, now, context);
  if (row.version != found.version) {
    activity->queue.record_value_change(TurnQueue::Changed::elsewhere);
    // The other member's change may have added or erased stored responses, so they are looked up again.
    responses = std::make_unique<ResponseIds>(found.version);
    activity->repeats.record_foreign_change(activity->queue.waiting);
    for (TurnQueue::Waiting& access : activity->queue.waiting) {
      access.has_met_condition = false;
      if (access.condition) access.condition->start_over();
    }
  }
  const bool is_unchanged = row.version == found.version && row.generation == found.generation;
  Parts parts = is_unchanged ? row.parts : found.parts;
  row = found;
  row.parts = std::move(parts);
  set_stored_version(found.version, now);
  ownership = valid_for_ownership;
  known = true;
}

// Call after take(), with the list that was read together with the row.
void Key::adopt_response_list(const ResponseList& list, WallTime now) {
  if (list)
    responses = list->empty() ? nullptr : complete_response_ids(*list, now);
  else if (!responses)
    responses = std::make_unique<ResponseIds>(row.version);
}

// --- lookups of stored responses

void Key::want_lookup(TurnQueue::Waiting& access, KeyContext& context) {
  access.wants_lookup = true;
  if (!activity->repeats.wants_lookups()) reads_queue(context).to_look_up.push_back(this);
  activity->repeats.want_lookups();
}

void Key::start_lookups(std::vector<Lookup>& into) {
  activity->repeats.start_lookups(*this, activity->queue.waiting, activity->cache, into);
}

void Key::looked_up(const Lookup& lookup, const StoredResponsePtr& found) {
  activity->repeats.looked_up(lookup, found, activity->queue.waiting);
}

void Key::lookup_failed(const Lookup& lookup, KeyContext& context) {
  activity->repeats.lookup_failed();
  if (std::erase_if(activity->queue.waiting, [&](const Access& next) { return next.id == lookup.id; }) > 0)
    context.events.emplace_back(Refused{lookup.id});
}

// --- writes of the row

void Key::want_write(KeyContext& context) {
  if (activity->writes.want()) context.queue(context.store.server_of(hash)).commits.add(*this);
}

std::size_t Key::write_bytes() const {
  // The store doesn't rewrite a large value that is unchanged. A fraction of its size still counts, because
  // the value is read back if the write is refused.
  const std::size_t kept = row.value && row.value_version <= stored ? row.value->bytes().size() : 0;
  std::size_t overhead = 0;
  for (const Parts::Entry& each : row.parts.entries()) overhead += each.part->write_overhead();
  return bytes + overhead - (kept > limits::large_value_bytes ? kept - kept / 16 : 0) +
         activity->repeats.unstored_bytes(name.size());
}

std::size_t Key::expected_changes() const {
  std::size_t count = activity->queue.waiting.size();
  for (const Attachment* each = attachments.get(); each != nullptr; each = each->next_.get())
    count += each->expected_changes();
  return count;
}

Write Key::start_write() {
  Write write{.key = name, .row = row, .was = stored};
  activity->writes.start(write);
  activity->repeats.add_unstored_to(write);
  return write;
}

void Key::written(const Written& result, Now now, KeyContext& context) {
  activity->cache.record_write();
  const bool in_doubt = activity->writes.in_doubt(),
             is_late = context.store.is_late(activity->writes.locked_since(), now.steady);
  // A locked row is retried until the timeout. If `in_doubt`, it is retried forever, because an earlier write
  // that got no reply may still commit.
  if (result.obstacle == Obstacle::locked && (in_doubt || !is_late)) {
    activity->writes.record_row_locked(result.cause, now.steady);
    if (is_late) fail_waiting_responses(CommitResult::late, result.cause, context);
    return context.queue(context.store.server_of(hash)).commits.add_locked(*this, now.steady);
  }

  const Version has = activity->writes.record_result(result);
  if (result.was_missing && activity->writes.has_tried(has)) check_for_loss({}, now.wall, context);
  if (activity->writes.has_tried(has))
    confirm_stored(has, now.wall, context);
  else if (result.obstacle == Obstacle::none)  // another member has changed the key
    drop_changes(result.now, in_doubt ? CommitResult::unsure : CommitResult::refused, {}, now.wall, context);
  else
    drop_changes(result.now, in_doubt ? CommitResult::late : CommitResult::dropped, result.cause, now.wall,
                 context);

  if (has_unstored()) {
    want_write(context);
  } else if (const auto found = activity->cache.take_set_aside()) {
    // Caches the row that read() has set aside, unless the write's result is at least as new.
    if (found->version.count() > stored.count()) take(*found, 0, now.wall, context);
  }
  give_turns(now, context);
}

void Key::write_failed(KeyContext& context) {
  activity->writes.failed();
  want_write(context);
}

void Key::fail_waiting_responses(CommitResult result, const std::string& cause, KeyContext& context) {
  activity->gate.fail_responses(result, cause, context.events);
}

// Records that the store has `version`, and releases the responses that waited for it or an earlier version.
void Key::confirm_stored(Version version, WallTime now, KeyContext& context) {
  set_stored_version(version, now);
  if (handover == Handover::fencing) handover = Handover::done;
  Parts& stored_parts = activity->writes.stored_parts;
  row.parts = row.parts.trimmed(stored_parts, version);
  if (has_unstored()) stored_parts = stored_parts.trimmed(stored_parts, version);
  activity->writes.forget_tried_versions();
  activity->repeats.confirm(version, activity->queue.waiting);
  // A response may have seen a later version that the store has since lost. That version will never be confirmed.
  activity->gate.open(*this, has_unstored() ? version : latest_version, context.events);
}

// Discards the unstored changes, marks the requests that saw them as stale, and adopts the store's row.
void Key::drop_changes(const Row& found, CommitResult result, const std::string& cause, WallTime now,
                       KeyContext& context) {
  activity->writes.forget_tried_versions();
  fail_waiting_responses(result, cause, context);
  for (auto& run : activity->queue.running)
    run.is_stale = run.is_stale || run.depends_on().count() > stored.count();
  activity->repeats.drop_unstored();
  // Ownership 0 forces a new read, because another member may also be serving the key.
  take(found, 0, now, context);

  activity->gate.drop_actions(*this, result == CommitResult::unsure || result == CommitResult::late);
}

}  // namespace ringside::keys

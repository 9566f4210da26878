// The in-memory records of one shard's keys, with their LRU cache and their batches for the store. An
// *access* is one request's use of a key. A *pin* keeps a key on one member, regardless of who owns it in the
// hash ring. A *fence* is an increment of the row's version, which makes a late write by the former owner
// fail.
//
// A *turn* is the right to have the app handle a request for the key. A *condition* is something that an
// access waits for besides its turn.
#include "daemon/keys/table.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::keys {
namespace {

// Bytes in addition to key and value: Key, Value and RecordEntry.
constexpr std::size_t record_overhead = 272;
constexpr std::size_t calls_overhead = 32;  // the same for Row::calls
constexpr std::size_t max_spare_activities = 64;
// Per table and batch; more would delay the reads of requests.
constexpr std::size_t max_verified_per_batch = 16;

}  // namespace

// --- records

Key* Table::find(std::string_view key) const {
  const auto found = records_.find(key);
  return found == records_.end() ? nullptr : found->key.get();
}

Key& Table::record(std::string_view name) {
  if (Key* const key = find(name)) return *key;
  RecordEntry entry{TextHash()(name), std::make_unique<Key>(std::string(name), ring::fingerprint32(name))};
  return *records_.insert(std::move(entry)).first->key;
}

// Finds or creates the record, and marks it as in use. The caller must then call finish_use().
Key& Table::begin_use(std::string_view name) {
  Key& key = record(name);
  if (key.activity) return key;
  if (key.use_hook.is_linked()) cached_.erase(cached_.iterator_to(key));
  in_use_.push_back(key);
  if (spare_activities_.empty()) spare_activities_.push_back(std::make_unique<KeyActivity>());
  key.activity = std::move(spare_activities_.back());
  spare_activities_.pop_back();
  return key;
}

const KeyActivity& Table::activity_of(std::string_view name) const {
  static const KeyActivity none{};
  const Key* const key = find(name);
  return key != nullptr && key->activity ? *key->activity : none;
}

// Call after changing a key in use. Moves an idle key to `cached_`. Eviction may then destroy even `key`.
void Table::finish_use(Key& key) {
  if (!keys_to_release_.empty()) release_if_unused(key);
  const ValuePtr& value = key.row.value;
  const std::size_t size = record_overhead + key.name.size() + (key.responses ? key.responses->bytes() : 0) +
                           (value == nullptr ? 0 : value->bytes().size() + value->type().size()) +
                           (key.row.alarm_trace ? key.row.alarm_trace->bytes().size() : 0) +
                           (key.row.calls ? calls_overhead + key.row.calls->bytes().size() : 0) +
                           (key.row.parts.empty() ? 0 : key.row.parts.cached_bytes());
  bytes_ += size - key.bytes;
  key.bytes = static_cast<std::uint32_t>(size);
  if (!key.activity->idle()) return;

  key.activity->clear();
  if (spare_activities_.size() < max_spare_activities) spare_activities_.push_back(std::move(key.activity));
  key.activity.reset();
  cached_.splice(cached_.end(), in_use_, in_use_.iterator_to(key));
  if (!context_.settings.stored && !key.was_served) evict(key);
  while (!cached_.empty() && bytes_ > context_.settings.memory) evict(cached_.front());
}

void Table::evict(Key& key) {
  cached_.erase(cached_.iterator_to(key));
  bytes_ -= std::exchange(key.bytes, 0);
  if (std::exchange(key.was_served, false)) has_evicted_served_key_ = true;
  key.row = {};
  key.stored = {};
  key.responses.reset();
  key.known = false;
  if (!key.residence_hook.is_linked()) update_residence(key);
}

// Call when Key::is_resident() may have changed. Updates `resident_`, and removes a record that is unneeded.
void Table::update_residence(Key& key) {
  if (key.is_resident()) {
    if (!key.residence_hook.is_linked()) resident_.push_back(key);
    return;
  }
  if (key.residence_hook.is_linked()) resident_.erase(resident_.iterator_to(key));
  if (!key.use_hook.is_linked()) records_.erase(records_.find(std::string_view(key.name)));
}

// --- requests

Begun Table::begin(std::string_view name, Access access, Now now, StateSnapshot& snapshot) {
  if (access.is_handoff ||
      (access.needs_pin && !pins_.holder(name, ownership::PinUse::visit, now.steady).here)) {
    if (const auto begun = admit_handoff(name, access)) return *begun;
    access.ownership = 0;
  }
  // If the key is pinned to another member, its row is read again for every request.
  if (!pins_.empty() && !pins_.holder(name, ownership::PinUse::visit, now.steady).member.empty())
    access.ownership = 0;
  Key& key = begin_use(name);
  const bool has_condition = access.condition != nullptr;
  const Begun begun = key.begin(std::move(access), now, snapshot, context_);
  if (has_condition) prepare_conditions(key, now);
  finish_use(key);
  return begun;
}

Committed Table::commit(std::string_view name, AccessId id, const Change* change, Now now) {
  Key& key = begin_use(name);
  const Committed committed = key.commit(id, change, now, context_);
  finish_use(key);
  return committed;
}

// An unknown `id` is no error: the table may have ended the access by an event that is still in transit.
void Table::end(std::string_view name, AccessId id, Now now) {
  for (auto [at, end] = watches_.equal_range(name); at != end; ++at)
    if (at->second.second == id) return void(watches_.erase(at));
  Key* const key = find(name);
  if (const auto to_release = keys_to_release_.find(key); to_release != keys_to_release_.end())
    std::erase_if(to_release->second, [id](const auto& handoff) { return handoff.first == id; });
  if (key == nullptr || !key->activity) return;
  key->end(id, now, context_);
  finish_use(*key);
}

void Table::add_successor(std::string_view name, AccessId id, AccessId successor) {
  Key& key = begin_use(name);
  key.add_successor(id, successor);
  finish_use(key);
}

// Ends the watches that await the change from `before` to `after`. If `before` is null, ends all of the key's
// watches, which is needed when another member may change the key.
void Table::end_watches(std::string_view key, const Parts* before, const Parts& after) {
  if (before != nullptr && *before == after) return;
  for (auto [at, end] = watches_.equal_range(key); at != end;) {
    const auto& [is_awaited, id] = at->second;
    const bool ends = before == nullptr || is_awaited(*before, after);
    if (ends) context_.events.emplace_back(Settled{id, CommitResult::stored});
    at = ends ? watches_.erase(at) : std::next(at);
  }
}

void Table::set_transaction_id(std::string_view name, AccessId id, std::uint64_t transaction_id) {
  auto& running = find(name)->activity->queue.running;
  const std::uint64_t former = std::ranges::find(running, id, &TurnQueue::Running::id)->transaction_id;
  for (auto& run : running)
    if (run.transaction_id == former) run.transaction_id = transaction_id;  // a successor has the same id
}

void Table::note_read_by_api(std::string_view name, std::string_view callers) {
  if (Key* const key = find(name); key != nullptr && key->activity)
    for (auto& run : key->activity->queue.running)
      run.was_read_by_api = run.was_read_by_api || run.is_one_of_callers(callers);
}

void Table::note_seen(std::string_view name, std::uint64_t transaction_id, Version version) {
  if (Key* const key = find(name); key != nullptr && key->activity)
    for (auto& run : key->activity->queue.running)
      if (run.transaction_id == transaction_id) run.saw_later = version;
}

void Table::mark_stale(std::string_view name, std::uint64_t transaction_id) {
  Key* const key = find(name);
  if (key == nullptr || !key->activity) return;
  key->invalidate_cache();
  for (auto& run : key->activity->queue.running)
    if (run.transaction_id == transaction_id) run.is_stale = true;
}

bool Table::was_read_by_api(std::string_view key, AccessId id) const {
  return std::ranges::any_of(activity_of(key).queue.running,
                             [id](const auto& run) { return run.id == id && run.was_read_by_api; });
}

bool Table::has_outdated_caller(std::string_view key, std::string_view callers) const {
  return std::ranges::any_of(activity_of(key).queue.running, [callers](const auto& run) {
    return run.is_outdated() && run.is_one_of_callers(callers);
  });
}

bool Table::has_waiting(std::string_view key) const {
  return !activity_of(key).queue.waiting.empty() || keys_to_release_.contains(find(key));
}

std::vector<std::uint64_t> Table::turn_transaction_ids(std::string_view key) const {
  std::vector<std::uint64_t> transaction_ids;
  for (const auto& run : activity_of(key).queue.running)
    if (run.takes_turn && run.transaction_id != 0) transaction_ids.push_back(run.transaction_id);
  if (context_.settings.concurrency != 1 && transaction_ids.size() > 1) transaction_ids.clear();
  return transaction_ids;
}

std::string Table::lock_cause(std::string_view key) const {
  return activity_of(key).writes.lock_cause();
}

// --- the store

ServerSet Table::servers_with_reads() const {
  ServerSet servers = 0, bit = 1;
  for (const ServerQueue& queue : context_.queues) {
    if (!queue.to_read.empty() || !queue.to_look_up.empty() || !queue.to_verify.empty()) servers |= bit;
    bit <<= 1;
  }
  return servers;
}

ServerSet Table::servers_with_writes() const {
  ServerSet servers = 0, bit = 1;
  for (const ServerQueue& queue : context_.queues) {
    if (!queue.commits.waiting().empty()) servers |= bit;
    bit <<= 1;
  }
  return servers;
}

std::size_t Table::take_reads(std::vector<WantedRow>& wanted, Instant now, ServerId server) {
  ServerQueue& queue = context_.queue(server);
  RINGSIDE_ASSERT(queue.reading.empty());
  for (std::size_t i = 0; i < max_verified_per_batch && !queue.to_verify.empty();
       ++i, queue.to_verify.pop_back())
    if (const Key* const key = find(queue.to_verify.back()); key != nullptr && key->known)
      begin_use(key->name).want_read(context_);
  if (queue.to_verify.empty()) queue.to_verify.shrink_to_fit();

  queue.reading.swap(queue.to_read);
  for (Key* key : queue.reading) wanted.push_back(key->start_read());
  if (!queue.reading.empty()) context_.store.servers[server].reading_since = now;
  return queue.reading.size();
}

void Table::read(std::span<const Loaded> rows, Now now, ServerId server,
                 std::span<const std::string> unreadable) {
  ServerQueue& queue = context_.queue(server);
  RINGSIDE_ASSERT(rows.size() == queue.reading.size());
  context_.store.servers[server].reading_since = never;
  context_.store.servers[server].read_failed = false;
  auto row = rows.begin();
  for (Key* key : std::exchange(queue.reading, {})) {
    const Parts before = key->stored_parts();
    const bool was_known = key->known;
    const Loaded& loaded = *row++;
    if (std::ranges::count(unreadable, key->name) > 0)
      key->read_failed(now, context_);
    else
      key->read(loaded, now, context_);
    prepare_conditions(*key, now);
    if (was_known) end_watches(key->name, &before, key->stored_parts());
    finish_use(*key);
  }
}

// Queues the keys so that the least recently used one is read first, which preserves the eviction order.
void Table::verify(ServerId server) {
  std::vector<std::string>& names = context_.queue(server).to_verify;
  names.clear();
  for (auto* list : {&in_use_, &cached_})
    for (auto key = list->rbegin(); key != list->rend(); ++key) {
      if (context_.store.server_of(key->hash) != server) continue;
      key->invalidate_cache();
      names.push_back(key->name);
    }
}

std::size_t Table::take_lookups(std::vector<WantedResponse>& wanted, Instant now, ServerId server) {
  ServerQueue& queue = context_.queue(server);
  RINGSIDE_ASSERT(queue.looking_up.empty());
  for (Key* key : std::exchange(queue.to_look_up, {})) {
    key->start_lookups(queue.looking_up);
    finish_use(*key);  // the key may be idle now, if all its waiting requests have ended
  }
  for (const Lookup& lookup : queue.looking_up)
    wanted.push_back({lookup.repeat, lookup.key->name, lookup.is_delivery});
  if (!queue.looking_up.empty()) context_.store.servers[server].reading_since = now;
  return queue.looking_up.size();
}

std::optional<Listing> Table::take_listing(ServerId server) {
  // Besides the responses that the limit allows, there may be expired ones, and receipts (the empty responses
  // that deduplicate ringside's own deliveries).
  const std::size_t most = limits::response_ids + static_cast<std::size_t>(context_.settings.response_bytes) /
                                                      limits::response_overhead_bytes;
  for (const Lookup& lookup : context_.queue(server).looking_up) {
    const Key& key = *lookup.key;
    if (const auto since = key.responses ? key.responses->start_listing() : std::nullopt)
      return Listing{key.name, *since, most};
  }
  return std::nullopt;
}

void Table::listed(const Listing& listing, const std::optional<ResponseIds::Stored>& stored, Now now) {
  if (const Key* const key = find(listing.key); key == nullptr || !key->responses) return;
  Key& key = begin_use(listing.key);
  if (stored)
    key.responses->add_stored(listing.since, *stored);
  else
    key.responses->listing_failed(listing.since);
  key.give_turns(now, context_);
  finish_use(key);
}

void Table::looked_up(std::span<const StoredResponsePtr> responses, Now now, ServerId server,
                      std::span<const std::string> unreadable) {
  ServerQueue& queue = context_.queue(server);
  RINGSIDE_ASSERT(responses.size() == queue.looking_up.size());
  context_.store.servers[server].reading_since = never;
  context_.store.servers[server].read_failed = false;
  auto response = responses.begin();
  for (const Lookup& lookup : queue.looking_up) {
    const StoredResponsePtr& found = *response++;
    if (std::ranges::count(unreadable, lookup.key->name) > 0)
      lookup.key->lookup_failed(lookup, context_);
    else
      lookup.key->looked_up(lookup, found);
  }
  end_lookups(queue, now);
}

// Resumes each key of the finished batch once. The lookups of one key are adjacent, so unique() suffices.
void Table::end_lookups(ServerQueue& queue, Now now) {
  auto all = std::exchange(queue.looking_up, {});
  all.erase(std::ranges::unique(all, {}, &Lookup::key).begin(), all.end());
  for (const Lookup& lookup : all) {
    lookup.key->give_turns(now, context_);
    finish_use(*lookup.key);
  }
}

// Also fails the reads queued behind the batch; their requests would otherwise wait until the store is back.
void Table::reads_failed(Now now, ServerId server) {
  ServerQueue& queue = context_.queue(server);
  context_.store.servers[server].read_failed = true;
  std::vector<std::string> unverified = std::exchange(queue.to_verify, {});
  std::vector<WantedRow> rows;
  std::vector<WantedResponse> wanted;
  while (!queue.reading.empty() || !queue.looking_up.empty() || !queue.to_read.empty() ||
         !queue.to_look_up.empty()) {
    if (queue.reading.empty()) take_reads(rows, now.steady, server);
    for (Key* key : std::exchange(queue.reading, {})) {
      if (key->known) unverified.push_back(key->name);
      key->read_failed(now, context_);
      finish_use(*key);
    }
    if (queue.looking_up.empty()) take_lookups(wanted, now.steady, server);
    for (const Lookup& lookup : queue.looking_up) lookup.key->lookup_failed(lookup, context_);
    end_lookups(queue, now);
  }
  queue.to_verify = std::move(unverified);
  context_.store.servers[server].reading_since = never;
}

// No key becomes idle here, because each still has its read or lookup. The copy is needed as the lists may grow.
void Table::reads_are_late(Now now, ServerId server) {
  const ServerQueue& queue = context_.queue(server);
  std::vector<Key*> keys;
  for (const auto* list : {&queue.reading, &queue.to_read, &queue.to_look_up})
    keys.insert(keys.end(), list->begin(), list->end());
  for (const Lookup& lookup : queue.looking_up) keys.push_back(lookup.key);
  for (Key* key : keys) key->reads_are_late(now, context_);
}

void Table::written(std::span<const Written> results, Now now, ServerId server, std::size_t writer) {
  const std::vector<Key*> keys = context_.queue(server).commits.written(writer);
  RINGSIDE_ASSERT(results.size() == keys.size());
  auto result = results.begin();
  for (Key* key : keys) {
    const Parts before = key->stored_parts();
    key->written(*result, now, context_);
    end_watches(key->name, &before, key->stored_parts());
    if (result++->stored)
      for (PartType* type : context_.part_types) type->on_written(*this, *key, now);
    if (key->residence_hook.is_linked()) update_residence(*key);  // this write may have completed a fence
    finish_use(*key);
  }
}

void Table::write_failed(Now now, ServerId server, std::size_t writer) {
  CommitQueue& commits = context_.queue(server).commits;
  for (Key* key : commits.failed(writer, now.steady)) key->write_failed(context_);
  // After the store timeout all waiting changes are reported as late, even those that were not in the batch.
  if (context_.store.is_late(context_.store.servers[server].writes_fail_since, now.steady))
    for (Key* key : commits.waiting()) key->fail_waiting_responses(CommitResult::late, {}, context_);
  if (!keys_to_release_.empty())
    for (const Key* key : commits.waiting()) release_if_unused(*key);
}

// --- other members

void Table::use_pin(std::string_view name, Instant now, const std::function<void(ownership::Pin&)>& use) {
  pins_.use(name, now, [&](ownership::Pin& pin) {
    use(pin);
    if (Key* const key = find(name); key != nullptr && !pin.holder(now).member.empty())
      key->invalidate_cache();
    if (!watches_.empty() && !pin.holder(now).member.empty()) end_watches(name);
  });
}

// --- timers

std::optional<FiredTimer> Table::fire(Lane lane, Now now) {
  if (lane == Lane::memory && pins_.fire(now.steady)) return std::nullopt;
  auto* const timer = static_cast<Timer*>(timers_.of(lane).pop_due(now.steady));
  if (timer == nullptr) return std::nullopt;
  Key& key = timer->key();
  auto due = timer->fire(now);
  update_residence(key);
  return due;
}

// --- features and adapters

void Table::use(std::string_view name, const std::function<void(Key&)>& use) {
  Key& key = begin_use(name);
  use(key);
  finish_use(key);
}

void Table::end_hold(std::string_view name) {
  use(name, [](Key& key) {
    RINGSIDE_ASSERT(key.activity->holds > 0);
    --key.activity->holds;
  });
}

// One call is enough for all waiting accesses, because they share the key.
void Table::prepare_conditions(Key& key, Now now) {
  if (!key.known) return;
  for (const TurnQueue::Waiting& access : key.activity->queue.waiting)
    if (access.awaits_condition()) return access.condition->prepare(*this, key, now);
}

Attachment& Table::attach(Key& key, TypeTag type, std::unique_ptr<Attachment> attachment) {
  attachment->type_ = type;
  attachment->next_ = std::move(key.attachments);
  key.attachments = std::move(attachment);
  update_residence(key);
  return *key.attachments;
}

void Table::detach(Key& key, const Attachment& attachment) {
  std::unique_ptr<Attachment>* link = &key.attachments;
  while (link->get() != &attachment) link = &(*link)->next_;
  *link = std::move((*link)->next_);
  if (!keys_to_release_.empty()) release_if_unused(key);
  update_residence(key);
}

// --- many keys

void Table::scan(List list, std::size_t count, const std::function<void(Key&)>& visit) {
  const auto rotate = [&](auto& keys) {
    for (; count > 0 && !keys.empty(); --count) {
      keys.splice(keys.end(), keys, keys.begin());
      visit(keys.back());
    }
  };
  if (list == List::in_use)
    rotate(in_use_);
  else
    rotate(resident_);
}

Table::Counts Table::counts() const {
  std::size_t unstored = 0;
  for (const ServerQueue& queue : context_.queues) unstored += queue.commits.size();
  return {in_use_.size() + cached_.size(), bytes_, unstored, pins_.counts().held, pins_.counts().placed,
          pins_.counts().granted};
}

void Table::note_served(std::string_view name) {
  Key& key = begin_use(name);
  key.was_served = true;
  finish_use(key);
}

bool Table::list_served(std::vector<std::string>& keys, std::size_t bytes) const {
  for (const auto* list : {&in_use_, &cached_})
    for (auto key = list->rbegin(); key != list->rend(); ++key) {
      if (!key->was_served) continue;
      if (key->name.size() > bytes) return false;
      bytes -= key->name.size();
      keys.push_back(key->name);
    }
  return !has_evicted_served_key_;
}

}  // namespace ringside::keys

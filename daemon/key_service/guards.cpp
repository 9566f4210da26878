// The RAII guards through which a worker's requests use keys. A *turn* is the right to have the app handle a
// request for the key, normally held by one request at a time. A *pin* keeps a key on one member, regardless
// of who owns it in the hash ring.
#include "daemon/key_service/guards.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"

namespace ringside::keys {

AccessGuards::AccessGuards(net::WriteBatch& batch, KeyService& service, std::size_t worker)
    : batch_(batch), service_(service), worker_(worker) {
  service.connect(worker, [this](std::vector<Event> events) {
    batch_.post([this, events = std::move(events)]() mutable { dispatch_events(std::move(events)); });
  });
}

void AccessGuards::in_shard(std::size_t shard, const auto& use) {
  service_.in_shard(shard, wakeups_, use);
  if (!wakeups_.empty()) batch_.flush_link(*this);
}

// Delivers the events first, because the app is idle until a key's next turn is granted. Waking the store's
// threads costs a system call, so it is left to a second flush() later in the same event loop iteration.
void AccessGuards::flush() {
  if (wakeups_.events.empty()) return service_.wake_store(wakeups_);
  service_.send_events(wakeups_, worker_);
  dispatch_events(std::exchange(wakeups_.events, {}));
  batch_.flush(*this);
}

// A request may end while its event is in flight, so check that the guard is still waiting.
void AccessGuards::dispatch_events(std::vector<Event> events) {
  for (Event& event : events) {
    const auto found = waiting_.find(id_of(event).value);
    if (found == waiting_.end()) continue;
    AccessGuard& guard = *found->second;
    waiting_.erase(found);
    if (auto* const runs = std::get_if<Runs>(&event)) {
      guard.listener_.on_granted(std::move(runs->snapshot));
      continue;
    }
    guard.access_ = {};
    if (const auto* const settled = std::get_if<Settled>(&event))
      guard.listener_.on_settled(*settled);
    else if (std::holds_alternative<Moved>(event))
      guard.listener_.on_moved();
    else
      guard.listener_.on_store_unavailable();
  }
}

void AccessGuards::ring_changed() {
  std::vector<std::uint64_t> ids;
  for (const auto& [id, guard] : waiting_) ids.push_back(id);
  std::ranges::sort(ids);
  for (const auto id : ids) {
    const auto found = waiting_.find(id);
    if (found == waiting_.end()) continue;
    const AccessGuard& guard = *found->second;
    guard.listener_.on_ring_change(ownership_->since(ring::fingerprint32(guard.key_)) != guard.owned_since_);
  }
}

// Access::ownership is the time since which no other member can have served the key. Rows cached before then
// are stale.
Begun AccessGuard::acquire(std::string_view key, Access access, bool reread, StateSnapshot& snapshot) {
  RINGSIDE_ASSERT(!is_active());
  KeyService& service = all_.service_;
  const std::uint32_t hash = ring::fingerprint32(key);
  const Now now = all_.service_.now();
  owned_since_ = all_.ownership_->since(hash);
  const auto epoch = service.member_lease.cache_epoch(now.steady);
  const bool is_unsure = reread || owned_since_ == 0 || all_.cache_valid_since_ == 0 || !epoch;
  access.ownership =
      is_unsure ? 0
                : std::max(owned_since_, all_.cache_valid_since_) + *epoch;  // neither term ever decreases
  const AccessId id = access.id = KeyService::access_id(all_.worker_, ++all_.last_access_number_);
  key_ = key;
  shard_ = service.shard_of(hash);

  Begun begun{};
  all_.in_shard(shard_, [&](Table& table) { begun = table.begin(key, std::move(access), now, snapshot); });
  if (begun == Begun::runs || begun == Begun::waits) access_ = id;
  if (begun == Begun::waits) all_.waiting_.emplace(access_.value, this);
  return begun;
}

void AccessGuard::inherit(const AccessGuard& running) {
  RINGSIDE_ASSERT(!is_active() && running.is_active());
  access_ = KeyService::access_id(all_.worker_, ++all_.last_access_number_);
  key_ = running.key_;
  shard_ = running.shard_;
  all_.in_shard(shard_, [&](Table& table) { table.add_successor(key_, running.access_, access_); });
}

void AccessGuard::watch(std::string_view key, Table::IsAwaited is_awaited) {
  RINGSIDE_ASSERT(!is_active());
  access_ = KeyService::access_id(all_.worker_, ++all_.last_access_number_);
  key_ = key;
  shard_ = all_.service_.shard_of(ring::fingerprint32(key));
  all_.in_shard(shard_, [&](Table& table) { table.watch(key_, std::move(is_awaited), access_); });
  all_.waiting_.emplace(access_.value, this);
}

void AccessGuard::set_transaction_id(std::uint64_t transaction_id) {
  RINGSIDE_ASSERT(is_active());
  all_.in_shard(shard_, [&](Table& table) { table.set_transaction_id(key_, access_, transaction_id); });
}

Committed AccessGuard::commit(const Change* change) {
  RINGSIDE_ASSERT(is_active());
  const Now now = all_.service_.now();
  Committed committed{};
  all_.in_shard(shard_, [&](Table& table) { committed = table.commit(key_, access_, change, now); });
  if (committed == Committed::waits)
    all_.waiting_.emplace(access_.value, this);
  else
    access_ = {};
  return committed;
}

// The resulting events are posted rather than delivered inline, so this worker closes an aborted turn's
// connection before it starts the next turn. Other workers don't wait for that.
void AccessGuard::release() {
  if (!is_active()) return;
  const AccessId id = std::exchange(access_, {});
  all_.waiting_.erase(id.value);
  all_.service_.in_shard(shard_, [&](Table& table) { table.end(key_, id, all_.service_.now()); });
}

bool AccessGuard::was_read_by_api() const {
  return all_.service_.in_shard(shard_,
                                [this](const Table& table) { return table.was_read_by_api(key_, access_); });
}

bool AccessGuard::has_waiting() const {
  return all_.service_.in_shard(shard_, [this](const Table& table) { return table.has_waiting(key_); });
}

std::uint64_t TransactionGuard::new_transaction_id() {
  return with_transactions([](TransactionTable& transactions) { return transactions.issue(); });
}

void TransactionGuard::open(std::uint64_t transaction_id, std::string_view key, const StateSnapshot& snapshot,
                            Transaction::Terms terms) {
  release();
  transaction_id_ = transaction_id;
  transaction_.state = Transaction::State::open;
  transaction_.key = key;
  transaction_.terms = terms;
  transaction_.snapshot = snapshot;
  transaction_.base = snapshot.parts;
  with_transactions(
      [this](TransactionTable& transactions) { transactions.open(transaction_id_, transaction_); });
}

void TransactionGuard::put_first(Operations operations) {
  RINGSIDE_ASSERT(is_active());
  with_transactions([&](TransactionTable&) { transaction_.put_first(std::move(operations)); });
}

// Drops the references to the key's state right away, because the response may stream for hours.
std::optional<Change> TransactionGuard::seal() {
  if (!is_active()) return std::nullopt;
  return with_transactions([this](TransactionTable&) {
    if (transaction_.state == Transaction::State::open) transaction_.state = Transaction::State::committing;
    transaction_.snapshot = {};
    transaction_.base = {};
    return std::exchange(transaction_.change, std::nullopt);
  });
}

// No lock is needed, because other threads only touch a transaction that is open.
Operations TransactionGuard::take_preconditions() {
  return std::move(transaction_.preconditions);
}

bool TransactionGuard::fails_for_lack_of_room(bool has_failed) {
  return is_active() && with_transactions([&](TransactionTable&) {
           return transaction_.lacks_room && (has_failed || transaction_.unfinished_calls > 0);
         });
}

void TransactionGuard::confirm() {
  if (is_active())
    with_transactions([this](TransactionTable&) { transaction_.state = Transaction::State::committed; });
}

void TransactionGuard::release() {
  if (!is_active()) return;
  with_transactions(
      [this](TransactionTable& transactions) { transactions.close(std::exchange(transaction_id_, 0)); });
  transaction_.snapshot = {};
  transaction_.base = {};
  transaction_.change.reset();
  transaction_.responses.clear();
  transaction_.usage.clear();
  transaction_.preconditions = {};
  transaction_.notes = {};
  transaction_.unfinished_calls = 0;
  transaction_.lacks_room = transaction_.keeps_parts = false;
}

bool PinGuard::acquire(std::string_view key, ownership::PinUse use,
                       const std::function<bool(ownership::Pin&)>& may_enter) {
  RINGSIDE_ASSERT(!pin_use_);
  key_ = key;
  service_.use_pin(key, [&](ownership::Pin& pin) {
    if (!may_enter(pin)) return;
    const Instant now = Clock::now();
    pin.enter(use, now);
    was_provisional_ = pin.holder(now).is_provisional;
    pin_use_ = use;
  });
  return pin_use_.has_value();
}

void PinGuard::accept(Millis idle) {
  if (!pin_use_ || pin_use_ == ownership::PinUse::visit || std::exchange(is_accepted_, true)) return;
  idle_timeout_ = idle;
  if (was_provisional_) service_.use_pin(key_, &ownership::Pin::accept);
}

void PinGuard::release() {
  if (!std::exchange(pin_use_, std::nullopt)) return;
  // Read the clock before use_pin() does, so that the table sees a pin with an idle time of 0s as expired and
  // removes it at once.
  service_.use_pin(key_, [this, now = Clock::now()](ownership::Pin& pin) { pin.leave(idle_timeout_, now); });
  idle_timeout_.reset();
  is_accepted_ = false;
}

}  // namespace ringside::keys

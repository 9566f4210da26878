#include "daemon/key_service/lease.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"

namespace ringside::keys {

Leases::Leases(net::WriteBatch& batch, KeyService& service, std::size_t worker)
    : deliveries(service.deliveries, [&batch](std::function<void()> task) { batch.post(std::move(task)); }),
      batch_(batch),
      service_(service),
      worker_(worker) {
  service.connect(worker, [this](std::vector<Event> events) {
    batch_.post([this, events = std::move(events)]() mutable { take(std::move(events)); });
  });
}

void Leases::in_shard(std::size_t shard, const auto& use) {
  service_.in_shard(shard, wakeups_, use);
  if (!wakeups_.empty()) batch_.flush_link(*this);
}

// Delivers the events first, because the app is idle until a key's next turn is granted. Waking the store's
// threads costs a system call, so it is left to a second flush() later in the same event loop iteration.
void Leases::flush() {
  if (wakeups_.events.empty()) return service_.wake_store(wakeups_);
  service_.send_events(wakeups_, worker_);
  take(std::exchange(wakeups_.events, {}));
  batch_.flush(*this);
}

// A request may end while its event is in flight, so the lease is looked up first.
void Leases::take(std::vector<Event> events) {
  for (Event& event : events) {
    const auto found = waiting_.find(id_of(event).value);
    if (found == waiting_.end()) continue;
    Lease& lease = *found->second;
    waiting_.erase(found);
    if (auto* const runs = std::get_if<Runs>(&event)) {
      lease.listener_.on_granted(std::move(runs->seen));
      continue;
    }
    lease.access_ = {};
    if (const auto* const settled = std::get_if<Settled>(&event))
      lease.listener_.on_settled(*settled);
    else if (std::holds_alternative<Moved>(event))
      lease.listener_.on_moved();
    else
      lease.listener_.on_store_unavailable();
  }
}

void Leases::ring_changed() {
  std::vector<std::uint64_t> ids;
  for (const auto& [id, lease] : waiting_) ids.push_back(id);
  std::ranges::sort(ids);
  for (const auto id : ids) {
    const auto found = waiting_.find(id);
    if (found == waiting_.end()) continue;
    const Lease& lease = *found->second;
    lease.listener_.on_ring_change(tenure_->since(ring::fingerprint32(lease.key_)) != lease.owned_since_);
  }
  deliveries.wake();
}

// Access::tenure is the time since which only this node can have served the key. Older cached rows are stale.
Begun Lease::acquire(std::string_view key, Access access, bool reread, Seen& seen) {
  RINGSIDE_ASSERT(!is_active());
  KeyService& service = all_.service_;
  const std::uint32_t hash = ring::fingerprint32(key);
  const Now now = all_.service_.now();
  owned_since_ = all_.tenure_->since(hash);
  const auto epoch = service.member_lease.cache_epoch(now.steady);
  const bool is_unsure = reread || owned_since_ == 0 || all_.alone_since_ == 0 || !epoch;
  access.tenure = is_unsure ? 0 : std::max(owned_since_, all_.alone_since_) + *epoch;  // both terms only rise
  access.id = KeyService::access_id(all_.worker_, ++all_.last_);
  key_ = key;
  shard_ = service.shard_of(hash);

  Begun begun{};
  all_.in_shard(shard_, [&](Table& table) { begun = table.begin(key, access, now, seen); });
  if (begun == Begun::runs || begun == Begun::waits) access_ = access.id;
  if (begun == Begun::waits) all_.waiting_.emplace(access_.value, this);
  return begun;
}

void Lease::inherit(const Lease& running) {
  RINGSIDE_ASSERT(!is_active() && running.is_active());
  access_ = KeyService::access_id(all_.worker_, ++all_.last_);
  key_ = running.key_;
  shard_ = running.shard_;
  all_.in_shard(shard_, [&](Table& table) { table.add_heir(key_, running.access_, access_); });
}

void Lease::watch(std::string_view key, std::string_view stream) {
  RINGSIDE_ASSERT(!is_active());
  access_ = KeyService::access_id(all_.worker_, ++all_.last_);
  key_ = key;
  shard_ = all_.service_.shard_of(ring::fingerprint32(key));
  all_.in_shard(shard_, [&](Table& table) { table.watch(key_, std::string(stream), access_); });
  all_.waiting_.emplace(access_.value, this);
}

void Lease::set_ticket(std::uint64_t ticket) {
  RINGSIDE_ASSERT(is_active());
  all_.in_shard(shard_, [&](Table& table) { table.set_ticket(key_, access_, ticket); });
}

Committed Lease::commit(const Change* change) {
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

// Events are posted, so this worker closes an aborted turn's connection first. Other workers do not wait.
void Lease::release() {
  if (!is_active()) return;
  const AccessId id = std::exchange(access_, {});
  all_.waiting_.erase(id.value);
  all_.service_.in_shard(shard_, [&](Table& table) { table.end(key_, id, all_.service_.now()); });
}

bool Lease::was_shown() const {
  return all_.service_.in_shard(shard_,
                                [this](const Table& table) { return table.was_shown(key_, access_); });
}

bool Lease::has_waiting() const {
  return all_.service_.in_shard(shard_, [this](const Table& table) { return table.has_waiting(key_); });
}

std::uint64_t TurnLease::new_ticket() {
  return with_ledger([](Ledger& ledger) { return ledger.issue(); });
}

void TurnLease::open(std::uint64_t ticket, std::string_view key, const Seen& seen, Transaction::Terms terms) {
  release();
  ticket_ = ticket;
  transaction_.state = Transaction::State::open;
  transaction_.key = key;
  transaction_.terms = terms;
  transaction_.seen = seen;
  transaction_.base = seen.outbox;
  transaction_.base_streams = seen.streams;
  with_ledger([this](Ledger& ledger) { ledger.open(ticket_, transaction_); });
}

void TurnLease::put_first(std::vector<SocketChange> sockets) {
  RINGSIDE_ASSERT(is_active());
  with_ledger([&](Ledger&) { transaction_.put_first(std::move(sockets)); });
}

// The row is released at once, because a response may stream for hours.
std::optional<Change> TurnLease::seal() {
  if (!is_active()) return std::nullopt;
  return with_ledger([this](Ledger&) {
    if (transaction_.state == Transaction::State::open) transaction_.state = Transaction::State::committing;
    transaction_.seen = {};
    transaction_.base = nullptr;
    transaction_.base_streams = nullptr;
    return std::exchange(transaction_.change, std::nullopt);
  });
}

void TurnLease::confirm() {
  if (is_active()) with_ledger([this](Ledger&) { transaction_.state = Transaction::State::committed; });
}

void TurnLease::release() {
  if (!is_active()) return;
  with_ledger([this](Ledger& ledger) { ledger.close(std::exchange(ticket_, 0)); });
  transaction_.seen = {};
  transaction_.base = nullptr;
  transaction_.base_streams = nullptr;
  transaction_.change.reset();
  transaction_.responses.clear();
  transaction_.live_streams.clear();
}

bool StayLease::acquire(std::string_view key, StayUse use, const std::function<bool(Stay&)>& may_enter) {
  RINGSIDE_ASSERT(!use_);
  key_ = key;
  service_.use_stay(key, [&](Stay& stay) {
    if (!may_enter(stay)) return;
    const Instant now = Clock::now();
    stay.enter(use, now);
    was_provisional_ = stay.holder(now).is_provisional;
    use_ = use;
  });
  return use_.has_value();
}

void StayLease::accept(Millis idle) {
  if (!use_ || use_ == StayUse::visit || std::exchange(is_accepted_, true)) return;
  idle_ = idle;
  if (was_provisional_) service_.use_stay(key_, &Stay::accept);
}

void StayLease::release() {
  if (!std::exchange(use_, std::nullopt)) return;
  // The time is taken first, so that the table sees a stay of 0s as ended and removes it at once.
  service_.use_stay(key_, [this, now = Clock::now()](Stay& stay) { stay.leave(idle_, now); });
  idle_.reset();
  is_accepted_ = false;
}

}  // namespace ringside::keys

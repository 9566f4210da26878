// The in-memory state of all keys, shared by this member's threads. A *shard* is a separately locked subset
// of the keys in memory. A *pin* keeps a key on one member, regardless of who owns it in the hash ring. A
// *claim* is another member's report that a key is pinned to it.
#include "daemon/key_service/key_service.hpp"

#include <algorithm>
#include <bit>
#include <deque>
#include <iterator>

#include "daemon/base/limits.hpp"
#include "daemon/net/clock.hpp"

namespace ringside::keys {

static_assert(limits::key_shards <= 8 * sizeof(ShardSet));

void PendingShards::add(ShardSet shards) {
  if (shards == 0 || (shards_.load() & shards) == shards || shards_.fetch_or(shards) != 0) return;
  // Taking the lock prevents a lost wakeup: the store thread is then waiting, or has yet to check `shards_`.
  std::unique_lock(mutex_).unlock();
  has_work_.notify_one();
}

ShardSet PendingShards::take(Instant until) {
  std::unique_lock lock(mutex_);
  const auto has_work = [this] { return shards_ != 0; };
  if (until == never)
    has_work_.wait(lock, has_work);
  else
    has_work_.wait_until(lock, until, has_work);
  return shards_.exchange(0);
}

KeyService::KeyService(const Options& options, obs::StateMetrics& metrics, std::size_t workers,
                       std::uint64_t seed)
    : process(Rng(~seed).next()),
      loads(metrics.held),
      gives_turns_(options.gives_turns),
      metrics_(metrics),
      workers_(workers) {
  Settings each = options.settings;
  const auto count = std::clamp<std::size_t>(each.memory / (4 * options.value_max), 1, limits::key_shards);
  each.memory /= count;
  Rng seeds(seed);
  while (shards_.size() < count) shards_.push_back(std::make_unique<Shard>(each, store, seeds.next()));
  while (transaction_tables_.size() < workers)
    transaction_tables_.emplace_back(TransactionTable(seeds.next()));
}

void KeyService::add_part_type(PartType& type) {
  part_types_.push_back(&type);
  for (const auto& shard : shards_) shard->table.add_part_type(type);
}

// --- locks

void KeyService::unlock(std::size_t index, Wakeups& wakeups) {
  Shard& shard = *shards_[index];
  Table& table = shard.table;
  if (table.has_events()) std::ranges::move(table.take_events(), std::back_inserter(wakeups.events));
  const ServerSet readers = table.servers_with_reads(), writers = table.servers_with_writes();
  if (readers != 0) wakeups.reads |= ShardSet{1} << index;
  if (writers != 0) wakeups.writes |= ShardSet{1} << index;
  wakeups.readers |= readers;
  wakeups.writers |= writers;
  publish_counts(shard.counts, table.counts());
  if (table.has_releases() && shards_with_releases_.fetch_or(ShardSet{1} << index) == 0) on_release_();
  bool has_earlier_timer = false;
  for (const Lane lane : lanes) {
    const Instant due = table.next_due(lane);
    if (due == shard.due.of(lane).load()) continue;
    shard.due.of(lane) = due;
    if (due >= scheduler_wakes_at_.of(lane).load()) continue;
    scheduler_wakes_at_.of(lane) =
        Instant::min();  // no further call of on_earlier_timer_ until the scheduler calls next_due()
    has_earlier_timer = true;
  }
  shard.mutex.unlock();

  if (!has_earlier_timer) return;
  const std::lock_guard lock(mutex_);
  if (on_earlier_timer_) on_earlier_timer_();
}

void KeyService::publish_counts(Table::Counts& before, const Table::Counts& now) {
  const auto add = [](obs::Gauge& gauge, std::size_t from, std::size_t to) {
    if (from != to) gauge.add_shared(static_cast<std::int64_t>(to - from));
  };
  add(metrics_.keys, before.keys, now.keys);
  add(metrics_.bytes, before.bytes, now.bytes);
  add(metrics_.unstored, before.unstored, now.unstored);
  add(metrics_.held, before.held, now.held);
  add(metrics_.placed, before.placed, now.placed);
  if (now.granted != before.granted) unconfirmed_grants_ += now.granted - before.granted;
  before = now;
}

KeyService::ScopedWakeups::~ScopedWakeups() {
  service.send_events(*this);
  service.wake_store(*this);
}

void KeyService::send_events(Wakeups& wakeups, std::optional<std::size_t> except) {
  for (std::size_t worker = 0; worker < workers_.size() && !wakeups.events.empty(); ++worker) {
    if (worker == except) continue;
    std::vector<Event> events;
    std::erase_if(wakeups.events, [&](Event& event) {
      const bool is_for_worker = id_of(event).value >> worker_shift == worker;
      if (is_for_worker) events.push_back(std::move(event));
      return is_for_worker;
    });
    if (!events.empty()) workers_[worker](std::move(events));
  }
}

void KeyService::wake_store(Wakeups& wakeups) {
  const auto wake = [](auto& pending, ServerSet& servers, ShardSet shards) {
    for (; servers != 0; servers &= servers - 1)
      pending[static_cast<std::size_t>(std::countr_zero(servers))].add(shards);
  };
  wake(to_read, wakeups.readers, std::exchange(wakeups.reads, 0));
  wake(to_write, wakeups.writers, std::exchange(wakeups.writes, 0));
}

void KeyService::in_shards(ShardSet set, const std::function<void(Table&, std::size_t)>& use,
                           std::size_t first) {
  ScopedWakeups wakeups{{}, *this};
  const ShardSet from_first = all_shards << first % shards_.size();
  set &= all_shards >> (8 * sizeof(ShardSet) - shards_.size());
  for (ShardSet subset : {set & from_first, set & ~from_first})
    for (; subset != 0; subset &= subset - 1) {
      const auto shard = static_cast<std::size_t>(std::countr_zero(subset));
      in_shard(shard, wakeups, [&](Table& table) { use(table, shard); });
    }
}

// Visits a few keys per shard, then unlocks it and moves on, so that no thread waits long for a lock.
void KeyService::scan(Table::List list, const std::function<void(Table&, Key&)>& visit) {
  std::vector<std::optional<std::size_t>> remaining(shards_.size());
  for (ShardSet unfinished = all_shards; unfinished != 0;)
    in_shards(std::exchange(unfinished, 0), [&](Table& table, std::size_t shard) {
      const std::size_t all = remaining[shard].value_or(table.size(list)),
                        count = std::min(all, limits::keys_scanned);
      table.scan(list, count, [&](Key& key) { visit(table, key); });
      remaining[shard] = all - count;
      if (count < all) unfinished |= ShardSet{1} << shard;
    });
}

// --- workers

Now KeyService::now() const {
  const Duration offset = store_clock_offset_;
  if (offset == Duration::min()) return net::now();
  const Instant steady = Clock::now();
  return {steady, WallTime(std::chrono::floor<Millis>(steady.time_since_epoch() + offset))};
}

// Adjusts the offset only as far as the measurement proves necessary, so that network jitter doesn't move the
// clock.
void KeyService::set_clock(std::chrono::sys_time<Duration> time, Instant asked, Instant answered) {
  Duration offset = store_clock_offset_;
  if (offset == Duration::min())
    offset = std::chrono::system_clock::now().time_since_epoch() - Clock::now().time_since_epoch();
  const Duration store_time = time.time_since_epoch();
  store_clock_offset_ =
      std::clamp(offset, store_time - answered.time_since_epoch(), store_time - asked.time_since_epoch());
}

Transaction::State KeyService::with_turn(std::uint64_t transaction_id,
                                         const std::function<void(Transaction&)>& use) {
  auto state = Transaction::State::unknown;
  for (std::size_t worker = 0; worker < transaction_tables_.size() && state == Transaction::State::unknown;
       ++worker)
    state = with_transactions(
        worker, [&](const TransactionTable& transactions) { return transactions.find(transaction_id, use); });
  return state;
}

WaitPaths KeyService::waits_for(const std::string& key) {
  std::vector<Hold> holds;
  for (const std::uint64_t transaction_id :
       with_key(key, [&](const Table& table) { return table.turn_transaction_ids(key); }))
    holds.push_back({transaction_id, key.substr(0, limits::deadlock_key_bytes)});
  const std::lock_guard lock(mutex_);
  return call_waits_.from(holds);
}

WaitPaths KeyService::waits_of(std::uint64_t transaction_id) const {
  const std::lock_guard lock(mutex_);
  return call_waits_.of(transaction_id);
}

void KeyService::set_waits(std::uint64_t caller, std::uint64_t call, WaitPaths paths) {
  const std::lock_guard lock(mutex_);
  call_waits_.set(caller, call, std::move(paths));
}

// --- pinned keys

ring::Slices KeyService::slices_with_pins() {
  ring::Slices slices;
  if (has_pins_) in_shards(all_shards, [&](Table& table, std::size_t) { slices |= table.pins().slices(); });
  return slices;
}

ownership::Holder KeyService::holder(std::string_view name, ownership::PinUse use, Instant now) {
  if (!has_pins_) return {};
  return with_key(name, [&](Table& table) { return table.pins().holder(name, use, now); });
}

void KeyService::use_pin(std::string_view key, const std::function<void(ownership::Pin&)>& use) {
  if (!has_pins_) has_pins_ = true;
  with_key(key, [&](Table& table) { table.use_pin(key, Clock::now(), use); });
}

void KeyService::scan_pins(const ownership::Pins::Visit& visit, const std::string& after) {
  std::vector<std::string> cursors(shards_.size(), after);
  for (ShardSet unfinished = has_pins_ ? all_shards : 0; unfinished != 0;)
    in_shards(std::exchange(unfinished, 0), [&](Table& table, std::size_t shard) {
      if (table.pins().scan(cursors[shard], limits::keys_scanned, Clock::now(), visit))
        unfinished |= ShardSet{1} << shard;
    });
}

// --- handover

// Deques collect the key names, because a vector's reallocation would keep a shard locked for too long.
ownership::HeldAnswer KeyService::report(const std::function<bool(std::string_view)>& is_wanted,
                                         const std::string& after) {
  std::deque<std::string> held, in_use;
  const Instant now = Clock::now();
  scan_pins(
      [&](const std::string& key, const ownership::Pin& pin) {
        if (pin.holder(now).here && is_wanted(key)) held.push_back(key);
      },
      after);
  for (const auto list : {Table::List::in_use, Table::List::resident})
    scan(list, [&](Table& table, Key& key) {
      if (!(key.is_in_use() || key.has_unstored()) || key.name <= after || !is_wanted(key.name)) return;
      in_use.push_back(key.name);
      table.hand_over(key, now);
    });
  std::ranges::sort(held);
  std::ranges::sort(in_use);
  ownership::HeldAnswer answer;
  for (std::size_t bytes = 0; bytes < limits::held_page_bytes && !(held.empty() && in_use.empty());) {
    const std::string key = held.empty()     ? in_use.front()
                            : in_use.empty() ? held.front()
                                             : std::min(held.front(), in_use.front());
    for (const auto& [from, to] : {std::pair(&held, &answer.keys), {&in_use, &answer.in_use}}) {
      if (!from->empty() && from->front() == key) bytes += ownership::page_bytes(to->emplace_back(key));
      while (!from->empty() && from->front() == key) from->pop_front();  // a scan may visit a key twice
    }
  }
  return answer;
}

// Adds the new claims before dropping the old ones, so that a key that is claimed again is never briefly
// unpinned.
std::vector<ownership::HeldBy> KeyService::take_claims(const std::vector<ownership::HeldBy>& claims,
                                                       Instant asked) {
  std::vector<std::string> silent;
  for (const ownership::HeldBy& claim : claims)
    if (!claim.has_answered) silent.push_back(claim.member);
  const ownership::ClaimRound round{asked, silent};

  std::vector<ownership::HeldBy> losing_claims(1);
  for (const ownership::HeldBy& claim : claims) {
    losing_claims.push_back({claim.member, {}});
    for (const std::string& key : claim.keys) {
      ownership::Pin::Verdict verdict{};
      use_pin(key, [&](ownership::Pin& pin) { verdict = pin.claim(claim, round, Clock::now()); });
      if (verdict == ownership::Pin::Verdict::loses) losing_claims.back().keys.push_back(key);
      if (verdict == ownership::Pin::Verdict::displaces_this_node) losing_claims.front().keys.push_back(key);
    }
  }
  scan_pins([&round](const std::string&, ownership::Pin& pin) { pin.end_round(round); });
  std::erase_if(losing_claims, [](const ownership::HeldBy& each) { return each.keys.empty(); });
  return losing_claims;
}

std::vector<ownership::Release> KeyService::take_releases() {
  std::vector<ownership::Release> all;
  in_shards(shards_with_releases_.exchange(0), [&all](Table& table, std::size_t) {
    std::ranges::move(table.take_releases(), std::back_inserter(all));
  });
  return all;
}

void KeyService::await_release(std::string_view key, const std::string& former_owner) {
  with_key(key, [&](Table& table) {
    if (table.former_owner_of(key).empty()) ++awaited_release_count_;
    table.await_release(key, former_owner);
  });
}

void KeyService::take_over(const ownership::Release& release) {
  with_key(release.key, [&](Table& table) { table.take_over(release, now()); });
  --awaited_release_count_;
}

std::string KeyService::former_owner_of(std::string_view key) {
  return with_key(key, [key](const Table& table) { return table.former_owner_of(key); });
}

bool KeyService::is_in_use(std::string_view key) {
  return with_key(key, [key](const Table& table) { return table.is_in_use(key); });
}

// --- timers

void KeyService::on_sooner(std::function<void()> sooner) {
  const std::lock_guard lock(mutex_);
  on_earlier_timer_ = std::move(sooner);
}

// Reads each shard's due time only once, because other threads may change it between two reads.
std::pair<Instant, std::size_t> KeyService::earliest_timer(Lane lane) const {
  std::pair<Instant, std::size_t> found{never, 0};
  std::size_t index = 0;
  for (const auto& shard : shards_) {
    if (const Instant due = shard->due.of(lane); due < found.first) found = {due, index};
    ++index;
  }
  return found;
}

// Resets `scheduler_wakes_at_` first: if another thread sets a timer that earliest_timer() misses, that
// thread calls on_earlier_timer_.
Instant KeyService::next_due(Lane lane) {
  scheduler_wakes_at_.of(lane) = never;
  const Instant next = earliest_timer(lane).first;
  scheduler_wakes_at_.of(lane) = next;
  return next;
}

std::optional<FiredTimer> KeyService::take_due(Lane lane, Now now) {
  for (;;) {
    const auto [at, shard] = earliest_timer(lane);
    if (at > now.steady) return std::nullopt;
    if (auto due = in_shard(shard, [&](Table& table) { return table.fire(lane, now); })) return due;
  }
}

}  // namespace ringside::keys

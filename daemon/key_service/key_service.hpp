// This member's in-memory state of all keys, shared by all threads. Keys are divided among shards by their
// hash, and each shard is a keys::Table with its own lock (decisions/0083).
//
// A call blocks only while another thread is using the same shard. Requests access keys through RAII guards
// (guards.hpp), and dedicated threads talk to the store (store_threads.hpp).
//
// An *access* is one request's use of a key. A *turn* is the right to have the app handle a request for the
// key, normally held by one request at a time. A *pin* keeps a key on one member, regardless of who owns it
// in the hash ring. A *slice* is one of the fixed groups into which keys are divided by hash. A member
// *releases* a key that has moved by telling the new owner that it has stopped using it.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>

#include "daemon/key_service/member_lease.hpp"
#include "daemon/key_service/shared_loads.hpp"
#include "daemon/key_service/store_poll.hpp"
#include "daemon/keys/deadlock.hpp"
#include "daemon/keys/table.hpp"
#include "daemon/keys/transaction.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::keys {

using ShardSet = std::uint32_t;  // bit i stands for shard i
inline constexpr ShardSet all_shards = ~ShardSet{0};

// The shards that have work for one of the store's threads.
class PendingShards {
 public:
  void add(ShardSet);
  // Waits until a shard has work or `until` passes. Returns and clears the pending set.
  [[nodiscard]] ShardSet take(Instant until = never);
  [[nodiscard]] bool any() const { return shards_ != 0; }

 private:
  std::atomic<ShardSet> shards_ = 0;
  std::mutex mutex_;
  std::condition_variable has_work_;
};

// Collects the events for workers, and the work for the store's threads, that the tables have produced. The
// wakeups are sent after the shards are unlocked, because a thread woken earlier would just block on a
// shard's lock.
struct Wakeups {
  std::vector<Event> events{};
  ShardSet reads = 0, writes = 0;      // the shards that have work for the store
  ServerSet readers = 0, writers = 0;  // the servers that this work is for

  [[nodiscard]] bool empty() const { return events.empty() && reads == 0 && writes == 0; }
};

class KeyService {
 public:
  struct Options {
    Settings settings{.stored = false};  // table settings; their limits are totals over all shards
    bool gives_turns = false;            // whether requests take turns; if false, only pins are tracked
    // Size limit of a value, in bytes. It caps the number of shards, so that each can cache four such values.
    std::size_t value_max = 1;
  };
  KeyService(const Options&, obs::StateMetrics&, std::size_t workers, std::uint64_t seed);

  // Features register with these two before any other thread uses the service. Part types, which apply a
  // feature's changes to a key, run in the order in which they are added.
  void add_part_type(PartType&);
  void add_store_poll(StorePoll& poll) { store_polls_.push_back(&poll); }
  [[nodiscard]] PartTypes part_types() const { return part_types_; }
  [[nodiscard]] std::span<StorePoll* const> store_polls() const { return store_polls_; }

  const std::uint64_t process;  // random; identifies this run of the member
  // Whether requests have to take turns on their keys.
  [[nodiscard]] bool gives_turns() const { return gives_turns_; }
  [[nodiscard]] std::size_t shards() const { return shards_.size(); }
  [[nodiscard]] std::size_t shard_of(std::uint32_t hash) const { return hash % shards_.size(); }

  // Calls `use` with the shard's locked table, and returns the result. `use` must not call the service.
  // The table's events and its work for the store are added to `wakeups`, which the caller has to send.
  auto in_shard(std::size_t shard, Wakeups& wakeups, const auto& use) {
    shards_[shard]->mutex.lock();
    const ScopedUnlock unlock{*this, shard, wakeups};
    return use(shards_[shard]->table);
  }
  void send_events(Wakeups&, std::optional<std::size_t> except = {});  // skips the worker `except`
  void wake_store(Wakeups&);

  // The following functions take no Wakeups. They call send_events() and wake_store() themselves.
  auto in_shard(std::size_t shard, const auto& use) {
    ScopedWakeups wakeups{{}, *this};
    return in_shard(shard, wakeups, use);
  }
  auto with_key(std::string_view key, const auto& use) {
    return in_shard(shard_of(ring::fingerprint32(key)), use);
  }
  // Calls in_shard() for each shard of the set. Each worker gets its events at the end, in one batch.
  void in_shards(ShardSet, const std::function<void(Table&, std::size_t shard)>& use, std::size_t first = 0);
  // Visits the keys on the given list in all shards, releasing the lock after every limits::keys_scanned
  // keys. Control thread only.
  void scan(Table::List, const std::function<void(Table&, Key&)>& visit);

  // --- workers

  // The clock for all times that are stored with keys. Once the store's clock is known, `wall` follows it, so
  // that all members agree. It then advances with the steady clock, so a jump in this host's wall clock has
  // no effect.
  [[nodiscard]] Now now() const;
  // Sets the callback that gets a worker's events, on any thread. Call before that worker's first access.
  void connect(std::size_t worker, std::function<void(std::vector<Event>)> on_events) {
    workers_[worker] = std::move(on_events);
  }
  // Combines a worker's index and its own sequence number into a unique id.
  [[nodiscard]] static AccessId access_id(std::size_t worker, std::uint64_t number) {
    return {(std::uint64_t{worker} << worker_shift) | number};
  }

  // Calls `use` with the worker's locked transaction table, and returns the result. `use` may lock a shard.
  auto with_transactions(std::size_t worker, const auto& use) {
    const std::lock_guard lock(transaction_tables_[worker].mutex);
    return use(transaction_tables_[worker].transactions);
  }
  // Calls TransactionTable::find() on the table of the worker that issued the transaction id.
  Transaction::State with_turn(std::uint64_t transaction_id, const std::function<void(Transaction&)>& use);

  // Returns the chains of requests that a call queued for `key` waits for (keys/deadlock.hpp).
  [[nodiscard]] WaitPaths waits_for(const std::string& key);
  // What the calls of this request wait for.
  [[nodiscard]] WaitPaths waits_of(std::uint64_t transaction_id) const;
  // Records what one call of the request `caller` waits for. Empty paths: it no longer waits.
  void set_waits(std::uint64_t caller, std::uint64_t call, WaitPaths);

  // --- pinned keys (ownership/pin.hpp)

  [[nodiscard]] bool has_pins() const { return has_pins_; }  // false until the first key is pinned
  [[nodiscard]] ring::Slices slices_with_pins();
  // Returns the member that the key is pinned to, if any.
  [[nodiscard]] ownership::Holder holder(std::string_view key, ownership::PinUse, Instant now);
  // Calls `use` with the key's pin, under the shard's lock.
  void use_pin(std::string_view key, const std::function<void(ownership::Pin&)>& use);
  // Like scan(), but visits the pins of the keys that sort after `after`. Control thread only.
  void scan_pins(const ownership::Pins::Visit&, const std::string& after = {});
  // Whether the limit on pinned keys is reached, so that no new key may be pinned.
  [[nodiscard]] bool is_full() const { return metrics_.placed.value() >= limits::placed_keys; }
  // Whether this member, as an owner, may assign another pin to a different member.
  [[nodiscard]] bool may_grant() const { return unconfirmed_grants_ < limits::granted_keys; }
  SharedLoads loads;

  // --- handover, on the control thread (ownership/handover.hpp)

  // Reports the keys that are pinned to this member or in use here, among those that `is_wanted` accepts.
  // Returns the page that follows the key `after`. Each key reported as in use later produces a Release.
  [[nodiscard]] ownership::HeldAnswer report(const std::function<bool(std::string_view key)>& is_wanted,
                                             const std::string& after = {});
  // Replaces the other members' claims on keys that this member owns. A claim reports that a key is pinned to
  // that member. Returns the claims that lose to a competing claim, where an empty `member` means this
  // member. `asked` is when this round of claims began.
  [[nodiscard]] std::vector<ownership::HeldBy> take_claims(const std::vector<ownership::HeldBy>&,
                                                           Instant asked);
  // Sets the callback that runs, on any thread, when take_releases() has something to return. Call before the
  // workers start.
  void on_release(std::function<void()> callback) { on_release_ = std::move(callback); }
  [[nodiscard]] std::vector<ownership::Release> take_releases();
  // The next four functions forward to the key's Table. The last two may be called on any thread.
  void await_release(std::string_view key, const std::string& former_owner);
  void take_over(const ownership::Release&);
  [[nodiscard]] std::string former_owner_of(std::string_view key);
  [[nodiscard]] bool is_in_use(std::string_view key);
  // If false, former_owner_of() is empty for every key.
  [[nodiscard]] bool awaits_releases() const { return awaited_release_count_ != 0; }

  // --- timers, for the node's only scheduler

  // Sets the callback that runs, on any thread, when a timer is set earlier than next_due()'s last result.
  void on_sooner(std::function<void()> sooner);
  [[nodiscard]] Instant next_due(Lane);
  [[nodiscard]] std::optional<FiredTimer> take_due(Lane, Now);  // earliest due timer of all shards, if any

  // --- the store's threads

  StoreStatus store;
  MemberLease member_lease;
  // The shards that have reads or writes for each server, by ServerId.
  std::array<PendingShards, most_servers> to_read, to_write;
  // Reports that the store's clock read `time` at some moment between `asked` and `answered`.
  void set_clock(std::chrono::sys_time<Duration> time, Instant asked, Instant answered);

 private:
  static constexpr int worker_shift = 48;  // the bits of an AccessId above this hold the worker's index

  struct alignas(64) Shard {  // aligned to avoid false sharing
    Shard(const Settings& settings, StoreStatus& status, std::uint64_t seed)
        : table(settings, status, seed) {}

    std::mutex mutex;
    Table table;
    // The table's counts and next due times when the lock was last released.
    Table::Counts counts;
    PerLane<std::atomic<Instant>> due{{never, never, never, never}};
  };
  struct alignas(64) SharedTransactionTable {
    TransactionTable transactions;
    std::mutex mutex{};
  };
  struct ScopedWakeups : Wakeups {  // sent on destruction
    KeyService& service;
    ~ScopedWakeups();
  };
  struct ScopedUnlock {
    KeyService& service;
    std::size_t shard;
    Wakeups& wakeups;
    ~ScopedUnlock() { service.unlock(shard, wakeups); }
  };

  void unlock(std::size_t shard, Wakeups&);  // also collects the table's wakeups, counts and timers
  // Updates the totals with a shard's new counts.
  void publish_counts(Table::Counts& before, const Table::Counts& now);
  // The next due time and its shard.
  [[nodiscard]] std::pair<Instant, std::size_t> earliest_timer(Lane) const;

  const bool gives_turns_;
  obs::StateMetrics& metrics_;
  std::vector<PartType*> part_types_;
  std::vector<StorePoll*> store_polls_;
  std::vector<std::unique_ptr<Shard>> shards_;
  std::vector<std::function<void(std::vector<Event>)>> workers_;  // each worker's callback for events
  std::deque<SharedTransactionTable> transaction_tables_;         // by worker
  std::atomic<bool> has_pins_ = false;
  std::atomic<std::size_t> awaited_release_count_ = 0;  // keys that await their release
  std::atomic<ShardSet> shards_with_releases_ = 0;
  std::function<void()> on_release_ = [] {};
  // The store's clock minus the steady clock, or Duration::min() while that is unknown.
  std::atomic<Duration> store_clock_offset_ = Duration::min();
  std::atomic<std::size_t> unconfirmed_grants_ = 0;  // pins assigned to other members and not yet confirmed
  // When the scheduler next checks for due timers.
  PerLane<std::atomic<Instant>> scheduler_wakes_at_{{never, never, never, never}};

  mutable std::mutex mutex_;  // guards the next two fields, which requests rarely need
  CallWaits call_waits_;
  std::function<void()> on_earlier_timer_;  // the callback of on_sooner()
};

}  // namespace ringside::keys

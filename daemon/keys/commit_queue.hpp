// Queues the keys whose changes are waiting to be stored, and groups them into batches of limited size. Pure:
// no clock, I/O or threads.
//
// A row that cannot be written affects only its own key (decisions/0079). A locked row is retried separately
// for a limited time. After that, or at once if the store rejects the row, its unstored changes are dropped.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <span>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/keys/row.hpp"

namespace ringside::keys {

struct Key;

// The rows of one transaction, from all shards. Each Write::key is valid until the result is reported.
struct Batch {
  ServerId server = 0;
  // Below limits::store_writers. Each writer of a server has one batch in flight at a time.
  std::size_t writer = 0;
  // True: the batch retries only rows that were found locked, so that their locks cannot fail other rows.
  bool retries_locked = false;
  std::vector<Write> writes{};  // not sorted
  std::size_t bytes = 0;
  std::size_t queued = 0;  // requests that are queued for these keys, and may soon change them again
};

// The recent health of one store server.
struct ServerStatus {
  // When the batch in flight began; never: there is none.
  std::atomic<Instant> reading_since = never;
  std::array<std::atomic<Instant>, limits::store_writers> writing_since{never, never, never};
  static_assert(limits::store_writers == 3);
  std::atomic<bool> read_failed = false;           // true until a read succeeds again
  std::atomic<Instant> writes_fail_since = never;  // `never` again once a write succeeds
  std::atomic<Instant> retry_at = never;           // next retry of locked rows; never: none
  // The server failed its latest health check. Only then may a cached row be served in place of a read.
  std::atomic<bool> is_down = false;

  // When the server last answered on another connection while a batch was slow, which shows that it isn't stuck.
  std::atomic<Instant> answered_at = Instant::min();

  // Since when the oldest read or write in flight has gone without any sign of life from the server; never: there is
  // no batch.
  [[nodiscard]] Instant read_silent_since() const {
    return std::max(reading_since.load(), answered_at.load());
  }
  [[nodiscard]] Instant write_silent_since() const;
  [[nodiscard]] Instant silent_since() const { return std::min(read_silent_since(), write_silent_since()); }
};

// The status of the store's servers, and which slices (fixed groups of keys, by hash) each one holds. All
// shards share one StoreStatus, so the fields that change are atomic.
struct StoreStatus {
  Duration timeout = limits::store_timeout;                    // a slower server is treated as unavailable
  Duration lock_retry_delay = std::chrono::milliseconds(100);  // the delay before a locked row is retried
  std::size_t batch_bytes = 8 << 20;  // size limit of a Batch; a larger write is sent alone

  std::array<ServerStatus, most_servers> servers{};
  // The server of each slice. This may change at any time and may be outdated, which is harmless because a
  // server forwards the work for slices that it doesn't hold.
  std::array<std::atomic<ServerId>, ring::slice_count> map{};

  std::atomic<bool> fails_only_here = false;  // the store fails for this member, but works for others

  // The time of the last note_awake(), and of the last call that came after the process had stalled.
  std::atomic<Instant> awake_at = never, resumed_at = Instant::min();

  [[nodiscard]] ServerId server_of(std::uint32_t hash) const {
    return map[static_cast<std::size_t>(ring::slice_of(hash))];
  }
  [[nodiscard]] ring::Slices slices_of(ServerId) const;
  // Whether an operation that began at `since` has exceeded the timeout.
  [[nodiscard]] bool is_late(Instant since, Instant now) const {
    return since != never && now - since > timeout;
  }
  // Detects stalls of the process. Call three times per limits::state_pause.
  void note_awake(Instant now) {
    if (awake_at.load() < now - limits::state_pause) resumed_at = now;
    awake_at = now;
  }
  // A read doesn't count as late if the process itself has just stalled, because the server may not be at
  // fault.
  [[nodiscard]] bool is_read_late(Instant now, ServerId server) const {
    return is_late(servers[server].read_silent_since(), now) &&
           awake_at.load() >= now - limits::state_pause && resumed_at.load() < now - timeout;
  }
  [[nodiscard]] bool cannot_read(Instant now, ServerId server = 0) const {
    return servers[server].read_failed || is_read_late(now, server);
  }
  // Whether the server of the key with this hash is down.
  [[nodiscard]] bool is_down_for(std::uint32_t hash) const { return servers[server_of(hash)].is_down; }
  [[nodiscard]] bool cannot_write(Instant now, ServerId = 0) const;
  // Returns an empty batch. If `retries_locked` is set, fill it from all shards, since any of them may have
  // locked rows.
  [[nodiscard]] Batch next_batch(Instant now, ServerId = 0);
  // Call after a batch's result. Restarts lock_retry_delay, so that retrying locked rows cannot starve other rows.
  void end_batch(const Batch&, Instant now);
};

// The changes of one table that are waiting to be written to one server.
class CommitQueue {
 public:
  CommitQueue(StoreStatus& store, ServerId server) : store_(store), server_(store.servers[server]) {}

  void add(Key& key) { waiting_keys_.push_back(&key); }
  void add_locked(Key&, Instant now);  // queues a key whose row was locked, for a later retry

  // Adds the oldest changes that fit to the batch, and returns their number.
  std::size_t take(Batch&, Instant now);
  // written() and failed() end the batch and return its keys in order. A failed batch may still be stored.
  [[nodiscard]] std::vector<Key*> written(std::size_t writer);
  [[nodiscard]] std::vector<Key*> failed(std::size_t writer, Instant now);

  [[nodiscard]] std::span<Key* const> waiting() const { return waiting_keys_; }
  [[nodiscard]] std::size_t size() const;

 private:
  void schedule_lock_retry(Instant now);

  const StoreStatus& store_;
  ServerStatus& server_;
  std::vector<Key*> waiting_keys_, locked_keys_;
  std::array<std::vector<Key*>, limits::store_writers> keys_in_flight_;
};

}  // namespace ringside::keys

#include "daemon/keys/commit_queue.hpp"

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/keys/key.hpp"

namespace ringside::keys {

Instant ServerStatus::write_silent_since() const {
  Instant oldest = never;
  for (const auto& since : writing_since) oldest = std::min(oldest, since.load());
  return std::max(oldest, answered_at.load());
}

ring::Slices StoreStatus::slices_of(ServerId server) const {
  ring::Slices slices = ring::all_slices;  // most stores have one server
  for (std::size_t slice = 0; slice < ring::slice_count; ++slice)
    if (map[slice] != server) slices[slice] = false;
  return slices;
}

bool StoreStatus::cannot_write(Instant now, ServerId server) const {
  return servers[server].writes_fail_since.load() != never ||
         is_late(servers[server].write_silent_since(), now);
}

Batch StoreStatus::next_batch(Instant now, ServerId server) {
  std::atomic<Instant>& retry_at = servers[server].retry_at;
  if (retry_at.load() > now) return {.server = server};
  retry_at = never;
  return {.server = server, .retries_locked = true};
}

void StoreStatus::end_batch(const Batch& batch, Instant now) {
  std::atomic<Instant>& retry_at = servers[batch.server].retry_at;
  if (batch.retries_locked && retry_at.load() != never) retry_at = now + lock_retry_delay;
}

void CommitQueue::schedule_lock_retry(Instant now) {
  server_.retry_at = std::min(server_.retry_at.load(), now + store_.lock_retry_delay);
}

void CommitQueue::add_locked(Key& key, Instant now) {
  locked_keys_.push_back(&key);
  schedule_lock_retry(now);
}

std::size_t CommitQueue::take(Batch& batch, Instant now) {
  std::vector<Key*>& writing = keys_in_flight_[batch.writer];
  RINGSIDE_ASSERT(writing.empty());
  std::vector<Key*>& from = batch.retries_locked ? locked_keys_ : waiting_keys_;
  for (Key* key : from) {
    const std::size_t bytes = batch.bytes + key->write_bytes();
    if (bytes > store_.batch_bytes && !batch.writes.empty()) break;
    batch.bytes = bytes;
    batch.queued += key->expected_changes();
    batch.writes.push_back(key->start_write());
    writing.push_back(key);
  }
  from.erase(from.begin(), from.begin() + std::ssize(writing));
  if (!locked_keys_.empty()) schedule_lock_retry(now);
  if (!writing.empty()) server_.writing_since[batch.writer] = now;
  return writing.size();
}

std::vector<Key*> CommitQueue::written(std::size_t writer) {
  server_.writing_since[writer] = server_.writes_fail_since = never;
  return std::exchange(keys_in_flight_[writer], {});
}

std::vector<Key*> CommitQueue::failed(std::size_t writer, Instant now) {
  const Instant since = server_.writing_since[writer].exchange(never);
  server_.writes_fail_since = std::min({server_.writes_fail_since.load(), since, now});
  return std::exchange(keys_in_flight_[writer], {});
}

std::size_t CommitQueue::size() const {
  std::size_t sum = waiting_keys_.size() + locked_keys_.size();
  for (const auto& batch : keys_in_flight_) sum += batch.size();
  return sum;
}

}  // namespace ringside::keys

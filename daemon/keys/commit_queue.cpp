#include "daemon/keys/commit_queue.hpp"

#include <algorithm>
#include <cassert>

#include "daemon/keys/key.hpp"

namespace ringside::keys {

Slices StoreStatus::slices_of(ServerId server) const {
  Slices slices;
  for (std::size_t slice = 0; slice < slice_count; ++slice) slices[slice] = map[slice] == server;
  return slices;
}

Batch StoreStatus::next_batch(Instant now, ServerId server) {
  std::atomic<Instant>& retry_at = servers[server].retry_at;
  if (retry_at.load() > now) return {.server = server};
  retry_at = never;
  return {.server = server, .retries_locked = true};
}

void StoreStatus::end_batch(const Batch& batch, Instant now) {
  std::atomic<Instant>& retry_at = servers[batch.server].retry_at;
  if (batch.retries_locked && retry_at.load() != never) retry_at = now + lock_pause;
}

void CommitQueue::retry_soon(Instant now) {
  server_.retry_at = std::min(server_.retry_at.load(), now + store_.lock_pause);
}

void CommitQueue::add_locked(Key& key, Instant now) {
  locked_.push_back(&key);
  retry_soon(now);
}

std::size_t CommitQueue::take(Batch& batch, Instant now) {
  assert(writing_.empty());
  std::vector<Key*>& from = batch.retries_locked ? locked_ : waiting_;
  for (Key* key : from) {
    const std::size_t bytes = batch.bytes + key->write_bytes();
    if (bytes > store_.batch_bytes && !batch.writes.empty()) break;
    batch.bytes = bytes;
    batch.queued += key->traffic->waiting.size();
    batch.writes.push_back(key->start_write());
    writing_.push_back(key);
  }
  from.erase(from.begin(), from.begin() + std::ssize(writing_));
  if (!locked_.empty()) retry_soon(now);
  if (!writing_.empty()) server_.writing_since = now;
  return writing_.size();
}

std::vector<Key*> CommitQueue::written() {
  server_.writing_since = server_.writes_fail_since = never;
  return std::exchange(writing_, {});
}

std::vector<Key*> CommitQueue::failed(Instant now) {
  server_.writes_fail_since = std::min({server_.writes_fail_since.load(), server_.writing_since.load(), now});
  server_.writing_since = never;
  return std::exchange(writing_, {});
}

}  // namespace ringside::keys

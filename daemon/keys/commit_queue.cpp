#include "daemon/keys/commit_queue.hpp"

#include <algorithm>
#include <cassert>

#include "daemon/keys/key.hpp"

namespace ringside::keys {

Batch StoreStatus::next_batch(Instant now) {
  if (retry_at.load() > now) return {};
  retry_at = never;
  return {.retries_locked = true};
}

void CommitQueue::retry_soon(Instant now) {
  store_.retry_at = std::min(store_.retry_at.load(), now + store_.lock_pause);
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
  if (!writing_.empty()) store_.writing_since = now;
  return writing_.size();
}

std::vector<Key*> CommitQueue::written() {
  store_.writing_since = store_.writes_fail_since = never;
  return std::exchange(writing_, {});
}

std::vector<Key*> CommitQueue::failed(Instant now) {
  store_.writes_fail_since = std::min({store_.writes_fail_since.load(), store_.writing_since.load(), now});
  store_.writing_since = never;
  return std::exchange(writing_, {});
}

}  // namespace ringside::keys

// The state of items in one worker thread.
#pragma once

#include <atomic>
#include <deque>

#include "daemon/worker/state/purge.hpp"

namespace ringside::items {

class Worker final : public worker::FeatureWorker {
 public:
  Worker(worker::Context&, std::atomic<std::size_t>& unsent_bytes_of_member);

  // Starts to remove the rows of the key's deleted ranges, because a read has had to skip over them. The store's
  // periodic cleanup would remove them too, but until then every such read would be slow. Does nothing if the key is
  // queued already or the queue is full.
  void purge(const std::string& key);

  std::atomic<std::size_t>& unsent_bytes;  // the size of the large responses that are still being sent

 private:
  void drain() override;

  std::deque<std::string> keys_;  // the first one is being purged
  worker::Purge purge_;
};

}  // namespace ringside::items

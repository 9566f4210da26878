// Purges a deleted range (removes its rows from the store) as soon as a read has had to skip over them. The
// store's periodic cleanup would remove them too, but until then every such read would be slow.
#pragma once

#include <deque>

#include "daemon/worker/state/purge.hpp"

namespace ringside::items {

class Purger final : public worker::FeatureWorker {
 public:
  explicit Purger(worker::Context&);

  // Does nothing if the key is queued already or the queue is full. The next slow read tries again.
  void add(const std::string& key);

 private:
  void drain() override;

  std::deque<std::string> keys_;  // the first one is being purged
  worker::Purge purge_;
};

}  // namespace ringside::items

#include "daemon/items/worker.hpp"

#include <algorithm>

#include "daemon/items/limits.hpp"

namespace ringside::items {

// A failure needs no handling here: the store's thread logs it, and the periodic cleanup tries again.
Worker::Worker(worker::Context& context, std::atomic<std::size_t>& unsent_bytes_of_member)
    : FeatureWorker(type_tag<Worker>),
      unsent_bytes(unsent_bytes_of_member),
      purge_(context, [this](const Result<void, api::Problem>&) {
        keys_.pop_front();
        if (!keys_.empty()) purge_.start(keys_.front());
      }) {}

void Worker::purge(const std::string& key) {
  if (keys_.size() == limits::item_purges || std::ranges::count(keys_, key) > 0) return;
  keys_.push_back(key);
  if (keys_.size() == 1) purge_.start(key);
}

void Worker::drain() {
  purge_.cancel();
  keys_.clear();
}

}  // namespace ringside::items

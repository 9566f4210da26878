#include "daemon/items/purger.hpp"

#include <algorithm>

#include "daemon/items/limits.hpp"

namespace ringside::items {

// A failure needs no handling here: the store's thread logs it, and the periodic cleanup tries again.
Purger::Purger(worker::Context& context)
    : FeatureWorker(type_tag<Purger>), purge_(context, [this](const Result<void, api::Problem>&) {
        keys_.pop_front();
        if (!keys_.empty()) purge_.start(keys_.front());
      }) {}

void Purger::add(const std::string& key) {
  if (keys_.size() == limits::item_purges || std::ranges::count(keys_, key) > 0) return;
  keys_.push_back(key);
  if (keys_.size() == 1) purge_.start(key);
}

void Purger::drain() {
  purge_.cancel();
  keys_.clear();
}

}  // namespace ringside::items

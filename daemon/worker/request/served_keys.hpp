// The names of the keys that this node's app has served recently. A drain tells the app that it loses them
// (drain.app_path). There are two generations of at most limits::served_keys_bytes each. When the newer one
// is full, the older one is dropped. Each worker has its own instance.
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text_hash.hpp"

namespace ringside::worker {

class ServedKeys {
 public:
  // `key` is encoded as the app sees it in Ringside-Key. Allocates only for a new key.
  void add(std::string_view key) {
    if (newer_.contains(key)) return;
    if (bytes_ + key.size() > limits::served_keys_bytes) {
      complete_ = complete_ && older_.empty();
      older_ = std::exchange(newer_, {});
      bytes_ = 0;
    }
    bytes_ += key.size();
    newer_.emplace(key);
  }

  template <class Tell>
  void for_each(Tell tell) const {
    for (const auto& key : newer_) tell(key);
    for (const auto& key : older_)
      if (!newer_.contains(key)) tell(key);
  }
  [[nodiscard]] bool complete() const { return complete_; }  // no key has been dropped

 private:
  boost::unordered_flat_set<std::string, TextHash, std::equal_to<>> newer_, older_;
  std::size_t bytes_ = 0;  // total size of the keys in newer_
  bool complete_ = true;
};

}  // namespace ringside::worker

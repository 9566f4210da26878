// A bounded queue that serves its keys round-robin, so that a key with a long backlog delays the others by only one
// entry each. The entries of one key keep their order. Not thread-safe.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>

namespace ringside::keys {

template <class Entry>
class FairQueue {
 public:
  FairQueue(std::size_t most_per_key, std::size_t most) : most_per_key_(most_per_key), most_(most) {}

  [[nodiscard]] bool has_room(std::string_view key) const {
    const auto found = queues_.find(key);
    return size_ < most_ && (found == queues_.end() || found->second.size() < most_per_key_);
  }

  // Requires has_room().
  void push(std::string_view key, Entry entry) {
    const auto [queue, is_new] = queues_.try_emplace(std::string(key));
    if (is_new) order_.push_back(queue);
    queue->second.push_back(std::move(entry));
    ++size_;
  }

  [[nodiscard]] std::optional<Entry> pop() {
    if (order_.empty()) return std::nullopt;
    const auto queue = order_.front();
    order_.pop_front();
    std::optional<Entry> entry = std::move(queue->second.front());
    queue->second.pop_front();
    --size_;
    if (queue->second.empty())
      queues_.erase(queue);
    else
      order_.push_back(queue);
    return entry;
  }

 private:
  using Queues = std::map<std::string, std::deque<Entry>, std::less<>>;

  const std::size_t most_per_key_, most_;
  Queues queues_;                                // none is empty
  std::deque<typename Queues::iterator> order_;  // the key that is served next comes first
  std::size_t size_ = 0;
};

}  // namespace ringside::keys

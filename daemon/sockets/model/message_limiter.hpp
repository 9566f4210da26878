// Limits how many socket messages one worker has in flight, and queues the rest in order at the entry member.
// Without this limit, a key with many sockets would keep its request queue full, and rejecting messages would
// take more time than handling them. Pure: no clock, I/O or threads.
//
// A socket's entry member is the cluster member that has the client's connection.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <deque>
#include <list>
#include <optional>
#include <string>

namespace ringside::sockets {

// A slot is the permission to have one message in flight.
class MessageLimiter {
 public:
  // `max_per_key` and `max_total` limit the messages in flight per key and in total. Half of all slots are
  // reserved for keys that have no other message in flight, so that a few slow keys cannot block the rest.
  MessageLimiter(std::size_t max_per_key, std::size_t max_total)
      : max_per_key_(max_per_key), free_slots_(max_total), extra_slots_left_(max_total / 2) {}

  // Queues the socket's message. next() returns the socket once it gets a slot; call leave() to free the
  // slot.
  void enter(const std::string& key, std::uint64_t socket) {
    KeyQueue& queue = queues_[key];
    if (queue.slots == max_per_key_ || (queue.slots > 0 && extra_slots_left_ == 0))
      return queue.waiting.push_back(socket);
    if (++queue.slots > 1) --extra_slots_left_;
    if (queue.waiting.empty()) return ready_.push_back(socket);
    queue.waiting.push_back(socket);
    admit_first_waiting(queue);
  }

  [[nodiscard]] std::optional<std::uint64_t> next() {
    if (free_slots_ == 0 || ready_.empty()) return std::nullopt;
    --free_slots_;
    const std::uint64_t socket = ready_.front();
    ready_.pop_front();
    return socket;
  }

  void leave(const std::string& key) {
    ++free_slots_;
    const auto at = queues_.find(key);
    if (KeyQueue& queue = at->second; !queue.waiting.empty()) {
      admit_first_waiting(queue);
      for (; !queue.waiting.empty() && queue.slots < max_per_key_ && extra_slots_left_ > 0;
           ++queue.slots, --extra_slots_left_)
        admit_first_waiting(queue);
    } else if (--queue.slots == 0) {
      queues_.erase(at);
    } else {
      ++extra_slots_left_;
    }
  }

  // Whether the key has used all of its slots and has more messages waiting. The key must hold a slot.
  [[nodiscard]] bool has_backlog_for(const std::string& key) const {
    const KeyQueue& queue = queues_.at(key);
    return queue.slots == max_per_key_ && !queue.waiting.empty();
  }

 private:
  struct KeyQueue {
    std::size_t slots = 0;  // slots held by this key, including those of sockets in `ready_`
    std::list<std::uint64_t> waiting;
  };

  void admit_first_waiting(KeyQueue& queue) {
    ready_.push_back(queue.waiting.front());
    queue.waiting.pop_front();
  }

  const std::size_t max_per_key_;
  std::size_t free_slots_;
  std::size_t extra_slots_left_;  // slots still available to keys that already hold one
  boost::unordered_flat_map<std::string, KeyQueue> queues_;
  std::deque<std::uint64_t> ready_;  // sockets that are within their key's limit and await next()
};

}  // namespace ringside::sockets

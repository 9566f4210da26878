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

class MessageLimiter {
 public:
  // `of_key` and `in_all` limit the messages in flight per key and in total. Half of all slots are reserved
  // for keys that have no other message in flight, so that a few slow keys cannot block the rest.
  MessageLimiter(std::size_t of_key, std::size_t in_all)
      : of_key_(of_key), free_(in_all), further_(in_all / 2) {}

  // Queues the socket's message. next() returns the socket once it gets a slot; call leave() to free the
  // slot.
  void enter(const std::string& key, std::uint64_t socket) {
    Lane& lane = lanes_[key];
    if (lane.places == of_key_ || (lane.places > 0 && further_ == 0)) return lane.waiting.push_back(socket);
    if (++lane.places > 1) --further_;
    if (lane.waiting.empty()) return ready_.push_back(socket);
    lane.waiting.push_back(socket);
    admit_first(lane);
  }

  [[nodiscard]] std::optional<std::uint64_t> next() {
    if (free_ == 0 || ready_.empty()) return std::nullopt;
    --free_;
    const std::uint64_t socket = ready_.front();
    ready_.pop_front();
    return socket;
  }

  void leave(const std::string& key) {
    ++free_;
    const auto at = lanes_.find(key);
    if (Lane& lane = at->second; !lane.waiting.empty()) {
      admit_first(lane);
      for (; !lane.waiting.empty() && lane.places < of_key_ && further_ > 0; ++lane.places, --further_)
        admit_first(lane);
    } else if (--lane.places == 0) {
      lanes_.erase(at);
    } else {
      ++further_;
    }
  }

  // Whether the key has used all of its slots and has more messages waiting. The key must hold a slot.
  [[nodiscard]] bool has_backlog_for(const std::string& key) const {
    const Lane& lane = lanes_.at(key);
    return lane.places == of_key_ && !lane.waiting.empty();
  }

 private:
  struct Lane {
    std::size_t places = 0;  // slots held by this key, including those of sockets in `ready_`
    std::list<std::uint64_t> waiting;
  };

  void admit_first(Lane& lane) {
    ready_.push_back(lane.waiting.front());
    lane.waiting.pop_front();
  }

  const std::size_t of_key_;
  std::size_t free_;
  std::size_t further_;  // slots still available to keys that already hold one
  boost::unordered_flat_map<std::string, Lane> lanes_;
  std::deque<std::uint64_t> ready_;
};

}  // namespace ringside::sockets

// The simulator's pending events, ordered by time. Events with the same time run in insertion order, so the
// same random seed always gives the same run.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside::sim {

class EventQueue {
 public:
  using Action = std::function<void()>;

  void plan(Instant at, Action action) {
    heap_.push_back({at, ++last_sequence_, std::move(action)});
    std::push_heap(heap_.begin(), heap_.end(), runs_later);
  }
  [[nodiscard]] Instant next() const { return heap_.empty() ? never : heap_.front().at; }
  Action pop() {
    std::pop_heap(heap_.begin(), heap_.end(), runs_later);
    Action action = std::move(heap_.back().action);
    heap_.pop_back();
    return action;
  }

 private:
  struct Event {
    Instant at;
    std::uint64_t sequence;
    Action action;
  };
  static bool runs_later(const Event& a, const Event& b) {
    return a.at != b.at ? a.at > b.at : a.sequence > b.sequence;
  }
  std::vector<Event> heap_;  // binary heap with the earliest event in front
  std::uint64_t last_sequence_ = 0;
};

}  // namespace ringside::sim

// Deadlines in a 4-ary heap. Each item knows its position, so moving or cancelling one costs O(log n) and
// leaves no stale item. Used for the workers' timers and the keys' timers.
#pragma once

#include <cstddef>
#include <utility>
#include <vector>

#include "daemon/base/time.hpp"

namespace ringside {

class DeadlineQueue {
 public:
  class Item {
   public:
    Item() = default;
    Item(const Item&) = delete;
    Item& operator=(const Item&) = delete;
    [[nodiscard]] bool queued() const { return index_ != not_queued; }
    [[nodiscard]] Instant at() const { return at_; }

   private:
    friend class DeadlineQueue;
    static constexpr std::size_t not_queued = static_cast<std::size_t>(-1);
    Instant at_{};
    std::size_t index_ = not_queued;
  };

  // The earliest deadline, or `never` if the queue is empty.
  [[nodiscard]] Instant next() const { return heap_.empty() ? never : heap_.front()->at_; }

  // Queues or reschedules the item. The item must not move in memory until it is cancelled or popped.
  void set(Item& item, Instant at) {
    item.at_ = at;
    if (!item.queued()) {
      item.index_ = heap_.size();
      heap_.push_back(&item);
    }
    restore_heap_order(item.index_);
  }

  void cancel(Item& item) {
    if (!item.queued()) return;
    const std::size_t hole = std::exchange(item.index_, Item::not_queued);
    Item* last = heap_.back();
    heap_.pop_back();
    if (last == &item) return;
    heap_[hole] = last;
    last->index_ = hole;
    restore_heap_order(hole);
  }

  // Removes and returns the earliest item that is due; nullptr if none is.
  Item* pop_due(Instant now) {
    if (heap_.empty() || heap_.front()->at_ > now) return nullptr;
    Item* first = heap_.front();
    cancel(*first);
    return first;
  }

 private:
  void place(std::size_t i, Item* item) {
    heap_[i] = item;
    item->index_ = i;
  }

  void restore_heap_order(std::size_t i) {
    Item* item = heap_[i];
    while (i > 0 && item->at_ < heap_[(i - 1) / 4]->at_) {
      place(i, heap_[(i - 1) / 4]);
      i = (i - 1) / 4;
    }
    for (;;) {
      std::size_t least = i;
      Instant least_at = item->at_;
      for (std::size_t child = 4 * i + 1; child <= 4 * i + 4 && child < heap_.size(); ++child) {
        if (heap_[child]->at_ < least_at) {
          least = child;
          least_at = heap_[child]->at_;
        }
      }
      if (least == i) break;
      place(i, heap_[least]);
      i = least;
    }
    place(i, item);
  }

  std::vector<Item*> heap_;
};

}  // namespace ringside

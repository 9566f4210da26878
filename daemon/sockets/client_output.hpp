// The queue of frames or events waiting to be sent to a socket's client. All sockets that receive a broadcast
// share one copy of its bytes.
#pragma once

#include <list>
#include <memory>

#include "daemon/obs/metric.hpp"
#include "daemon/worker/exchange/downstream.hpp"

namespace ringside::sockets {

// One or more complete frames or events. They count towards the memory gauge until the slowest client has
// taken them.
class OutputBytes {
 public:
  OutputBytes(std::string bytes, obs::Gauge& memory) : text(std::move(bytes)), memory_(memory) {
    memory_.add(static_cast<std::int64_t>(text.capacity()));
  }
  ~OutputBytes() { memory_.add(-static_cast<std::int64_t>(text.capacity())); }
  OutputBytes(const OutputBytes&) = delete;
  OutputBytes& operator=(const OutputBytes&) = delete;

  const std::string text;  // never empty

 private:
  obs::Gauge& memory_;
};

class ClientOutput {
 public:
  struct Item {
    std::shared_ptr<const OutputBytes> bytes;
    bool is_paced = false;  // not counted as backlog: the next item is produced only once this is sent
  };

  void add(Item item) {
    unpaced_bytes_ += unpaced_bytes_of(item);
    items_.push_back(std::move(item));
  }

  // Adds a ping or a pong, which goes ahead of all items not yet started. Requires takes_control().
  void add_control(std::string_view frame) { control_frames_ += frame; }
  // Whether there is room for another ping or pong.
  [[nodiscard]] bool takes_control() const { return control_frames_.size() < limits::socket_input_bytes; }

  // Sends as much as the connection accepts.
  void send(worker::Downstream& client) {
    while (!empty()) {
      const bool is_control = first_item_sent_ == 0 && !control_frames_.empty();
      const std::string_view all = is_control ? control_frames_ : items_.front().bytes->text,
                             piece = all.substr(first_item_sent_, client.reply_room());
      if (piece.empty()) return;
      client.send_reply_body(piece);
      bytes_sent_ += std::ssize(piece);
      if (is_control) {
        control_frames_.erase(0, piece.size()).shrink_to_fit();
      } else {
        first_item_sent_ = (first_item_sent_ + piece.size()) % all.size();
        if (first_item_sent_ == 0) remove(items_.begin());
      }
    }
  }

  // Drops the queued items. A partly sent frame is kept, so that a Close frame can follow it.
  void drop() {
    while (items_.size() > (first_item_sent_ > 0 ? 1 : 0)) remove(std::prev(items_.end()));
  }

  [[nodiscard]] bool empty() const { return items_.empty() && control_frames_.empty(); }
  [[nodiscard]] std::size_t backlog() const {
    return unpaced_bytes_ - std::min(unpaced_bytes_, first_item_sent_);
  }
  [[nodiscard]] std::int64_t sent() const { return bytes_sent_; }
  // The memory used apart from the OutputBytes, including an estimate of each item's list and allocator
  // overhead.
  [[nodiscard]] std::size_t own_memory() const {
    return control_frames_.size() + 5 * sizeof(Item) * items_.size();
  }
  // This socket's share of the memory of the OutputBytes. Takes linear time in the number of items.
  [[nodiscard]] std::size_t shared_memory() const {
    std::size_t bytes = 0;
    for (const Item& item : items_)
      bytes += item.bytes->text.capacity() / static_cast<std::size_t>(item.bytes.use_count());
    return bytes;
  }

 private:
  static std::size_t unpaced_bytes_of(const Item& item) {
    return item.is_paced ? 0 : item.bytes->text.size();
  }

  void remove(std::list<Item>::iterator item) {
    unpaced_bytes_ -= unpaced_bytes_of(*item);
    items_.erase(item);
  }

  std::list<Item> items_;
  std::string control_frames_;
  std::size_t first_item_sent_ = 0;  // bytes of the first item already sent
  std::size_t unpaced_bytes_ = 0;
  std::int64_t bytes_sent_ = 0;
};

}  // namespace ringside::sockets

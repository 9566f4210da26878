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
    unpaced_ += unpaced_of(item);
    items_.push_back(std::move(item));
  }

  // Adds a ping or a pong, which goes ahead of all items not yet started. Requires takes_control().
  void add_control(std::string_view frame) { control_ += frame; }
  [[nodiscard]] bool takes_control() const { return control_.size() < limits::socket_input_bytes; }

  // Sends as much as the connection accepts.
  void send(worker::Downstream& client) {
    while (!empty()) {
      const bool is_control = begun_ == 0 && !control_.empty();
      const std::string_view all = is_control ? control_ : items_.front().bytes->text,
                             piece = all.substr(begun_, client.reply_room());
      if (piece.empty()) return;
      client.send_reply_body(piece);
      sent_ += std::ssize(piece);
      if (is_control) {
        control_.erase(0, piece.size()).shrink_to_fit();
      } else {
        begun_ = (begun_ + piece.size()) % all.size();
        if (begun_ == 0) remove(items_.begin());
      }
    }
  }

  // Drops the queued items. A partly sent frame is kept, so that a Close frame can follow it.
  void drop() {
    while (items_.size() > (begun_ > 0 ? 1 : 0)) remove(std::prev(items_.end()));
  }

  [[nodiscard]] bool empty() const { return items_.empty() && control_.empty(); }
  [[nodiscard]] std::size_t backlog() const { return unpaced_ - std::min(unpaced_, begun_); }
  [[nodiscard]] std::int64_t sent() const { return sent_; }
  // The memory used apart from the OutputBytes, including an estimate of each item's list and allocator
  // overhead.
  [[nodiscard]] std::size_t own_memory() const { return control_.size() + 5 * sizeof(Item) * items_.size(); }
  // This socket's share of the memory of the OutputBytes. Takes linear time in the number of items.
  [[nodiscard]] std::size_t shared_memory() const {
    std::size_t bytes = 0;
    for (const Item& item : items_)
      bytes += item.bytes->text.capacity() / static_cast<std::size_t>(item.bytes.use_count());
    return bytes;
  }

 private:
  static std::size_t unpaced_of(const Item& item) { return item.is_paced ? 0 : item.bytes->text.size(); }

  void remove(std::list<Item>::iterator item) {
    unpaced_ -= unpaced_of(*item);
    items_.erase(item);
  }

  std::list<Item> items_;
  std::string control_;
  std::size_t begun_ = 0;  // bytes of the first item already sent
  std::size_t unpaced_ = 0;
  std::int64_t sent_ = 0;
};

}  // namespace ringside::sockets

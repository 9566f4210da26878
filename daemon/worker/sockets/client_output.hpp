// The frames or events that wait for a socket's client. The sockets of a broadcast share its memory.
#pragma once

#include <list>

#include "daemon/keys/row.hpp"
#include "daemon/worker/exchange/downstream.hpp"

namespace ringside::worker {

class ClientOutput {
 public:
  struct Item {
    keys::ValuePtr bytes;     // whole frames or events
    std::size_t sharers = 1;  // sockets that get these bytes
    bool is_paced = false;    // the next is made only when this has left, so the client is not behind
  };

  void add(Item item) {
    memory_ += memory_of(item);
    unpaced_ += unpaced_of(item);
    items_.push_back(std::move(item));
  }

  // Passes on as much as the connection takes.
  void send(Downstream& client) {
    while (!items_.empty()) {
      const std::string_view all = items_.front().bytes->bytes(),
                             piece = all.substr(begun_, client.reply_room());
      if (piece.empty()) return;
      client.send_reply_body(piece);
      sent_ += std::ssize(piece);
      begun_ = (begun_ + piece.size()) % all.size();
      if (begun_ == 0) remove(items_.begin());
    }
  }

  // A frame that has begun stays, so that a Close can follow it.
  void drop() {
    while (items_.size() > (begun_ > 0 ? 1 : 0)) remove(std::prev(items_.end()));
  }

  [[nodiscard]] bool empty() const { return items_.empty(); }
  [[nodiscard]] std::size_t backlog() const { return unpaced_ - std::min(unpaced_, begun_); }
  [[nodiscard]] std::size_t memory() const { return memory_; }  // this socket's share
  [[nodiscard]] std::int64_t sent() const { return sent_; }

 private:
  static std::size_t memory_of(const Item& item) {
    return 2 * sizeof(Item) + item.bytes->bytes().size() / item.sharers;
  }
  static std::size_t unpaced_of(const Item& item) { return item.is_paced ? 0 : item.bytes->bytes().size(); }

  void remove(std::list<Item>::iterator item) {
    memory_ -= memory_of(*item);
    unpaced_ -= unpaced_of(*item);
    items_.erase(item);
  }

  std::list<Item> items_;
  std::size_t begun_ = 0;  // bytes of the first item that have left
  std::size_t memory_ = 0, unpaced_ = 0;
  std::int64_t sent_ = 0;
};

}  // namespace ringside::worker

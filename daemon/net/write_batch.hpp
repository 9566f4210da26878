// Batches the writes of one iteration of a worker's event loop. A connection that has output schedules a
// flush, and is written once, after all ready handlers have run. All requests that an iteration forwards to
// the same member thus go out in one write, which is what makes forwarding fast. Links to other members are
// flushed first, because another process is waiting for them.
//
// The batch also defers the deletion of finished objects to the end of the iteration, because callers further
// up the stack may still be using them.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <memory>
#include <utility>
#include <vector>

#include "daemon/net/poller.hpp"
#include "daemon/net/stream.hpp"

namespace ringside::net {

class Deletable {
 public:
  virtual ~Deletable() = default;
};

class Flushable {
 public:
  virtual void flush() = 0;
  // Returns the stream that flush() writes to, so that WriteBatch can send it together with other streams.
  // May return null.
  [[nodiscard]] virtual Stream* stream_to_flush() { return nullptr; }

 protected:
  virtual ~Flushable() = default;

 private:
  friend class WriteBatch;
  bool scheduled_ = false;
};

class WriteBatch {
 public:
  explicit WriteBatch(boost::asio::io_context& io) : io_(io), poller_(Poller::of(io)) {
    poller_.after_each_round([this] { run(); });
  }
  ~WriteBatch() { poller_.after_each_round(nullptr); }
  WriteBatch(const WriteBatch&) = delete;
  WriteBatch& operator=(const WriteBatch&) = delete;

  void flush_link(Flushable& link) { schedule(links_, link); }
  void flush(Flushable& session) { schedule(sessions_, session); }

  // Runs `handler` on the worker's thread, and flushes its output right afterwards. Thread-safe.
  void post(auto handler) {
    boost::asio::post(io_, [this, handler = std::move(handler)]() mutable {
      running_ = true;
      handler();
      run();
    });
  }

  // Deletes `object` at the end of this loop iteration. `flushable` (may be null) is never flushed again.
  void delete_later(std::unique_ptr<Deletable> object, Flushable* flushable) {
    if (flushable != nullptr && std::exchange(flushable->scheduled_, true)) {  // true blocks schedule()
      for (auto* list : {&links_, &sessions_})
        for (auto& item : *list)
          if (item == flushable) item = nullptr;
    }
    to_delete_.push_back(std::move(object));
    schedule_run();
  }

 private:
  void schedule(std::vector<Flushable*>& list, Flushable& item) {
    if (std::exchange(item.scheduled_, true)) return;
    list.push_back(&item);
    schedule_run();
  }

  // Ensures that run() is called soon. While the Poller dispatches events, it calls run() afterwards itself.
  void schedule_run() {
    if (poller_.in_round() || running_ || std::exchange(posted_, true)) return;
    post([this] { posted_ = false; });
  }

  void run() {
    running_ = true;
    for (auto* list : {&links_, &sessions_}) {
      send_together(*list);
      for (std::size_t i = 0; i < list->size(); ++i) {  // flushing may schedule more
        Flushable* item = (*list)[i];
        if (item == nullptr) continue;
        item->scheduled_ = false;
        (*list)[i] = nullptr;
        item->flush();
      }
      list->clear();
    }
    running_ = false;
    if (!links_.empty()) schedule_run();  // a session's flush() has scheduled a link
    to_delete_.clear();
  }

  void send_together(const std::vector<Flushable*>& list) {
    for (Flushable* item : list)
      if (Stream* stream = item != nullptr ? item->stream_to_flush() : nullptr) sends_.add(*stream);
    sends_.send();
  }

  boost::asio::io_context& io_;
  Poller& poller_;
  std::vector<Flushable*> links_, sessions_;
  std::vector<std::unique_ptr<Deletable>> to_delete_;
  SendBatch sends_;
  bool posted_ = false;
  bool running_ = false;  // run() is in progress, or follows the current handler
};

}  // namespace ringside::net

// Waits on a thread of its own for the notification that ringside_send() sends when its transaction commits. The
// payload is the job's slice, which is the fixed range of hashes that its key is in.
#pragma once

#include <atomic>
#include <mutex>
#include <thread>

#include "daemon/base/text.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/store/store.hpp"

namespace ringside::enqueue {

class Notifications {
 public:
  // `on_change` is called on that thread when take_slices() gets something to return.
  Notifications(std::shared_ptr<store::Subscription> subscription, std::function<void()> on_change)
      : subscription_(std::move(subscription)), on_change_(std::move(on_change)), thread_([this] {
          subscription_->run(
              {.on_listening = [this](bool listens) { on_listening(listens); },
               .on_notification = [this](std::string_view payload) { on_notification(payload); }});
        }) {}
  ~Notifications() {
    subscription_->stop();
    thread_.join();
  }

  [[nodiscard]] bool is_listening() const { return is_listening_; }
  // Returns the slices that may have got new jobs since the last call.
  [[nodiscard]] ring::Slices take_slices() {
    const std::lock_guard lock(mutex_);
    return std::exchange(slices_, {});
  }

 private:
  void on_listening(bool listens) {
    is_listening_ = listens;
    if (listens) add(ring::all_slices);
  }
  void on_notification(std::string_view payload) {
    const std::size_t slice = static_cast<std::size_t>(integer_or(payload, 0)) % ring::slice_count;
    obs::log(obs::Level::debug, "enqueue_notified", {{"slice", slice}});
    add(ring::Slices().set(slice));
  }
  void add(const ring::Slices& slices) {
    std::unique_lock lock(mutex_);
    const bool is_first = slices_.none();
    slices_ |= slices;
    lock.unlock();
    if (is_first) on_change_();
  }

  const std::shared_ptr<store::Subscription> subscription_;
  const std::function<void()> on_change_;
  std::atomic<bool> is_listening_ = false;
  std::mutex mutex_;
  ring::Slices slices_;  // guarded by mutex_
  std::thread thread_;
};

}  // namespace ringside::enqueue

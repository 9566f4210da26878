// Limits one worker's requests to the app, and queues those that wait for a slot (stages/app_slot.hpp).
//
//   forward.queue_per_key  limits the requests for one key that are waiting for response headers
//   app.max_concurrency    limits all requests; each holds a slot until its response ends or becomes a stream
//
// Requests whose duration the client controls may use only part of the slots, called the *share*
// (decisions/0098). These are uploads whose body is incomplete, and requests for event streams. A response
// that the client isn't reading holds no slot, but may still block one of the app's threads, so such
// responses are limited to whatever is left of the share.
//
// The request that completes a key's move to another member may take one *reserve* slot beyond the limit,
// because the handlers in all other slots may be waiting for that key. Only one worker sends these requests.
//
// The queue is an intrusive list and the per-key counters are a fixed array, indexed by key hash, so that a
// request needs no lock or allocation here. Two keys may therefore share a counter. With the default limits,
// that matters only if both keys get many requests.
#pragma once

#include <array>
#include <atomic>
#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

// Enforces app.max_concurrency, the number of requests that the app may handle at once. The limit applies to
// the app as a whole, so all workers share this lock-free counter (decisions/0009).
//
// A worker that has waiting requests registers here. Released slots go to the registered workers in
// round-robin order, so that none starves. If no worker is registered, the slot becomes free.
class AppSlots {
 public:
  AppSlots(int slots, std::size_t workers)
      : slots_(slots),
        free_(slots),
        share_(slots - std::max(1, slots / limits::slots_per_reserved)),
        workers_(workers) {}

  // Registers `hand_over`, which gives a slot to `worker` and may be called on any worker's thread. Call
  // connect() before the threads start.
  void connect(std::size_t worker, std::function<void()> hand_over) {
    workers_[worker].hand_over = std::move(hand_over);
  }

  // Takes a slot if one is free.
  [[nodiscard]] bool take() noexcept {
    int left = free_.load();
    while (left > 0)
      if (free_.compare_exchange_weak(left, left - 1)) return true;
    return false;
  }

  // Registers a worker that has waiting requests, so that it gets one of the next slots to be released.
  // Returns true if a slot was free and has been taken for the worker.
  [[nodiscard]] bool wait(std::size_t worker) noexcept {
    workers_[worker].waits.store(true);
    return take();  // a slot may have become free before the registration
  }
  void wait_no_more(std::size_t worker) noexcept { workers_[worker].waits.store(false); }

  // Releases a slot. Returns true if `worker` itself is the next waiting worker, and so keeps the slot.
  [[nodiscard]] bool give_back(std::size_t worker) {
    do {
      for (std::size_t i = 1; i <= workers_.size(); ++i) {
        const std::size_t next = (worker + i) % workers_.size();
        if (!workers_[next].waits.exchange(false)) continue;
        if (next == worker) return true;
        workers_[next].hand_over();
        return false;
      }
      free_.fetch_add(1);
    } while (somebody_waits() && take());  // a worker that has just registered may have missed the free slot
    return false;
  }

  // Admits a request to the share, whether it already holds a slot or is waiting for one. Returns false if
  // the share is full. If the app has only one slot, none can be set aside, so uploads aren't limited.
  // Uploads can last for hours, so an event stream request is admitted even if the share is full, provided
  // that no other event stream request is in it.
  [[nodiscard]] bool enter_share(bool for_events) noexcept {
    const bool is_first = for_events && for_events_.fetch_add(1) == 0;
    if (in_share_.fetch_add(1) < share_ || is_first || (slots_ == 1 && !for_events)) return true;
    leave_share(for_events);
    return false;
  }
  void leave_share(bool for_events) noexcept {
    in_share_.fetch_sub(1);
    if (for_events) for_events_.fetch_sub(1);
  }

  // Counts an unread response. Returns false if the share has no room for it.
  [[nodiscard]] bool add_unread() noexcept {
    if (unread_.fetch_add(1) + in_share_.load() < share_) return true;
    remove_unread();
    return false;
  }
  void remove_unread() noexcept { unread_.fetch_sub(1); }

  void answered() noexcept { answers_.fetch_add(1, std::memory_order_relaxed); }
  // The number of the app's responses so far, or nullopt if no request has a slot.
  [[nodiscard]] std::optional<std::uint64_t> progress() const noexcept {
    return free_.load() < slots_ ? std::optional(answers_.load(std::memory_order_relaxed)) : std::nullopt;
  }

  void missed(Instant now) noexcept { missed_at_.store(now); }  // a request had to wait for a slot
  // Whether a request is waiting for a slot, or has had to since `since`.
  [[nodiscard]] bool are_wanted(Instant since) const noexcept {
    return somebody_waits() || missed_at_.load() >= since;
  }

 private:
  struct Worker {
    std::atomic<bool> waits = false;
    std::function<void()> hand_over;
  };

  [[nodiscard]] bool somebody_waits() const noexcept {
    for (const Worker& worker : workers_)
      if (worker.waits.load()) return true;
    return false;
  }

  const int slots_;
  std::atomic<std::uint64_t> answers_ = 0;
  std::atomic<int> free_, in_share_ = 0, unread_ = 0;
  std::atomic<int> for_events_ = 0;  // how many of in_share_ are event stream requests
  const int share_;
  std::atomic<Instant> missed_at_{};
  std::vector<Worker> workers_;
};

class AppQueue final : public net::Flushable {
  enum class Share : std::uint8_t { none, awaited, entered, unread };

 public:
  class Request : public boost::intrusive::list_base_hook<> {
   public:
    virtual void on_slot() = 0;   // called when a request that enter() has queued gets its slot
    virtual void on_share() = 0;  // called when a request that enter_share() has queued may call enter()
    [[nodiscard]] bool awaits_share() const { return share_ == Share::awaited; }
    [[nodiscard]] bool has_slot() const { return has_slot_; }

   protected:
    virtual ~Request() = default;

    bool completes_move_ = false;  // a moved key's release waits for this; set it before enter()

   private:
    friend class AppQueue;
    std::uint16_t key_ = 0;  // 1 + the index of the request's counter in AppQueue::keys_; 0: not counted
    bool has_slot_ = false, for_events_ = false;
    Share share_ = Share::none;
  };

  enum class Verdict : std::uint8_t {
    go,
    wait,        // queued until on_slot() or leave()
    key_full,    // refused: forward.queue_per_key is reached
    queue_full,  // refused: app.queue is reached
  };

  // `slots` is nullptr if app.max_concurrency is not set; then no request is queued.
  AppQueue(Context&, std::shared_ptr<AppSlots> slots, std::size_t worker);
  ~AppQueue() override;

  // Counts the request towards its key, and takes a slot for it or queues it.
  [[nodiscard]] Verdict enter(Request&, std::optional<std::uint32_t> key_hash);
  // Removes the request from its key's count. Call when the response headers arrive or the client may be
  // gone.
  void leave_key(Request& request) {
    if (request.key_ != 0) --keys_[std::exchange(request.key_, std::uint16_t{0}) - 1U];
  }
  // Call before enter(). Returns false if the share is full, in which case the request is queued until
  // on_share() or leave_share(). Uploads take priority over event streams, because they time out of the queue
  // sooner.
  [[nodiscard]] bool enter_share(Request&, bool for_events);
  // Counts a response as unread, until leave_share(). Returns false if the share has no room for it at
  // present.
  [[nodiscard]] bool enter_unread(Request&);
  void leave_share(Request&);
  // Releases everything that the request holds, and removes it from the queues.
  void leave(Request&);

  // Counts the app's responses, to show that it is making progress. Without app.max_concurrency nothing is
  // counted.
  void note_response() {
    if (slots_) slots_->answered();
  }
  [[nodiscard]] std::optional<std::uint64_t> progress() const {
    return slots_ ? slots_->progress() : std::nullopt;
  }
  // Whether the request holds a slot while another request is waiting for one, or has had to wait for one
  // since `since`.
  [[nodiscard]] bool is_wanted(const Request& request, Instant since) const {
    return request.has_slot_ && slots_->are_wanted(since);
  }

  void flush() override;  // gives the spare slots to the requests that have waited longest

 private:
  static constexpr std::size_t keys = 8192;  // number of per-key counters; a power of two

  void give_slot(Request&);
  void give_reserve();
  void unlink(Request&);
  void slot_came_back();
  void give_share();
  void count_waiting();

  Context& context_;
  std::shared_ptr<AppSlots> slots_;
  std::size_t worker_;
  int spare_ = 0;  // slots that this worker holds and has not used yet
  // The request that holds the reserve slot, if any.
  const Request* in_reserve_ = nullptr;
  // How many requests in queue_ complete a key's move.
  int moves_queued_ = 0;
  boost::intrusive::list<Request> queue_;
  // Requests that are waiting to enter the share, indexed by Request::for_events_. They are kept out of
  // queue_, where they would block the requests behind them.
  std::array<boost::intrusive::list<Request>, 2> share_queues_;
  net::Timer share_timer_{context_.timers, [this] { give_share(); }};
  std::array<std::uint16_t, keys> keys_{};
};

}  // namespace ringside::worker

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
      : total_slots_(slots),
        free_slots_(slots),
        share_size_(slots - std::max(1, slots / limits::slots_per_reserved)),
        workers_(workers) {}

  // Registers `hand_over`, which gives a slot to `worker` and may be called on any worker's thread. Call
  // this before the threads start.
  void register_worker(std::size_t worker, std::function<void()> hand_over) {
    workers_[worker].hand_over = std::move(hand_over);
  }

  // Takes a slot if one is free.
  [[nodiscard]] bool take_free_slot() noexcept {
    int left = free_slots_.load();
    while (left > 0)
      if (free_slots_.compare_exchange_weak(left, left - 1)) return true;
    return false;
  }

  // Registers a worker that has waiting requests, so that it gets one of the next slots to be released.
  // Returns true if a slot was free and has been taken for the worker.
  [[nodiscard]] bool start_waiting(std::size_t worker) noexcept {
    workers_[worker].is_waiting.store(true);
    return take_free_slot();  // a slot may have become free before the registration
  }
  void stop_waiting(std::size_t worker) noexcept { workers_[worker].is_waiting.store(false); }

  // Releases a slot. Returns true if `worker` itself is the next waiting worker, and so keeps the slot.
  [[nodiscard]] bool release_slot(std::size_t worker) {
    do {
      for (std::size_t i = 1; i <= workers_.size(); ++i) {
        const std::size_t next = (worker + i) % workers_.size();
        if (!workers_[next].is_waiting.exchange(false)) continue;
        if (next == worker) return true;
        workers_[next].hand_over();
        return false;
      }
      free_slots_.fetch_add(1);
    } while (any_worker_waits() &&
             take_free_slot());  // a worker that has just registered may have missed the free slot
    return false;
  }

  // Admits a request to the share, whether it already holds a slot or is waiting for one. Returns false if
  // the share is full. If the app has only one slot, none can be set aside, so uploads aren't limited.
  // Uploads can last for hours, so an event stream request is admitted even if the share is full, provided
  // that no other event stream request is in it.
  [[nodiscard]] bool enter_share(bool is_event_stream) noexcept {
    const bool is_first = is_event_stream && event_streams_in_share_.fetch_add(1) == 0;
    if (in_share_.fetch_add(1) < share_size_ || is_first || (total_slots_ == 1 && !is_event_stream))
      return true;
    leave_share(is_event_stream);
    return false;
  }
  void leave_share(bool is_event_stream) noexcept {
    in_share_.fetch_sub(1);
    if (is_event_stream) event_streams_in_share_.fetch_sub(1);
  }

  // Counts an unread response. Returns false if the share has no room for it.
  [[nodiscard]] bool add_unread() noexcept {
    if (unread_responses_.fetch_add(1) + in_share_.load() < share_size_) return true;
    remove_unread();
    return false;
  }
  void remove_unread() noexcept { unread_responses_.fetch_sub(1); }

  void count_response() noexcept { responses_.fetch_add(1, std::memory_order_relaxed); }
  // The number of the app's responses so far, or nullopt if no request has a slot.
  [[nodiscard]] std::optional<std::uint64_t> progress() const noexcept {
    return free_slots_.load() < total_slots_ ? std::optional(responses_.load(std::memory_order_relaxed))
                                             : std::nullopt;
  }

  void record_wait(Instant now) noexcept { last_wait_at_.store(now); }  // a request had to wait for a slot
  // Whether a request is waiting for a slot, or has had to since `since`.
  [[nodiscard]] bool has_contention(Instant since) const noexcept {
    return any_worker_waits() || last_wait_at_.load() >= since;
  }

 private:
  struct Worker {
    std::atomic<bool> is_waiting = false;
    std::function<void()> hand_over;
  };

  [[nodiscard]] bool any_worker_waits() const noexcept {
    for (const Worker& worker : workers_)
      if (worker.is_waiting.load()) return true;
    return false;
  }

  const int total_slots_;
  std::atomic<std::uint64_t> responses_ = 0;
  std::atomic<int> free_slots_, in_share_ = 0, unread_responses_ = 0;
  std::atomic<int> event_streams_in_share_ = 0;  // how many of in_share_ are event stream requests
  const int share_size_;
  std::atomic<Instant> last_wait_at_{};
  std::vector<Worker> workers_;
};

class AppQueue final : public net::Flushable {
  // A request's relation to the share: outside it, queued for it, in it, or counted as an unread response.
  enum class Share : std::uint8_t { none, awaited, entered, unread };

 public:
  // The base class of a request that passes through this queue.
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
    std::uint16_t key_counter_ =
        0;  // 1 + the index of the request's counter in AppQueue::requests_per_key_; 0: not counted
    bool has_slot_ = false, is_event_stream_ = false;
    Share share_ = Share::none;
  };

  enum class Verdict : std::uint8_t {
    go,          // the request may go to the app now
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
    if (request.key_counter_ != 0)
      --requests_per_key_[std::exchange(request.key_counter_, std::uint16_t{0}) - 1U];
  }
  // Call before enter(). Returns false if the share is full, in which case the request is queued until
  // on_share() or leave_share(). Uploads take priority over event streams, because they time out of the queue
  // sooner.
  [[nodiscard]] bool enter_share(Request&, bool is_event_stream);
  // Counts a response as unread, until leave_share(). Returns false if the share has no room for it at
  // present.
  [[nodiscard]] bool enter_unread(Request&);
  void leave_share(Request&);
  // Releases everything that the request holds, and removes it from the queues.
  void leave(Request&);

  // Counts the app's responses, to show that it is making progress. Without app.max_concurrency nothing is
  // counted.
  void note_response() {
    if (slots_) slots_->count_response();
  }
  // The number of the app's responses so far, or nullopt if no request has a slot or there is no limit.
  [[nodiscard]] std::optional<std::uint64_t> progress() const {
    return slots_ ? slots_->progress() : std::nullopt;
  }
  // Whether the request holds a slot while another request is waiting for one, or has had to wait for one
  // since `since`.
  [[nodiscard]] bool is_wanted(const Request& request, Instant since) const {
    return request.has_slot_ && slots_->has_contention(since);
  }

  void flush() override;  // gives the spare slots to the requests that have waited longest

 private:
  static constexpr std::size_t key_counters = 8192;  // number of per-key counters; a power of two

  void give_slot(Request&);
  void give_reserve_slot();
  void dequeue(Request&);
  void keep_returned_slot();
  void admit_to_share();
  void update_queue_metric();

  Context& context_;
  std::shared_ptr<AppSlots> slots_;
  std::size_t worker_;
  int spare_slots_ = 0;  // slots that this worker holds and has not used yet
  // The request that holds the reserve slot, if any.
  const Request* reserve_holder_ = nullptr;
  // How many requests in queue_ complete a key's move.
  int moves_queued_ = 0;
  boost::intrusive::list<Request> queue_;
  // Requests that are waiting to enter the share, indexed by Request::is_event_stream_. They are kept out of
  // queue_, where they would block the requests behind them.
  std::array<boost::intrusive::list<Request>, 2> share_queues_;
  net::Timer share_timer_{context_.timers, [this] { admit_to_share(); }};
  std::array<std::uint16_t, key_counters> requests_per_key_{};
};

}  // namespace ringside::worker

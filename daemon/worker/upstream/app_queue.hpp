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
// The per-key counters are a fixed array, indexed by key hash, so that they need no lock or allocation. Two keys may therefore share a counter. With the default limits,
// that matters only if both keys get many requests.
#pragma once

#include <array>
#include <atomic>
#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/forward/slot_policy.hpp"
#include "daemon/worker/exchange/context.hpp"
#include "daemon/worker/upstream/wakeups.hpp"

namespace ringside::worker {

// Enforces app.max_concurrency, the number of requests that the app may handle at once. The limit applies to
// the app as a whole, so all workers share this object (decisions/0009). Thread-safe.
class AppSlots {
 public:
  // One request's claim to a slot. Its on_wake() is called if it gets the slot after waiting.
  class Claim : public Wakeups::Waiter {
   protected:
    // Set these two before acquire(), and keep them until release(). See SlotPolicy.
    forward::Workload workload_ = forward::Workload::request;
    std::string flow_;

   private:
    friend class AppSlots;
    Wakeups* wakeups_ = nullptr;
    Instant granted_at_{};                                       // only set if it has a flow
    std::optional<forward::SlotPolicy<Claim*>::Ticket> ticket_;  // set while it waits; guarded by the mutex
  };
  enum class Acquired : std::uint8_t {
    at_once,
    waits,
    waits_for_other_work,  // see SlotPolicy::is_busy_with_other_work()
    refused,               // no slot is free, and the claim may not wait
  };

  explicit AppSlots(int slots)
      : total_slots_(slots),
        share_size_(slots - std::max(1, slots / limits::slots_per_reserved)),
        policy_(static_cast<std::size_t>(slots)) {}

  // Takes a slot, or queues the claim if `may_wait`. Unless it is refused, call release() later.
  [[nodiscard]] Acquired acquire(Claim&, Wakeups&, bool may_wait);
  // Gives up the claim's slot, or its place in the queue.
  void release(Claim&);

  // For these three, see SlotPolicy.
  void add_blocked_calls(std::string_view caller, int change);
  void admit_overdue(forward::Workload);
  [[nodiscard]] bool may_be_deadlocked(
      const Claim& waiting) const;  // false if the claim has just got its slot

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

  // Records that the app has been slow to give an ordinary response to a request for an event stream.
  void record_false_stream(Instant now) noexcept { last_false_stream_at_.store(now); }
  [[nodiscard]] bool has_false_stream(Instant since) const noexcept {
    return last_false_stream_at_.load() > since;
  }

  void count_response() noexcept { responses_.fetch_add(1, std::memory_order_relaxed); }
  // The number of the app's responses so far, or nullopt if no request has a slot.
  [[nodiscard]] std::optional<std::uint64_t> progress() const {
    const std::lock_guard lock(mutex_);
    return policy_.running() > 0 ? std::optional(responses_.load(std::memory_order_relaxed)) : std::nullopt;
  }

  void record_wait(Instant now) noexcept { last_wait_at_.store(now); }  // a request had to wait for a slot
  // Whether a request is waiting for a slot, or has had to since `since`.
  [[nodiscard]] bool has_contention(Instant since) const {
    const std::lock_guard lock(mutex_);
    return policy_.waiting() > 0 || last_wait_at_.load() >= since;
  }

 private:
  void grant_free_slots();  // requires the mutex

  const int total_slots_;
  std::atomic<std::uint64_t> responses_ = 0;
  std::atomic<int> in_share_ = 0, unread_responses_ = 0;
  std::atomic<int> event_streams_in_share_ = 0;  // how many of in_share_ are event stream requests
  const int share_size_;
  std::atomic<Instant> last_wait_at_{}, last_false_stream_at_{Instant::min()};
  mutable std::mutex mutex_;
  forward::SlotPolicy<Claim*> policy_;
};

class AppQueue final : public net::Flushable {
  // A request's relation to the share: outside it, queued for it, in it, or counted as an unread response.
  enum class Share : std::uint8_t { none, awaited, entered, unread };

 public:
  // The base class of a request that passes through this queue.
  class Request : public boost::intrusive::list_base_hook<>, public AppSlots::Claim {
   public:
    virtual void on_slot() = 0;   // called when a request that enter() has queued gets its slot
    virtual void on_share() = 0;  // called when a request that enter_share() has queued may call enter()
    [[nodiscard]] bool awaits_share() const { return share_ == Share::awaited; }
    [[nodiscard]] bool has_slot() const { return has_slot_; }

   protected:
    bool completes_move_ = false;  // a moved key's release waits for this; set it before enter()

   private:
    friend class AppQueue;
    void on_wake() final { queued_in_->on_granted(*this); }

    AppQueue* queued_in_ = nullptr;  // set while the request waits for a slot
    std::uint16_t key_counter_ =
        0;  // 1 + the index of the request's counter in AppQueue::requests_per_key_; 0: not counted
    bool has_slot_ = false, is_event_stream_ = false;
    Share share_ = Share::none;
  };

  enum class Verdict : std::uint8_t {
    go,           // the request may go to the app now
    wait,         // queued until on_slot() or leave()
    wait_longer,  // the same, and refusing the request soon wouldn't help, because the app is busy with other work
    key_full,    // refused: forward.queue_per_key is reached
    queue_full,  // refused: app.queue is reached
  };

  // `slots` is nullptr if app.max_concurrency is not set; then no request is queued.
  AppQueue(Context& context, std::shared_ptr<AppSlots> slots) : context_(context), slots_(std::move(slots)) {}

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

  // The slots of all workers. Null if app.max_concurrency is not set.
  [[nodiscard]] AppSlots* slots() const { return slots_.get(); }

  void flush() override;  // gives the reserve slot to a request that is waiting for it

 private:
  static constexpr std::size_t key_counters = 8192;  // number of per-key counters; a power of two

  void give_slot(Request&);
  void on_granted(Request&);  // a queued request has got its slot
  void withdraw(Request&);    // takes a request out of the queue for a slot
  void dequeue(Request&);
  void admit_to_share();
  void update_queue_metric();

  Context& context_;
  std::shared_ptr<AppSlots> slots_;
  Wakeups wakeups_{context_.batch};
  // The request that holds the reserve slot, if any.
  const Request* reserve_holder_ = nullptr;
  // How many requests are waiting for a slot, and how many of those count towards app.queue.
  int queued_ = 0, queued_requests_ = 0;
  boost::intrusive::list<Request> queued_moves_;  // the waiting requests that complete a key's move
  // Requests that are waiting to enter the share, indexed by Request::is_event_stream_. They don't ask for a
  // slot yet, because they would block the requests behind them.
  std::array<boost::intrusive::list<Request>, 2> share_queues_;
  net::Timer share_timer_{context_.timers, [this] { admit_to_share(); }};
  std::array<std::uint16_t, key_counters> requests_per_key_{};
};

}  // namespace ringside::worker

// The timers of keys. A feature or an adapter attaches a timer to a key's record (key.hpp) when it has work to do
// for that key later. Each table keeps its timers in queues, and the member's scheduler fires them. Pure: no
// clock, I/O or threads.
//
// An *adapter* implements another system's API on top of ringside. A *pin* keeps a key on one member,
// regardless of who owns it in the hash ring.
#pragma once

#include <any>
#include <array>
#include <optional>
#include <string>

#include "daemon/base/deadline_queue.hpp"

namespace ringside::keys {

struct Key;

// A class of timers. The scheduler limits each one separately, so a backlog in one does not delay the others.
enum class Lane : std::uint8_t {
  stored,  // work that is in the store, such as the key's alarm, and so outlives this node
  memory,  // the timers of pins and adapters, except for those in the next two lanes
  moved,   // timers that end an adapter's use of a key that has moved; thousands can fire at once
  // Like `moved`, but a request is waiting for the timer. Many of this lane's requests may run at once,
  // because the waiting requests may be calls made by the very handlers that use up the other lanes' limits.
  awaited,
};
inline constexpr std::array lanes{Lane::stored, Lane::memory, Lane::moved, Lane::awaited};

template <class T>
struct PerLane : std::array<T, lanes.size()> {
  [[nodiscard]] T& of(Lane lane) { return (*this)[static_cast<std::size_t>(lane)]; }
  [[nodiscard]] const T& of(Lane lane) const { return (*this)[static_cast<std::size_t>(lane)]; }
};

using TimerQueue = PerLane<DeadlineQueue>;

// A timer that has fired and needs a request to be sent.
struct FiredTimer {
  std::string key;
  std::any what{};  // opaque data for whoever has set the timer
};

// A timer of one key. Destroying it cancels it. The queue and the key must outlive it.
class Timer : public DeadlineQueue::Item {
 public:
  Timer(TimerQueue& queue, Lane lane, Key& key) : queue_(&queue.of(lane)), key_(key) {}
  virtual ~Timer() { cancel(); }

  void set(Instant at) { queue_->set(*this, at); }
  void cancel() { queue_->cancel(*this); }
  void change_lane(TimerQueue& queue, Lane lane) {  // also cancels the timer
    cancel();
    queue_ = &queue.of(lane);
  }
  [[nodiscard]] Key& key() const { return key_; }

  // Called when due; may set the timer again or destroy it. Returns the request to send; nullopt: none.
  [[nodiscard]] virtual std::optional<FiredTimer> fire(Now) = 0;

 private:
  DeadlineQueue* queue_;
  Key& key_;
};

}  // namespace ringside::keys

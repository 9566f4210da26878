// Decides how many deliveries a member lets its app handle at once, and whose turn is next (decisions/0126). The
// receiver decides, so the limit holds however many members send. Pure: no clock, I/O or threads.
//
// A delivery is the request that carries a stored message to its receiving key. It waits here before it asks for its
// key's turn, so a waiting job never blocks the key's requests. Queues share the slots fairly. Each key competes with
// only one delivery per queue, and only two of its deliveries get slots, because any further ones would hold a slot just to wait for that key.
#pragma once

#include <boost/intrusive/list.hpp>

#include "daemon/base/fair_queue.hpp"
#include "daemon/base/time.hpp"

namespace ringside::messages {

// The slots for jobs at an app with this app.max_concurrency (0: not set). A backlog in one queue leaves a quarter of the
// app's slots free. Other queues may use all but one of those.
[[nodiscard]] FairLimits job_limits(int max_concurrency);
// The same for messages that are another feature's events. A backlog of them leaves a slot for events that clients are
// waiting for.
[[nodiscard]] FairLimits event_limits(int max_concurrency);

class JobSlots {
 public:
  enum class State : std::uint8_t {
    outside,
    behind_key,     // waits for an earlier delivery with the same key and queue
    behind_queues,  // waits for the deliveries of other queues with the same key
    queued,         // waits for a slot
    running,
    slow,  // still running, but its slot has been reclaimed
  };
  class Entry : public boost::intrusive::list_base_hook<> {
   public:
    [[nodiscard]] State state() const { return state_; }
    [[nodiscard]] bool waits_for_key() const {
      return state_ == State::behind_key || state_ == State::behind_queues;
    }

   private:
    friend class JobSlots;
    State state_ = State::outside;
    [[nodiscard]] std::string_view key() const {
      return std::string_view(queue_and_key_).substr(queue_.size() + 1);
    }

    std::string queue_, queue_and_key_;
    FairQueue<Entry*>::Ticket ticket_{};  // its place in the FairQueue in which it waits
    bool has_place_ = false;              // in places_
    Instant began_{};
  };

  explicit JobSlots(FairLimits limits) : slots_(limits) {}

  // Starts or queues the entry. It stays `outside` if too many others are waiting.
  void enter(Entry&, std::string_view queue, std::string_view key, Instant now);
  void leave(Entry&, Instant now);  // call start_next() afterwards
  // For a running entry whose turn was aborted: lets the next entry of its key compete. Call start_next() afterwards.
  void release_key(Entry&);
  // Returns the entry whose turn it is, which now either runs or waits for its key. Null: none can start.
  [[nodiscard]] Entry* start_next(Instant now);

  // Takes the slot of a running entry if it has become slow, so that hanging handlers don't block other keys. Returns
  // when to try again, or `never` if it has succeeded; then call start_next(). No slot is reclaimed while the app seems
  // to be working through a queue of its own, because further requests would only time out in that queue.
  [[nodiscard]] Instant reclaim(Entry&, Instant now);

  [[nodiscard]] std::size_t queued() const { return slots_.waiting(); }
  [[nodiscard]] std::size_t slow() const { return slow_; }

 private:
  void start(Entry&, Instant now);
  // Starts an entry that has got a slot, or returns the slot if the entry has to wait for the other queues of its key.
  void use_slot(Entry&, Instant now);
  void queue_for_slot(Entry&);

  static constexpr std::size_t places_per_key = 2;

  FairQueue<Entry*> keys_{{.per_flow = 1}};  // its flows are pairs of a queue and a key
  FairQueue<Entry*> slots_;
  // An entry only asks for a place at its key once it can have a slot. Otherwise, entries that are deep in a backlog would
  // keep others from an idle key.
  FairQueue<Entry*> places_{{.per_flow = places_per_key}};
  boost::intrusive::list<Entry> running_;  // oldest first
  std::size_t slow_ = 0;
  Instant app_queue_moved_at_{};  // when the oldest delivery last ended after a long time
};

}  // namespace ringside::messages

// Limits how many requests of one kind, such as socket messages, a worker has in flight, and makes the rest wait.
// Without it, a key with many sockets would overflow its turn queue, and rejecting requests would take more time than
// handling them. Pure: no clock, I/O or threads.
//
// This is hierarchical fair queueing. The members that own keys share the worker's slots, and the rooms (keys with
// sockets) of each owner share that owner's slots. So a hung owner delays only its own rooms, and a busy room only its
// own sockets. The rooms of one client share a turn. A room counts as that of the client whose request has found it idle.
#pragma once

#include "daemon/base/fair_queue.hpp"

namespace ringside::sockets {

// A slot is the permission to have one request in flight. Owners and rooms are identified by a hash of their name.
class RoomLimiter {
 public:
  struct Limits {  // each is at least 1
    std::size_t total, per_owner, per_room;
  };

  // A request's slot, or its place in the queue for one. Release it before it is destroyed, unless the limiter is
  // destroyed too.
  class Claim {
   public:
    Claim() = default;
    Claim(const Claim&) = delete;
    Claim& operator=(const Claim&) = delete;

    void release();  // does nothing if there is nothing to release. Call next() afterwards
    // Moves a waiting claim to the queue of the room's new owner. Call next() afterwards.
    void move_to(std::uint64_t owner);

    [[nodiscard]] bool is_waiting() const {
      return state_ == State::awaits_room || state_ == State::awaits_owner;
    }
    [[nodiscard]] bool has_slot_of(const RoomLimiter& limiter) const {
      return state_ == State::has_slot && limiter_ == &limiter;
    }
    // Whether the room has used all of its slots and has more requests waiting. Requires a slot.
    [[nodiscard]] bool has_backlog() const;

   private:
    friend class RoomLimiter;
    // A claim first gets one of its owner's slots for its room, and then one of the worker's slots for its owner.
    enum class State : std::uint8_t { idle, awaits_room, awaits_owner, has_slot };

    State state_ = State::idle;
    RoomLimiter* limiter_ = nullptr;
    std::uint64_t owner_ = 0, room_ = 0;
    std::string_view client_;
    FairQueue<Claim*, std::uint64_t>::Ticket ticket_{};  // valid while the claim is waiting
  };

  explicit RoomLimiter(Limits);

  // Returns true if the idle claim has got a slot. Otherwise it waits until next() returns it. `client` may be
  // empty, and must stay valid until the claim is released.
  [[nodiscard]] bool acquire(Claim&, std::uint64_t owner, std::uint64_t room, std::string_view client = {});
  [[nodiscard]] Claim* next();      // gives a slot to a waiting claim; null: none can have one now
  void set_per_owner(std::size_t);  // call next() afterwards

 private:
  using Queue = FairQueue<Claim*, std::uint64_t>;

  [[nodiscard]] Queue& rooms_of(std::uint64_t owner);
  void set_slots_of(Queue& rooms) const;
  void promote_waiting(Queue& rooms);

  Limits limits_;
  Queue owners_;
  std::map<std::uint64_t, Queue> rooms_;  // by owner
};

}  // namespace ringside::sockets

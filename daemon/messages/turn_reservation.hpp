// Waits for a key's turn on behalf of a job that has no permit of its limited queue, and then keeps the key free for a moment,
// so that the job can get a permit and return (decisions/0127). A turn is a request's exclusive access to its key.
#pragma once

#include <list>

#include "daemon/key_service/guards.hpp"
#include "daemon/messages/limits.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::messages {

// It belongs to a list, from which it removes itself when it has ended.
class TurnReservation final : keys::AccessGuard::Listener {
 public:
  using List = std::list<TurnReservation>;
  using OnEnd = std::function<void(bool has_turn)>;

  TurnReservation(worker::Context& context, List& list)
      : list_(list), guard_(*context.access_guards, *this), timer_(context.timers, [this] { remove(); }) {}

  // `on_end` is called when the wait is over, possibly before start() returns. `self` is this object's place in its list.
  void start(List::iterator self, std::string_view key, OnEnd on_end) {
    self_ = self;
    on_end_ = std::move(on_end);
    keys::Access access{
        .takes_turn = true, .reads_only = true, .is_exclusive = true, .arrived = Clock::now()};
    access.traffic = keys::Traffic::delivery;
    keys::StateSnapshot snapshot;
    const keys::Begun begun = guard_.acquire(key, std::move(access), false, snapshot);
    if (begun != keys::Begun::waits) end_wait(begun == keys::Begun::runs);
  }
  void remove() { list_.erase(self_); }  // destroys this object

 private:
  void on_granted(keys::StateSnapshot&&) override { end_wait(true); }
  void on_store_unavailable() override { end_wait(false); }
  void on_moved() override { end_wait(false); }
  void on_settled(const keys::Settled&) override {}  // nothing is committed
  void on_ring_change(bool has_new_ownership) override {
    if (has_new_ownership) end_wait(false);
  }

  void end_wait(bool has_turn) {
    if (!has_turn) guard_.release();
    timer_.after(has_turn ? limits::turn_reservation : Millis());
    on_end_(has_turn);
  }

  List& list_;
  List::iterator self_;
  OnEnd on_end_;
  keys::AccessGuard guard_;
  net::Timer timer_;
};

}  // namespace ringside::messages

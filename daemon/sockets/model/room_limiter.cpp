#include "daemon/sockets/model/room_limiter.hpp"

namespace ringside::sockets {

// The reserve keeps the healthy owners going even if so many others hang that they hold all slots.
RoomLimiter::RoomLimiter(Limits limits)
    : limits_(limits), owners_({.slots = limits.total, .reserve = limits.total / 8}) {}

bool RoomLimiter::acquire(Claim& claim, std::uint64_t owner, std::uint64_t room, std::string_view client) {
  using enum Claim::State;
  RINGSIDE_ASSERT(claim.state_ == idle);
  claim.limiter_ = this;
  claim.owner_ = owner;
  claim.room_ = room;
  claim.client_ = client;
  Queue& rooms = rooms_of(owner);
  claim.state_ = !rooms.try_acquire(room, client) ? awaits_room
                 : !owners_.try_acquire(owner)    ? awaits_owner
                                                  : has_slot;
  if (claim.state_ == awaits_room) claim.ticket_ = rooms.push(room, &claim, client);
  if (claim.state_ == awaits_owner) claim.ticket_ = owners_.push(owner, &claim);
  return claim.state_ == has_slot;
}

RoomLimiter::Claim* RoomLimiter::next() {
  Claim* const claim = owners_.pop().value_or(nullptr);
  if (claim != nullptr) claim->state_ = Claim::State::has_slot;
  return claim;
}

void RoomLimiter::set_per_owner(std::size_t slots) {
  limits_.per_owner = slots;
  for (auto& [owner, rooms] : rooms_) {
    set_slots_of(rooms);
    promote_waiting(rooms);
  }
}

// An idle owner's queue is kept for its next request, until the queues of former members might pile up.
RoomLimiter::Queue& RoomLimiter::rooms_of(std::uint64_t owner) {
  constexpr std::size_t kept_queues = 256;
  if (const auto at = rooms_.find(owner); at != rooms_.end()) return at->second;
  if (rooms_.size() >= kept_queues)
    std::erase_if(rooms_, [](const auto& each) { return each.second.empty(); });
  Queue& rooms = rooms_
                     .try_emplace(owner, FairLimits{.per_flow = limits_.per_room,
                                                    .group_reserve = FairLimits::GroupReserve::all})
                     .first->second;
  set_slots_of(rooms);
  return rooms;
}

// Half of an owner's slots are reserved for rooms that have nothing in flight, so a few slow rooms can't block the rest.
void RoomLimiter::set_slots_of(Queue& rooms) const {
  rooms.set_slots(limits_.per_owner - limits_.per_owner / 2, limits_.per_owner / 2);
}

void RoomLimiter::promote_waiting(Queue& rooms) {
  while (Claim* const claim = rooms.pop().value_or(nullptr)) {
    claim->state_ = Claim::State::awaits_owner;
    claim->ticket_ = owners_.push(claim->owner_, claim);
  }
}

void RoomLimiter::Claim::release() {
  const State state = std::exchange(state_, State::idle);
  if (state == State::idle) return;
  Queue& rooms = limiter_->rooms_.at(owner_);
  if (state == State::awaits_room) return rooms.remove(ticket_);
  state == State::awaits_owner ? limiter_->owners_.remove(ticket_) : limiter_->owners_.release(owner_);
  rooms.release(room_);
  limiter_->promote_waiting(rooms);
}

void RoomLimiter::Claim::move_to(std::uint64_t owner) {
  RINGSIDE_ASSERT(is_waiting());
  if (owner == owner_) return;
  release();
  owner_ = owner;
  state_ = State::awaits_room;
  Queue& rooms = limiter_->rooms_of(owner);
  ticket_ = rooms.push(room_, this, client_);
  limiter_->promote_waiting(rooms);
}

bool RoomLimiter::Claim::has_backlog() const {
  const Queue& rooms = limiter_->rooms_.at(owner_);
  return rooms.waiting(room_) > 0 && rooms.running(room_) >= limiter_->limits_.per_room;
}

}  // namespace ringside::sockets

#include "daemon/messages/model/job_slots.hpp"

#include <algorithm>

#include "daemon/messages/limits.hpp"

namespace ringside::messages {

FairLimits job_limits(int max_concurrency) {
  if (max_concurrency == 0)
    return {.slots = limits::jobs_at_once,
            .reserve = limits::queue_reserve,
            .group_separator = queue_group_separator};
  const auto all = static_cast<std::size_t>(max_concurrency), headroom = (all + 3) / 4;
  return {.slots = std::clamp<std::size_t>(all - headroom, 1, limits::jobs_at_once),
          .reserve = std::min(headroom - 1, limits::queue_reserve),
          .group_separator = queue_group_separator};
}

// forward::SlotPolicy keeps one of the slots that events could otherwise use for jobs.
FairLimits event_limits(int max_concurrency) {
  FairLimits limits = job_limits(max_concurrency);
  limits.group_separator = event_flow_separator;
  limits.group_reserve = FairLimits::GroupReserve::nothing;
  if (max_concurrency == 0 || limits.slots == 1) return limits;
  --limits.slots;
  limits.reserve = std::max<std::size_t>(1, limits.reserve);
  return limits;
}

// A queue's first waiting delivery is always accepted, so that the backlogs of others can't lock it out. Its senders
// limit how many there can be.
void JobSlots::enter(Entry& entry, std::string_view queue, std::string_view key, Instant now) {
  RINGSIDE_ASSERT(entry.state_ == State::outside);
  entry.queue_ = queue;
  entry.queue_and_key_.assign(queue).append(" ").append(key);
  if (keys_.waiting() + places_.waiting() + slots_.waiting() >= limits::jobs_waiting &&
      (slots_.waiting(queue) > 0 || keys_.running(entry.queue_and_key_) > 0))
    return;
  if (!keys_.try_acquire(entry.queue_and_key_)) {
    entry.state_ = State::behind_key;
    entry.ticket_ = keys_.push(entry.queue_and_key_, &entry);
  } else if (slots_.try_acquire(entry.queue_)) {
    use_slot(entry, now);
  } else {
    queue_for_slot(entry);
  }
}

void JobSlots::leave(Entry& entry, Instant now) {
  switch (std::exchange(entry.state_, State::outside)) {
    case State::outside: return;
    case State::behind_key: return keys_.remove(entry.ticket_);
    case State::behind_queues: places_.remove(entry.ticket_); break;
    case State::queued: slots_.remove(entry.ticket_); break;
    case State::slow: --slow_; break;
    case State::running:
      if (slow_ == 0 && &entry == &running_.front() && now - entry.began_ >= limits::job_queued_time)
        app_queue_moved_at_ = now;
      running_.erase(running_.iterator_to(entry));
      slots_.release(entry.queue_, now - entry.began_);
  }
  release_key(entry);
}

void JobSlots::release_key(Entry& entry) {
  if (entry.queue_and_key_.empty()) return;
  if (std::exchange(entry.has_place_, false)) places_.release(entry.key());
  if (const auto next = places_.pop()) {
    (*next)->has_place_ = true;
    queue_for_slot(**next);
    slots_.move_to_front((*next)->ticket_);  // it has already waited for a slot once
  }
  keys_.release(entry.queue_and_key_);
  entry.queue_and_key_.clear();
  if (const auto next = keys_.pop()) queue_for_slot(**next);
}

void JobSlots::use_slot(Entry& entry, Instant now) {
  entry.has_place_ = entry.has_place_ || places_.try_acquire(entry.key());
  if (entry.has_place_) return start(entry, now);
  slots_.release(entry.queue_);
  entry.state_ = State::behind_queues;
  entry.ticket_ = places_.push(entry.key(), &entry);
}

JobSlots::Entry* JobSlots::start_next(Instant now) {
  Entry* const next = slots_.pop().value_or(nullptr);
  if (next != nullptr) use_slot(*next, now);
  return next;
}

Instant JobSlots::reclaim(Entry& entry, Instant now) {
  RINGSIDE_ASSERT(entry.state_ == State::running);
  const Instant slow_at = std::max(entry.began_, app_queue_moved_at_) + limits::job_slow_time;
  if (now < slow_at) return slow_at;
  if (slow_ == limits::slow_jobs) return now + limits::job_slow_time;
  entry.state_ = State::slow;
  ++slow_;
  running_.erase(running_.iterator_to(entry));
  slots_.release(entry.queue_, now - entry.began_);
  return never;
}

void JobSlots::start(Entry& entry, Instant now) {
  entry.state_ = State::running;
  entry.began_ = now;
  running_.push_back(entry);
}

void JobSlots::queue_for_slot(Entry& entry) {
  entry.state_ = State::queued;
  entry.ticket_ = slots_.push(entry.queue_, &entry);
}

}  // namespace ringside::messages

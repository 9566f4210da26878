#include "daemon/messages/model/destinations.hpp"

#include "daemon/messages/limits.hpp"

namespace ringside::messages {
namespace {

constexpr char key_prefix = 'k', member_prefix = 'm';
constexpr std::string_view all_members = "*";

// The flow in which the delivery competes at this destination.
const std::string& flow_at(std::string_view destination, const Due& due) {
  return destination == all_members ? due.destinations[1] : due.queue;
}

std::string queue_and_receiver(const Due& due) {
  return due.queue + " " + due.message->receiver;
}

}  // namespace

FairLimits Destinations::limits_of_key() const {
  return {.slots = extra_ < limits::jobs_at_once ? limits::receiver_in_flight : 1, .reserve = 1};
}

Destinations::Taken Destinations::take(Due& due, std::string_view member) {
  Taken taken = Taken::all;
  if (due.destinations.empty()) taken = take_slot(due, key_prefix + due.message->receiver, limits_of_key());
  if (member.empty()) return taken;
  if (taken == Taken::all && due.destinations.size() == 1)
    taken = take_slot(due, member_prefix + std::string(member),
                      {.slots = limits::member_in_flight, .reserve = limits::queue_reserve});
  if (taken == Taken::all && due.destinations.size() == 2)
    taken = take_slot(due, std::string(all_members),
                      {.slots = limits::members_in_flight, .reserve = limits::jobs_at_once});
  return taken;
}

Destinations::Taken Destinations::take_first_place(Due& due) {
  if (due.is_first_for_receiver) return Taken::all;
  const std::string flow = queue_and_receiver(due);
  due.is_first_for_receiver = first_places_.try_acquire(flow);
  if (due.is_first_for_receiver) return Taken::all;
  if (is_full(first_places_, flow)) return Taken::too_many_wait;
  ++waiting_;
  // Its predecessor's commit may be lost while it waits, so the receiver must still check the order.
  first_places_.push(flow, {.key = due.key,
                            .queue = due.queue,
                            .message = due.message,
                            .is_parked = true,
                            .has_others = due.has_others,
                            .after = due.after});
  return Taken::waits;
}

// When too many deliveries are waiting, a flow's first one still may, so that the backlogs of others can't lock it out.
bool Destinations::is_full(const FairQueue<Due>& line, const std::string& flow) const {
  return waiting_ >= limits::deliveries_waiting * (line.waiting(flow) > 0 ? 1 : 2);
}

Destinations::Taken Destinations::take_slot(Due& due, std::string name, FairLimits limits) {
  if (name != all_members) limits.group_separator = queue_group_separator;
  FairQueue<Due>& destination = by_name_.try_emplace(name, limits).first->second;
  destination.set_slots(limits.slots, limits.reserve);
  if (const std::string& flow = flow_at(name, due); !destination.try_acquire(flow)) {
    if (is_full(destination, flow)) return Taken::too_many_wait;
    ++waiting_;
    destination.push(flow, due);
    return Taken::waits;
  }
  extra_ += name.front() == key_prefix && destination.running() > 1;
  due.destinations.push_back(std::move(name));
  return Taken::all;
}

void Destinations::release(Due& due) {
  for (const std::string& name : due.destinations) {
    const auto at = by_name_.find(name);
    FairQueue<Due>& destination = at->second;
    const bool is_key = name.front() == key_prefix;
    extra_ -= is_key && destination.running() > 1;
    destination.release(flow_at(name, due));
    for (;;) {
      if (is_key) destination.set_slots(limits_of_key().slots, limits_of_key().reserve);
      auto next = destination.pop();
      if (!next) break;
      --waiting_;
      extra_ += is_key && destination.running() > 1;
      next->destinations.push_back(name);
      resumed_.push_back(std::move(*next));
    }
    if (destination.empty()) by_name_.erase(at);
  }
  due.destinations.clear();

  if (!std::exchange(due.is_first_for_receiver, false)) return;
  first_places_.release(queue_and_receiver(due));
  if (auto next = first_places_.pop()) {
    --waiting_;
    next->is_first_for_receiver = true;
    resumed_.push_back(std::move(*next));
  }
}

bool Destinations::is_busy(const std::string& key) const {
  return by_name_.contains(key_prefix + key);
}

std::optional<Due> Destinations::resume() {
  if (resumed_.empty()) return std::nullopt;
  std::optional<Due> due = std::move(resumed_.front());
  resumed_.pop_front();
  return due;
}

}  // namespace ringside::messages

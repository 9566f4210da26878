// Shares a limited number of slots among competing flows of work, such as queues of jobs, keys or kinds of request. It
// is used wherever work has to wait for a shared resource (decisions/0126). Pure, and not thread-safe.
//
// A free slot goes to the flow that holds the fewest, and flows that hold equally many take turns. This is max-min
// fairness (Demers, Keshav and Shenker, "Analysis and Simulation of a Fair Queueing Algorithm", 1989), applied to slots
// instead of bytes, so we don't need to know how long a piece of work will take. Within a flow, entries are FIFO.
//
// If release() is told how long a slot was used, the flow goes behind its equals until they have had as much time. So if a
// queue of short jobs shares a single slot with a queue of long ones, it gets many turns for each of theirs.
//
// Running work can't be preempted, so a flow with long-running work could still keep everybody waiting. The reserve
// prevents that: its slots only go to flows that hold none.
//
// Flows can form groups. A group competes like a single flow, and its flows share its slots by the same rules. That way a
// thousand flows of one group don't get a thousand times as much as a flow outside it. A flow's group either follows
// from its name, or is given with its first entry.
//
// One flow with long-running work could use up its group's share, and starve the group's other flows while the remaining
// slots keep turning over. So on behalf of a flow that holds nothing, a group competes with load_for_newcomer().
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/base/time.hpp"

namespace ringside {

struct FairLimits {
  static constexpr std::size_t none = std::numeric_limits<std::size_t>::max();

  std::size_t slots = none;     // for all flows together
  std::size_t reserve = 0;      // further slots, at most one per flow
  std::size_t per_flow = none;  // most slots that one flow may hold, unless set_flow_limit() overrides it
  // Flows whose names are equal up to the first of these characters form a group. 0: there are no groups.
  char group_separator = 0;
  // How much of the reserve the flows of a group may use while the group holds a slot. With `half`, a group of two flows may
  // still use all of it.
  enum class GroupReserve : std::uint8_t { nothing, half, all } group_reserve = GroupReserve::half;
};

// A flow exists only while it holds a slot or has waiting entries, so idle flows cost nothing. The owner limits how many
// entries wait. Each function takes O(log flows) time, or O(slots) while groups compete for the reserve, and accepts anything as a flow's name that converts to Name.
template <class Entry, class Name = std::string>
class FairQueue {
  struct Flow;
  using Flows = std::map<Name, Flow, std::less<>>;

 public:
  // Identifies a waiting entry, until it is popped or removed.
  struct Ticket {
    typename Flows::iterator flow;
    typename std::list<Entry>::iterator entry;
  };

  explicit FairQueue(FairLimits limits = {}) : limits_(limits) {}
  FairQueue(const FairQueue&) = delete;
  FairQueue& operator=(const FairQueue&) = delete;

  // Adds a flow that exists even while it is idle. Each of its slots counts `cost` times when flows are compared, so a
  // flow with a cost of 8 gets an eighth of what a competing flow gets, but never nothing.
  void declare(const auto& name, std::size_t cost) {
    Flow& flow = find_or_add(name)->second;
    flow.cost = cost;
    flow.is_declared = true;
  }
  // Makes a declared flow compete as if its slots cost at most this much together. Call pop() afterwards.
  void cap_load(const auto& name, std::size_t cap) {
    const auto flow = flows_.find(name);
    if (std::exchange(flow->second.load_cap, cap) != cap) reschedule(flow);
  }

  // Takes a slot for the flow, unless none is free or a waiting entry could have it. If the flow doesn't exist yet, it
  // joins `group`, unless that is empty.
  [[nodiscard]] bool try_acquire(const auto& name, std::string_view group = {}) {
    if (!has_free_slot(limits_.reserve) || can_pop()) return false;
    const auto flow = find_or_add(name, group);
    Flow& found = flow->second;
    if (!found.waiting.empty() || found.running >= found.limit || !has_free_slot(reserve_for(found))) {
      if (found.waiting.empty() && found.running == 0) reschedule(flow);
      return false;
    }
    add_slot(found);
    if (found.group) reschedule(*found.group);
    return true;
  }

  // Queues an entry. It may be able to start at once, so call pop() afterwards unless try_acquire() has just failed.
  Ticket push(const auto& name, Entry entry, std::string_view group = {}) {
    const auto flow = find_or_add(name, group);
    auto& waiting = flow->second.waiting;
    waiting.push_back(std::move(entry));
    ++waiting_;
    if (waiting.size() == 1) reschedule(flow);
    return {flow, std::prev(waiting.end())};
  }

  // Lets a waiting entry go before the other entries of its flow.
  void move_to_front(Ticket ticket) {
    auto& waiting = ticket.flow->second.waiting;
    waiting.splice(waiting.begin(), waiting, ticket.entry);
  }

  void remove(Ticket ticket) {
    auto& waiting = ticket.flow->second.waiting;
    waiting.erase(ticket.entry);
    --waiting_;
    if (waiting.empty()) reschedule(ticket.flow);
  }

  [[nodiscard]] bool can_pop() const { return next_ready() != ready_.end(); }

  // If the next entry's flow holds no slot, returns how many flows do, not counting one. That is how much a group, or this
  // whole queue within a larger one, counts as holding when it competes for that entry.
  [[nodiscard]] std::optional<std::size_t> load_for_newcomer() const {
    return load_for_newcomer(ready_, holders_);
  }

  // Gives a slot to the entry whose turn it is, and returns it. nullopt: no entry can start now.
  [[nodiscard]] std::optional<Entry> pop() {
    const auto next = next_ready();
    if (next == ready_.end()) return std::nullopt;
    const auto flow = next->second;
    std::optional<Entry> entry = std::move(flow->second.waiting.front());
    flow->second.waiting.pop_front();
    --waiting_;
    add_slot(flow->second);
    move_back(flow->second.turn);
    if (const auto group = flow->second.group) move_back((*group)->second.turn);
    reschedule(flow);
    return entry;
  }

  // Returns one of the flow's slots, which it has held for the time `used`. Call pop() afterwards.
  void release(const auto& name, Duration used = {}) {
    const auto flow = flows_.find(name);
    RINGSIDE_ASSERT(flow != flows_.end() && flow->second.running > 0);
    const bool was_last = --flow->second.running == 0;
    --running_;
    holders_ -= was_last;
    time_used_ += std::chrono::duration_cast<Micros>(used);
    move_back(flow->second.turn, used);
    if (const auto group = flow->second.group) {
      --(*group)->second.running;
      (*group)->second.holders -= was_last;
      move_back((*group)->second.turn, used);
    }
    reschedule(flow);
  }

  // The next two functions take no slot away. Call pop() after raising a limit.
  void set_slots(std::size_t slots, std::size_t reserve) {
    limits_.slots = slots;
    limits_.reserve = reserve;
  }
  // Overrides FairLimits::per_flow for as long as the flow exists. Does nothing if it doesn't.
  void set_flow_limit(const auto& name, std::size_t limit) {
    const auto flow = flows_.find(name);
    if (flow != flows_.end() && std::exchange(flow->second.limit, limit) != limit) reschedule(flow);
  }

  [[nodiscard]] std::size_t waiting() const { return waiting_; }
  [[nodiscard]] std::size_t running() const { return running_; }  // the slots that are taken
  [[nodiscard]] std::size_t waiting(const auto& name) const {
    const auto flow = flows_.find(name);
    return flow == flows_.end() ? 0 : flow->second.waiting.size();
  }
  [[nodiscard]] std::size_t running(const auto& name) const {
    const auto flow = flows_.find(name);
    return flow == flows_.end() ? 0 : flow->second.running;
  }
  [[nodiscard]] bool empty() const { return running_ == 0 && waiting_ == 0; }

 private:
  using Micros = std::chrono::microseconds;  // the sum over all slots could overflow in nanoseconds
  // Orders the flows that hold equally much. It has the value of time_used_ at which a flow is due, and a unique number.
  using Turn = std::pair<Micros, std::uint64_t>;
  using Rank = std::pair<std::size_t, Turn>;  // the cost of the slots that a flow holds, and its turn

  using Ready =
      std::map<Rank, typename Flows::iterator>;  // flows that have waiting entries and are below their limit

  struct Group {
    Turn turn;
    std::size_t running = 0, flows = 0, holders = 0;  // `holders` counts the flows that hold a slot
    Ready ready{};
    std::optional<Rank> rank{};  // set while the first of `ready` stands for the group in ready_
  };
  using Groups = std::map<std::string, Group>;

  struct Flow {
    std::size_t limit;
    Turn turn;  // increases whenever the flow gets or returns a slot, which moves it behind its equals
    std::size_t running = 0, cost = 1, load_cap = FairLimits::none;
    bool is_declared = false;
    std::list<Entry> waiting{};
    std::optional<Rank> rank{};  // set while the flow is in ready_, or in its group's
    std::optional<typename Groups::iterator> group{};
  };

  [[nodiscard]] bool has_free_slot(std::size_t reserve) const {
    return running_ < limits_.slots || running_ - limits_.slots < reserve;
  }

  // How far into the reserve the flow may reach.
  [[nodiscard]] std::size_t reserve_for(const Flow& flow) const {
    if (flow.running > 0) return 0;
    const Group* const group = flow.group ? &(*flow.group)->second : nullptr;
    if (group == nullptr || group->running == 0 || limits_.group_reserve == FairLimits::GroupReserve::all)
      return limits_.reserve;
    if (limits_.group_reserve == FairLimits::GroupReserve::nothing) return 0;
    return group->flows > 2 ? limits_.reserve / 2 : limits_.reserve;
  }

  // Returns the first flow that may have a free slot. When only the reserve is left, that can be the idle flow of a group that
  // holds more than others do.
  [[nodiscard]] typename Ready::const_iterator next_ready() const {
    if (!has_free_slot(limits_.reserve)) return ready_.end();
    auto next = ready_.begin();
    while (next != ready_.end() && !has_free_slot(reserve_for(next->second->second)))
      next = groups_.empty() ? ready_.end() : std::next(next);
    return next;
  }

  [[nodiscard]] static std::optional<std::size_t> load_for_newcomer(const Ready& ready, std::size_t holders) {
    if (ready.empty() || ready.begin()->second->second.running > 0) return std::nullopt;
    return std::max<std::size_t>(holders, 1) - 1;
  }

  void add_slot(Flow& flow) {
    const bool is_first = flow.running++ == 0;
    ++running_;
    holders_ += is_first;
    if (!flow.group) return;
    ++(*flow.group)->second.running;
    (*flow.group)->second.holders += is_first;
  }

  [[nodiscard]] Turn next_turn() { return {time_used_, ++last_turn_}; }
  void move_back(Turn& turn, Duration used = {}) {
    turn = {std::max(turn.first, time_used_ + std::chrono::duration_cast<Micros>(used)), ++last_turn_};
  }

  typename Flows::iterator find_or_add(const auto& name, std::string_view group = {}) {
    const auto at = flows_.lower_bound(name);
    if (at != flows_.end() && at->first == name) return at;
    const auto added = flows_.emplace_hint(at, name, Flow{limits_.per_flow, next_turn()});
    if (!group.empty()) join_group(group, added->second);
    if constexpr (std::is_same_v<Name, std::string>) {
      RINGSIDE_ASSERT(group.empty() || limits_.group_separator == 0);
      const std::string_view text = added->first;
      const std::size_t end = limits_.group_separator == 0 ? text.npos : text.find(limits_.group_separator);
      if (end != text.npos) join_group(text.substr(0, end), added->second);
    }
    return added;
  }

  void join_group(std::string_view name, Flow& flow) {
    flow.group = groups_.try_emplace(std::string(name), Group{next_turn()}).first;
    ++(*flow.group)->second.flows;
  }

  // Call after changing a flow. This may remove it.
  void reschedule(typename Flows::iterator at) {
    Flow& flow = at->second;
    const auto group = flow.group;
    Ready& ready = group ? (*group)->second.ready : ready_;
    if (flow.rank) ready.erase(*std::exchange(flow.rank, std::nullopt));
    if (flow.waiting.empty() && flow.running == 0 && !flow.is_declared) {
      flows_.erase(at);
      if (group) --(*group)->second.flows;
    } else if (!flow.waiting.empty() && flow.running < flow.limit) {
      ready.emplace(flow.rank.emplace(std::min(flow.running * flow.cost, flow.load_cap), flow.turn), at);
    }
    if (group) reschedule(*group);
  }

  void reschedule(typename Groups::iterator at) {
    Group& group = at->second;
    if (group.rank) ready_.erase(*std::exchange(group.rank, std::nullopt));
    if (group.flows == 0) return void(groups_.erase(at));
    if (group.ready.empty()) return;
    const std::size_t load = load_for_newcomer(group.ready, group.holders).value_or(group.running);
    ready_.emplace(group.rank.emplace(load, group.turn), group.ready.begin()->second);
  }

  FairLimits limits_;
  Flows flows_;
  Groups groups_;
  Ready ready_;
  std::size_t running_ = 0, waiting_ = 0, holders_ = 0;
  std::uint64_t last_turn_ = 0;
  Micros time_used_{};  // by all flows together
};

}  // namespace ringside

// A cluster in virtual time in which many keys with `pin` begin at once (daemon/decisions/0092). ownership::Loads,
// ownership::Pins and the ring are the real ones, and worker/stages/pin.hpp is modelled. All members have the same ring,
// and no message is lost: tests/simulator has the faults. A load travels only with pings and with the answers
// to offers.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <numeric>

#include "daemon/base/limits.hpp"
#include "daemon/forward/routing.hpp"
#include "daemon/ownership/loads.hpp"
#include "daemon/ownership/pin.hpp"
#include "daemon/sim/event_queue.hpp"

namespace ringside::rooms_world {

using namespace std::chrono_literals;

class Cluster {
 public:
  Cluster(std::uint64_t seed, const std::vector<int>& weights) : rng_(seed) {
    for (const int weight : weights) add_member(weight);
    build_ring();
  }

  // The round of /held-keys takes no time here.
  void join() {
    add_member(1);
    build_ring();
    for (const Room& room : rooms_)
      if (Member& owner = owner_of(room); &owner != room.host)
        use(owner, room, [&](ownership::Pin& pin) { pin.record(room.host->name, now_); });
  }

  // The rooms begin at random times within `period`. Each has four players, who arrive within `spread` through
  // random entries. Returns when all of them are served.
  void begin_rooms(std::size_t count, Millis period, Millis spread) {
    for (std::size_t i = 0; i < count; ++i) {
      Room& room = rooms_.emplace_back(Room{"room" + std::to_string(rng_.next())});
      const Duration start = up_to(period);
      for (int player = 0; player < 4; ++player, ++unserved_)
        after(start + up_to(spread), [this, &room] { enter(members_[rng_.below(members_.size())], room); });
    }
    while (unserved_ > 0) step();
  }

  // Each member gets the present load of all others, as after a long time of pings.
  void spread_loads() {
    for (Member& member : members_)
      for (const Member& other : members_) member.loads.report(other.name, other.load());
  }

  // The rooms of each member, by the simulator's own record.
  [[nodiscard]] std::vector<double> rooms() const {
    std::vector<double> counts(members_.size());
    for (const Room& room : rooms_) ++counts[room.host->index];
    return counts;
  }
  [[nodiscard]] std::vector<double> rooms_by_ring() {
    std::vector<double> counts(members_.size());
    for (const Room& room : rooms_) ++counts[owner_of(room).index];
    return counts;
  }

  std::size_t split = 0;  // players who were served at another member than their room's first player

 private:
  struct Member {
    std::size_t index = 0;
    std::string name;  // also its address
    int weight = 1;
    ownership::Loads loads;
    ownership::Pins pins;
    std::vector<std::size_t> to_ping;  // the rest of its round

    [[nodiscard]] ownership::Load load() const { return {static_cast<std::uint32_t>(pins.counts().held), 0}; }
  };
  struct Room {
    std::string key;
    Member* host = nullptr;
  };
  struct Request {  // at its key's owner
    Room& room;
    Member& owner;
    std::vector<std::string> refused{};
  };
  using RequestPtr = std::shared_ptr<Request>;

  Duration up_to(Duration most) {
    return Duration(static_cast<Duration::rep>(rng_.below(static_cast<std::uint64_t>(most.count()) + 1)));
  }
  Duration latency() { return 200us + up_to(rng_.chance(1, 20) ? 30ms : 2ms); }
  void after(Duration delay, sim::EventQueue::Action action) { queue_.plan(now_ + delay, std::move(action)); }
  void step() {
    now_ = queue_.next();
    queue_.pop()();
  }

  void add_member(int weight) {
    Member& member = members_.emplace_back();
    member.index = members_.size() - 1;
    member.name = std::to_string(member.index) + "-" + std::to_string(rng_.below(1000));
    member.weight = weight;
    after(up_to(200ms), [this, &member] { ping(member); });
  }
  void build_ring() {
    std::vector<ring::Server> servers;
    for (const Member& member : members_) servers.push_back({member.name, member.name, member.weight});
    ring_ = ring::build(std::move(servers), 100, members_.size());
  }
  Member& named(const std::string& name) { return members_[std::stoul(name)]; }
  Member& owner_of(const Room& room) { return named(ring_->server(*ring_->owner(room.key)).name); }

  void ping(Member& from) {
    if (from.to_ping.empty()) {
      for (const Member& other : members_)
        if (&other != &from) from.to_ping.push_back(other.index);
      rng_.shuffle(std::span(from.to_ping));
    }
    after(latency(), [&from, &to = members_[from.to_ping.back()], load = from.load()] {
      to.loads.report(from.name, load);
    });
    from.to_ping.pop_back();
    after(200ms, [this, &from] { ping(from); });
  }

  void use(Member& member, const Room& room, const std::function<void(ownership::Pin&)>& change) {
    member.pins.use(room.key, now_, change);
  }
  ownership::Holder holder(Member& member, const Room& room) {
    return member.pins.holder(room.key, ownership::PinUse::request, now_);
  }

  // The player remains in the room.
  void serve(Member& member, Room& room) {
    use(member, room, [this](ownership::Pin& pin) { pin.enter(ownership::PinUse::request, now_); });
    if (room.host == nullptr) room.host = &member;
    split += room.host != &member;
    --unserved_;
  }

  void enter(Member& entry, Room& room) {
    if (holder(entry, room).here) return serve(entry, room);
    Member& owner = owner_of(room);
    after(&owner == &entry ? Duration() : latency(),
          [this, request = std::make_shared<Request>(Request{room, owner})] { place(request); });
  }

  // RequestPin::acquire() and try_assign_elsewhere()
  void place(const RequestPtr& request) {
    Member& owner = request->owner;
    const ownership::Holder known = holder(owner, request->room);
    if (!known.member.empty()) return send_to_holder(request, named(known.member));
    const auto choice = known.here ? std::nullopt
                                   : owner.loads.begin({*ring_, owner.name, owner.load(), request->refused},
                                                       true, limits::room_margin, rng_);
    if (!choice) return serve(owner, request->room);
    Member& chosen = named(ring_->server(choice->member).name);
    use(owner, request->room, [&](ownership::Pin& pin) { pin.grant(chosen.name, choice->bound, now_); });
    send_to_holder(request, chosen);
  }

  // RequestPin::prepare_attempt_at_holder() and accept_offer()
  void send_to_holder(const RequestPtr& request, Member& to) {
    bool is_grant = false;
    std::uint32_t bound = 0;
    use(request->owner, request->room, [&](ownership::Pin& pin) {
      is_grant = pin.begin_grant(to.name);
      if (is_grant) bound = pin.grant_bound();
    });
    after(latency(), [=, this, &to, asked = now_] {
      const bool accepts = to.load().keys < bound || holder(to, request->room).here;
      if (accepts) serve(to, request->room);
      after(latency(), [=, this, &to, load = to.load()] {
        if (is_grant) request->owner.loads.report(to.name, load);
        on_answer(request, to, is_grant, accepts, asked);
      });
    });
  }

  // RequestPin::end_attempt() and record_holder_refusal()
  void on_answer(const RequestPtr& request, const Member& from, bool was_grant, bool has_accepted,
                 Instant asked) {
    using enum ownership::Pin::GrantEnd;
    use(request->owner, request->room, [&](ownership::Pin& pin) {
      if (was_grant) pin.end_grant(from.name, has_accepted ? accepted : refused, now_);
      if (!has_accepted) pin.forget(from.name, asked);
    });
    if (has_accepted) return;
    if (was_grant) request->refused.push_back(from.name);
    if (holder(request->owner, request->room).member == from.name)  // another grant is in flight
      return after(forward::Policy().owner_retry_delay, [this, request] { place(request); });
    place(request);
  }

  Rng rng_;
  sim::EventQueue queue_;
  Instant now_{1h};
  std::deque<Member> members_;
  std::deque<Room> rooms_;
  ring::SnapshotPtr ring_;
  std::size_t unserved_ = 0;
};

// The rooms of the fullest member, relative to the mean.
inline double fullest(const std::vector<double>& rooms) {
  return std::ranges::max(rooms) * static_cast<double>(rooms.size()) /
         std::accumulate(rooms.begin(), rooms.end(), 0.0);
}

}  // namespace ringside::rooms_world

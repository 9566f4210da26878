// After each change of the ring, asks all members which of this node's keys they hold (api/held_keys.hpp).
// Until all have answered with the same ring, a key that has just become this node's waits: a member that
// does not know the change yet may still take requests for it (decisions/0067). Also answers the others.
// With routes that have `stay`, it asks again after this node has refuted its death, and while a member has not answered.
// Only with routes that have `stay`, or with state.store. Control thread.
//
// A member that says that it still uses the state of some keys is asked for these again, for a short time: their
// requests wait here meanwhile. Without that, both would change the state, and the store would refuse one of them.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/api/held_keys.hpp"
#include "daemon/api/view.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/net/tchannel_link.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class HolderQuery {
 public:
  HolderQuery(ControlPlane::State& plane, net::Timers& timers)
      : plane_(plane), pause_(timers, [this] { ask(); }), again_(timers, [this] { ask_again(); }) {}

  // The view is another one.
  void on_view();
  void receive(const net::IncomingCall&) const;
  void receive_loss(const net::IncomingCall&) const;

 private:
  struct Member {
    std::string name, address;
    bool asked = false;     // and has not answered yet
    bool answered = false;  // with the same ring
    std::vector<std::string> in_use{};
  };
  struct Round {
    ring::SnapshotPtr ring;
    std::int64_t incarnation;  // of this node
    Instant until;
    Duration pause;  // before a member whose ring differs is asked again
    Instant in_use_until;
    bool told = false;  // to the workers: only keys in use are asked for again
    std::vector<Member> members;
    std::vector<api::HeldBy> held;
  };
  void ask();
  void ask_again();
  void on_answer(Member&, const net::CallResult&);
  void go_on();
  void tell_loser(api::HeldBy);
  void await_keys_in_use();

  ControlPlane::State& plane_;
  std::shared_ptr<Round> round_;  // the one under way
  net::Timer pause_, again_;
};

}  // namespace ringside::control

// After each ring change, asks all members which of this node's keys they hold (keys/handover.hpp). Requests
// for a newly acquired key wait until all have responded with the same ring: a member that has not seen the
// change may still accept requests for the key (decisions/0067). Also serves the other members' queries. With
// routes that have `stay`, it repeats the query after this node has refuted its death, and while a member has
// not responded. Active only with routes that have `stay`, or with state.store. Control thread.
//
// A member that still uses the state of some keys is polled for a short time, while requests for these keys
// wait here. Otherwise both nodes would change the state, and the store would reject one of the changes.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "daemon/api/view.hpp"
#include "daemon/keys/handover.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/net/tchannel_link.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class ControlPlane;

class HolderQuery {
 public:
  HolderQuery(ControlPlane& plane, net::Timers& timers)
      : plane_(plane), pause_(timers, [this] { ask(); }), again_(timers, [this] { ask_again(); }) {}

  // Called when the view has changed.
  void on_view();
  void receive(const net::IncomingCall&) const;
  void receive_loss(const net::IncomingCall&) const;

 private:
  struct Member {
    std::string name, address;
    bool asked = false;     // a query is in flight
    bool answered = false;  // the member has responded, and has the same ring as this node
    std::vector<std::string> in_use{};
    std::string after{};  // the last of the held keys that it has reported in this round
    [[nodiscard]] bool is_done() const { return answered && in_use.empty(); }
  };
  struct Round {
    ring::SnapshotPtr ring;
    std::int64_t incarnation;  // this node's incarnation when the round began
    Instant began, until;
    Duration pause;  // delay before a member whose ring differs is asked again
    Instant in_use_until;
    bool applied = false;  // set_holders() was called; the round now only waits for keys still in use
    std::vector<Member> members{};
    std::vector<keys::HeldBy> held{};
  };
  void ask();
  void ask_again();
  [[nodiscard]] bool release_absent();
  void on_answer(Member&, const net::CallResult&);
  void advance();
  void tell_loser(keys::HeldBy);
  void await_keys_in_use();

  ControlPlane& plane_;
  std::shared_ptr<Round> round_;  // the round in progress
  net::Timer pause_, again_;
};

}  // namespace ringside::control

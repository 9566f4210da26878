// Does the I/O for both sides of a handover, in which keys move to a new owner after a ring change
// (decisions/0067, 0104). As the new owner, ownership::Takeover asks other members for a report of the keys
// that they still use or have pinned, and then waits for them to release the keys in use. As the former
// owner, ownership::Releases responds to those queries. Runs on the control thread.
//
// An incoming query is long-polled for up to limits::handover_hold, until this node has the same layout (ring
// and actor types) as the caller, or until it releases a key.
//
// A turn is the period in which a request has access to its key, normally exclusive. A pinned key stays on
// one member while it is in use, even if the ring changes. A learned key is an id that the app generated and
// ringside found in a response; it is pinned to the member that responded. A view is the snapshot of the
// members and the ring that the workers read.
#pragma once

#include <map>
#include <string>

#include "daemon/api/view.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/net/tchannel_link.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/ownership/releases.hpp"
#include "daemon/ownership/takeover.hpp"

namespace ringside::control {

class ControlPlane;

class HandoverDriver {
 public:
  HandoverDriver(ControlPlane& plane, net::Timers& timers) : plane_(plane), timers_(timers) {}

  // Adds the reports that this node is still waiting for to a new view. Call it before the workers get the
  // view.
  void complete(api::View&);
  void on_view();                          // call after the workers have got the view
  void on_refuted() { ++refutations_; }    // takes effect with the next view
  void on_release();                       // callback for KeyService::on_release()
  void receive(const net::IncomingCall&);  // handles a query for a report or for releases
  // Handles an owner's call that tells this node to unpin keys that are also pinned to another member.
  void receive_unpin_request(const net::IncomingCall&) const;

  // These two hand a learned key over from its owner to the member that it is pinned to (`owner` and `holder`
  // are addresses). The owner calls hand_over_learned(), which returns true if the key is still in use, in
  // which case the holder must call await_learned(). `is_awaited` means that the holder says it has already
  // done so.
  [[nodiscard]] bool hand_over_learned(const std::string& key, const std::string& holder, bool is_awaited);
  void await_learned(const std::string& key, const std::string& owner);

  [[nodiscard]] bool has_keys_to_release() const { return releases_.has_keys_in_use(); }

 private:
  struct Question {
    net::IncomingCall call;
    std::optional<ownership::HeldQuestion> report;  // nullopt: the query is for releases
  };

  // --- as the new owner
  // Runs `event`, which updates takeover_, and then carries out the resulting actions.
  void step(const std::function<void(Instant now)>& event);
  void send(const ownership::Takeover::Call&, tchannel::CallRequest, net::CallDone on_done) const;
  void carry_out(const api::View&);
  void carry_out(const api::View&, ownership::Takeover::AskForReport&);
  void carry_out(const api::View&, ownership::Takeover::AskForReleases&);
  void carry_out(const api::View&, ownership::Takeover::Await&) const;
  void carry_out(const api::View&, ownership::Release&) const;
  void carry_out(const api::View&, ownership::Takeover::Claims&);
  static void carry_out(const api::View&, ownership::Takeover::Overdue&);
  // Tells a member to unpin keys that are also pinned to another member.
  void tell_member_to_unpin(const api::View&, ownership::HeldBy);

  // --- as the former owner
  // Forwards a query to the member at `to`, on behalf of the caller.
  void relay(const net::IncomingCall&, const std::string& to) const;
  void answer_questions(bool is_due);
  // Returns false if the query has to keep waiting. `is_due` forces a response.
  bool try_answer(const std::string& asker, const Question&, bool is_due);
  void send_held_keys_report(const Question&);

  ControlPlane& plane_;
  net::Timers& timers_;
  bool is_active_ = false;           // keys have turns or pins; otherwise this node only responds to queries
  std::uint32_t layout_digest_ = 0;  // digest of the current layout
  std::uint64_t refutations_ = 0;
  ownership::Takeover takeover_;
  ownership::Releases releases_;
  std::map<std::string, Question> questions_;  // pending queries, by the caller's address
  net::Timer deadline_{timers_, [this] { step([this](Instant now) { takeover_.on_time(now); }); }};
  net::Timer retry_timer_{timers_, [this] { step([this](Instant now) { takeover_.ask_again(now); }); }};
  net::Timer long_poll_timer_{timers_, [this] { answer_questions(true); }};
};

}  // namespace ringside::control

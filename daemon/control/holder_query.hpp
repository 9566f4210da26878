// The shell around both sides of a handover: keys::Takeover asks other members for their reports and releases, and
// keys::Releases answers them (decisions/0067, 0104). Control thread.
//
// A question waits here for up to limits::handover_hold: for the asker's layout, or for a release.
#pragma once

#include <map>
#include <string>

#include "daemon/api/view.hpp"
#include "daemon/keys/releases.hpp"
#include "daemon/keys/takeover.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/net/tchannel_link.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class ControlPlane;

class HolderQuery {
 public:
  HolderQuery(ControlPlane& plane, net::Timers& timers) : plane_(plane), timers_(timers) {}

  // Completes a new view with what it has to await. Call before the workers get it.
  void complete(api::View&);
  void on_view();                          // call after they have got it
  void on_refuted() { ++refutations_; }    // takes effect with the next view
  void on_release();                       // as KeyService::on_release()
  void receive(const net::IncomingCall&);  // a question for a report or for releases
  void receive_loss(const net::IncomingCall&) const;

  // A learned key moves from its owner to its holder. Both are addresses. The owner calls the first function, which
  // returns true if the holder has to call the second. `is_awaited`: the holder says that it has.
  [[nodiscard]] bool hand_over_learned(const std::string& key, const std::string& holder, bool is_awaited);
  void await_learned(const std::string& key, const std::string& owner);

  [[nodiscard]] bool has_keys_to_release() const { return releases_.has_keys_in_use(); }

 private:
  struct Question {
    net::IncomingCall call;
    std::optional<keys::HeldQuestion> report;  // nullopt: it asks for releases
  };

  // --- as the new owner
  void step(const std::function<void(Instant now)>& event);
  void send(const keys::Takeover::Call&, tchannel::CallRequest, net::CallDone then) const;
  void carry_out(const api::View&);
  void carry_out(const api::View&, keys::Takeover::AskForReport&);
  void carry_out(const api::View&, keys::Takeover::AskForReleases&);
  void carry_out(const api::View&, keys::Takeover::Await&) const;
  void carry_out(const api::View&, keys::Release&) const;
  void carry_out(const api::View&, keys::Takeover::Claims&);
  static void carry_out(const api::View&, keys::Takeover::Overdue&);
  void tell_loser(const api::View&, keys::HeldBy);

  // --- as the former owner
  void relay(const net::IncomingCall&, const std::string& to) const;
  void answer_questions(bool is_due);
  bool try_answer(const std::string& asker, const Question&, bool is_due);
  void report(const Question&);

  ControlPlane& plane_;
  net::Timers& timers_;
  bool is_active_ = false;    // keys have turns or stay; otherwise this node only answers
  std::uint32_t digest_ = 0;  // of the present layout
  std::uint64_t refutations_ = 0;
  keys::Takeover takeover_;
  keys::Releases releases_;
  std::map<std::string, Question> questions_;  // by the asker's address
  net::Timer deadline_{timers_, [this] { step([this](Instant now) { takeover_.on_time(now); }); }};
  net::Timer again_{timers_, [this] { step([this](Instant now) { takeover_.ask_again(now); }); }};
  net::Timer hold_{timers_, [this] { answer_questions(true); }};
};

}  // namespace ringside::control

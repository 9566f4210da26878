// The drain state machine, which leaves the ring step by step so that no request is lost. It takes commands
// and the time as input, and returns the next step for the control plane to execute
// (control_plane_drain.cpp).
//
//   preparing   The app is told which keys it will lose, and keeps them until it responds (drain.app_path).
//   announcing  Gossip announces that this node leaves. Requests are served as before for drain.notice, and
//               until all members are informed, because uninformed members still send requests here.
//   finishing   Requests at the app complete. Requests for keys that have moved are forwarded, as are the
//               app's own requests. Sessions (routes/session.hpp) are served until they end.
//   drained     No request is at the app. Lasts until the drain is cancelled or the node is told to leave.
//   departing   Only when leaving: nothing new is accepted, and connections close after their last request.
//               WebSockets and streams that only pass through last until the deadline.
//               The ring's last member departs as soon as no turn runs, because requests may keep arriving.
//
// At the deadline, requests still at the app are aborted, with a reason if the protocol can carry one.
// If the node is leaving, requests that it only forwards get limits::drain_close_time beyond the deadline.
//
// A turn is the period in which a request has access to its key, normally exclusive. A pinned key stays on
// one member while it is in use, even if the ring changes.
#pragma once

#include <cstdint>

#include "daemon/api/view.hpp"
#include "daemon/base/time.hpp"

namespace ringside::control {

class Drain {
 public:
  struct Options {
    Millis notice{1000};
    Millis announce_timeout{2000};  // maximum wait for gossip to announce the leave
    bool app_first = false;         // a leaving node keeps running until its app has exited
    Millis prepare{0};              // maximum wait for the app to prepare to lose its keys; 0: not told
    // How long the ring's last member keeps accepting requests while it waits for turns to finish.
    Millis last_turns{5000};
    // Keys have turns. Pins then end halfway to the deadline, so that no turn has to be aborted.
    bool has_turns = false;
  };
  // The current state of everything that the next step depends on.
  struct Inputs {
    bool app_ready = false;     // the app has responded to Step::tell_app, or need not respond
    bool announced = false;     // the other members know that this node leaves, or there are none
    std::int64_t at_app = 0;    // requests in flight at the app
    std::int64_t sessions = 0;  // active sessions; their next requests come to this node
    std::int64_t turns = 0;     // requests at the app, other than tunnels; always 0 if keys have no turns
    bool has_keys_to_release = false;  // new owners are waiting for this node to release keys
    bool app_ended = false;            // the app is not up
    bool last = false;                 // no other member owns keys
    bool goodbye_said = false;         // Step::say_goodbye has been carried out
    bool workers_empty = false;        // no connection is left; used only while departing
    bool features_delay_exit = false;  // a feature has work to finish before exit
  };
  enum class Step : std::uint8_t {
    none,
    tell_app,     // tell the app which keys it is about to lose
    announce,     // leave the ring
    show,         // publish the new state
    cut_at_app,   // abort the requests at the app
    depart,       // accept nothing new, close each connection after its last request
    say_goodbye,  // tell the other members that the app no longer serves anything
    cut_all,      // abort everything
    exit,
  };

  explicit Drain(Options options) : options_(options) {}

  // Starts a drain. If one is already in progress, only sets a new deadline.
  void start(Now, Millis timeout);
  // Drains and then exits. `announce_again` makes a running drain announce again, e.g. to gossip the status
  // `faulty`.
  void leave(Now, Millis timeout, bool announce_again);
  void cancel();    // ends the drain; call only while active() and not leaving()
  void hurry(Now);  // moves the deadline to now

  // Returns the step to take now. Call poll() until it returns `none`, and then regularly while active().
  [[nodiscard]] Step poll(Instant now, const Inputs&);

  // The drain's state, as published to the workers and the API.
  [[nodiscard]] const api::DrainView& view() const { return view_; }
  [[nodiscard]] bool active() const { return view_.state != api::DrainState::none; }
  [[nodiscard]] bool leaving() const { return view_.leaving; }

 private:
  Step enter_state(api::DrainState state, Step step) {
    view_.state = state;
    return step;
  }
  void begin_preparing(Now);
  [[nodiscard]] Step begin_announcing(Instant now);
  void set_deadline(Now, Millis timeout);
  [[nodiscard]] Step poll_finishing(Instant now, const Inputs&);
  [[nodiscard]] Step begin_to_depart(Instant now);
  [[nodiscard]] Step poll_departing(Instant now, const Inputs&);

  Options options_;
  api::DrainView view_;
  bool is_hurried_ = false;
  bool is_app_told_ = false;                   // Step::tell_app was returned, or is not needed
  Instant prepare_until_{};                    // latest end of the state `preparing`
  Instant notice_until_{}, announce_until_{};  // earliest and latest end of the announcement
  Instant halfway_{}, deadline_{};
  Instant abort_wait_until_ = never;  // when the wait for aborted requests ends
};

}  // namespace ringside::control

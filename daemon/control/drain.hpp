// Leaving the ring on purpose, step by step, so that no request is lost. A value: commands and the time in,
// the next step out; the control plane takes that step (control_plane_drain.cpp).
//
//   preparing   The app is told which keys it is to lose, and keeps them until it has answered (drain.app_path).
//   announcing  Gossip tells the others that we leave. Requests are served as before for drain.notice, and until the
//               others have been told: members that do not know yet still send requests for our old keys.
//   finishing   Requests at the app end. Requests for keys that are no longer ours are passed on, and the app's own
//               requests go out. Sessions (routes/session.hpp) are served until they end.
//   drained     Nothing is at the app any more. This lasts until it is cancelled, or the node is told to leave.
//   departing   Only when leaving: nothing new is taken, and connections end with their last request. If no other
//               member owns keys, this follows the announcement, after Options::last_turns at the latest, because
//               requests would go on coming here and keep the last member for ever.
//
// At the deadline, requests still at the app are cut, with a reason where the protocol has room for one. Requests that
// this node only passes on have a moment more.
#pragma once

#include <cstdint>

#include "daemon/api/view.hpp"
#include "daemon/base/time.hpp"

namespace ringside::control {

class Drain {
 public:
  struct Options {
    Millis notice{1000};
    Millis telling{2000};     // limit for telling the others
    bool app_first = false;   // a leaving node stays until its app has ended
    Millis prepare{0};        // limit for the app to get ready to lose its keys; 0: the app is not told
    Millis last_turns{5000};  // limit for Seen::turns to end, before the last member closes its listeners
  };
  // The present state of everything that the next step depends on.
  struct Seen {
    bool app_ready = false;      // the app has answered, or is not told
    bool told = false;           // the other members know that we leave, or there are none
    std::int64_t at_app = 0;     // requests that have not ended
    std::int64_t sessions = 0;   // active ones: their next requests come here
    std::int64_t turns = 0;      // with a store: `at_app` without streams. Their handlers may save
    bool app_ended = false;      // nothing listens at its address
    bool last = false;           // no other member owns keys
    bool workers_empty = false;  // no connection is left; counts while departing
  };
  enum class Step : std::uint8_t {
    none,
    tell_app,    // tell the app which keys it is to lose
    announce,    // leave the ring
    show,        // publish the new state
    cut_at_app,  // end the requests at the app
    depart,      // take nothing new, end connections with their last request
    cut_all,     // end everything
    exit,
  };

  explicit Drain(Options options) : options_(options) {}

  // While a drain is under way, this only sets a new deadline.
  void start(Now, Millis timeout);
  // `anew`: the others must be told something new, even if we have left the ring already.
  void leave(Now, Millis timeout, bool anew);
  void cancel();    // only while active() and not leaving()
  void hurry(Now);  // the deadline is now

  // The step to take now. Call it again until it returns `none`, and then regularly while active().
  [[nodiscard]] Step look(Instant now, const Seen&);

  [[nodiscard]] const api::DrainView& view() const { return view_; }
  [[nodiscard]] bool active() const { return view_.state != api::DrainState::none; }
  [[nodiscard]] bool leaving() const { return view_.leaving; }

 private:
  Step go(api::DrainState state, Step step) {
    view_.state = state;
    return step;
  }
  void prepare(Now);
  [[nodiscard]] Step announce(Instant now);
  void set_deadline(Now, Millis timeout);
  [[nodiscard]] Step finish(Instant now, const Seen&);
  [[nodiscard]] Step begin_to_depart(Instant now);
  [[nodiscard]] Step depart(Instant now, const Seen&);

  Options options_;
  api::DrainView view_;
  bool app_asked_ = false;                 // while preparing
  Instant prepare_until_{};                // latest end
  Instant notice_until_{}, told_until_{};  // earliest and latest end of the announcement
  Instant deadline_{};
  Instant turns_until_ = never;  // Options::last_turns ends
  Instant gone_until_ = never;   // time for cut requests to end
};

}  // namespace ringside::control

// The state machine that takes this member out of the ring without losing requests. Departing is its last
// state, in which nothing new is accepted. A turn is the period in which a request has access to its key,
// normally exclusive.
#include "daemon/control/drain.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::control {

using api::DrainState;

void Drain::start(Now now, Millis timeout) {
  if (!active()) begin_preparing(now);
  if (!leaving()) set_deadline(now, timeout);
}

void Drain::leave(Now now, Millis timeout, bool announce_again) {
  if (leaving()) return;
  if (!active()) begin_preparing(now);
  if (announce_again && view_.state != DrainState::preparing) {  // tells the members again, but not the app
    view_.state = DrainState::preparing;
    is_app_told_ = true;
    prepare_until_ = now.steady;
  }
  view_.leaving = true;
  set_deadline(now, timeout);
}

void Drain::cancel() {
  view_ = {};
  abort_wait_until_ = never;
}

void Drain::hurry(Now now) {
  is_hurried_ = true;
  if (now.steady < deadline_) set_deadline(now, Millis{0});
}

void Drain::begin_preparing(Now now) {
  view_.state = DrainState::preparing;
  view_.since = now.wall;
  is_app_told_ = options_.prepare == Millis::zero();
  prepare_until_ = now.steady + options_.prepare;
}

Drain::Step Drain::begin_announcing(Instant now) {
  notice_until_ = now + options_.notice;
  announce_until_ = now + options_.announce_timeout;
  return enter_state(DrainState::announcing, Step::announce);
}

void Drain::set_deadline(Now now, Millis timeout) {
  halfway_ = now.steady + timeout / 2;
  deadline_ = now.steady + timeout;
  view_.deadline = now.wall + timeout;
  abort_wait_until_ = never;
}

Drain::Step Drain::poll(Instant now, const Inputs& inputs) {
  const bool has_left_ring = view_.state == DrainState::announcing || view_.state == DrainState::finishing;
  if (options_.has_turns && has_left_ring && now >= (inputs.last ? view_.closes_at : halfway_) &&
      !std::exchange(view_.ends_pins, true))
    return Step::show;
  switch (view_.state) {
    case DrainState::none: return Step::none;
    case DrainState::preparing:
      if (!std::exchange(is_app_told_, true)) return Step::tell_app;
      return inputs.app_ready || now >= prepare_until_ || now >= deadline_ ? begin_announcing(now)
                                                                           : Step::none;
    case DrainState::announcing: {
      const bool is_over = now >= notice_until_ && (inputs.announced || now >= announce_until_);
      return is_over || now >= deadline_ ? enter_state(DrainState::finishing, Step::show) : Step::none;
    }
    case DrainState::finishing: return poll_finishing(now, inputs);
    case DrainState::drained:
      return leaving() && (!inputs.features_delay_exit || now >= deadline_) ? begin_to_depart(now)
                                                                            : Step::none;
    case DrainState::departing: return poll_departing(now, inputs);
  }
  return Step::none;
}

Drain::Step Drain::poll_finishing(Instant now, const Inputs& inputs) {
  const bool must_stay =
      leaving() && ((options_.app_first && !inputs.app_ended) || inputs.features_delay_exit);
  const bool has_keys = (inputs.sessions > 0 || inputs.has_keys_to_release) && !view_.overdue;
  if (inputs.at_app == 0 && !has_keys && !must_stay) return enter_state(DrainState::drained, Step::show);
  // The ring's last member may never become idle, so it departs without being drained. However, departing
  // closes the listeners through which the app saves state. So the member first waits for running turns to
  // finish, and stops accepting new ones after last_turns.
  if (leaving() && inputs.last && !must_stay) {
    if (inputs.turns == 0) return begin_to_depart(now);
    if (view_.closes_at == never) {
      view_.closes_at = now + options_.last_turns;
      return Step::show;
    }
  }
  if (now < deadline_) return Step::none;
  if (abort_wait_until_ == never) {
    abort_wait_until_ = now + limits::drain_close_time;
    view_.cut = inputs.at_app;
    view_.overdue = true;
    return Step::cut_at_app;
  }
  if (!leaving()) return now >= abort_wait_until_ ? enter_state(DrainState::drained, Step::show) : Step::none;
  return begin_to_depart(now);
}

// Enters `departing`. Unless hurry() was called, requests that this node forwards get at least
// limits::drain_close_time to finish.
Drain::Step Drain::begin_to_depart(Instant now) {
  if (!is_hurried_) deadline_ = std::max<Instant>(deadline_, now + limits::drain_close_time);
  abort_wait_until_ = never;
  return enter_state(DrainState::departing, Step::depart);
}

Drain::Step Drain::poll_departing(Instant now, const Inputs& inputs) {
  if ((inputs.at_app == 0 || inputs.workers_empty) && !std::exchange(view_.app_is_free, true))
    return Step::say_goodbye;
  if (inputs.workers_empty) return inputs.goodbye_said ? Step::exit : Step::none;
  if (now < deadline_) return Step::none;
  if (abort_wait_until_ == never) {
    abort_wait_until_ = now + limits::drain_close_time;
    return Step::cut_all;
  }
  return now >= abort_wait_until_ ? Step::exit : Step::none;
}

}  // namespace ringside::control

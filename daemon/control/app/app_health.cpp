// Decides from probe results whether the app is starting, up, restarting or down. The grace period
// (app.grace) is how long a failing app counts as restarting, during which this member stays in the ring.
#include "daemon/control/app/app_health.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::control {

using api::AppState;

AppHealth::AppHealth(const config::AppSettings& settings, Now now) {
  move(settings, now);
  app_.answers = 0;  // move() has counted the initial state as a state change; reset the counter
}

void AppHealth::move(const config::AppSettings& settings, Now now) {
  settings_ = settings;
  app_.required = settings.health.required;
  next_probe_ = settings.address.empty() ? never : now.steady;
  probe_ = {};
  must_probe_again_ = serves_concurrently_ = false;
  concurrency_probes_ = 0;
  if (settings.address.empty()) return enter_state(AppState::none, now, "");
  if (app_.state == AppState::none || app_.state == AppState::down)
    return enter_state(AppState::starting, now, "");
  if (app_.state != AppState::up) return;
  grace_ends_ = now.steady + settings_.grace;
  enter_state(AppState::restarting, now, "registered again");
}

bool AppHealth::on_probe(Now now, const AppActivity& activity, ProbeOutcome outcome) {
  assert(probe_.in_flight);
  record_activity(now, activity);
  const bool is_healthy_though_late = is_healthy_despite_late_probe();
  const auto probe = std::exchange(probe_, {});
  const bool was_requested = is_probe_requested_ && !must_probe_again_;
  const bool up = app_.state == AppState::up;
  // A 503 from an app that was already up probably means overload. Moving its keys would just pass the load
  // on to the next app.
  const bool is_loading = outcome.result == ProbeOutcome::Result::unavailable && (!up || is_not_listening_);
  const bool passed = outcome.result == ProbeOutcome::Result::passed ||
                      (outcome.result == ProbeOutcome::Result::unavailable && !is_loading);
  const Millis interval = settings_.health.interval;
  next_probe_ = now.steady + (up && passed ? interval : std::min<Millis>(interval, limits::app_probe_fast));
  if (std::exchange(must_probe_again_, false)) next_probe_ = now.steady;

  is_not_listening_ = outcome.result == ProbeOutcome::Result::refused || is_loading;
  if (!passed) {
    if (is_not_listening_) {  // a different process may listen next, so forget the app's known concurrency
      serves_concurrently_ = false;
      concurrency_probes_ = 0;
    } else if (up && !is_probe_requested_) {
      next_probe_ = now.steady + interval;
    }
    const bool not_reached = outcome.at == Address{};
    if (!is_not_listening_ && not_reached && is_healthy_though_late)
      return false;  // a busy app's full accept queue is OK
    return on_failure(now, std::move(outcome.why));
  }

  if (probe.kind != ProbeKind::connection) {
    heard_at_ = now.steady;
    timeouts_when_heard_ = activity.timeouts;
    serves_concurrently_ = serves_concurrently_ || outcome.serves_several;
    if (probe.kind == ProbeKind::answer_with_idle_connection) ++concurrency_probes_;
  }
  if (probe.late && has_health_path()) return false;  // on_probe_overdue() already counted a failure
  ++tally_.passed;
  failures_in_row_ = 0;
  if (was_requested) is_probe_requested_ = false;
  if (up) {
    if (was_requested) ++app_.answers;
    return was_requested;
  }
  if (++passes_in_row_ < settings_.health.pass) return false;
  enter_state(AppState::up, now, "");
  next_probe_ = now.steady + interval;
  return true;
}

bool AppHealth::on_failure(Now now, std::string why) {
  ++tally_.failed;
  passes_in_row_ = 0;
  if (app_.state == AppState::up) {
    if (++failures_in_row_ == 1) first_failure_ = now.steady;
    if (failures_in_row_ < settings_.health.fail) return false;
    enter_state(AppState::restarting, now, std::move(why));
    grace_ends_ = first_failure_ + settings_.grace;
    (void)end_grace_if_due(now);
    return true;
  }
  const bool has_changed = app_.reason != why;
  app_.reason = std::move(why);
  return has_changed;
}

bool AppHealth::on_time(Now now, const AppActivity& activity) {
  record_activity(now, activity);
  const bool ended = end_grace_if_due(now);
  const bool late = probe_.in_flight && now.steady >= probe_.late_at && on_probe_overdue(now);
  return ended || late;
}

bool AppHealth::end_grace_if_due(Now now) {
  if (app_.state != AppState::restarting || now.steady < grace_ends_) return false;
  // The other members may have left the ring during the grace period because their apps were busy too. If so,
  // this node stays in the ring.
  if (last_activity_.is_only_owner && app_.is_silent && !is_not_listening_ && may_be_working())
    enter_state(AppState::up, now, "");
  else
    enter_state(AppState::down, now, app_.reason);
  return true;
}

// Handles an overdue probe. An app that is up may be busy, so the probe keeps waiting. An app that is not up
// may have vanished without closing the connection, so it gets a new probe after limits::app_ask_again_time.
bool AppHealth::on_probe_overdue(Now now) {
  probe_.late = true;
  probe_.late_at = now.steady + settings_.health.interval;
  if (is_healthy_despite_late_probe()) return false;
  const bool has_changed = on_failure(now, "no response within " + print_duration(settings_.health.timeout));
  app_.is_silent = app_.state != AppState::up;
  if (app_.state != AppState::up && now.steady - probe_.began >= limits::app_ask_again_time) {
    probe_ = {};
    next_probe_ = now.steady;
  }
  return has_changed;
}

// Whether the app may just be busy: it has started to read an open request, and no request has timed out
// since its last response.
bool AppHealth::may_be_working() const {
  return last_activity_.open > 0 && !last_activity_.untaken &&
         last_activity_.timeouts == timeouts_when_heard_;
}

bool AppHealth::is_healthy_despite_late_probe() const {
  if (app_.state != AppState::up) return false;
  if (!has_health_path() && !is_probe_requested_ && heard_at_ > probe_.began) return true;
  const int slots = settings_.max_concurrency;
  const bool is_full = !serves_concurrently_ || (slots > 0 && last_activity_.slots >= slots);
  return (is_full || last_activity_.is_only_owner) && may_be_working();
}

void AppHealth::record_activity(Now now, const AppActivity& activity) {
  if (activity.heard != last_activity_.heard) {
    heard_at_ = now.steady;
    timeouts_when_heard_ = activity.timeouts;
    // Data from the app counts as a passed probe. However, data on an existing stream says nothing about
    // app.health.path, or about whether new connections are accepted.
    if (!has_health_path() && !is_not_listening_ && !is_probe_requested_) failures_in_row_ = 0;
  }
  last_activity_ = activity;
}

void AppHealth::request_probe(Now now) {
  if (app_.state == AppState::none) return;
  is_probe_requested_ = true;
  if (probe_.in_flight) must_probe_again_ = true;
  next_probe_ = std::min(next_probe_, now.steady);
}

std::optional<ProbeKind> AppHealth::take_probe(Now now, const AppActivity& activity) {
  record_activity(now, activity);
  if (probe_.in_flight || now.steady < next_probe_) return std::nullopt;
  const bool answers = app_.state == AppState::up && now.steady - heard_at_ < settings_.health.interval;
  if (answers && !has_health_path() && !is_probe_requested_ && failures_in_row_ == 0) {
    next_probe_ = now.steady + settings_.health.interval;
    return std::nullopt;
  }
  probe_ = {.in_flight = true,
            .kind = next_probe_kind(now),
            .began = now.steady,
            .late_at = now.steady + settings_.health.timeout};
  return probe_.kind;
}

ProbeKind AppHealth::next_probe_kind(Now now) const {
  if (!has_health_path() && settings_.health.check != config::AppCheck::response)
    return ProbeKind::connection;
  const bool silent = last_activity_.open > 0 || now.steady - heard_at_ >= limits::app_quiet_time;
  if (app_.state == AppState::up && !is_probe_requested_ && !has_health_path() && !silent)
    return ProbeKind::connection;
  const bool unknown = !serves_concurrently_ && concurrency_probes_ < limits::app_concurrency_probes;
  return unknown && last_activity_.open == 0 ? ProbeKind::answer_with_idle_connection : ProbeKind::answer;
}

Instant AppHealth::next_deadline() const {
  return std::min(probe_.in_flight ? probe_.late_at : next_probe_,
                  app_.state == AppState::restarting ? grace_ends_ : never);
}

bool AppHealth::may_own_keys() const {
  return !app_.required || app_.state == AppState::up || app_.state == AppState::restarting;
}

void AppHealth::enter_state(AppState state, Now now, std::string why) {
  const bool was_down = app_.state == AppState::restarting && state == AppState::down;
  app_.state = state;
  if (state == AppState::up) app_.is_silent = false;
  if (!was_down) app_.since = now.wall;  // `since` stays the start of the outage when the grace time ends
  app_.reason = std::move(why);
  ++app_.answers;
  failures_in_row_ = passes_in_row_ = 0;
  is_probe_requested_ = false;
}

}  // namespace ringside::control

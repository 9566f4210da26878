// The state machine of `ringside run`, whose two children are the daemon and the app. It does no I/O, and
// appends the actions for its caller to perform to an Outbox.
#include "daemon/run/supervisor.hpp"

#include <algorithm>
#include <csignal>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::run {

std::string describe(Child child, End end) {
  const std::string name = child == Child::daemon ? "the daemon" : "the app";
  if (!end.started) return name + " could not be started";
  if (end.code > 128) return name + " was killed by signal " + std::to_string(end.code - 128);
  return name + " exited with code " + std::to_string(end.code);
}

void Supervisor::start(Instant now, Outbox& out) {
  for (const Child child : children) start_child(now, child, out);
}

void Supervisor::start_child(Instant now, Child child, Outbox& out) {
  Process& child_process = process(child);
  child_process.up = true;
  child_process.started = now;
  child_process.restart_at = never;
  out.emplace_back(Start{child});
}

void Supervisor::on_signal(Instant now, int number, Outbox& out) {
  if (number != SIGTERM && number != SIGINT) {
    for (const Child child : children)
      if (process(child).up && (child == Child::app || number == SIGHUP))
        out.emplace_back(Signal{child, number});
    return;
  }
  if (phase_ == Phase::running || phase_ == Phase::orphaned) return stop_daemon(now, Phase::draining, out);
  // Shutdown has already begun. Another SIGTERM is ignored, because process managers may repeat it, or send
  // it to both the process group and its leader. SIGINT (Ctrl-C) stops waiting for the child to exit.
  if (number == SIGINT) escalate_shutdown(now, out);
}

void Supervisor::on_ended(Instant now, Child child, End end, Outbox& out) {
  process(child).up = false;
  return child == Child::daemon ? on_daemon_ended(now, end, out) : on_app_ended(now, end, out);
}

void Supervisor::on_daemon_ended(Instant now, End end, Outbox& out) {
  switch (phase_) {
    case Phase::running:
      if (schedule_restart(now, Child::daemon, end, out)) return;
      exit_code_ = daemon_failed;
      if (!process(Child::app).up) return exit_supervisor(out);
      phase_ = Phase::orphaned;
      deadline_ = now + settings_.grace;
      out.emplace_back(Say{describe(Child::daemon, end) + "; stopping the app in " +
                           print_duration(settings_.grace) + " (use --restart to keep both running)"});
      return;
    case Phase::draining:
      if (end.code != 0) out.emplace_back(Say{describe(Child::daemon, end) + " instead of leaving"});
      return stop_app(now, out);
    case Phase::leaving:
    case Phase::hurried: return exit_supervisor(out);
    case Phase::orphaned:
    case Phase::stopping:
    case Phase::over: return;
  }
}

void Supervisor::on_app_ended(Instant now, End end, Outbox& out) {
  switch (phase_) {
    case Phase::running:
      if (schedule_restart(now, Child::app, end, out)) return;
      exit_code_ = end.code;
      out.emplace_back(Say{describe(Child::app, end) + "; the daemon is leaving the cluster"});
      return stop_daemon(now, Phase::leaving, out);
    case Phase::draining: exit_code_ = end.code; return;
    case Phase::orphaned: return exit_supervisor(out);
    case Phase::stopping:
      if (!exit_code_) exit_code_ = end.code;
      return exit_supervisor(out);
    case Phase::leaving:
    case Phase::hurried:
    case Phase::over: return;
  }
}

// Schedules a restart with exponential backoff. Returns false if the child will not be restarted. A daemon
// that crashed or was killed is restarted even without --restart (unless it keeps crashing), because the app
// is still intact and this host's clients are waiting for the daemon's port.
bool Supervisor::schedule_restart(Instant now, Child child, End end, Outbox& out) {
  Process& child_process = process(child);
  const bool was_stable = now - child_process.started >= limits::restart_calm;
  const bool has_crashed = child == Child::daemon && end.code > 128;
  const bool keeps_crashing = !was_stable && 2 * child_process.restart_delay > limits::restart_pause_max;
  if (!end.started || (!settings_.restart && (!has_crashed || keeps_crashing))) return false;
  child_process.restart_delay =
      was_stable || child_process.restart_delay == Millis{0}
          ? Millis(limits::restart_pause)
          : std::min<Millis>(2 * child_process.restart_delay, limits::restart_pause_max);
  child_process.restart_at = now + child_process.restart_delay;
  out.emplace_back(
      Say{describe(child, end) + "; restarting it in " + print_duration(child_process.restart_delay)});
  return true;
}

void Supervisor::stop_daemon(Instant now, Phase phase, Outbox& out) {
  for (Process& each : processes_) each.restart_at = never;
  if (!process(Child::daemon).up) return stop_app(now, out);
  phase_ = phase;
  deadline_ =
      now + (phase == Phase::draining ? settings_.drain_timeout : Millis{0}) + limits::daemon_end_time;
  out.emplace_back(Signal{Child::daemon, SIGTERM});
  if (phase == Phase::draining) out.emplace_back(Say{"draining before stopping the app"});
}

void Supervisor::stop_app(Instant now, Outbox& out) {
  if (!process(Child::app).up) return exit_supervisor(out);
  phase_ = Phase::stopping;
  deadline_ = now + settings_.drain_timeout;
  out.emplace_back(Signal{Child::app, SIGTERM});
}

// Forces the next step of the shutdown, because the phase has timed out or the user has pressed Ctrl-C again.
void Supervisor::escalate_shutdown(Instant now, Outbox& out) {
  deadline_ = never;
  switch (phase_) {
    case Phase::orphaned: return stop_app(now, out);
    case Phase::leaving:
      phase_ = Phase::hurried;
      deadline_ = now + limits::daemon_end_time;
      out.emplace_back(Signal{Child::daemon, SIGQUIT});
      return;
    case Phase::draining:
    case Phase::hurried:
      out.emplace_back(Say{"killing the daemon, which has not left the cluster"});
      out.emplace_back(Signal{Child::daemon, SIGKILL});
      return;
    case Phase::stopping:
      out.emplace_back(Say{"killing the app, which has not exited"});
      out.emplace_back(Signal{Child::app, SIGKILL});
      return;
    case Phase::running:
    case Phase::over: return;
  }
}

void Supervisor::on_deadline(Instant now, Outbox& out) {
  for (const Child child : children)
    if (process(child).restart_at <= now) start_child(now, child, out);
  if (deadline_ <= now) escalate_shutdown(now, out);
}

Instant Supervisor::next_deadline() const {
  return std::min({deadline_, processes_[0].restart_at, processes_[1].restart_at});
}

void Supervisor::exit_supervisor(Outbox& out) {
  phase_ = Phase::over;
  deadline_ = never;
  for (Process& each : processes_) each.restart_at = never;
  out.emplace_back(Exit{exit_code_.value_or(0)});
}

}  // namespace ringside::run

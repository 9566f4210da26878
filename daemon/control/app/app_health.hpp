// A state machine that decides the app's health from probe results and the time. Runs on the control thread.
//
//   starting --pass--> up --fail times--> restarting --app.grace--> down
//                       ^--------pass---------'                      |
//                       '----------------------pass------------------'
//
// While the app restarts, its member stays in the ring and requests wait (worker/exchange/restart_queue). In
// `down` and `starting` the member is out of the ring. Probes run every interval while the app is up. They
// run faster once a connection is refused or the app is known to be down, so that the app's failure and
// recovery are detected quickly.
//
// An app that is stopped, deadlocked or out of threads may accept connections but never respond. So the app
// has to respond regularly, either to a request or to a probe. An overdue probe keeps waiting, and counts as
// one more failure every interval. In three cases the app is healthy despite an overdue probe
// (decisions/0056):
//
// - It responds to other requests in the meantime, and app.health.path is not set.
// - It is known to be at capacity, because it has app.max_concurrency requests in flight, or because it
//   serves one connection at a time and is busy with a request.
// - It may be busy with long turns, and no other member could take its keys.
//
// A turn is the period in which a request has access to its key, normally exclusive.
#pragma once

#include <optional>
#include <string>

#include "daemon/api/view.hpp"
#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"

namespace ringside::control {

// What a probe checks.
enum class ProbeKind : std::uint8_t {
  connection,                   // whether the port accepts connections
  answer,                       // whether the app responds
  answer_with_idle_connection,  // whether the app responds while a second, idle connection is open
};

// How a probe ended.
struct ProbeOutcome {
  enum class Result : std::uint8_t {
    passed,
    failed,
    unavailable,  // 503 without app.health.path; means still loading, unless the app was already up
    refused,      // nothing is listening, so there is no need to wait for a timeout
  };
  Result result = Result::passed;
  bool serves_several = false;  // the app responded while another connection was open
  std::string why{};            // why the probe did not pass
  Address at{};                 // the address that was probed; empty: none was reachable
};

// The app's activity since startup, summed over all workers.
struct AppActivity {
  std::uint64_t heard = 0;     // increases whenever data arrives from the app
  std::uint64_t timeouts = 0;  // requests that timed out
  std::int64_t open = 0;       // requests in flight at the app
  bool untaken = false;        // the app has not yet read any of the `open` requests from its sockets
  std::int64_t slots = 0;      // how many of the app.max_concurrency slots are in use
  bool is_only_owner = false;  // keys have turns, and this node is alone in the ring
};

class AppHealth {
 public:
  AppHealth(const config::AppSettings&, Now);

  // Switches to another app, to other probe settings, or to no app (an empty address). An app that was up is
  // treated as restarting, so this node stays in the ring while the new app is probed.
  void move(const config::AppSettings&, Now);

  // on_probe() and on_time() return whether app() changed.
  [[nodiscard]] bool on_probe(Now, const AppActivity&, ProbeOutcome);
  [[nodiscard]] bool on_time(Now, const AppActivity&);  // call it when next_deadline() is reached
  // Call when the app has refused a request's connection, or may be out of threads. This makes a probe due
  // immediately. on_probe() then returns true even if the app is still up, so that the waiting request learns
  // the result.
  void request_probe(Now);

  // The probe that is due, if any. A returned probe is in flight until on_probe().
  [[nodiscard]] std::optional<ProbeKind> take_probe(Now, const AppActivity&);
  [[nodiscard]] Instant next_deadline() const;

  [[nodiscard]] const api::AppView& app() const { return app_; }
  [[nodiscard]] const config::AppSettings& settings() const { return settings_; }
  // Whether the app's health allows this node to be in the ring.
  [[nodiscard]] bool may_own_keys() const;
  // Numbers of passed and failed probes so far. An overdue probe can add one failure per interval.
  struct Tally {
    std::uint64_t passed = 0, failed = 0;
  };
  [[nodiscard]] const Tally& tally() const { return tally_; }

 private:
  [[nodiscard]] bool has_health_path() const { return !settings_.health.path.empty(); }
  void enter_state(api::AppState, Now, std::string why);
  // Records the app's activity. Data from the app can count as a passed probe.
  void record_activity(Now, const AppActivity&);
  [[nodiscard]] ProbeKind next_probe_kind(Now) const;
  [[nodiscard]] bool may_be_working() const;
  [[nodiscard]] bool is_healthy_despite_late_probe() const;
  // These three return whether app() changed.
  [[nodiscard]] bool on_failure(Now, std::string why);
  [[nodiscard]] bool on_probe_overdue(Now);
  [[nodiscard]] bool end_grace_if_due(Now);

  config::AppSettings settings_;
  api::AppView app_;
  int failures_in_row_ = 0, passes_in_row_ = 0;  // consecutive failed and passed probes
  bool is_not_listening_ =
      false;  // a probe found nothing listening, and the app has not finished loading since
  Instant first_failure_{};

  struct {
    bool in_flight = false;
    ProbeKind kind = ProbeKind::connection;
    Instant began{};
    Instant late_at = never;  // when the pending probe next counts as a failure
    bool late = false;
  } probe_;
  bool is_probe_requested_ = false;  // a request awaits a probe result
  bool must_probe_again_ =
      false;  // request_probe() was called during a probe, so another probe must follow at once
  Instant next_probe_ = never;
  Instant grace_ends_ = never;

  Tally tally_;
  AppActivity last_activity_;              // the app's activity at the last check
  Instant heard_at_{};                     // when the app last responded, to a request or a probe
  std::uint64_t timeouts_when_heard_ = 0;  // the value of AppActivity::timeouts at heard_at_
  bool serves_concurrently_ = false;       // the app is known to serve several connections at once
  // How many probes have tested whether the app serves several connections at once.
  int concurrency_probes_ = 0;
};

}  // namespace ringside::control

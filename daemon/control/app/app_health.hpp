// The app's health as a state machine: it takes probe results and the time, and decides the state. Control
// thread.
//
//   starting --pass--> up --fail times--> restarting --app.grace--> down
//                       ^--------pass---------'                      |
//                       '----------------------pass------------------'
//
// While the app restarts, its member stays in the ring and requests wait (worker/request/restart_queue). In
// `down` and `starting` the member is out of the ring. Probes run every interval while the app is up. They
// run faster once a connection is refused or the app is known to be down, so that both its failure and its
// recovery are detected quickly.
//
// An app may accept connections but never respond: it is stopped, deadlocked or out of threads. So it must
// respond periodically, to a request or else to a probe. A late probe keeps waiting and counts as one more
// failure every interval. Two kinds of apps are healthy despite a late probe (decisions/0056):
//
//   - one that answers others meanwhile, unless it is a health page that is asked for
//   - one that serves one connection at a time, and has taken a request
#pragma once

#include <optional>
#include <string>

#include "daemon/api/view.hpp"
#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"

namespace ringside::control {

// What a probe checks.
enum class Look : std::uint8_t {
  connection,     // whether the port accepts connections
  answer,         // whether the app responds
  answer_beside,  // whether it responds while another connection is open
};

// How a probe ended.
struct Probed {
  enum class Result : std::uint8_t {
    passed,
    failed,
    refused,  // nothing listens: there is no need to wait for a timeout
  };
  Result result = Result::passed;
  bool serves_several = false;  // it responded while another connection was open
  std::string why{};            // why it did not pass
  Address at{};                 // the address that was probed; empty: none was reachable
};

// The app's activity since startup, summed over all workers.
struct AppSigns {
  std::uint64_t heard = 0;     // increases whenever data arrives from the app
  std::uint64_t timeouts = 0;  // requests that timed out
  std::int64_t open = 0;       // requests in flight at the app
  bool untaken = false;        // the app has picked up none of these, according to the kernel
};

class AppHealth {
 public:
  AppHealth(const config::AppSettings&, Now);

  // Switches to another app, to other probe settings, or to no app (an empty address). An app that was up is
  // treated as restarting, so its member stays in the ring while the new one is probed.
  void move(const config::AppSettings&, Now);

  // Both return whether app() changed.
  [[nodiscard]] bool on_probe(Now, const AppSigns&, Probed);
  [[nodiscard]] bool on_time(Now, const AppSigns&);  // call it when next_deadline() is reached
  // A request's connection was refused. The next probe is due at once, and its result is reported even if the
  // app turns out to be up.
  void on_refused(Now);

  // The probe that is due, if any. A returned probe is in flight until on_probe().
  [[nodiscard]] std::optional<Look> take_probe(Now, const AppSigns&);
  [[nodiscard]] Instant next_deadline() const;

  [[nodiscard]] const api::AppView& app() const { return app_; }
  // Whether the member may be in the ring.
  [[nodiscard]] bool has_place() const;
  // Probe results so far. A late probe is counted as failed repeatedly.
  struct Tally {
    std::uint64_t passed = 0, failed = 0;
  };
  [[nodiscard]] const Tally& tally() const { return tally_; }

 private:
  void take(const config::AppSettings&, Now);
  void enter(api::AppState, Now, std::string why);
  void notice(Now, const AppSigns&);
  [[nodiscard]] Look next_look(Now) const;
  [[nodiscard]] bool is_well_though_late() const;
  [[nodiscard]] bool on_failure(Now, std::string why);
  [[nodiscard]] bool on_late(Now);
  [[nodiscard]] bool end_grace(Now);

  Millis interval_{}, timeout_{}, grace_{};
  int fail_ = 0, pass_ = 0;
  bool has_page_ = false;     // app.health.path
  bool must_answer_ = false;  // app.health.check
  api::AppView app_;
  int failed_ = 0, passed_ = 0;  // in a row
  Instant first_failure_{};

  struct {
    bool under_way = false;
    Look look = Look::connection;
    Instant began{};
    Instant late_at = never;  // when it counts as one more failure
    bool late = false;
  } probe_;
  bool asked_ = false;  // a refused request is waiting for a probe result
  bool again_ = false;  // refused while a probe was in flight, whose result may be stale
  Instant next_probe_ = never;
  Instant grace_ends_ = never;

  Tally tally_;
  AppSigns signs_;                      // as they were last seen
  Instant heard_at_{};                  // when the app last responded, to a request or a probe
  std::uint64_t timeouts_by_then_ = 0;  // AppSigns::timeouts at heard_at_
  bool serves_several_ = false;         // it is known to serve several connections at once
  int looks_beside_ = 0;
};

}  // namespace ringside::control

// Probes the app on a schedule and reports changes in its state. AppHealth makes the decisions, and AppProbe
// does the I/O. This class also writes the log lines and metrics about the app. Runs on the control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "daemon/api/view.hpp"
#include "daemon/config/config.hpp"
#include "daemon/control/app/app_health.hpp"
#include "daemon/control/app/pile_up.hpp"
#include "daemon/net/host_watch.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/security/tokens.hpp"

namespace ringside::control {

class AppProbe;

class AppWatch {
 public:
  // `changed` is called when app(), addresses(), may_own_keys() or pile_up_warning() changes.
  AppWatch(boost::asio::io_context&, const config::AppSettings&, obs::Metrics&,
           std::function<void()> changed);
  ~AppWatch();

  void start() { advance(); }
  void move(const config::AppSettings&);  // switches to another app; an empty address: no app
  void check();                           // probes the app now, for a waiting request
  // Sets whether this node is alone in the ring, so that no other member could take over from a busy app.
  void set_only_owner(bool is) { is_only_owner_ = is; }
  void use_token(security::AppTokenPtr token) { token_ = std::move(token); }  // sent in probes; may be null
  [[nodiscard]] const security::AppTokenPtr& token() const { return token_; }
  [[nodiscard]] const api::AppView& app() const { return health_.app(); }
  // The app's addresses, for api::View::app_addresses. The address that responded most recently comes first.
  [[nodiscard]] const std::vector<Address>& addresses() const { return host_.addresses(); }
  [[nodiscard]] const config::AppSettings& settings() const { return health_.settings(); }
  [[nodiscard]] bool may_own_keys() const { return health_.may_own_keys(); }
  // Identifies the app's current run, to which sessions are tied. The id only changes if the app takes longer
  // than app.grace to restart. Empty if the app is down and this member is out of the ring, or if the app is
  // on another machine or in another network namespace.
  [[nodiscard]] const std::string& life() const { return life_; }
  // Identifies the app's listening process. Empty if the app is on another machine or in another network
  // namespace.
  [[nodiscard]] const std::string& process() const { return process_; }
  // Set while requests pile up in an app that has no app.max_concurrency.
  [[nodiscard]] std::optional<api::Warning> pile_up_warning() const;

 private:
  // Handles expired deadlines, starts a probe if one is due, and sets the timer.
  void advance();
  [[nodiscard]] AppActivity current_activity() const;
  // Returns when to call it again.
  [[nodiscard]] Instant sample_load();
  void on_probe(ProbeOutcome);
  // Updates the metrics, the log and the ids of the app's run after its state may have changed.
  void report_state_change(api::AppState before);
  void log_why_not_up();
  void look_for_other_ports();
  [[nodiscard]] std::string find_process_id() const;

  boost::asio::io_context& io_;
  security::AppTokenPtr token_;
  obs::Metrics& metrics_;
  std::function<void()> on_change_;
  net::Timers timers_{io_};
  net::Timer timer_{timers_, [this] { advance(); }};
  net::HostWatch host_{io_, timers_, on_change_};
  AppHealth health_;
  PileUpDetector pile_ups_;
  bool is_only_owner_ = false;
  std::string life_, process_;
  std::unique_ptr<AppProbe> probe_,
      finished_probe_;                   // finished_probe_ keeps a probe alive during its own callback
  AppHealth::Tally exported_tally_;      // the probe results already added to the metrics
  std::set<std::string> logged_causes_;  // the logged reasons why the app is not up yet
  bool logs_as_warning_ = false;         // logged_causes_ were logged as warnings
  Instant watched_since_ = Clock::now();
  Instant next_port_search_{};
  std::set<std::uint16_t> other_ports_;  // where the app of `ringside run` listened at the last search
  std::string port_advice_;              // reported as the cause while that app listens on the wrong port
};

// Lets an adapter (a layer that offers another sidecar's API) query the app, for example for its actor types.
// view() returns what it has learned. Control thread.
class AppObserver {
 public:
  virtual ~AppObserver() = default;
  virtual void on_app() = 0;  // AppWatch::app() may have changed
  [[nodiscard]] virtual std::shared_ptr<const api::AdapterView> view()
      const = 0;  // null until the app has been up
};

}  // namespace ringside::control

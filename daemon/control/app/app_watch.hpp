// Probes the app on a schedule and reports state changes. Drives AppHealth, which decides, and AppProbe,
// which does the I/O. Writes the log lines and metrics about the app. Control thread.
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
#include "daemon/control/app/app_probe.hpp"
#include "daemon/net/host_watch.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/obs/catalog.hpp"

namespace ringside::control {

class AppWatch {
 public:
  // `changed` is called when app(), addresses() or has_place() changes.
  AppWatch(boost::asio::io_context&, config::AppSettings, obs::Metrics&, std::function<void()> changed);

  void start();
  void move(config::AppSettings);  // switches to another app; an empty address: no app
  void refused();                  // a request's connection was refused
  void use_token(security::AppTokenPtr token) { token_ = std::move(token); }  // in probes; null: none
  [[nodiscard]] const security::AppTokenPtr& token() const { return token_; }
  [[nodiscard]] const api::AppView& app() const { return health_.app(); }
  // The app's addresses, starting with the last one that responded (api::View::app_at).
  [[nodiscard]] const std::vector<Address>& addresses() const { return host_.addresses(); }
  [[nodiscard]] const config::AppSettings& settings() const { return settings_; }
  [[nodiscard]] bool has_place() const { return health_.has_place(); }
  // An id that changes with each app restart that took longer than app.grace. It survives a restart of
  // ringside. Empty: the app has lost its place, or is on another machine or in another network namespace.
  [[nodiscard]] const std::string& life() const { return life_; }
  // An id that changes with each listening process. Empty: it is on another machine or in another network namespace.
  [[nodiscard]] const std::string& process() const { return process_; }

 private:
  void go_on();
  [[nodiscard]] AppSigns signs() const;
  void probe(Look);
  void on_probe(Probed);
  void note(api::AppState before);
  [[nodiscard]] std::string find_life() const;

  boost::asio::io_context& io_;
  config::AppSettings settings_;
  security::AppTokenPtr token_;
  obs::Metrics& metrics_;
  std::function<void()> changed_;
  net::Timers timers_;
  net::Timer timer_;
  net::HostWatch host_;
  AppHealth health_;
  std::string life_, process_;
  std::unique_ptr<AppProbe> probe_, spent_;  // spent_ keeps a probe alive during its own callback
  AppHealth::Tally counted_;                 // already added to the metrics
  std::set<std::string> told_;               // the logged reasons why the app is not up yet
};

}  // namespace ringside::control

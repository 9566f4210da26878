// Probes the app by the clock and tells what became of it: AppHealth decides, AppProbe looks, this runs them.
// Log lines and metrics about the app are made here. Control thread.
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
  // `changed`: app(), addresses() or has_place() is not what it was.
  AppWatch(boost::asio::io_context&, config::AppSettings, obs::Metrics&, std::function<void()> changed);

  void start();
  void move(config::AppSettings);  // the app is another one from now on; its address empty: there is none
  void refused();                  // a request found nobody listening
  void use_token(security::AppTokenPtr token) { token_ = std::move(token); }  // in probes; null: none
  [[nodiscard]] const security::AppTokenPtr& token() const { return token_; }
  [[nodiscard]] const api::AppView& app() const { return health_.app(); }
  // Where the app is dialled, the address that answered last first (api::View::app_at).
  [[nodiscard]] const std::vector<Address>& addresses() const { return host_.addresses(); }
  [[nodiscard]] const config::AppSettings& settings() const { return settings_; }
  [[nodiscard]] bool has_place() const { return health_.has_place(); }
  // Another text after each restart of the app that took longer than app.grace. It survives a restart of
  // ringside. Empty: not known, because the app is on another machine or in another network namespace.
  [[nodiscard]] const std::string& life() const { return life_; }
  // Another text for each process that listens there, as far as it is known (life()).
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
  std::unique_ptr<AppProbe> probe_, spent_;  // a probe tells its end from inside of itself
  AppHealth::Tally counted_;                 // in the metrics
  std::set<std::string> told_;               // why it is not up yet
};

}  // namespace ringside::control

// Fetches the app's actor types (GET /dapr/config) whenever the app comes up. Runs on the control thread, and
// only if listen.dapr is set.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <string>

#include "daemon/control/app/app_watch.hpp"
#include "daemon/control/one_shot_request.hpp"
#include "daemon/dapr/app_config.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::dapr {

// The app's actor configuration, which the workers read from api::View::adapter.
struct AppActors final : api::AdapterView, AppConfig {
  explicit AppActors(AppConfig config) : AppConfig(std::move(config)) {}
};

class ActorTypes final : public control::AppObserver {
 public:
  // `changed` is called with the new gossip label (label_of()) when the app's configuration has changed.
  ActorTypes(boost::asio::io_context&, const control::AppWatch&,
             std::function<void(std::string types)> changed);

  // Called when the app's state, such as up or down, may have changed.
  void on_app() override;
  // Returns the Dapr adapter's part of the view (the snapshot that the control thread publishes to workers).
  [[nodiscard]] std::shared_ptr<const api::AdapterView> view() const override { return config_; }

 private:
  void fetch_config();
  void on_response(const control::OneShotRequest::Answer&);

  boost::asio::io_context& io_;
  const control::AppWatch& app_;
  std::function<void(std::string)> on_changed_;
  net::Timers timers_;
  net::Timer retry_timer_;
  bool is_app_up_ = false;
  bool has_warned_ = false;  // an unusable response has been logged since the app came up
  std::shared_ptr<const AppActors> config_;
  std::unique_ptr<control::OneShotRequest> request_;
  std::unique_ptr<control::OneShotRequest> finished_request_;  // kept alive during its own callback
};

}  // namespace ringside::dapr

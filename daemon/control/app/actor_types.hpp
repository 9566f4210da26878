// Fetches the app's actor types (GET /dapr/config) whenever it comes up. Needs listen.dapr. Control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <string>

#include "daemon/control/app/app_watch.hpp"
#include "daemon/control/ask_once.hpp"
#include "daemon/dapr/app_config.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class ActorTypes {
 public:
  // `changed` is called when config() changes. It receives the types in label format.
  ActorTypes(boost::asio::io_context&, const AppWatch&, std::function<void(std::string types)> changed);

  void on_app();  // app() may have changed
  // Null until the app has been up.
  [[nodiscard]] const std::shared_ptr<const dapr::AppConfig>& config() const { return config_; }

 private:
  void ask();
  void take(const AskOnce::Answer&);

  boost::asio::io_context& io_;
  const AppWatch& app_;
  std::function<void(std::string)> changed_;
  net::Timers timers_;
  net::Timer again_;
  bool up_ = false;
  bool warned_ = false;  // about an unusable response, since the app came up
  std::shared_ptr<const dapr::AppConfig> config_;
  std::unique_ptr<AskOnce> question_, spent_;  // spent_ keeps a request alive during its own callback
};

}  // namespace ringside::control

// Asks the app which actors it has, GET /dapr/config, each time that it has come up. Only with listen.dapr. Control thread.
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
  // `changed`: config() is another one. Gets the types as a label has them.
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
  bool warned_ = false;  // of an unusable response, since the app came up
  std::shared_ptr<const dapr::AppConfig> config_;
  std::unique_ptr<AskOnce> question_, spent_;  // a question tells its end from inside of itself
};

}  // namespace ringside::control

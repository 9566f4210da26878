// One probe of the app: a connection, or a request that every app of its protocol answers. Control thread.
//
//   http1     GET of app.health.path, else of /: any status proves that HTTP is spoken there, and so does an
//             app that only closes the connection
//   h2c       the preface; the app's SETTINGS are the answer (RFC 9113 section 3.4)
//   tchannel  init req; init res is the answer
//
// The response may take long: a single-threaded app finishes its current work first. So the request is sent
// once and not retried, because retries would fill the app's queue with abandoned requests.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "daemon/config/config.hpp"
#include "daemon/control/app/app_health.hpp"
#include "daemon/control/ask_once.hpp"
#include "daemon/security/tokens.hpp"

namespace ringside::control {

class AppProbe {
 public:
  using OnDone = std::function<void(Probed)>;
  // `token`: the token that the app requires; null: none. Calls back as AskOnce does.
  AppProbe(boost::asio::io_context&, net::Timers&, std::vector<Address> app, const config::AppSettings&, Look,
           const security::AppTokenPtr& token, OnDone);
  AppProbe(const AppProbe&) = delete;
  AppProbe& operator=(const AppProbe&) = delete;

 private:
  void ask();
  void on_answer(AskOnce::Answer);
  [[nodiscard]] bool passes_when_closed() const;

  boost::asio::io_context& io_;
  net::Timers& timers_;
  const config::AppSettings settings_;
  AskOnce::Question question_;
  OnDone on_done_;
  // An idle connection. An app that responds while it is open serves several connections at once.
  std::optional<net::Connector> beside_;
  std::optional<net::Socket> silent_;
  net::Timer silence_;  // closes `silent_`; a single-connection app cannot respond until then
  std::unique_ptr<AskOnce> ask_;
};

}  // namespace ringside::control

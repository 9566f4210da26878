// Delivers events to the configured webhooks. api::WebhookQueue selects the next event; this class signs,
// sends and retries it. Each webhook has one POST in flight, so a slow one does not delay the others. Control
// thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <memory>
#include <string>
#include <vector>

#include "daemon/api/view.hpp"
#include "daemon/base/result.hpp"
#include "daemon/config/config.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/obs/catalog.hpp"

namespace ringside::control {

// What a response status (0: no response) means for the event that was sent.
enum class WebhookVerdict : std::uint8_t { delivered, again, refused };
[[nodiscard]] WebhookVerdict judge_webhook_answer(int status) noexcept;

class Webhooks {
 public:
  // Creates the configured webhooks and reads their secret and CA files. The error is one sentence.
  [[nodiscard]] static Result<std::unique_ptr<Webhooks>, std::string> open(boost::asio::io_context&,
                                                                           const config::Config&,
                                                                           obs::ControlMetrics&);
  ~Webhooks();

  void on_view(api::ViewPtr);

 private:
  struct Hook;
  Webhooks(boost::asio::io_context&, obs::ControlMetrics&);

  boost::asio::io_context& io_;
  net::Timers timers_{io_};
  obs::ControlMetrics& metrics_;
  api::ViewPtr view_;
  std::vector<std::unique_ptr<Hook>> hooks_;
};

}  // namespace ringside::control

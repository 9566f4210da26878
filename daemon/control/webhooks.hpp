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
#include "daemon/security/tls.hpp"

namespace ringside::control {

// What a response status (0: no response) means for the event that was sent.
enum class WebhookVerdict : std::uint8_t { delivered, again, refused };
[[nodiscard]] WebhookVerdict classify_webhook_status(int status) noexcept;

class Webhooks {
 public:
  struct Secret {
    std::string key;       // signs the events; empty: they are not signed
    security::TlsPtr tls;  // null: the URL is not https
  };
  using Secrets = std::vector<Secret>;  // one for each item of events.webhooks
  // Reads the secret and CA files, using blocking I/O. The error is one sentence.
  [[nodiscard]] static Result<Secrets, std::string> read_secrets(const config::Config&);

  // Creates the configured webhooks. Keeps a reference to the secrets, which the caller may replace between
  // POSTs. The error is one sentence.
  [[nodiscard]] static Result<std::unique_ptr<Webhooks>, std::string> open(boost::asio::io_context&,
                                                                           const config::Config&,
                                                                           const Secrets&,
                                                                           obs::ControlMetrics&);
  ~Webhooks();

  // Call with each new view (the snapshot of the cluster), to send the events that it contains.
  void on_view(api::ViewPtr);

 private:
  struct Hook;
  Webhooks(boost::asio::io_context&, const Secrets&, obs::ControlMetrics&);

  boost::asio::io_context& io_;
  net::Timers timers_{io_};
  const Secrets& secrets_;
  obs::ControlMetrics& metrics_;
  api::ViewPtr view_;
  std::vector<std::unique_ptr<Hook>> hooks_;
};

}  // namespace ringside::control

// Parses the URLs in the option `events.webhooks`, to which ringside POSTs cluster events.
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"

namespace ringside::config {

// A webhook's target: "https://host/path", "http://host/path", or "/path" at the app's current address.
// Plain http is allowed only for this host, because on a network others could read and change the events.
struct WebhookUrl {
  Address address;        // set for https and http targets
  std::string authority;  // host[:port] as written in the URL; empty: the target is the app
  std::string path;
  [[nodiscard]] bool at_app() const { return authority.empty(); }
};
// Parses a webhook's URL. The error is one sentence with the remedy.
[[nodiscard]] Result<WebhookUrl, std::string> parse_webhook_url(std::string_view);
// Replaces the URL's query with "?***" for display, because a query often contains a secret token.
[[nodiscard]] std::string without_query(std::string url);

}  // namespace ringside::config

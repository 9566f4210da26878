// The URLs of `events.webhooks`. yaml.hpp declares the parser of the option.
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"

namespace ringside::config {

// The target: "https://host/path"; "http://host/path" on this host only, since elsewhere others could read
// and change the events; or "/path" of the app, wherever it is registered.
struct WebhookUrl {
  Address address;        // set for https and http targets
  std::string authority;  // as written; empty: the target is the app
  std::string path;
  [[nodiscard]] bool at_app() const { return authority.empty(); }
};
// Parses a webhook's URL. The error is one sentence with the remedy.
[[nodiscard]] Result<WebhookUrl, std::string> parse_webhook_url(std::string_view);
// Masks the query for output, because it is specific to the receiver and often contains a token.
[[nodiscard]] std::string without_query(std::string url);

}  // namespace ringside::config

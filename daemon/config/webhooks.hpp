// `events.webhooks`: a list of maps, read from the YAML of the file, or from the same YAML as one text in a
// flag or a variable; written back as YAML in flow style.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"
#include "daemon/config/sources.hpp"

namespace ringside::config {

// Problems have no source yet, and no position if they come from a text.
struct WebhooksFound {
  Webhooks webhooks;
  std::vector<Problem> problems;
};
WebhooksFound read_webhooks(const YAML::Node&);
WebhooksFound read_webhooks(const std::string& text);
std::string print_webhook(const Webhook&);  // as a flow map of YAML

// The target: "https://host/path"; "http://host/path" on this host only, since elsewhere others could read
// and change the events; or "/path" of the app, wherever it is registered.
struct WebhookUrl {
  Address address;        // set for https and http targets
  std::string authority;  // as written; empty: the target is the app
  std::string path;
  [[nodiscard]] bool at_app() const { return authority.empty(); }
};
// The error is one sentence with the remedy.
[[nodiscard]] Result<WebhookUrl, std::string> parse_webhook_url(std::string_view);
// Masks the query for output, because it is specific to the receiver and often contains a token.
[[nodiscard]] std::string without_query(std::string url);

}  // namespace ringside::config

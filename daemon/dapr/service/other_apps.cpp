#include "daemon/dapr/service/other_apps.hpp"

#include <cassert>

#include "daemon/base/address.hpp"

namespace ringside::dapr {

OtherApps::OtherApps(worker::Context& context) {
  for (const auto& [name, address] : context.config.dapr.apps) {
    App& app = apps_.try_emplace(name, context, address).first->second;
    app.host.follow(*parse_address(address));  // cannot fail: validated when the configuration was loaded
  }
}

const std::string* OtherApps::address_of(std::string_view app) const {
  const auto found = apps_.find(app);
  return found == apps_.end() ? nullptr : &found->second.address;
}

bool OtherApps::start(worker::HttpExchange& exchange, std::string_view name) {
  const auto found = apps_.find(name);
  assert(found != apps_.end());
  return found->second.links.start(exchange, found->second.host.addresses());
}

}  // namespace ringside::dapr

#include "daemon/worker/upstream/other_apps.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::worker {

OtherApps::OtherApps(Context& context) : context_(context) {
  for (const auto& [name, address] : context.config.dapr.apps) {
    App& app = apps_.try_emplace(name, context, address).first->second;
    app.host.follow(*parse_address(address));  // checked when the configuration was loaded
  }
}

const std::string* OtherApps::address_of(std::string_view app) const {
  const auto found = apps_.find(app);
  return found == apps_.end() ? nullptr : &found->second.address;
}

bool OtherApps::start(HttpExchange& exchange, std::string_view name, bool end) {
  const auto found = apps_.find(name);
  assert(found != apps_.end());
  App& app = found->second;
  for (const auto& link : app.links)
    if (link->takes_streams() && link->start(exchange, end)) return true;
  if (app.links.size() >= limits::app_links) return false;
  app.links.push_back(std::make_unique<Http2Link>(context_, Http2Link::To::app, std::string(),
                                                  app.host.addresses(),
                                                  [this, &app](Http2Link& closed) { discard(app, closed); }));
  return app.links.back()->start(exchange, end);
}

void OtherApps::discard(App& app, Http2Link& link) {
  app.host.doubt();
  const auto found = std::ranges::find(app.links, &link, &std::unique_ptr<Http2Link>::get);
  if (found == app.links.end()) return;
  context_.batch.delete_later(std::move(*found), &link);
  app.links.erase(found);
}

}  // namespace ringside::worker

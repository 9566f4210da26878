#include "daemon/config/callbacks.hpp"

#include "daemon/config/webhooks.hpp"

namespace ringside::config {

routes::Callbacks callbacks_of(const Config& config) {
  using routes::Callback;
  routes::Callbacks all;
  if (!config.state.store.empty() && !config.app.alarm_path.empty())
    all.push_back(Callback::at("app.alarm_path", config.app.alarm_path));
  if (!config.drain.app_path.empty()) all.push_back(Callback::at("drain.app_path", config.drain.app_path));
  for (const Webhook& hook : config.events.webhooks)
    if (const auto url = parse_webhook_url(hook.url); url && url->at_app())
      all.push_back(Callback::at("events.webhooks", url->path));
  if (!config.listen.dapr.empty()) {
    all.push_back(Callback::below("listen.dapr", "/dapr/"));
    all.push_back(Callback::below("listen.dapr", routes::actors_folder));
  }
  return all;
}

}  // namespace ringside::config

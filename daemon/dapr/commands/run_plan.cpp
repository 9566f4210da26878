// Adapts the plan of `ringside run --dapr` to an app that uses a Dapr SDK.
#include "daemon/base/address.hpp"
#include "daemon/dapr/commands/commands.hpp"

namespace ringside::dapr_commands {

void amend_plan(const run::PlanInput& input, const run::Ports& ports, run::Plan& plan) {
  const config::Config& config = input.loaded.config;
  if (config.listen.dapr.empty()) return;
  std::string listener = config.listen.dapr.front();
  // The default port is offset by the instance's slot (its number on this host), so that instances on the
  // same host don't collide.
  if (listener == config::dapr_address) {
    const int wanted = parse_address(listener)->port + input.slot - 1;
    listener = "127.0.0.1:" + std::to_string(plan.choose_port(ports, wanted));
    std::erase(plan.daemon_arguments, "--dapr");
    plan.add_flag("--listen-dapr", listener);
  }
  plan.note = ", for Dapr's SDKs " + listener;
  const auto address = parse_address(listener), app = parse_address(plan.app);
  if (!address || address->is_unix()) return;
  // The app gets the variables that `dapr run` sets. The HTTP and gRPC APIs share one port.
  config::Environment& all = plan.app_environment;
  std::erase_if(all, [](const auto& each) {
    return each.first.starts_with("DAPR_HTTP_") || each.first.starts_with("DAPR_GRPC_") ||
           each.first == "APP_ID" || each.first == "APP_PORT";
  });
  for (const char* const name : {"DAPR_HTTP_PORT", "DAPR_GRPC_PORT"})
    all.emplace_back(name, std::to_string(address->port));
  if (const std::string& id = config.app.id.empty() ? input.app_id : config.app.id; !id.empty())
    all.emplace_back("APP_ID", id);
  if (app && !app->is_unix()) all.emplace_back("APP_PORT", std::to_string(app->port));
}

}  // namespace ringside::dapr_commands

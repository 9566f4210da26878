#include "daemon/run/plan.hpp"

#include <algorithm>
#include <cctype>
#include <set>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::run {
namespace {

constexpr int first_port = 7600, dapr_port = 3500;

bool is_set(const config::Loaded& loaded, std::string_view path) {
  return loaded.origin_of(path).source != config::Source::built_in;
}

// The address at which a process on this machine reaches a listener.
Address reachable_address(Address address) {
  if (address.is_wildcard()) address.host = "127.0.0.1";
  return address;
}

std::string url_of(const Address& address) {
  if (address.is_unix()) return "unix://" + address.unix_path;
  return (address.tls ? "" : "http://") + address.to_string();
}

// The app gets only those RINGSIDE_ variables that it needs to use the API.
config::Environment app_environment(const PlanInput& input, const Plan& plan) {
  config::Environment all;
  const auto app = parse_address(plan.app);
  const bool has_port = app && !app->is_unix();
  for (const auto& [name, value] : input.environment) {
    const bool kept = !name.starts_with("RINGSIDE_") || name == "RINGSIDE_CA_FILE";
    if (kept && !(has_port && name == "PORT")) all.emplace_back(name, value);
  }
  if (const auto dapr = parse_address(plan.dapr); dapr && !dapr->is_unix()) {
    // As `dapr run` sets them. Both APIs are at one port.
    std::erase_if(all, [](const auto& each) {
      return each.first.starts_with("DAPR_HTTP_") || each.first.starts_with("DAPR_GRPC_") ||
             each.first == "APP_ID" || each.first == "APP_PORT";
    });
    for (const char* const name : {"DAPR_HTTP_PORT", "DAPR_GRPC_PORT"})
      all.emplace_back(name, std::to_string(dapr->port));
    const std::string& id = input.loaded.config.app.id;
    all.emplace_back("APP_ID", id.empty() ? input.app_id : id);
    if (has_port) all.emplace_back("APP_PORT", std::to_string(app->port));
  }
  all.emplace_back("RINGSIDE_ADDR", plan.api);
  all.emplace_back("RINGSIDE_NODE_NAME", plan.name);
  const std::string& tokens = input.loaded.config.security.api_token_file;
  if (!tokens.empty()) all.emplace_back("RINGSIDE_API_TOKEN_FILE", tokens);
  const std::string& app_tokens = input.loaded.config.security.app_token_file;
  if (!app_tokens.empty()) all.emplace_back("RINGSIDE_APP_TOKEN_FILE", app_tokens);
  if (has_port) all.emplace_back("PORT", std::to_string(app->port));
  return all;
}

class PlanBuilder {
 public:
  PlanBuilder(const PlanInput& input, const Ports& ports) : input_(input), ports_(ports) {
    plan_.daemon_arguments.assign(input.arguments.begin(), input.arguments.end());
  }

  Result<Plan, std::string> make() {
    const config::Config& config = input_.loaded.config;
    plan_.name = config.node.name;
    if (plan_.name.empty()) {
      const std::string number = "-" + std::to_string(input_.slot);
      plan_.name = as_name(input_.host, limits::name_bytes - number.size()) + number;
      add("--name", plan_.name);
    }
    const auto api = listener("listen.api", "--listen-api", config.listen.api.front(), 0);
    if (!api) return api.error();
    plan_.api = url_of(*api);
    const auto peer = listener("listen.peer", "--listen-peer", config.listen.peer, 1);
    if (!peer) return peer.error();
    plan_.peer = peer->to_string();
    if (!config.listen.dapr.empty()) choose_dapr(config.listen.dapr.front());
    plan_.app = config.app.address;
    if (plan_.app.empty()) {
      const std::string port = std::to_string(any_port());
      plan_.app = "localhost:" + port;  // an app may listen on either loopback
      add("--app-port", port);
    }
    if (!is_set(input_.loaded, "app.id")) add("--app-id", input_.app_id);
    if (!input_.data_dir.empty()) add("--node-data-dir", input_.data_dir);
    if (uses_local_seeds(input_.loaded)) {
      if (!is_set(input_.loaded, "cluster")) add("--cluster", input_.group);
      if (!input_.seeds_file.empty()) {
        add("--join", "file:" + input_.seeds_file);
        add("--join-alone", "true");  // the others may have crashed
      }
    }
    plan_.app_environment = app_environment(input_, plan_);
    return std::move(plan_);
  }

 private:
  // As one argument, since a value may begin with a dash.
  void add(std::string_view flag, const std::string& value) {
    plan_.daemon_arguments.push_back(std::string(flag) + "=" + value);
  }

  // A port stays free until the processes start, so Ports::any may return it twice.
  std::uint16_t any_port() {
    std::uint16_t port = 0;
    do port = ports_.any();
    while (port != 0 && !chosen_.insert(port).second);
    return port;
  }

  // Unless the user sets a port, each instance gets its own: Dapr's default port or a following one.
  void choose_dapr(const std::string& wanted) {
    plan_.dapr = wanted;
    if (wanted != config::dapr_address) return;
    const auto port = static_cast<std::uint16_t>(dapr_port + input_.slot - 1);
    plan_.dapr = "127.0.0.1:" + std::to_string(ports_.is_free(port) ? port : any_port());
    std::erase(plan_.daemon_arguments, "--dapr");
    add("--listen-dapr", plan_.dapr);
  }

  Result<Address, std::string> listener(std::string_view path, std::string_view flag, const std::string& text,
                                        int offset) {
    if (is_set(input_.loaded, path)) {
      const auto address = parse_http_address(text);
      if (!address || (!address->is_unix() && address->port == 0))
        return std::string(path) + " is " + text +
               "; under `ringside run` it needs a port, since the app is told it";
      return reachable_address(*address);
    }
    const auto wanted = static_cast<std::uint16_t>(first_port + 2 * (input_.slot - 1) + offset);
    const Address address{"127.0.0.1", ports_.is_free(wanted) ? wanted : any_port(), ""};
    add(flag, address.to_string());
    return address;
  }

  const PlanInput& input_;
  const Ports& ports_;
  Plan plan_;
  std::set<std::uint16_t> chosen_;
};

}  // namespace

bool uses_local_seeds(const config::Loaded& loaded) {
  return !is_set(loaded, "join.seeds");
}

bool uses_slot_folder(const config::Loaded& loaded) {
  return !is_set(loaded, "node.data_dir");
}

Result<Plan, std::string> make_plan(const PlanInput& input, const Ports& ports) {
  return PlanBuilder(input, ports).make();
}

std::string as_name(std::string_view text, std::size_t most) {
  std::string result(text.substr(0, most));
  for (char& c : result)
    if (std::isalnum(static_cast<unsigned char>(c)) == 0 && c != '.' && c != '_' && c != '-') c = '-';
  return result;
}

std::string app_id_of_folder(std::string_view name) {
  std::string ascii;
  for (const char c : name)
    if (static_cast<unsigned char>(c) < 0x80) ascii += c;
  std::string id = as_name(ascii, ascii.size());
  id.erase(0, std::min(id.find_first_not_of("-._"), id.size()));
  id.resize(std::min(id.size(), limits::name_bytes));
  return id.empty() ? "app" : id;
}

}  // namespace ringside::run

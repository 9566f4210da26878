// Works out the daemon's flags and the app's environment for `ringside run`. Defaults depend on the slot,
// which is this instance's number among the app's instances on this machine.
#include "daemon/run/plan.hpp"

#include <algorithm>
#include <cctype>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/config/about.hpp"

namespace ringside::run {
namespace {

constexpr int first_port = 7600;

std::string url_of(const Address& address) {
  if (address.is_unix()) return "unix://" + address.unix_path;
  return (address.tls ? "" : "http://") + address.to_string();
}

// Returns the app's environment. The only RINGSIDE_ variables in it are those that the app needs to use the
// API.
config::Environment app_environment(const PlanInput& input, const Plan& plan) {
  config::Environment all;
  const auto app = parse_address(plan.app);
  const bool has_port = app && !app->is_unix();
  for (const auto& [name, value] : input.environment) {
    const bool is_inherited = !name.starts_with("RINGSIDE_") || name == "RINGSIDE_CA_FILE";
    if (is_inherited && !(has_port && name == "PORT")) all.emplace_back(name, value);
  }
  all.emplace_back("RINGSIDE_ADDR", plan.api);
  all.emplace_back("RINGSIDE_NODE_NAME", plan.name);
  const auto& files = input.loaded.config.security;
  if (!files.api_token_file.empty()) all.emplace_back("RINGSIDE_API_TOKEN_FILE", files.api_token_file);
  if (!files.app_token_file.empty()) all.emplace_back("RINGSIDE_APP_TOKEN_FILE", files.app_token_file);
  if (has_port) all.emplace_back("PORT", std::to_string(app->port));
  return all;
}

// Returns the URLs at which this machine reaches these listeners. One with port 0 is left out, because only the daemon
// will know its port.
std::vector<std::string> local_urls(const std::vector<std::string>& listeners) {
  std::vector<std::string> urls;
  for (const std::string& text : listeners) {
    auto address = parse_http_address(text);
    if (!address || (!address->is_unix() && address->port == 0)) continue;
    if (address->is_wildcard()) address->host = "127.0.0.1";
    urls.push_back(url_of(*address));
  }
  return urls;
}

// Returns the address at which local processes reach a listener. The default port depends on input.slot.
Result<Address, std::string> plan_listener(const PlanInput& input, const Ports& ports, Plan& plan,
                                           const std::string& name, const std::string& text, int offset) {
  if (!is_set(input.loaded, "listen." + name)) {
    const Address address{"127.0.0.1", plan.choose_port(ports, first_port + 2 * (input.slot - 1) + offset),
                          ""};
    // The default host depends on other options.
    plan.add_flag("--listen-" + name, text.substr(0, text.rfind(':') + 1) + std::to_string(address.port));
    return address;
  }
  auto address = parse_http_address(text);
  if (!address || (!address->is_unix() && address->port == 0))
    return "listen." + name + " is " + text +
           "; under `ringside run` it needs a port, which is passed to the app";
  if (address->is_wildcard()) address->host = "127.0.0.1";
  return address;
}

}  // namespace

bool is_set(const config::Loaded& loaded, std::string_view path) {
  return loaded.origin_of(path).source != config::Source::built_in;
}

bool is_local_cluster(const config::Loaded& loaded) {
  return !is_set(loaded, "join.seeds") && !config::has_database(loaded.config);
}

// Ports::any may return the same port twice, because the chosen ports are not bound yet. The loop skips
// duplicates.
std::uint16_t Plan::choose_port(const Ports& ports, int wanted) {
  auto port = static_cast<std::uint16_t>(wanted);
  if (port != 0 && ports.is_free(port)) return port;
  do port = ports.any();
  while (port != 0 && !spare_ports.insert(port).second);
  return port;
}

Result<Plan, std::string> make_plan(const PlanInput& input, const Ports& ports) {
  const config::Config& config = input.loaded.config;
  Plan plan;
  plan.daemon_arguments.assign(input.arguments.begin(), input.arguments.end());
  plan.name = config.node.name;
  if (plan.name.empty()) {
    const std::string number = "-" + std::to_string(input.slot);
    plan.name = as_name(input.host, limits::name_bytes - number.size()) + number;
    plan.add_flag("--name", plan.name);
  }
  const auto api = plan_listener(input, ports, plan, "api", config.listen.api.front(), 0);
  if (!api) return api.error();
  plan.api = url_of(*api);
  for (const std::string& url : api->is_unix() ? local_urls(config.listen.api) : std::vector{plan.api})
    if (plan.ui.empty() && url.starts_with("http")) plan.ui = url + "/ui";
  plan.ingress = local_urls(config.listen.ingress);
  const auto peer = plan_listener(input, ports, plan, "peer", config.listen.peer, 1);
  if (!peer) return peer.error();
  plan.peer = peer->to_string();
  plan.app = config.app.address;
  if (plan.app.empty()) {
    const std::string port = std::to_string(plan.choose_port(ports));
    plan.app = "localhost:" + port;  // the app may listen on 127.0.0.1 or on ::1
    plan.add_flag("--app-port", port);
  }
  if (!is_set(input.loaded, "app.id") && !input.app_id.empty()) plan.add_flag("--app-id", input.app_id);
  if (!input.data_dir.empty()) plan.add_flag("--node-data-dir", input.data_dir);
  if (is_local_cluster(input.loaded)) {
    if (!is_set(input.loaded, "cluster")) plan.add_flag("--cluster", input.group);
    if (!input.seeds_file.empty()) {
      plan.add_flag("--join", "file:" + input.seeds_file);
      plan.add_flag("--join-alone", "true");  // the listed instances may be dead, so do not wait for them
    }
  }
  plan.app_environment = app_environment(input, plan);
  return plan;
}

Result<std::vector<std::string>, std::string> app_command(std::vector<std::string> words, const Plan& plan) {
  constexpr std::string_view port_placeholder = "{port}";
  const auto app = parse_address(plan.app);
  for (std::string& word : words)
    for (auto at = word.find(port_placeholder); at != word.npos; at = word.find(port_placeholder, at + 1)) {
      if (at > 0 && word[at - 1] == '$') continue;
      if (!app || app->is_unix())
        return "the command has {port}, but app.address is " + plan.app +
               ", which has no port; remove one of them";
      word.replace(at, port_placeholder.size(), std::to_string(app->port));
    }
  return words;
}

std::string as_name(std::string_view text, std::size_t most) {
  std::string result(text.substr(0, most));
  for (char& c : result)
    if (std::isalnum(static_cast<unsigned char>(c)) == 0 && c != '.' && c != '_' && c != '-') c = '-';
  return result;
}

std::string app_id_of_folder(std::string_view name) {
  std::string ascii(name);
  std::erase_if(ascii, [](unsigned char c) { return c >= 0x80; });
  std::string id = as_name(ascii, ascii.size());
  id.erase(0, std::min(id.find_first_not_of("-._"), id.size()));
  id.resize(std::min(id.size(), limits::name_bytes));
  return id.empty() ? "app" : id;
}

}  // namespace ringside::run

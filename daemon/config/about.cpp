#include "daemon/config/about.hpp"

#include <cstdint>

#include "daemon/base/hex.hpp"
#include "daemon/config/show.hpp"
#include "daemon/config/webhooks.hpp"

namespace ringside::config {
namespace {

// FNV-1a, 64 bits (Fowler, Noll, Vo). Unlike std::hash it is the same on every machine.
std::uint64_t fnv1a_hash(std::string_view text) {
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  return hash;
}

const char* on_or_off(bool is_on) {
  return is_on ? "on" : "off";
}

// How connections between members are protected. The mode `auto` without a cluster key counts as "off".
const char* tls(const Config& config) {
  const auto& security = config.security;
  if (security.tls.mode == TlsMode::certs) return "certs";
  return security.tls.mode == TlsMode::automatic && !security.cluster_key_file.empty() ? "key" : "off";
}

}  // namespace

std::string digest(const Config& config) {
  std::string shared;
  for (const Option& option : options())
    if (option.is_shared()) shared += std::string(option.path) + ": " + show_value(option, config) + "\n";
  return hex(fnv1a_hash(shared), 16);
}

std::vector<std::pair<std::string, std::string>> features(const Config& config) {
  const auto& gossip = config.gossip;
  const auto& observability = config.observability;
  return {{"tls", tls(config)},
          {"plain_peers", text_of("security.tls.plain", config)},
          {"insecure", on_or_off(config.security.insecure)},
          {"api_tokens", on_or_off(!config.security.api_token_file.empty())},
          {"checksum", text_of("gossip.checksum", config)},
          {"ringpop_profile", on_or_off(gossip.profile == GossipProfile::ringpop)},
          {"proof_of_death", on_or_off(gossip.proof_of_death)},
          {"damping", on_or_off(gossip.damping.enabled)},
          {"data_dir", on_or_off(!config.node.data_dir.empty())},
          {"ingress", on_or_off(!config.listen.ingress.empty())},
          {"proxy_protocol", on_or_off(config.ingress.proxy_protocol)},
          {"tchannel", on_or_off(!config.listen.tchannel.empty())},
          {"telemetry", on_or_off(!config.listen.telemetry.empty())},
          {std::string(adapter_name), on_or_off(!adapter_addresses(config).empty())},
          {"https", on_or_off(!config.listen.tls.cert.empty())},
          {"metrics", on_or_off(observability.metrics)},
          {"webhooks", on_or_off(!config.events.webhooks.empty())},
          {"statsd", on_or_off(!observability.statsd.address.empty() || !observability.statsd.file.empty())},
          {"access_log", on_or_off(!observability.access_log.file.empty())},
          {"dev", on_or_off(config.dev)}};
}

routes::Callbacks callbacks_of(const Config& config) {
  using routes::Callback;
  routes::Callbacks all;
  if (!config.state.store.empty() && !config.app.alarm_path.empty())
    all.push_back(Callback::at("app.alarm_path", config.app.alarm_path));
  if (!config.drain.app_path.empty()) all.push_back(Callback::at("drain.app_path", config.drain.app_path));
  for (const Webhook& hook : config.events.webhooks)
    if (const auto url = parse_webhook_url(hook.url); url && url->at_app())
      all.push_back(Callback::at("events.webhooks", url->path));
  if (!adapter_addresses(config).empty()) {
    all.push_back(Callback::below(adapter_option, adapter_folder));
    all.push_back(Callback::below(adapter_option, routes::actors_folder));
  }
  return all;
}

std::vector<std::string> secret_files(const Config& config) {
  const auto& security = config.security;
  std::vector<std::string> all{
      security.cluster_key_file, security.tls.ca,         security.tls.cert,
      security.tls.key,          security.api_token_file, security.app_token_file,
      config.listen.tls.cert,    config.listen.tls.key,   config.state.password_file};
  for (const auto& webhook : config.events.webhooks)
    all.insert(all.end(), {webhook.secret_file, webhook.ca_file});
  return all;
}

bool has_database(const Config& config) {
  return config.state.store.starts_with("postgres");
}

bool authenticates_peers(const Config& config) {
  const auto& security = config.security;
  return security.tls.mode == TlsMode::certs ||
         (security.tls.mode == TlsMode::automatic && !security.cluster_key_file.empty());
}

std::string routes_without_listener(const Config& config) {
  if (config.routes.empty() || !config.listen.ingress.empty()) return {};
  return "routes apply only to requests on listen.ingress, which is not set; set it (for example, "
         "--listen-ingress 127.0.0.1:8080), unless clients connect through another member";
}

}  // namespace ringside::config

// Finds options that are valid individually but conflict with each other. A conflict is reported at the
// option whose source was read later (file, environment, flags), and names the other option and its origin.
#include <algorithm>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/config/about.hpp"
#include "daemon/config/sources.hpp"

namespace ringside::config {
namespace {

// An option and its value, as a message shows it.
struct Setting {
  std::string_view path;
  std::string value;
};

class ConflictFinder {
 public:
  ConflictFinder(const Loaded& loaded, std::span<const std::string_view> failed)
      : loaded_(loaded), config_(loaded.config), failed_(failed) {}

  std::vector<Problem> run() {
    check_listeners();
    check_client_tls();
    check_peer_security();
    check_public_listeners();
    check_app_and_store();
    check_ingress();
    check_reserved_paths();
    check_turn_modes();
    check_spill_routes();
    check_socket_routes();
    check_identity();
    check_timeouts();
    check_statsd();
    return std::move(problems_);
  }

 private:
  // Returns one Setting for each address in the list options that `paths` names.
  [[nodiscard]] std::vector<Setting> addresses_of(std::initializer_list<std::string_view> paths) const {
    std::vector<Setting> all;
    for (const std::string_view path : paths) {
      const Raw list = value_of(*find_option(path), config_);
      for (const std::string& address : std::get<List>(list)) all.push_back({path, address});
    }
    return all;
  }

  void check_listeners() {
    const Setting peer = setting("listen.peer"), app = setting("app.address");
    const auto all =
        addresses_of({"listen.api", "listen.ingress", "listen.tchannel", "listen.telemetry", adapter_option});
    const auto check_port = [&](const Setting& one, const Setting& other) {
      if (!is_same_socket(one.value, other.value)) return;
      if (one.path == other.path)
        return report_problem(one.path, one.value + " and " + other.value + " are the same socket",
                              "remove one of them");
      report_conflict(one, other, "one port cannot serve both", "choose another port for one of them");
    };
    // app.address must not be a listener of the daemon, or requests would be forwarded in an endless loop.
    const auto check_app = [&](const Setting& listener) {
      if (is_same_socket(app.value, listener.value))
        report_conflict(app, listener, "the daemon would forward to itself",
                        "set app.address to the address that your app listens on");
    };
    check_app(peer);
    for (std::size_t i = 0; i < all.size(); ++i) {
      check_app(all[i]);
      check_port(peer, all[i]);
      for (std::size_t earlier = 0; earlier < i; ++earlier) check_port(all[i], all[earlier]);
    }
    if (config_.listen.api.empty())
      report_problem("listen.api", "the list is empty, so the API cannot be reached", "e.g. 127.0.0.1:7600");
  }

  void check_client_tls() {
    if (has_failed("listen.api") || has_failed("listen.ingress") || has_failed("listen.telemetry")) return;
    const auto all = addresses_of({"listen.api", "listen.ingress", "listen.telemetry"});
    const auto https =
        std::ranges::find_if(all, [](const Setting& each) { return each.value.starts_with("https://"); });
    for (const auto& [path, file] : {setting("listen.tls.cert"), setting("listen.tls.key")}) {
      if (https != all.end() && file.empty())
        report_problem(https->path, https->value + " needs " + std::string(path),
                       "set both listen.tls.cert and listen.tls.key, or write the address without https://");
      if (https == all.end() && !file.empty())
        report_problem(
            path,
            file + " is not used: no address of listen.api, .ingress or .telemetry begins with https://",
            "write the addresses that use TLS as https://host:port");
    }
  }

  // Checks the options that protect connections between members.
  void check_peer_security() {
    const TlsMode mode = config_.security.tls.mode;
    if (mode != TlsMode::automatic && !config_.security.cluster_key_file.empty())
      report_conflict(setting("security.cluster_key_file"), setting("security.tls.mode"),
                      mode == TlsMode::off ? "without TLS the key is not used"
                                           : "members authenticate with either a key or certificates",
                      "remove one of them");
    for (const std::string_view path : {"security.tls.ca", "security.tls.cert", "security.tls.key"})
      if (mode == TlsMode::certs && text_of(path, config_).empty())
        report_problem("security.tls.mode", "certs needs " + std::string(path),
                       "set all of security.tls.ca, .cert and .key; `ringside cert` creates them");
  }

  // Reports listeners that other machines can reach without authentication.
  void check_public_listeners() {
    const auto& security = config_.security;
    if (security.insecure) return;
    constexpr std::string_view insecure_hint =
        ", or add --insecure (security.insecure: true) if you trust all of those machines";
    auto check = [&](std::string_view path, const std::string& text, std::string_view without,
                     const std::string& remedy) {
      const auto address = parse_http_address(text);
      if (!address || address->is_loopback()) return;
      report_problem(path, text + " can be reached from other machines, without " + std::string(without),
                     remedy + std::string(insecure_hint), "security.insecure");
    };
    if (security.api_token_file.empty())
      for (const auto& api : config_.listen.api)
        check("listen.api", api, "a token",
              "ringside token new > ring_token && chmod 600 ring_token, then --api-token-file ring_token");
    for (const auto& listen_address : config_.listen.tchannel)
      check("listen.tchannel", listen_address, "encryption or token", "listen on 127.0.0.1");
    for (const auto& listen_address : adapter_addresses(config_))
      check(adapter_option, listen_address, "a token", "listen on 127.0.0.1");
    if (!authenticates_peers(config_))
      check("listen.peer", config_.listen.peer, "a cluster key",
            "ringside keygen > ring_key && chmod 600 ring_key, then --cluster-key-file ring_key on all "
            "members");
  }

  void check_app_and_store() {
    if (!adapter_addresses(config_).empty() && config_.state.store.empty())
      report_problem(adapter_option, "actors keep their state in state.store, which is not set",
                     "set state.store to file, or to a database for several machines");
    if (!config_.state.password_file.empty() && !has_database(config_) && !has_failed("state.store"))
      report_problem("state.password_file", "state.store is not in PostgreSQL, so it needs no password",
                     "remove the option, or set state.store to postgres://USER@HOST/DATABASE");
    if (config_.app.protocol == AppProtocol::http1) return;
    const Setting protocol = setting("app.protocol");
    if (!config_.app.health.path.empty())
      report_conflict(setting("app.health.path"), protocol, "health check paths only work with HTTP/1.1 apps",
                      "remove the path; other apps are checked in their own protocol");
    if (!config_.drain.app_path.empty())
      report_conflict(setting("drain.app_path"), protocol, "only apps that speak HTTP/1.1 are notified",
                      "remove the path; GET /v1/events also reports a drain");
  }

  void check_ingress() {
    if (config_.ingress.proxy_protocol && config_.ingress.trusted.empty())
      report_problem("ingress.proxy_protocol", "no load balancer is trusted to send the header",
                     "list your load balancers in ingress.trusted");
  }

  // Reports routes that can never serve a client, because their path is reserved for ringside's own calls to
  // the app.
  void check_reserved_paths() {
    for (const routes::Callback& callback : callbacks_of(config_)) {
      for (std::size_t i = 0; i < config_.routes.size(); ++i) {
        const routes::Rule& rule = config_.routes[i];
        const auto is_reserved = [&](const std::string& method) {
          return callback.matches(method, rule.match);
        };
        if (rule.methods.empty() ? is_reserved("GET") : std::ranges::all_of(rule.methods, is_reserved))
          report_problem(
              "routes",
              "route " + std::to_string(i + 1) + " (" + rule.match +
                  ") can never serve a request: " + callback.refusal(),
              "remove the route, because ringside's own calls don't need one, or give the route and the "
              "callback different paths");
      }
    }
  }

  // A route's `turn` setting controls how its requests wait for exclusive use of their key, so it requires
  // that each key handles one request at a time.
  void check_turn_modes() {
    const int most = config_.app.key_concurrency;
    const bool has_one_turn = most == 1 || (most == 0 && !config_.state.store.empty());
    if (has_one_turn || config_.app.address.empty() || has_failed("state.store") ||
        has_failed("app.key_concurrency"))
      return;
    for (std::size_t i = 0; i < config_.routes.size(); ++i)
      if (const routes::Rule& rule = config_.routes[i]; rule.turn && rule.turn != routes::TurnMode::none)
        report_problem(
            "routes",
            "route " + std::to_string(i + 1) + " (" + rule.match +
                ") sets turn, but requests for a key don't take turns",
            most == 0 ? "set state.store, or app.key_concurrency: 1" : "set app.key_concurrency: 1");
  }

  // A route with `spill` may send a request to another member while the key's owner is busy.
  void check_spill_routes() {
    if (config_.state.store.empty() && config_.app.key_concurrency == 0) return;
    for (std::size_t i = 0; i < config_.routes.size(); ++i)
      if (config_.routes[i].spill)
        report_problem("routes",
                       "route " + std::to_string(i + 1) + " (" + config_.routes[i].match +
                           ") sets spill, but state and turns require each key to have a single owner",
                       "remove spill, or remove state.store and app.key_concurrency");
  }

  void check_socket_routes() {
    for (std::size_t i = 0; i < config_.routes.size(); ++i)
      if (config_.routes[i].socket && config_.state.store.empty())
        report_problem("routes",
                       "route " + std::to_string(i + 1) + " (" + config_.routes[i].match +
                           ") sets socket, which needs a store",
                       "set state.store or pass --state, even on a member without an app", "state.store");
  }

  void check_identity() {
    if (config_.node.labels.size() > limits::labels)
      report_problem("node.labels", std::to_string(config_.node.labels.size()) + " labels are too many",
                     "at most " + std::to_string(limits::labels));
    if (config_.ring.identity != Identity::address) return;
    const auto refuse = [&](const Setting& other, const std::string& reason, const std::string& remedy) {
      report_conflict(other, setting("ring.identity"), reason, remedy + " or use ring.identity: name");
    };
    const std::string ringpop = "ringpop-node, which this identity is meant for, ";
    if (!config_.node.labels.empty())
      refuse({"node.labels", "{" + config_.node.labels.front().first + ", ...}"},
             ringpop + "drops labels and checksums would differ", "remove the labels");
    if (config_.node.weight != 1)
      refuse(setting("node.weight"), "a weight is sent as a label, and " + ringpop + "drops labels",
             "leave the weight at 1");
    if (!adapter_addresses(config_).empty())
      refuse({adapter_option, adapter_addresses(config_).front()},
             "actor types are sent as a label, and " + ringpop + "drops labels",
             "leave " + std::string(adapter_option) + " out");
    if (config_.ring.points != limits::ringpop_points)
      refuse(setting("ring.points"), ringpop + "has 100 points per member, and owners would differ",
             "leave ring.points at 100");
  }

  void check_timeouts() {
    require_at_least("gossip.ping_req_timeout", "gossip.ping_timeout",
                     "an indirect ping includes a direct ping, so it needs at least as long");
    require_at_least("gossip.suspect_timeout", "gossip.period",
                     "a suspect member needs at least one period to show that it's alive");
    require_at_least("forward.timeout", "app.connect_timeout",
                     "the request timeout includes the time to connect to the app");
  }

  void check_statsd() {
    const Setting file = setting("observability.statsd.file"),
                  address = setting("observability.statsd.address");
    if (!file.value.empty() && !address.value.empty())
      report_conflict(file, address, "statistics can only be sent to one destination", "remove one of them");
  }

  // Reports a conflict if the duration option `longer` is less than the option `shorter`.
  void require_at_least(const std::string& longer, const std::string& shorter, const std::string& reason) {
    if (*parse_duration(text_of(longer, config_)) < *parse_duration(text_of(shorter, config_)))
      report_conflict(setting(longer), setting(shorter), reason, "raise " + longer + " or lower " + shorter);
  }

  [[nodiscard]] Setting setting(std::string_view path) const { return {path, text_of(path, config_)}; }

  static bool is_same_socket(const std::string& left, const std::string& right) {
    const auto a = parse_http_address(left), b = parse_http_address(right);
    if (!a || !b) return false;
    if (a->is_unix() || b->is_unix()) return *a == *b;
    const auto is_other_name = [](const Address& name, const Address& literal) {
      return name.host == "localhost" && (literal.host == "127.0.0.1" || literal.host == "::1");
    };
    return a->port != 0 && a->port == b->port &&
           (a->host == b->host || is_other_name(*a, *b) || is_other_name(*b, *a) || a->is_wildcard() ||
            b->is_wildcard());
  }

  // Whether the option's value has already been rejected on its own.
  [[nodiscard]] bool has_failed(std::string_view path) const {
    return std::ranges::find(failed_, path) != failed_.end();
  }

  void report_conflict(Setting one, Setting other, const std::string& reason, const std::string& suggestion) {
    if (loaded_.origin_of(one.path).source < loaded_.origin_of(other.path).source) std::swap(one, other);
    report_problem(one.path,
                   one.value + " conflicts with " + std::string(other.path) + " " + other.value + " (" +
                       loaded_.origin_of(other.path).to_string() + "): " + reason,
                   suggestion, other.path);
  }

  void report_problem(std::string_view path, const std::string& message, const std::string& suggestion,
                      std::string_view other_path = "") {
    if (has_failed(path) || has_failed(other_path)) return;
    const auto& at = loaded_.origin_of(path);
    problems_.push_back({at.name, at.line, at.column, std::string(path), message, suggestion});
  }

  const Loaded& loaded_;
  const Config& config_;
  std::span<const std::string_view> failed_;
  std::vector<Problem> problems_;
};

}  // namespace

std::vector<Problem> find_conflicts(const Loaded& loaded, std::span<const std::string_view> failed) {
  return ConflictFinder(loaded, failed).run();
}

}  // namespace ringside::config

#include "daemon/worker/request/route.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/api/query.hpp"
#include "daemon/base/network.hpp"
#include "daemon/base/text.hpp"
#include "daemon/routes/header_key.hpp"
#include "daemon/routes/host_names.hpp"
#include "daemon/routes/spellings.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

constexpr std::string_view route_prefix = "/v1/route";
constexpr std::string_view local_prefix = "/v1/local";
constexpr std::string_view nodes_prefix = "/v1/nodes";

void refuse(Route& out, api::Code code, std::string detail) {
  out.kind = Route::Kind::refused;
  out.problem = {.code = code, .detail = std::move(detail)};
}

// Routes by out.key, which must already be decoded. Refuses the request if the key is invalid.
void route_by_decoded_key(Route& out) {
  out.kind = Route::Kind::key;
  if (auto fault = routes::key_validation_error(out.key); !fault.empty())
    refuse(out, api::Code::bad_key, std::move(fault));
}

// Splits `target` into ringside's prefix and its suffix `rest`, which the app gets with a leading "/".
void set_app_target(std::string_view target, std::string_view rest, Route& out) {
  out.target.assign(rest.starts_with('/') ? "" : "/").append(rest);
  out.prefix = target.substr(0, target.size() - rest.size());
}

// Removes the first segment from "/{segment}/{path}?q" and returns it.
std::string_view take_segment(std::string_view& rest) {
  rest.remove_prefix(1);
  const auto segment = rest.substr(0, rest.find_first_of("/?"));
  rest.remove_prefix(segment.size());
  return segment;
}

bool has_no_segment(std::string_view rest) {
  return rest.empty() || rest == "/" || rest.starts_with('?') || rest.starts_with("/?");
}

void route_by_encoded_key(std::string_view encoded, Route& out) {
  if (http::percent_decode(encoded, out.key)) return route_by_decoded_key(out);
  refuse(out, api::Code::bad_key,
         "the key '" + std::string(encoded) + "' has a % that is not followed by two hex digits");
}

void refuse_missing_key(std::string_view prefix, std::string_view usage, Route& out) {
  refuse(out, api::Code::missing_key, "the path has no key: " + std::string(prefix).append(usage));
}

void route_by_key_in_path(std::string_view target, Route& out) {
  auto rest = target.substr(route_prefix.size());
  if (has_no_segment(rest)) return refuse_missing_key(route_prefix, "/{key}/{path}", out);
  if (!rest.starts_with('/')) return;  // e.g. /v1/routes, which is left to the API
  route_by_encoded_key(take_segment(rest), out);
  set_app_target(target, rest, out);
}

// `rest` is empty, or has the form /{key}, ?key= or both. A call without a key lists all keys.
void route_by_optional_key(std::string_view rest, Route& out) {
  std::string_view text = take_until(rest, '?');
  take_prefix(text, "/");
  const auto query = api::Query::parse(rest);
  if (!query) return refuse(out, api::Code::bad_request, query.error());
  if (!text.empty()) return route_by_encoded_key(text, out);
  if (const auto key = query->get("key")) {
    out.key = *key;
    route_by_decoded_key(out);
  }
}

void route_to_endpoint(std::string_view target, const Endpoint& endpoint, Route& out) {
  out.endpoint = &endpoint;
  out.target = target;
  out.kind = Route::Kind::local;
  auto rest = target.substr(endpoint.path.size());
  switch (endpoint.paths) {
    case Endpoint::Paths::exact:
    case Endpoint::Paths::subtree: return;
    case Endpoint::Paths::exact_or_key:
    case Endpoint::Paths::key_rest: return route_by_optional_key(rest, out);
    case Endpoint::Paths::key_segment:
      if (has_no_segment(rest)) return refuse_missing_key(endpoint.path, endpoint.usage, out);
      return route_by_encoded_key(endpoint.key_in != nullptr ? endpoint.key_in(target) : take_segment(rest),
                                  out);
  }
}

void route_to_named_node(std::string_view target, Route& out) {
  auto rest = target.substr(nodes_prefix.size());
  if (has_no_segment(rest) || rest.starts_with("//"))
    return refuse(out, api::Code::unknown_node, "the path has no node name; use /v1/nodes/{name}/{path}");
  if (!rest.starts_with('/')) return;
  const auto segment = take_segment(rest);
  if (!http::percent_decode(segment, out.node))
    return refuse(out, api::Code::bad_request,
                  "the name '" + std::string(segment) + "' has a % that is not followed by two hex digits");
  out.kind = Route::Kind::node;
  set_app_target(target, rest, out);
}

void reset_route(Route& out) {
  out.kind = Route::Kind::api;
  out.key.clear();
  out.node.clear();
  out.target.clear();
  out.prefix.clear();
  out.matched = nullptr;
  out.body_read = 0;
  out.upgrades = Upgrades::websocket;
  out.authorization_is_ours = false;
  out.endpoint = nullptr;
}

// The role that a request for this destination requires.
Role role_needed(const http::RequestHead& head, Route::Kind kind) {
  return kind == Route::Kind::api ? api::role_needed(head.method, routes::path_of(head.target)) : Role::app;
}

void refuse_role(const ApiAccess::Verdict& verdict, Role needed, Route& out) {
  static constexpr std::array<std::string_view, 4> names = {"none", "read", "app", "ops"};
  const std::string wanted(names[static_cast<std::size_t>(needed)]);
  if (verdict.wrong_token)
    return refuse(out, api::Code::unauthorized, "this node does not recognise the token");
  if (verdict.role == Role::none)
    return refuse(out, api::Code::unauthorized, "a token with the role " + wanted + " is required");
  refuse(out, api::Code::forbidden,
         "the role " + wanted + " is required, but the caller has the role " +
             std::string(names[static_cast<std::size_t>(verdict.role)]));
}

std::string machine_name() {
  std::array<char, 256> buffer{};
  return ::gethostname(buffer.data(), buffer.size() - 1) == 0 ? buffer.data() : "";
}

// Formats a host for the Host header, which puts IPv6 addresses in brackets.
std::string in_brackets(const std::string& host) {
  return host.find(':') == std::string::npos ? host : "[" + host + "]";
}

// Whether `host` is an IPv4 address in `network`. The length check keeps std::string(host) from allocating.
bool in_network(const Network& network, std::string_view host) {
  constexpr std::size_t longest = 15;  // 255.255.255.255
  return host.size() <= longest && network.contains(std::string(host));
}

bool is_loopback(std::string_view host) {
  static const Network loopback = *Network::parse("127.0.0.0/8");
  return host == "[::1]" || in_network(loopback, host);
}

// Whether `host` is an IP address. Such a Host is safe, because DNS rebinding needs a name. Returns false for
// 0.0.0.0 and [::], which only attackers use.
bool is_ip_address(std::string_view host) {
  static const Network all = *Network::parse("0.0.0.0/0");
  if (host.starts_with('[')) return host != "[::]";
  return host != "0.0.0.0" && in_network(all, host);
}

bool is_same_origin(std::string_view origin, std::string_view scheme, std::string_view authority) {
  return !authority.empty() && origin.starts_with(scheme) &&
         http::equals_ignore_case(origin.substr(scheme.size()), authority);
}

// Browsers send Sec-Fetch-Site only to what they call a potentially trustworthy origin.
bool gets_fetch_metadata(std::string_view scheme, std::string_view authority) {
  if (scheme == "https://" || authority.starts_with("127.0.0.1:")) return true;
  const std::string_view host = routes::host_and_port(authority).host;
  return http::equals_ignore_case(host, "localhost") || is_loopback(host);
}

// Every browser's User-Agent says Gecko or "like Gecko", whereas tools such as PowerShell only claim to be
// Mozilla. A page cannot change this header without the browser also sending Origin.
bool is_from_browser(const http::RequestHead& head) {
  const std::string_view agent = http::find(head.fields, "user-agent").value_or("");
  return agent.starts_with("Mozilla/") && agent.find("Gecko") != agent.npos;
}

std::string_view origin_of_url(std::string_view url) {
  const auto slashes = url.find("://");
  return url.substr(0, url.find_first_of("/?#", slashes == url.npos ? 0 : slashes + 3));
}

bool is_other_site(std::string_view fetch_site) {
  return http::equals_ignore_case(fetch_site, "cross-site") ||
         http::equals_ignore_case(fetch_site, "same-site");
}

}  // namespace

WebGuard::WebGuard(const config::Config& config, const Address& listener, const std::string& advertised)
    : scheme_(listener.tls ? "https://" : "http://"), allowed_origins_(config.security.api_origins) {
  if (listener.is_unix()) {
    allows_any_host_ = true;  // browsers cannot connect to unix sockets
    return;
  }
  port_ = std::to_string(listener.port);
  allows_any_ip_address_ = listener.is_wildcard();  // any IP address may lead here, directly or through NAT
  add_host_name("127.0.0.1");                       // added first, because it is the most frequent Host
  add_host_name("localhost");
  add_host_name(config.node.name);
  add_host_name(machine_name());
  for (const auto& text : {advertised, config.advertise})
    if (const auto address = parse_address(text, 1)) add_host_name(in_brackets(address->host));
  if (!listener.is_wildcard()) add_host_name(in_brackets(listener.host));
  for (const auto& known : config.security.api_hosts) {
    if (known == "*") {
      allows_any_host_ = true;
    } else if (routes::host_and_port(known).port.empty()) {
      add_host_name(known);
    } else {
      hosts_with_port_.push_back(known);
    }
  }
}

void WebGuard::add_host_name(const std::string& name) {
  if (!name.empty() && std::ranges::find(host_names_, name) == host_names_.end()) host_names_.push_back(name);
}

std::optional<api::Problem> WebGuard::refusal(const http::RequestHead& head, bool is_own_page) const {
  if (!has_own_host(head)) return wrong_host_problem(head.authority);
  bool has_allowed_origin = false, other_site = false, has_source_header = false;
  for (const auto& [name, value, known] : head.fields) {
    if (known == http::Name::origin) {
      const bool listed = is_allowed_origin(value);
      if (!listed && !is_same_origin(value, scheme_, head.authority))
        return api::Problem{.code = api::Code::wrong_origin,
                            .detail = "the Origin '" + std::string(value) +
                                      "' is neither this listener's own nor in security.api_origins"};
      has_allowed_origin = has_allowed_origin || listed;
      has_source_header = true;
    } else if (known == http::Name::sec_fetch_site) {
      other_site = other_site || is_other_site(value);
      has_source_header = true;
    }
  }
  const bool is_link =
      head.method == "GET" && head.target == "/ui";  // other sites may link to /ui, which has no data
  if (!has_source_header && !is_link && !gets_fetch_metadata(scheme_, head.authority))
    return check_referer(head, is_own_page);
  if (!other_site || has_allowed_origin || is_link) return std::nullopt;
  return api::Problem{.code = api::Code::wrong_origin,
                      .detail =
                          "Sec-Fetch-Site shows that the request comes from a page of another origin, and it "
                          "has no Origin that is listed in security.api_origins"};
}

// Over plain HTTP to a host other than localhost, a browser's GET for an image, a script, a frame or a link
// carries neither Origin nor Sec-Fetch-Site. A page can suppress its Referer but can't forge it, so a
// browser's request must have an allowed Referer. The exception is navigating to one of ringside's own pages,
// for example from the address bar. Another site can trigger that too, but the request changes nothing and
// that site can't read the response.
std::optional<api::Problem> WebGuard::check_referer(const http::RequestHead& head, bool is_own_page) const {
  if (const auto referer = http::find(head.fields, "referer")) {
    const std::string_view origin = origin_of_url(*referer);
    if (is_same_origin(origin, scheme_, head.authority) || is_allowed_origin(origin)) return std::nullopt;
    return api::Problem{.code = api::Code::wrong_origin,
                        .detail = "the Referer's origin '" + std::string(origin) +
                                  "' is neither this listener's own nor in security.api_origins"};
  }
  const bool opens_page =
      head.method == "GET" && http::find(head.fields, "accept").value_or("").starts_with("text/html");
  if (!is_from_browser(head) || (is_own_page && opens_page)) return std::nullopt;
  return api::Problem{
      .code = api::Code::wrong_origin,
      .detail =
          "a browser sent this request without Origin, Sec-Fetch-Site or Referer, so it may "
          "come from a page of another site",
      .remedy = "Open the API at localhost or over HTTPS, or serve the app's pages on listen.ingress."};
}

// Whether Host names this node. A request without Host (HTTP/1.0) passes, because no browser omits it.
bool WebGuard::has_own_host(const http::RequestHead& head) const {
  if (allows_any_host_ || (head.http10 && head.authority.empty())) return true;
  const auto requested = routes::host_and_port(head.authority);
  if ((requested.port.empty() || requested.port == port_) && is_own_name(requested.host)) return true;
  return std::ranges::any_of(hosts_with_port_, [&requested](const auto& text) {
    const auto known = routes::host_and_port(text);
    return requested.port == known.port && routes::is_host(requested.host, known.host);
  });
}

bool WebGuard::is_own_name(std::string_view host) const {
  return std::ranges::any_of(host_names_, [&](const auto& name) { return routes::is_host(host, name); }) ||
         is_loopback(host) || (allows_any_ip_address_ && is_ip_address(host));
}

api::Problem WebGuard::wrong_host_problem(std::string_view authority) const {
  const std::string shown = "'" + std::string(authority) + "'";
  const std::string remedy = "; if this name is correct, add it to security.api_hosts (--security-api-hosts)";
  std::string detail;
  if (authority.empty())
    detail = "the request has no host; use localhost";
  else if (is_own_name(routes::host_and_port(authority).host))
    detail = shown + " has a different port from this listener, " + port_ + remedy;
  else
    detail = shown + " is not one of this node's host names" + remedy;
  return {.code = api::Code::wrong_host, .detail = std::move(detail)};
}

bool WebGuard::is_allowed_origin(std::string_view origin) const {
  return std::ranges::any_of(allowed_origins_,
                             [&](const auto& known) { return http::equals_ignore_case(origin, known); });
}

void api_route(const http::RequestHead& head, const Endpoints& endpoints, Route& out) {
  reset_route(out);
  switch (routes::header_key(head, out.key)) {
    case routes::Found::no: break;
    case routes::Found::bad: return refuse(out, api::Code::bad_key, out.key);
    case routes::Found::yes: out.target = head.target; return route_by_decoded_key(out);
  }
  if (head.target.starts_with(route_prefix)) return route_by_key_in_path(head.target, out);
  if (head.target.starts_with(nodes_prefix)) return route_to_named_node(head.target, out);
  if (const Endpoint* endpoint = endpoints.find(head.method, head.target, false))
    return route_to_endpoint(head.target, *endpoint, out);
  if (!head.target.starts_with(local_prefix)) return;
  const auto rest = head.target.substr(local_prefix.size());
  if (!rest.empty() && rest.front() != '/' && rest.front() != '?') return;
  out.kind = Route::Kind::local;
  set_app_target(head.target, rest, out);
}

std::string_view upgrade_of(const http::RequestHead& head, Upgrades permitted) {
  if (head.upgrade.empty() || permitted == Upgrades::none || head.method != "GET") return {};
  for (auto rest = head.upgrade; !rest.empty();) {
    const auto protocol = http::next_element(rest);
    if (http::equals_ignore_case(protocol, "websocket")) {
      if (http::find(head.fields, "sec-websocket-key") && http::find(head.fields, "sec-websocket-version"))
        return protocol;
    } else if (permitted == Upgrades::any && http::all_of(protocol, http::token_byte) &&
               !http::equals_ignore_case(protocol, "h2c")) {
      return protocol;
    }
  }
  return {};
}

// Refuses a request whose key comes from a forwarding header that ringside is going to replace. Otherwise the
// key would come from the client's value, while the app would see ringside's.
void refuse_replaced_field(const http::RequestHead& head, routes::Decision& decision) {
  for (const auto& field : head.fields)
    if (http::is_forwarding(field.known) &&
        std::ranges::any_of(decision.matched->keys,
                            [&](const routes::Key& key) { return key.reads_header(field.name); })) {
      decision.kind = routes::Decision::Kind::bad_key;
      decision.text = "the key is in " + std::string(field.name) +
                      ", which is only accepted from addresses in ingress.trusted";
    }
}

void ingress_route(const http::RequestHead& head, const Client& client, const config::Config& config,
                   const routes::Table& table, Route& out, routes::Body body) {
  using Kind = routes::Decision::Kind;
  reset_route(out);
  auto& decision = out.decision;
  const std::string address = table.wants_client() ? address_of_client(head, client, config) : std::string();
  routes::decide(head, config.ingress.hosts, table, address, decision, body);
  if (decision.kind == Kind::key && decision.matched != nullptr &&
      client.forwarded == config::ForwardedFields::replace)
    refuse_replaced_field(head, decision);
  out.body_read = body.text.size();
  switch (decision.kind) {
    case Kind::server: return;
    case Kind::wrong_host: return refuse(out, api::Code::wrong_host, decision.text);
    case Kind::no_route: return refuse(out, api::Code::no_route, decision.text);
    case Kind::ambiguous: return refuse(out, api::Code::bad_request, decision.text);
    case Kind::missing_key:
      refuse(out, api::Code::missing_key, decision.text);
      if (decision.matched != nullptr)
        out.problem.remedy = "Include the key where the detail says it is expected.";
      return;
    case Kind::bad_key:
      refuse(out, api::Code::bad_key, decision.text);
      if (decision.matched != nullptr)
        out.problem.remedy = "Fix the problem described in the detail and retry.";
      return;
    case Kind::needs_body: out.kind = Route::Kind::needs_body; return;
    case Kind::too_large:
      refuse(out, api::Code::body_too_large, decision.text);
      out.problem.remedy =
          "Send a smaller body, or change the route to take its key from the path or a header.";
      return;
    case Kind::encoded:
      refuse(out, api::Code::bad_key, decision.text);
      out.problem.status = 415;
      out.problem.remedy = "Send the body without compression.";
      return;
    case Kind::begin: out.kind = Route::Kind::begin; break;
    case Kind::key:
      out.kind = Route::Kind::key;
      out.key = decision.text;
      break;
    case Kind::local: out.kind = Route::Kind::local; break;
    case Kind::random: out.kind = Route::Kind::any; break;
    case Kind::session: out.kind = Route::Kind::session; break;
    case Kind::node:
      out.kind = Route::Kind::node;
      out.node = decision.text;
      break;
  }
  out.matched = decision.matched;
  if (out.matched != nullptr)
    out.upgrades = out.matched->rule.takes_upgrades() ? Upgrades::any : Upgrades::none;
  out.target = head.target;
}

void telemetry_route(const http::RequestHead& head, Route& out) {
  reset_route(out);
  if (!api::is_telemetry(routes::path_of(head.target)))
    refuse(out, api::Code::not_found, "listen.telemetry only serves the health checks and /metrics");
}

void route_of(const http::RequestHead& head, const Client& client, const config::Config& config,
              const routes::Table& table, const Endpoints& endpoints, Route& out, routes::Body body) {
  switch (client.listener) {
    case Listener::ingress: return ingress_route(head, client, config, table, out, body);
    case Listener::telemetry: return telemetry_route(head, out);
    case Listener::adapter:  // the adapter does its own routing
    case Listener::api: break;
  }
  api_route(head, endpoints, out);
  if (head.method == "OPTIONS" && out.endpoint != nullptr && out.endpoint->preflight != nullptr &&
      head.target.substr(out.endpoint->path.size()).starts_with('/'))
    return void(out.kind = Route::Kind::preflight);
  const auto verdict =
      client.access != nullptr ? client.access->determine_role(head, client.caller) : ApiAccess::Verdict{};
  if (client.guard != nullptr && !verdict.by_token) {
    if (auto problem = client.guard->refusal(head, out.kind == Route::Kind::api || out.endpoint != nullptr)) {
      reset_route(out);
      out.kind = Route::Kind::refused;
      out.problem = std::move(*problem);
      return;
    }
  }
  out.authorization_is_ours = verdict.authorization;
  if (out.kind == Route::Kind::refused) return;
  const Role needed = role_needed(head, out.kind);
  if (verdict.wrong_token || verdict.role < needed) return refuse_role(verdict, needed, out);
  if (out.kind == Route::Kind::api && !client.caller.is_local && !client.secured &&
      api::takes_secrets(head.method, routes::path_of(head.target)))
    refuse(out, api::Code::forbidden,
           "secrets are not accepted over an unencrypted connection; use https://, or call the node locally "
           "on its unix socket or a loopback listener");
}

}  // namespace ringside::worker

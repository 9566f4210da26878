#include "daemon/sockets/open_event.hpp"

#include "daemon/base/network.hpp"
#include "daemon/base/text.hpp"
#include "daemon/messages/limits.hpp"
#include "daemon/ring/hash.hpp"
#include "daemon/routes/host_names.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/sockets/limits.hpp"
#include "daemon/sockets/model/registry.hpp"
#include "daemon/worker/request/fields.hpp"
#include "proto/http/origin.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::sockets {
namespace {

// The headers of the handshake that later events repeat unchanged.
constexpr std::array<std::pair<std::string_view, http::Name>, 4> client_fields{
    {{"X-Forwarded-For", http::Name::x_forwarded},
     {"X-Forwarded-Host", http::Name::x_forwarded},
     {"Forwarded", http::Name::forwarded},
     {"X-Forwarded-Port", http::Name::x_forwarded}}};

// Returns the first element of a list header. Proxies append to these headers, so the first element is the
// one closest to the client.
std::string_view first_element_of(const http::RequestHead& head, std::string_view name) {
  std::string_view list = http::find(head.fields, name).value_or("");
  return http::next_element(list);
}

// The host that the client asked for, according to X-Forwarded-Host or Forwarded. Empty if neither names one.
std::string_view forwarded_host(const http::RequestHead& head) {
  // ringside itself copies Host into X-Forwarded-Host if the proxy has sent only Forwarded.
  const auto host = first_element_of(head, "x-forwarded-host");
  if (!host.empty() && host != head.authority) return host;
  for (auto pairs = first_element_of(head, "forwarded"); !pairs.empty();) {
    std::string_view value = http::trim(take_until(pairs, ';'));
    if (!http::equals_ignore_case(take_until(value, '='), "host")) continue;
    return take_prefix(value, "\"") ? take_until(value, '"') : value;
  }
  return host;
}

// Splits an authority, and leaves the port empty if it is the default of the scheme.
routes::HostAndPort normalised_site(std::string_view scheme, std::string_view authority) {
  auto site = routes::host_and_port(authority);
  if (site.port == (http::equals_ignore_case(scheme, "https") ? "443" : "80")) site.port = {};
  return site;
}

// Whether the page belongs to the site that the request was sent to. The scheme is not compared.
bool is_own_page(const http::Origin& page, const http::RequestHead& head, bool trusts_proxy) {
  if (page.scheme != "https" && page.scheme != "http") return false;
  const auto page_site = normalised_site(page.scheme, page.authority),
             direct = normalised_site(page.scheme, head.authority);
  const auto forwarded = trusts_proxy ? forwarded_host(head) : "";
  const auto site = forwarded.empty() ? direct : normalised_site(page.scheme, forwarded);
  if (page_site.host.empty() || !http::equals_ignore_case(page_site.host, site.host)) return false;
  if (page_site.port == site.port) return true;
  // Proxies often drop the port from the name (nginx's $host), and pass it in another header.
  if (!trusts_proxy || !site.port.empty()) return false;
  return page_site.port == first_element_of(head, "x-forwarded-port") ||
         (page_site.port == direct.port && http::equals_ignore_case(page_site.host, direct.host));
}

bool matches_origin(const http::Origin& page, const http::Origin& pattern) {
  const auto page_site = normalised_site(page.scheme, page.authority),
             listed = normalised_site(pattern.scheme, pattern.authority);
  return http::equals_ignore_case(page.scheme, pattern.scheme) && page_site.port == listed.port &&
         http::is_authority(page.authority) && routes::is_host(page_site.host, listed.host);
}

// Returns why the page may not open the socket, or an empty string if it may.
std::string origin_refusal(const http::RequestHead& head, const routes::Rule& rule,
                           const worker::Client& client) {
  if (std::ranges::count(rule.origins, "*") > 0) return "";
  // A page can omit Origin by making a fetch() whose response it can't read.
  if (!http::find(head.fields, http::Name::origin) &&
      worker::is_one_of(http::find(head.fields, http::Name::sec_fetch_site).value_or(""),
                        {"cross-site", "same-site"}))
    return "the handshake has no Origin, and Sec-Fetch-Site shows that it comes from a page of another "
           "origin";
  // TLS may have been terminated by a load balancer that we know nothing about, so a plaintext connection
  // accepts both http and https origins.
  const bool is_tls = client.secured || (client.trusted && worker::is_forwarded_from_tls(head));
  const auto quote_truncated = [](std::string_view text) {
    return quote(text.substr(0, limits::message_field_bytes));
  };
  for (const http::Field& field : head.fields) {
    if (field.known != http::Name::origin) continue;
    const http::Origin page(field.value);
    if (is_own_page(page, head, client.trusted) && (page.scheme == "https" || !is_tls)) continue;
    const auto is_listed = [&page](const auto& each) { return matches_origin(page, http::Origin(each)); };
    if (std::ranges::any_of(rule.origins, is_listed)) continue;
    const auto forwarded = client.trusted ? forwarded_host(head) : "";
    return "a page at " + quote_truncated(field.value) + " may not open a socket to " +
           quote_truncated(forwarded.empty() ? head.authority : forwarded) + (is_tls ? " over TLS" : "");
  }
  return "";
}

// Returns the origin of the site that a handshake was sent to, as that site's own pages would send it in a
// POST. This is derived from the handshake rather than from app.origin, because an app with several host
// names compares Origin with the request's host.
std::string origin_of_site(const http::RequestHead& for_app, std::string_view app_origin) {
  const http::Origin page(http::find(for_app.fields, http::Name::origin).value_or("")), app(app_origin);
  const auto forwarded = forwarded_host(for_app);
  std::string_view scheme = "http", authority = forwarded.empty() ? for_app.authority : forwarded;
  if (!http::is_authority(authority) || authority.size() > limits::message_field_bytes ||
      matches_origin(page, app))
    return std::string(app_origin);
  if (is_own_page(page, for_app, true) && page.authority.size() <= limits::message_field_bytes)
    std::tie(scheme, authority) = std::pair(page.scheme, page.authority);
  else if (http::equals_ignore_case(authority, app.authority))
    scheme = app.scheme;
  if (worker::is_forwarded_from_tls(for_app)) scheme = "https";
  if (normalised_site(scheme, authority).port.empty()) authority = routes::host_and_port(authority).host;
  std::string origin = std::string(scheme).append("://").append(authority);
  std::ranges::transform(origin, origin.begin(), http::lower);
  return origin;
}

}  // namespace

std::optional<Millis> socket_ttl_of(std::string_view text) {
  if (text.empty()) return std::nullopt;
  const auto ttl = worker::parse_ttl(text);
  return ttl ? std::optional<Millis>(std::min<Millis>(*ttl, limits::socket_ttl_max)) : std::nullopt;
}

std::optional<api::Problem> validate_handshake(const http::RequestHead& head, const routes::Rule& rule,
                                               const worker::Client& client, bool has_body) {
  using api::Code;
  if (auto refusal = origin_refusal(head, rule, client); !refusal.empty())
    return api::Problem{.code = Code::wrong_origin,
                        .detail = std::move(refusal),
                        .remedy =
                            "To allow this page, add its origin to the route's `origins`. If a proxy "
                            "rewrites Host, make it send X-Forwarded-Host and add it to ingress.trusted."};
  if (has_body) return api::Problem{Code::bad_request, "a socket handshake cannot have a body"};
  if (head.target.size() > limits::message_target_bytes)
    return api::Problem{
        .code = Code::bad_request,
        .detail = "a socket's path and query are limited to " + print_size(limits::message_target_bytes),
        .status = 414};
  if (!worker::asks_for_websocket(head)) return std::nullopt;
  if (http::find(head.fields, "sec-websocket-version") != "13")
    return api::Problem{.code = Code::bad_request,
                        .detail = "Sec-WebSocket-Version must be 13",
                        .status = 426,
                        .fields = {{"Sec-WebSocket-Version", "13"}}};
  if (decode_base64(http::find(head.fields, worker::nonce_field).value_or("")).value_or("").size() != 16)
    return api::Problem{Code::bad_request, "Sec-WebSocket-Key must be 16 bytes in base64"};
  return std::nullopt;
}

// The app's response body becomes a socket message, so this removes the headers that could make the response
// partial, compressed or cached. Sec-WebSocket-Key is kept only for WebSockets, because later code uses it to
// tell them from event streams.
http::RequestHead open_event_of(const http::RequestHead& handshake) {
  http::RequestHead open = handshake;
  const bool is_websocket = worker::asks_for_websocket(handshake);
  std::erase_if(open.fields, [is_websocket](const http::Field& field) {
    return worker::is_one_of(
        field.name, {"accept-encoding", "range", "if-none-match", "if-modified-since", "idempotency-key",
                     is_websocket ? "connection" : worker::nonce_field});
  });
  return open;
}

std::string flow_of_client(const std::string& address) {
  return std::to_string(ring::fingerprint32(Network::client_prefix(address)) % limits::client_flows);
}

// The result has one line for Host, one for the origin, one for each of client_fields, and one for the flow.
std::string describe_client(const http::RequestHead& for_app, std::string_view app_origin,
                            std::string_view flow) {
  static_assert(client_flow_line == 2 + client_fields.size());
  const auto empty_if_too_long = [](std::string_view value) {
    return value.size() <= limits::message_field_bytes ? value : "";
  };
  std::string lines(empty_if_too_long(for_app.authority));
  lines.append("\n").append(origin_of_site(for_app, app_origin));
  for (const auto& [name, known] : client_fields) {
    std::string values;
    for (const http::Field& field : for_app.fields)
      if (field.known == known && http::equals_ignore_case(field.name, name))
        values.append(values.empty() ? "" : ", ").append(field.value);
    lines.append("\n").append(empty_if_too_long(values));
  }
  return lines.append("\n").append(flow);
}

void restore_client(http::RequestHead& for_app, std::string_view client) {
  const auto host = take_until(client, '\n'), origin = take_until(client, '\n');
  for_app.authority = host.empty() ? http::Origin(origin).authority : host;
  http::add_internal_fields(for_app.fields, origin);
  for (const auto& [name, known] : client_fields)
    if (const auto value = take_until(client, '\n'); !value.empty())
      for_app.fields.emplace_back(name, value, known);
}

}  // namespace ringside::sockets

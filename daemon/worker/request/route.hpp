// Finds the destination of a client's request: a key's owner, this node's app, or (on the API listener only)
// a named node's app or the API itself. No I/O happens here. The rules are in proto/spec/forwarding.md,
// section "Keys".
//
// "The adapter" is the optional compatibility API that has its own listener (config::adapter_option).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/problem.hpp"
#include "daemon/base/address.hpp"
#include "daemon/config/config.hpp"
#include "daemon/routes/decide.hpp"
#include "daemon/worker/request/client.hpp"
#include "daemon/worker/request/endpoint.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Protects the API from web pages. Any page can make a visitor's browser send requests to addresses in the
// visitor's own network, either by DNS rebinding (a name in the page's domain resolves to such an address) or
// with a cross-site request. DNS rebinding is detected by a Host that isn't one of this node's names.
// Cross-site requests are detected by Origin and Sec-Fetch-Site, or by Referer if the browser sends neither.
// Clients other than browsers only need a correct Host.

// Checks the Host and Origin of one listener's requests. It is immutable, and allocates only when it refuses
// a request.
class WebGuard {
 public:
  // `listener` must have the port that was actually bound. `advertised` is the address that peers dial.
  WebGuard(const config::Config&, const Address& listener, const std::string& advertised);

  // Returns the reason to refuse this request, if there is one. `is_own_page` means that ringside serves the
  // request without the app, so a GET has no side effects.
  [[nodiscard]] std::optional<api::Problem> refusal(const http::RequestHead&, bool is_own_page = false) const;

 private:
  void add_host_name(const std::string&);
  // Whether the request's Host names this node.
  [[nodiscard]] bool has_own_host(const http::RequestHead&) const;
  [[nodiscard]] bool is_own_name(std::string_view host) const;
  [[nodiscard]] api::Problem wrong_host_problem(std::string_view authority) const;
  [[nodiscard]] std::optional<api::Problem> check_referer(const http::RequestHead&, bool is_own_page) const;
  [[nodiscard]] bool is_allowed_origin(std::string_view origin) const;

  std::string_view scheme_;              // the scheme of the listener's own origin
  std::string port_;                     // the listener's port; empty on a unix socket
  std::vector<std::string> host_names_;  // host names accepted with the listener's port or without a port
  std::vector<std::string> hosts_with_port_;  // the entries of security.api_hosts that include a port
  std::vector<std::string> allowed_origins_;
  bool allows_any_host_ = false;
  bool allows_any_ip_address_ = false;
};

// The protocols that a request may be upgraded to. Its connection then carries that protocol to the app.
enum class Upgrades : std::uint8_t { none, websocket, any };

struct Route {
  enum class Kind : unsigned char {
    key,
    local,
    any,    // no key; any node may serve it
    begin,  // no key; goes to a node with spare capacity
    node,
    session,  // the node that has the request's session (matched->rule.session)
    api,
    preflight,   // CORS preflight for an endpoint; browsers send no token, and it reveals nothing
    needs_body,  // the key is in the body; route again once more of it has arrived
    refused,
  };
  Kind kind = Kind::api;
  std::string key;        // the key's decoded bytes; set for Kind::key
  std::string node;       // a member's decoded name or address; set for Kind::node
  std::string other_app;  // id of another app that the adapter calls; only for Kind::local
  std::string target;     // path and query as the app sees them
  std::string prefix;     // path prefix that the app does not see; usually empty
  const routes::CompiledRule* matched = nullptr;  // the route that matched; null if none did
  Upgrades upgrades = Upgrades::websocket;
  std::size_t body_read = 0;           // bytes of the body that were read to find the key
  const Endpoint* endpoint = nullptr;  // set for an API call that ringside handles without the app
  bool calls_actor = false;            // the adapter calls a method of an actor
  bool authorization_is_ours = false;  // Authorization holds an API token, so hide it from the app
  api::Problem problem;                // the error to send; set for Kind::refused
  routes::Decision decision;           // scratch memory that ingress_route() reuses

  // --- for a feature that starts a request in place of the client's (ClientRequest::forward())
  http::Field feature_field{};             // a Ringside-* header for a feature; its name must be a literal
  std::optional<routes::TurnMode> turn{};  // overrides how `matched` lets requests share the key
  std::optional<Millis> timeout{};         // overrides the timeout of `matched`
};

// The routing functions below overwrite `out` and reuse its memory, because they run for every request.

// Finds the route on the API listener. The Ringside-Key header holds the key's literal bytes and takes
// precedence over the path, so a request that has it always goes to the app. Ringside-Key-Bin holds the key
// in base64, like binary gRPC metadata. In /v1/route/{key}/{path} the key is one percent-encoded segment, as
// is the name in /v1/nodes/{name}/{path}.
void api_route(const http::RequestHead&, const Endpoints&, Route& out);

// Returns the first permitted protocol that the request offers to upgrade to, as a view into the head, or an
// empty view if there is none. Only a GET can be upgraded, and an upgrade to websocket also needs the
// handshake headers (RFC 6455 4.1).
std::string_view upgrade_of(const http::RequestHead&, Upgrades);

// Finds the route on the ingress listener, where every request is for an app (routes::decide).
void ingress_route(const http::RequestHead&, const Client&, const config::Config&, const routes::Table&,
                   Route& out, routes::Body = {});

// Finds the route for any listener, and checks that the client may use that listener and that destination.
void route_of(const http::RequestHead&, const Client&, const config::Config&, const routes::Table&,
              const Endpoints&, Route& out, routes::Body = {});

}  // namespace ringside::worker

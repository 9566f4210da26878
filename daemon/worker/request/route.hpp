// Finds the destination of a client's request: a key's owner, this node's app, or (API listener only) a named
// node's app or the API itself. Pure; the rules are in proto/spec/forwarding.md, section "Keys".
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
#include "proto/http/message.hpp"

namespace ringside::worker {

// Protects the API from web pages. Any page can make its visitor's browser send requests to addresses in the
// visitor's own network: under a name of the page's domain that resolves there (DNS rebinding), or across
// sites. The first is detected by a Host that is not one of this node's names, the second by what browsers
// say about the page: Origin and Sec-Fetch-Site, or Referer where they send neither. Other programs only need a
// correct Host.

// Checks the Host and Origin of one listener's requests. It is immutable, and allocates only to refuse.
class WebGuard {
 public:
  // `listener` must have the port that was actually bound. `advertised` is the address that peers dial.
  WebGuard(const config::Config&, const Address& listener, const std::string& advertised);

  // The reason to refuse this request, if there is one. `is_own_page`: ringside answers it without the app, so a
  // GET has no side effects.
  [[nodiscard]] std::optional<api::Problem> refusal(const http::RequestHead&, bool is_own_page = false) const;

 private:
  void add_name(const std::string&);
  [[nodiscard]] bool is_own(const http::RequestHead&) const;
  [[nodiscard]] bool is_own_name(std::string_view host) const;
  [[nodiscard]] api::Problem wrong_host(std::string_view authority) const;
  [[nodiscard]] std::optional<api::Problem> check_referer(const http::RequestHead&, bool is_own_page) const;
  [[nodiscard]] bool is_listed(std::string_view origin) const;

  std::string_view scheme_;         // the scheme of the listener's own origin
  std::string port_;                // the listener's port; empty on a unix socket
  std::vector<std::string> names_;  // host names accepted with the listener's port or without a port
  std::vector<std::string> exact_;  // the items of security.api_hosts that have a port (name:port)
  std::vector<std::string> origins_;
  bool any_host_ = false;
  bool any_address_ = false;
};

// The protocols that a request may be upgraded to. Its connection then carries that protocol to the app.
enum class Upgrades : std::uint8_t { none, websocket, any };

struct Route {
  enum class Kind : unsigned char {
    key,
    local,
    any,    // no key: any node
    begin,  // no key: a node with room
    node,
    session,  // the node of the request's session (matched->rule.session)
    api,
    preflight,   // OPTIONS for a stream. A browser sends it without a token, and the response tells nothing
    needs_body,  // the key is in the body: find the route again with more of it
    refused,
  };
  Kind kind = Kind::api;
  std::string key;          // the key's decoded bytes; set for Kind::key
  std::string node;         // a member's decoded name or address; set for Kind::node
  std::string other_app;    // id of another app that the adapter calls; only for Kind::local
  std::string target;       // path and query as the app sees them
  std::string_view socket;  // Metadata::socket, if the request is a handshake
  std::string prefix;       // path prefix that the app does not see; usually empty
  const routes::CompiledRule* matched = nullptr;  // the route that matched; null if none did
  Upgrades upgrades = Upgrades::websocket;
  std::size_t body_read = 0;           // bytes of the body that were read to find the key
  bool of_state = false;               // a call for the key's state, not for the app
  bool calls_actor = false;            // the adapter calls a method of an actor
  bool authorization_is_ours = false;  // Authorization had an API token; hidden from the app
  api::Problem problem;                // the error to send; set for Kind::refused
  routes::Decision decision;           // scratch memory that ingress_route() reuses
};

// The calls for messages. A key follows as the next segment.
inline constexpr std::string_view send_prefix = "/v1/send", messages_prefix = "/v1/messages";
// A path of the app follows the first of these. Only members call the second.
inline constexpr std::string_view pauses_prefix = "/v1/pauses", deliveries_prefix = "/v1/deliveries/";
inline constexpr std::string_view streams_page = "/v1/streams", sockets_prefix = "/v1/sockets";
// What members call for sockets (proto/spec/forwarding.md): an owner at an entry, and any member at an owner.
inline constexpr std::string_view push_path = "/v1/rosters/push", report_path = "/v1/rosters/report";

// The routing functions below overwrite `out` and reuse its memory, because they run for every request.

// The Ringside-Key header holds the key's literal bytes and takes precedence over the path: a request that
// has it is always for the app. Ringside-Key-Bin holds them in base64, like binary gRPC metadata. In
// /v1/route/{key}/{path} the key is one percent-encoded segment, as is the name in /v1/nodes/{name}/{path}.
void api_route(const http::RequestHead&, Route& out);

// Returns the first permitted protocol that the request offers to upgrade to, as a view into the head; empty:
// no upgrade. Only a GET is upgraded, and to websocket only if it has the handshake fields (RFC 6455 4.1).
std::string_view upgrade_of(const http::RequestHead&, Upgrades);

// Finds the route on the ingress listener, where every request is for an app (routes::decide).
void ingress_route(const http::RequestHead&, const Client&, const config::Config&, const routes::Table&,
                   Route& out, routes::Body = {});

// Finds the route for any listener, and checks that the client may use that listener and that destination.
void route_of(const http::RequestHead&, const Client&, const config::Config&, const routes::Table&,
              Route& out, routes::Body = {});

}  // namespace ringside::worker

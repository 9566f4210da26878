// Finds the destination of a client's request: a key's owner, this node's app, or (API listener only) a named
// node's app or the API itself. Pure; the rules are in proto/spec/forwarding.md, section "Keys".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/api/problem.hpp"
#include "daemon/routes/decide.hpp"
#include "daemon/worker/downstream/client.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// The protocols that a request may be upgraded to. Its connection then carries that protocol to the app.
enum class Upgrades : std::uint8_t { none, websocket, any };

struct Route {
  enum class Kind : unsigned char {
    key,
    local,
    any,  // no key: any node
    node,
    session,  // the node of the request's session (entry->rule.session)
    api,
    refused,
  };
  Kind kind = Kind::api;
  std::string key;                       // bytes, decoded; with Kind::key
  std::string node;                      // name or address of a member, decoded; with Kind::node
  std::string other_app;                 // app in dapr.apps whose ringside gets it; with Kind::local
  std::string target;                    // path and query as the app sees them
  std::string prefix;                    // path prefix that the app does not see; usually empty
  const routes::Entry* entry = nullptr;  // matched entry of `routes`, with its limits; null: general limits
  Upgrades upgrades = Upgrades::websocket;
  bool of_state = false;               // for the key's state, not for the app
  bool calls_actor = false;            // listen.dapr calls a method of an actor
  bool authorization_is_ours = false;  // Authorization held an API token; hidden from the app
  api::Problem problem;                // with Kind::refused
  routes::Decision decision;           // memory for ingress_route
};

// These functions overwrite `out` and reuse its memory, because they run for every request.

// The Ringside-Key header holds the key's literal bytes and takes precedence over the path: a request that
// has it is always for the app. Ringside-Key-Bin holds them in base64, like binary gRPC metadata. In
// /v1/route/{key}/{path} the key is one percent-encoded segment, as is the name in /v1/nodes/{name}/{path}.
void api_route(const http::RequestHead&, Route& out);

// Returns the first permitted protocol that the request offers to upgrade to, as a view into the head; empty:
// no upgrade. Only a GET is upgraded, and to websocket only if it has the handshake fields (RFC 6455 4.1).
std::string_view upgrade_of(const http::RequestHead&, Upgrades);

// On the ingress listener everything is for an app (routes::decide).
void ingress_route(const http::RequestHead&, const Client&, const config::Config&, const routes::Table&,
                   Route& out);

// Finds the route for any listener, and checks that the client may use that listener and that destination.
void route_of(const http::RequestHead&, const Client&, const config::Config&, const routes::Table&,
              Route& out);

}  // namespace ringside::worker

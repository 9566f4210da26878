// What is known about a client when its connection is accepted. It is the same for all its requests.
#pragma once

#include <cstdint>
#include <string>

#include "daemon/config/config.hpp"
#include "daemon/worker/downstream/api_access.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class WebGuard;

enum class Listener : std::uint8_t {
  api,        // listen.api: the API, and requests for the apps
  ingress,    // listen.ingress: only requests for the apps
  telemetry,  // listen.telemetry: only health pages and metrics
  dapr,       // listen.dapr: the API of Dapr
};

struct Client {
  Listener listener = Listener::api;
  config::ForwardedFields forwarded =
      config::ForwardedFields::replace;  // how its X-Forwarded-* fields are treated
  std::string address;                   // "unix" for a unix socket, "unknown" if a PROXY header has none
  bool announced = false;                // the connection begins with a PROXY header
  bool secured = false;                  // it uses TLS
  const WebGuard* guard = nullptr;       // of this listener; null: every request is allowed
  const ApiAccess* access = nullptr;     // of this listener; null: every request has all rights
  ApiAccess::Caller caller{};
  std::uint64_t number = 0;  // random id of this connection
};

// Applies the options of `ingress` to a client with this address.
Client client_of_ingress(const config::Config&, std::string address);

// The request's client address. If the connection comes from a trusted proxy, this is the last address in
// X-Forwarded-For that is not in `ingress.trusted`. Otherwise it is the connection's address.
std::string address_of_client(const http::RequestHead&, const Client&, const config::Config&);

}  // namespace ringside::worker

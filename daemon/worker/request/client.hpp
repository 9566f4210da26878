// What is known about a client when its connection is accepted. All requests on the connection share it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/role.hpp"
#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"
#include "daemon/security/tokens.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Determines the role of a request on an API listener, either from a token in security.api_token_file or from
// where the connection comes from. Without a token file, every request has the role ops, because the listener
// is then either on the loopback interface or was opened with security.insecure. With a token file, the roles
// are as follows (see config/guide/operations/security.md):
//
//   a token                          its role
//   unix socket, uid 0 or our own    ops
//   unix socket, loopback            app
//   anything else                    nothing
//
// Each instance belongs to one worker. The tokens may be replaced between requests.
class ApiAccess {
 public:
  explicit ApiAccess(const Address& listener)
      : listener_is_local_(listener.is_loopback() || listener.is_unix()) {}
  void set_tokens(security::TokensPtr tokens) { tokens_ = std::move(tokens); }

  // Where a connection comes from. For a unix socket, caller() asks the kernel which user is at the other
  // end.
  struct Caller {
    bool is_local = true;     // the listener is on the loopback interface or a unix socket
    bool is_operator = true;  // root or the daemon's user, through a unix socket
  };
  [[nodiscard]] Caller caller(int socket) const;

  struct Verdict {
    Role role = Role::ops;
    bool by_token = false;       // the request has a valid token, so WebGuard does not check it
    bool wrong_token = false;    // the request has an invalid token in Ringside-Token
    bool authorization = false;  // the token is in Authorization, so that header isn't passed to the app
  };
  [[nodiscard]] Verdict determine_role(const http::RequestHead&, const Caller&) const;

 private:
  bool listener_is_local_;
  security::TokensPtr tokens_;
};

class WebGuard;

enum class Listener : std::uint8_t {
  api,        // listen.api: the API, and requests for the apps
  ingress,    // listen.ingress: only requests for the apps
  telemetry,  // listen.telemetry: only health pages and metrics
  adapter,    // config::adapter_option: the optional compatibility API
};

struct Client {
  Listener listener = Listener::api;
  // How the client's X-Forwarded-* headers are treated.
  config::ForwardedFields forwarded = config::ForwardedFields::replace;
  std::string address;                // "unix" for a unix socket, "unknown" if a PROXY header has none
  bool trusted = false;               // the address is in ingress.trusted
  bool announced = false;             // the connection begins with a PROXY header
  bool secured = false;               // the connection uses TLS
  const WebGuard* guard = nullptr;    // blocks cross-site browser requests; null: no check
  const ApiAccess* access = nullptr;  // assigns roles to requests; null: every request has all rights
  ApiAccess::Caller caller{};
  std::uint64_t number = 0;  // random id of this connection
};

// Creates the Client for a connection from `address`, applying the `ingress` options.
Client client_of_ingress(const config::Config&, std::string address);

// The request's client address. If the connection comes from a trusted proxy, this is the last address in
// X-Forwarded-For that is not in `ingress.trusted`. Otherwise it is the connection's address.
std::string address_of_client(const http::RequestHead&, const Client&, const config::Config&);

// The limits that a worker applies to its clients, by default from limits.hpp. Tests use shorter times.
struct ClientLimits {
  Duration head_time = limits::head_time;
  Duration idle_time = limits::idle_time;
  Duration body_grace = limits::body_grace;
  std::size_t connections = limits::client_connections;
};

}  // namespace ringside::worker

// Which role a request on an API listener has: by a token of security.api_token_file, or by where the
// connection comes from. Without a token file every request has the role ops: such a listener is on the
// loopback interface, or was opened with security.insecure. With a token file (config/README.md has the
// table):
//
//   a token                          its role
//   unix socket, uid 0 or our own    ops
//   unix socket, loopback            app
//   anything else                    nothing
//
// Belongs to one worker. The tokens may be replaced between two requests.
#pragma once

#include <string_view>

#include "daemon/base/address.hpp"
#include "daemon/base/role.hpp"
#include "daemon/security/tokens.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class ApiAccess {
 public:
  explicit ApiAccess(const Address& listener) : local_(listener.is_loopback() || listener.is_unix()) {}
  void set_tokens(security::TokensPtr tokens) { tokens_ = std::move(tokens); }

  // Describes a new connection, and does not change when tokens do. For a unix socket it asks the kernel who
  // is at the other end.
  struct Caller {
    bool is_local = true;     // the listener is on the loopback interface or a unix socket
    bool is_operator = true;  // root or the daemon's user, through a unix socket
  };
  [[nodiscard]] Caller caller(int socket) const;

  struct Verdict {
    Role role = Role::ops;
    bool by_token = false;       // it has a valid token, which no foreign web page has
    bool wrong_token = false;    // it has an invalid token in Ringside-Token
    bool authorization = false;  // the token is in Authorization, so that field is not passed to the app
  };
  [[nodiscard]] Verdict judge(const http::RequestHead&, const Caller&) const;

 private:
  bool local_;
  security::TokensPtr tokens_;
};

}  // namespace ringside::worker

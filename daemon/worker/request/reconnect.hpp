// Rejects a WebSocket or an EventSource in a way that makes it reconnect (decisions/0119). No I/O happens
// here.
//
// These clients can't see why an HTTP error occurred. A browser's EventSource never reconnects after one
// (HTML, "Server-sent events"), and neither does graphql-ws. So after a transient failure, we accept the
// connection and then end it right away.
#pragma once

#include "daemon/api/problem.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// The kind of client that can be asked to reconnect, if any.
enum class Reconnects : std::uint8_t { no, websocket, event_source };

// Works out the kind of client from its request. `is_socket_route` means that the request is a valid
// handshake on a route with `socket: true`, or the request that ringside builds from one to ask the app
// whether to accept it.
[[nodiscard]] Reconnects reconnects(const http::RequestHead&, bool is_socket_route);

// Whether the same request may succeed if it is retried shortly. Only ringside's own errors have a code.
[[nodiscard]] bool is_transient(int status, std::optional<api::Code>);

// The transient error that the client would otherwise get.
struct Refusal {
  int status;
  std::optional<api::Code> code{};
  Millis retry_after{};
};
// Returns the response to send instead of a transient error. This is either a 101 with a Close frame (1012 or
// 1013) as its body, or an event stream that only sets the reconnection delay. `client` must not be
// Reconnects::no.
[[nodiscard]] api::Response ask_to_reconnect(const http::RequestHead&, Reconnects client, const Refusal&,
                                             Rng&);

}  // namespace ringside::worker

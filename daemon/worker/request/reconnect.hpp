// Turns a WebSocket or an EventSource away so that it comes back (decisions/0119). Pure.
//
// An HTTP error tells such a client nothing about its cause. A browser's EventSource never reconnects after one (HTML,
// "Server-sent events"), and neither does graphql-ws. So for a transient failure we accept the connection and end it at once.
#pragma once

#include "daemon/api/problem.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

enum class Reconnects : std::uint8_t { no, websocket, event_source };

// Tells the kind of client from its request. `is_held`: it is a valid handshake on a route with `socket: true`, or the
// open that was made of one.
[[nodiscard]] Reconnects reconnects(const http::RequestHead&, bool is_held);

// Whether the same request may succeed in a moment. Only ringside's own errors have a code.
[[nodiscard]] bool is_transient(int status, std::optional<api::Code>);

struct Refusal {
  int status;
  std::optional<api::Code> code{};
  Millis retry_after{};
};
// Returns what the client gets in place of a transient refusal: status 101 with a Close frame (1012 or 1013) as its
// body, or an event stream with nothing but the time to wait. `client` must not be Reconnects::no.
[[nodiscard]] api::Response ask_to_reconnect(const http::RequestHead&, Reconnects client, const Refusal&,
                                             Rng&);

}  // namespace ringside::worker

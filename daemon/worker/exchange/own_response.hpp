// Responses that this node generates itself. Error responses explain why no app responded, whether an app may
// have run the request, and what to do about it.
#pragma once

#include "daemon/worker/exchange/downstream.hpp"
#include "daemon/worker/exchange/stage.hpp"
#include "daemon/worker/request/reconnect.hpp"

namespace ringside::worker {

// Builds the status and headers of a response. The result points into the argument. An empty body is framed
// as no body.
[[nodiscard]] http::ResponseHead head_of(const api::Response&);
// Sends a complete response, with the extra headers in `more`. `to_head` means that the request's method was
// HEAD, so the body is omitted.
void send_whole(Downstream&, const api::Response&, bool to_head, std::span<const http::Field> more = {});

// Decides whether the client should be asked to reconnect instead of receiving this error
// (request/reconnect.hpp), and if so, returns the kind of client. An error status from the app is only
// replaced for sockets that ringside holds. In all other cases the app talks to the client itself.
[[nodiscard]] Reconnects reconnecting_client_kind(const IncomingRequest&, const Refusal&);

// On the node that the client is connected to, adds Ringside-Owner and Ringside-Forward-Attempts for a
// request that was routed by key, whichever node generated the response. `attempts` provides the storage for
// the second header's value.
void add_routing_fields(std::vector<http::Field>&, const IncomingRequest&, const forward::Routing&,
                        std::string& attempts);

// Builds the error for a request that routing has given up on. `last_failure` says why its last attempt
// failed.
[[nodiscard]] api::Problem describe(const forward::GiveUp&, const api::View&, const IncomingRequest&,
                                    const forward::Routing&, const std::string& last_failure);
// Names the target of the last attempt for use in error messages, such as "the owner b".
[[nodiscard]] std::string receiver_of(const IncomingRequest&, const forward::Routing&);
// Adds X-Should-Retry: false unless the request is safe to retry. Call it for errors with `executed: maybe`,
// because clients such as OpenAI's otherwise retry every request after a 5xx.
void forbid_retry(std::vector<http::Field>&, const IncomingRequest&);
// Adds the key and the routing details to the problem, and sends it as an HTTP or gRPC error.
void send_problem(Downstream&, api::Problem, Context&, const IncomingRequest&, const forward::Routing&,
                  Pipeline&);

}  // namespace ringside::worker

// Hands a client's read of a stream over to a StreamReader, which ends the exchange. On listen.api, the path
// names the stream. Otherwise the app names it in the Ringside-Stream response header.
#pragma once

#include "daemon/streams/wire.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::streams {

inline constexpr std::string_view stream_field = "Ringside-Stream";

void serve_read(worker::HttpExchange&);  // GET and HEAD /v1/stream/{key}/{name}

// Whether a response with this status may have Ringside-Stream.
[[nodiscard]] bool may_name_stream(const worker::IncomingRequest&, int status);
[[nodiscard]] std::optional<std::string_view> named_stream(const worker::Response&);  // its Ringside-Stream
// Combines the value of Ringside-Stream with the options in the client's request.
[[nodiscard]] Result<StreamRead, api::Problem> read_named_by_app(worker::HttpExchange&,
                                                                 std::string_view field);
// Replaces the app's response with the stream that it has named.
void follow_named_stream(worker::HttpExchange&, const http::ResponseHead& app_response,
                         std::string_view field);

}  // namespace ringside::streams

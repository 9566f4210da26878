// Recognises and accepts the handshake of a WebSocket or an event stream (RFC 6455 4.2; HTML, "Server-sent
// events"). No I/O happens here.
#pragma once

#include <initializer_list>
#include <string_view>

#include "daemon/api/api.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

inline constexpr std::string_view nonce_field = "sec-websocket-key";

[[nodiscard]] bool asks_for_websocket(const http::RequestHead&);
[[nodiscard]] bool is_handshake(const http::RequestHead&);  // for a WebSocket or an EventSource

// Builds the response that accepts the client's handshake. It includes the app's headers, except those that
// describe the app's response body.
[[nodiscard]] api::Response accepting_response(const http::RequestHead& client_handshake,
                                               const http::ResponseHead& app_response);

// Whether `word` is in `words`, ignoring case.
[[nodiscard]] bool is_one_of(std::string_view word, std::initializer_list<std::string_view> words);

}  // namespace ringside::worker

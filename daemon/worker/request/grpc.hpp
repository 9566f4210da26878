// What gRPC requires of a proxy beyond HTTP/2: reporting errors as trailers-only responses, and honouring the
// caller's timeout. No I/O happens here. See proto/spec/forwarding.md, section "gRPC".
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/api.hpp"
#include "daemon/base/time.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// The gRPC status codes that ringside returns, with their official names and numbers.
enum class GrpcStatus : std::uint8_t {
  ok = 0,
  unknown = 2,
  invalid_argument = 3,
  deadline_exceeded = 4,
  already_exists = 6,
  permission_denied = 7,
  resource_exhausted = 8,
  unimplemented = 12,
  internal = 13,
  unavailable = 14,
  unauthenticated = 16,
};

[[nodiscard]] bool is_grpc_type(std::string_view content_type) noexcept;
[[nodiscard]] bool is_grpc(const std::vector<http::Field>&) noexcept;  // by the content type
// Returns the gRPC status of a complete response, from its trailers or, for a trailers-only response, its
// headers. "0" is OK, and an empty result means that there is no status.
[[nodiscard]] std::string_view grpc_status_of(const http::ResponseHead&, const http::Trailers&) noexcept;
// Every message starts with a five-byte prefix that holds a flag and the length (gRPC over HTTP2,
// "Length-Prefixed-Message").
inline constexpr std::string_view empty_grpc_message{"\0\0\0\0\0", 5};
[[nodiscard]] bool has_grpc_message(std::string_view body) noexcept;  // whether a whole message has arrived
// Whether the path is /SERVICE/METHOD, with a dotted or capitalised service: /shop.Cart/Alarm, /Cart/Alarm.
[[nodiscard]] bool is_grpc_method(std::string_view path) noexcept;
// Whether a request has the gRPC content type, no query, and a path that ends in /SERVICE/METHOD or in a
// capitalised name. The content type alone proves nothing, because any client can send it, even to a handler
// that doesn't speak gRPC.
[[nodiscard]] bool calls_grpc_method(const http::RequestHead&) noexcept;
[[nodiscard]] std::optional<Millis> parse_grpc_timeout(std::string_view) noexcept;
[[nodiscard]] std::string encode_grpc_message(std::string_view);  // for the grpc-message header
// Renders an error as a trailers-only gRPC response.
[[nodiscard]] api::Response render_for_grpc(const api::Problem&);

}  // namespace ringside::worker

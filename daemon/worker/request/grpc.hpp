// What gRPC requires of a proxy beyond HTTP/2: errors as a status in the head of an empty response
// (trailers-only), and the caller's timeout. Pure. See proto/spec/forwarding.md, section "gRPC".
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
// The status of a complete response, from its trailers or a trailers-only head. "0" is OK; empty: no status.
[[nodiscard]] std::string_view grpc_status_of(const http::ResponseHead&, const http::Trailers&) noexcept;
// A message has a prefix of five bytes: a flag, and its length (gRPC over HTTP2, "Length-Prefixed-Message").
inline constexpr std::string_view empty_grpc_message{"\0\0\0\0\0", 5};
[[nodiscard]] bool has_grpc_message(std::string_view body) noexcept;  // whether a whole message has arrived
// Whether the path is /SERVICE/METHOD, with a dotted or capitalised service: /shop.Cart/Alarm, /Cart/Alarm.
[[nodiscard]] bool is_grpc_method(std::string_view path) noexcept;
// Whether a request has the content type of gRPC, no query, and a path that ends in such a method or in a
// capitalised name. Any client can send the content type alone, also to a handler that knows no gRPC.
[[nodiscard]] bool calls_grpc_method(const http::RequestHead&) noexcept;
[[nodiscard]] std::optional<Millis> parse_grpc_timeout(std::string_view) noexcept;
[[nodiscard]] std::string encode_grpc_message(std::string_view);  // for the field grpc-message
[[nodiscard]] api::Response render_for_grpc(const api::Problem&);

}  // namespace ringside::worker

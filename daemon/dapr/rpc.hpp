// Dapr's gRPC API for actors (dapr.proto.runtime.v1.Dapr). Each call is translated into a request of the HTTP
// API. Messages are read by field number, with Protozero.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/dapr/errors.hpp"
#include "daemon/dapr/request.hpp"

namespace ringside::dapr {

inline constexpr std::string_view service_path = "/dapr.proto.runtime.v1.Dapr/";

// The kind of Protobuf message that a gRPC method returns.
enum class Reply : unsigned char {
  empty,     // google.protobuf.Empty
  data,      // the body in field 1: InvokeActorResponse, GetActorStateResponse
  metadata,  // GetMetadataResponse
};

// A gRPC call, translated into the equivalent request of Dapr's HTTP API.
struct Rpc {
  std::string_view method{};  // the HTTP method
  Target target{};
  std::string path{};  // `target` written as a path of the HTTP API
  std::vector<std::pair<std::string, std::string>> headers{};
  std::string body{};
  Reply reply = Reply::empty;
};

// Returns an error (status 501) if ringside doesn't implement the method. `name` is the path after
// service_path. The check doesn't need the request message, so it also works for streaming calls.
[[nodiscard]] std::optional<Error> refusal_of_rpc(std::string_view name);
// Translates a call that refusal_of_rpc() has accepted. The error (400) says what is malformed.
[[nodiscard]] Result<Rpc, Error> read_rpc(std::string_view name, std::string_view message);

// Size of the prefix before each gRPC message (gRPC over HTTP/2, "Length-Prefixed-Message").
inline constexpr std::size_t prefix_bytes = 5;
// Strips the prefix. Errors: 501 if the message is compressed, 400 unless `bytes` is exactly one message.
[[nodiscard]] Result<std::string_view, Error> unframe(std::string_view bytes);
// Adds the length prefix to a gRPC message.
[[nodiscard]] std::string frame(std::string_view message);

[[nodiscard]] std::string data_message(std::string_view data);  // a message with bytes in field 1
[[nodiscard]] std::string metadata_message(std::string_view app_id, std::string_view version);

}  // namespace ringside::dapr

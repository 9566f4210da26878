// Answers that are kept for repeats of their requests (Idempotency-Key): which requests have one, and the response as
// bytes in the store. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "daemon/state/row.hpp"
#include "daemon/worker/request/fields.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Names the request if its answer is kept: it has an Idempotency-Key, and its method is none that only reads. Otherwise
// zero.
[[nodiscard]] state::RepeatId repeat_id(const http::RequestHead&, std::string_view key);

// A digest of the request's Authorization and Cookie fields, in hex. The app cannot check these for a repeat, so the stored
// answer has the digest in this field, and goes only to a request with the same one.
[[nodiscard]] std::string credentials_of(const http::RequestHead&, state::RepeatId);
inline constexpr std::string_view credentials_field = "Ringside-Credentials";

// Whether a repeat is to get this answer, and not to run again: not if the answer asks for credentials (401, 403, 407) or
// for a repeat (408, 425, 429, 5xx).
[[nodiscard]] bool is_final(int status) noexcept;

// A response that has arrived as a whole, and owns its bytes.
struct WholeResponse {
  OwnedReply head;
  std::string body{};
  std::optional<http::OwnedTrailers> trailers{};  // of a response with a body
};

// As an HTTP/1.1 message (RFC 9112), and back. None: these bytes are no response.
[[nodiscard]] std::string to_bytes(http::ResponseHead head, std::string_view body, const http::Trailers&);
[[nodiscard]] std::optional<WholeResponse> parse_response(std::string_view bytes);

}  // namespace ringside::worker

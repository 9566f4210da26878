// Answers that are kept for repeats of their requests (Idempotency-Key): which requests have one, and the response as
// bytes in the store. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "daemon/security/secret.hpp"
#include "daemon/state/row.hpp"
#include "daemon/worker/request/fields.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Names the request if its answer is kept: it has an Idempotency-Key, and its method is none that only reads. Otherwise
// zero.
[[nodiscard]] state::RepeatId repeat_id(const http::RequestHead&, std::string_view key);

// Whether a field differs between the tries of one request, and says nothing about who sends it: tracing, request ids,
// counters of retries, timeouts, and the way that it has taken. Any other field may hold credentials.
[[nodiscard]] bool changes_with_each_try(std::string_view field_name) noexcept;

// What a repeat has to share with the first request, beside its RepeatId. The app cannot check a repeat, so the stored
// response has both digests, in hex. They include the id: the store does not show which requests have one sender.
class Fingerprint {
 public:
  static constexpr std::string_view credentials_field = "Ringside-Credentials", body_field = "Ringside-Body";

  Fingerprint(const http::RequestHead&, state::RepeatId);
  void add_body(std::string_view);

  // Of all fields but those that change with each try, in any order and any case of their names.
  [[nodiscard]] const std::string& credentials() const { return credentials_; }
  [[nodiscard]] std::string body() const;

 private:
  std::string credentials_;
  security::Sha256 body_;
  // Clients choose another boundary for each try of a multipart body (findings/openai-retry-changes-the-body.sh). So
  // `mark_` takes the place of each delimiter (RFC 2046 5.1.1). Empty: the body has no parts.
  std::string delimiter_, mark_;
  std::string tail_;  // of the body so far: a delimiter may begin in it
};

// Whether a repeat is to get this answer, and not to run again: not if the answer asks for credentials (401, 403, 407) or
// for a repeat (408, 425, 429, 5xx).
[[nodiscard]] bool is_final(int status) noexcept;

// A response that has arrived as a whole, and owns its bytes.
struct WholeResponse {
  OwnedReply head;
  std::string body{};
  std::optional<http::OwnedTrailers> trailers{};  // of a response that does not end with its head
};

// As an HTTP/1.1 message (RFC 9112), and back. None: these bytes are no response.
[[nodiscard]] std::string to_bytes(http::ResponseHead head, std::string_view body, const http::Trailers&);
[[nodiscard]] std::optional<WholeResponse> parse_response(std::string_view bytes);

}  // namespace ringside::worker

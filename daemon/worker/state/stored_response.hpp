// Responses that are stored so that a retry with the same Idempotency-Key can be given the same response.
// This file decides which responses are stored and how they are serialised. Pure: no clock, I/O or threads.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "daemon/keys/access.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/worker/request/fields.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

// Returns the id of a request whose response is stored: one with an Idempotency-Key and a method that is not
// read-only. Returns zero for any other request.
[[nodiscard]] keys::RepeatId repeat_id(const http::RequestHead&, std::string_view key);

// Whether a header differs between the attempts of one request and does not identify the sender: tracing,
// request ids, retry counters, timeouts and proxy headers. Any other header may hold credentials.
[[nodiscard]] bool changes_with_each_try(std::string_view field_name) noexcept;

// Digests of a request's headers and body, which are stored with the response. A retry gets the stored
// response only if its digests match, because the app cannot check a request that it never sees. Both digests
// are salted with the RepeatId, so the store does not reveal which requests share a sender.
class Fingerprint {
 public:
  static constexpr std::string_view credentials_field = "Ringside-Credentials", body_field = "Ringside-Body";

  Fingerprint(const http::RequestHead&, keys::RepeatId);
  void add_body(std::string_view);

  // The digest of all headers except those that change with each attempt. Ignores order and the case of
  // names.
  [[nodiscard]] const std::string& credentials() const { return credentials_digest_; }
  [[nodiscard]] std::string body() const;  // the digest of the body so far

 private:
  std::string credentials_digest_;
  security::Sha256 body_hash_;
  // Clients choose a new multipart boundary for each attempt (findings/openai-retry-changes-the-body.sh), so
  // `delimiter_substitute_` is hashed in place of each `delimiter_` (RFC 2046 5.1.1). Both are empty if the
  // body is not multipart.
  std::string delimiter_, delimiter_substitute_;
  std::string unhashed_tail_;  // the body's last bytes, not yet hashed because a delimiter may begin in them
};

// Whether a retry gets this response instead of running again. False if the response asks for credentials
// (401, 403, 407) or for a retry (408, 425, 429, 5xx).
[[nodiscard]] bool is_final(int status) noexcept;

// Whether to store a response that changes no state. Any client can provoke a rejection (status 400 or
// above), so a rejection never creates a row and may use only a fraction of `idempotency_max_per_key` (in
// bytes; 0: no limit).
[[nodiscard]] bool should_store_without_change(int status, const keys::StateSnapshot&,
                                               std::int64_t idempotency_max_per_key) noexcept;

// A buffered response that owns its bytes.
struct WholeResponse {
  OwnedResponseHead head;
  std::string body{};
  std::optional<http::OwnedTrailers> trailers{};  // nullopt: the response has no body, or is incomplete
};

// Whether a response can be replayed. If it cannot, only headers that give the reason are stored.
enum class Replayable : std::uint8_t { yes, too_large, stream };
inline constexpr std::string_view repeat_field = "Ringside-Repeat";
[[nodiscard]] std::string_view repeat_note(Replayable) noexcept;  // value of Ringside-Repeat; empty for `yes`

// Serialises to an HTTP/1.1 message (RFC 9112) and parses it back. nullopt: the bytes are not a response.
[[nodiscard]] std::string to_bytes(http::ResponseHead head, std::string_view body, const http::Trailers&);
[[nodiscard]] std::optional<WholeResponse> parse_response(std::string_view bytes);

}  // namespace ringside::worker

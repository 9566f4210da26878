#include "daemon/worker/state/stored_response.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <variant>
#include <vector>

#include "daemon/base/limits.hpp"
#include "proto/http/syntax.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::worker {
namespace {

constexpr std::size_t usual_head_bytes = 512;

void append_length_prefixed(std::string& text, std::string_view part) {
  text.append(std::to_string(part.size())).append(" ").append(part);
}

keys::RepeatId digest_of(std::string_view text) {
  const auto digest = security::sha256(text);
  keys::RepeatId id;
  static_assert(sizeof id <= sizeof digest);
  std::memcpy(&id, digest.data(), sizeof id);
  return id;
}

template <std::size_t size>
using Names = std::array<std::string_view, size>;

// A header whose name contains one of these strings differs between retries, so Fingerprint ignores it.
constexpr Names<21> per_attempt_substrings = {
    "attempt",        "b3-",     "baggage",  "client-ip",  "correlation", "datadog", "deadline",
    "executioncount", "instana", "newrelic", "request-id", "requestid",   "retrie",  "retry",
    "span-id",        "spanid",  "sw8",      "telemetry",  "timeout",     "trace",   "viewer-address"};
// Substrings that indicate a credential. They override per_attempt_substrings, so x-retry-token is in the
// fingerprint.
constexpr Names<24> credential_substrings = {
    "account", "auth",   "cert",    "claim", "cookie",  "credential", "customer", "group",
    "ident",   "jwt",    "key",     "login", "mail",    "owner",      "pass",     "principal",
    "role",    "secret", "session", "sign",  "subject", "tenant",     "token",    "user"};
constexpr Names<28> per_attempt_names = {"amz-sdk-invocation-id",
                                         "amz-sdk-request",
                                         "b3",
                                         "cache-control",
                                         "cf-connecting-ip",
                                         "cf-ipcountry",
                                         "cf-ray",
                                         "date",
                                         "forwarded",
                                         "grpc-tags-bin",
                                         "pragma",
                                         "priority",
                                         "request-context",
                                         "x-amz-cf-id",
                                         "x-azure-ref",
                                         "x-envoy-external-address",
                                         "x-envoy-internal",
                                         "x-forwarded-for",
                                         "x-forwarded-host",
                                         "x-forwarded-port",
                                         "x-forwarded-proto",
                                         "x-forwarded-server",
                                         "x-original-forwarded-for",
                                         "x-queue-start",
                                         "x-real-ip",
                                         "x-request-start",
                                         "x-varnish",
                                         "x-vercel-id"};

bool is_among(std::string_view name, std::span<const std::string_view> names) noexcept {
  return std::ranges::find(names, name) != names.end();
}

bool contains_any(std::string_view name, std::span<const std::string_view> substrings) noexcept {
  return std::ranges::any_of(substrings,
                             [name](std::string_view part) { return name.find(part) != name.npos; });
}

// Returns the multipart boundary, as a view into the Content-Type `type`; empty: the body has no parts.
std::string_view boundary_of(std::string_view type) noexcept {
  constexpr std::string_view multipart = "multipart/", parameter = "boundary=";
  constexpr std::size_t max_boundary_bytes = 70;
  const auto at = type.find(parameter);
  if (!http::equals_ignore_case(type.substr(0, multipart.size()), multipart) || at == type.npos) return {};
  type.remove_prefix(at + parameter.size());
  if (type.starts_with('"')) type.remove_prefix(1);
  return type.substr(0, std::min(type.find_first_of("\";"), max_boundary_bytes));
}

}  // namespace

keys::RepeatId repeat_id(const http::RequestHead& head, std::string_view key) {
  if (http::is_safe(head.method)) return {};
  const auto name = http::find(head.fields, http::Name::idempotency_key);
  if (!name || name->empty()) return {};
  std::string text;
  text.reserve(usual_head_bytes);
  for (const auto part : {key, *name, head.method, head.target}) append_length_prefixed(text, part);
  return digest_of(text);
}

bool changes_with_each_try(std::string_view field_name) noexcept {
  std::string name(field_name);
  std::ranges::transform(name, name.begin(), http::lower);
  return (is_among(name, per_attempt_names) || contains_any(name, per_attempt_substrings)) &&
         !contains_any(name, credential_substrings);
}

Fingerprint::Fingerprint(const http::RequestHead& head, keys::RepeatId id) {
  std::string text = to_string(id);
  body_hash_.add(text);
  text.reserve(usual_head_bytes);
  std::vector<std::string> lines;
  lines.reserve(head.fields.size());
  for (const auto& field : head.fields) {
    if (changes_with_each_try(field.name)) continue;
    std::string& line = lines.emplace_back();
    line.reserve(field.name.size() + 1 + field.value.size());
    line = field.name;
    std::ranges::transform(line, line.begin(), http::lower);
    line.append(":").append(field.value);
    const auto boundary =
        field.known == http::Name::content_type ? boundary_of(field.value) : std::string_view();
    if (boundary.empty()) continue;
    line.erase(line.rfind(boundary), boundary.size());
    delimiter_.assign("--").append(boundary);
    delimiter_substitute_ = to_string(id);
  }
  std::ranges::sort(lines);
  for (const auto& line : lines) append_length_prefixed(text, line);
  credentials_digest_ = to_string(digest_of(text));
}

void Fingerprint::add_body(std::string_view bytes) {
  if (delimiter_.empty()) return body_hash_.add(bytes);
  std::string_view rest = unhashed_tail_.append(bytes);
  for (auto at = rest.find(delimiter_); at != rest.npos; at = rest.find(delimiter_)) {
    body_hash_.add(rest.substr(0, at));
    body_hash_.add(delimiter_substitute_);
    rest.remove_prefix(at + delimiter_.size());
  }
  const std::size_t kept = std::min(rest.size(), delimiter_.size() - 1);
  body_hash_.add(rest.substr(0, rest.size() - kept));
  unhashed_tail_.erase(0, unhashed_tail_.size() - kept);
}

std::string Fingerprint::body() const {
  return security::hex(body_hash_.digest(unhashed_tail_));
}

bool is_final(int status) noexcept {
  constexpr std::array retryable_statuses{401, 403, 407, 408, 425, 429};
  return status < 500 && std::ranges::find(retryable_statuses, status) == retryable_statuses.end();
}

bool should_store_without_change(int status, const keys::StateSnapshot& snapshot,
                                 std::int64_t idempotency_max_per_key) noexcept {
  if (!is_refusal(status)) return true;
  return is_final(status) && snapshot.has_row &&
         (idempotency_max_per_key == 0 ||
          snapshot.responses.bytes * limits::refusals_divisor < idempotency_max_per_key);
}

std::string_view repeat_note(Replayable replayable) noexcept {
  return replayable == Replayable::yes ? "" : replayable == Replayable::stream ? "stream" : "too-large";
}

std::string to_bytes(http::ResponseHead head, std::string_view body, const http::Trailers& trailers) {
  if (head.framing.kind != http::BodyKind::none)
    head.framing = trailers.empty() ? http::Framing{http::BodyKind::length, body.size()}
                                    : http::Framing{http::BodyKind::chunked, 0};
  head.keep_alive = true;
  std::string bytes;
  bytes.reserve(usual_head_bytes + body.size());
  http1::write(bytes, head);
  if (head.framing.kind != http::BodyKind::chunked) return std::move(bytes.append(body));
  http1::write_chunk(bytes, body);
  http1::write_last_chunk(bytes, trailers);
  return bytes;
}

std::optional<WholeResponse> parse_response(std::string_view bytes) {
  // Sets the field limit to the head's line count, because the parser reserves memory for that many fields.
  const auto lines =
      static_cast<std::uint32_t>(std::ranges::count(bytes.substr(0, bytes.find("\r\n\r\n")), '\n'));
  const auto size = static_cast<std::uint32_t>(bytes.size());
  http1::ResponseParser parser({.field_line = size, .head = size, .fields = lines + 1});
  const auto step = parser.next(bytes, false);
  const auto* const complete = std::get_if<http1::Complete<http::ResponseHead>>(&step);
  if (complete == nullptr) return std::nullopt;
  std::optional<WholeResponse> response({.head = OwnedResponseHead(*complete->head)});
  const http::Framing framing = complete->head->framing;
  // An empty response gets no trailers, because gRPC accepts a status in the headers only if they end the
  // stream.
  if (framing.kind == http::BodyKind::none || framing == http::Framing{http::BodyKind::length, 0})
    return response;
  http1::BodyReader body(framing, {.trailer_fields = size, .trailer = size});
  for (bytes.remove_prefix(complete->length); !body.finished();) {
    const auto next = body.next(bytes);
    const auto* const piece = std::get_if<http1::BodyReader::Piece>(&next);
    if (piece == nullptr || (piece->consumed == 0 && !piece->finished)) return std::nullopt;
    response->body.append(piece->data);
    bytes.remove_prefix(piece->consumed);
  }
  response->trailers.emplace().assign(body.trailers());
  return response;
}

}  // namespace ringside::worker

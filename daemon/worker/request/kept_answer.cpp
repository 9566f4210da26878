#include "daemon/worker/request/kept_answer.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <variant>
#include <vector>

#include "proto/http/syntax.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::worker {
namespace {

void append_part(std::string& text, std::string_view part) {
  text.append(std::to_string(part.size())).append(" ").append(part);
}

state::RepeatId digest_of(std::string_view text) {
  const auto digest = security::sha256(text);
  state::RepeatId id;
  static_assert(sizeof id <= sizeof digest);
  std::memcpy(&id, digest.data(), sizeof id);
  return id;
}

template <std::size_t size>
using Names = std::array<std::string_view, size>;

// Vendors invent names for these all the time, so they are known by a word of the name. Words are separated by hyphens.
constexpr Names<26> words_of_a_try = {
    "attempt",     "attempts", "b3",         "baggage",     "correlation", "correlationid", "datadog",
    "deadline",    "instana",  "newrelic",   "redelivered", "requestid",   "retries",       "retry",
    "span",        "spanid",   "sw8",        "telemetry",   "timeout",     "trace",         "traceid",
    "traceparent", "tracer",   "tracestate", "tracing",     "uberctx"};
// These win over the former: x-retry-token is compared.
constexpr Names<12> words_of_credentials = {"auth",        "authorization", "cookie",    "credential",
                                            "credentials", "jwt",           "key",       "password",
                                            "secret",      "session",       "signature", "token"};
constexpr Names<27> names_of_a_try = {"amz-sdk-invocation-id",
                                      "amz-sdk-request",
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
                                      "true-client-ip",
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
                                      "x-varnish"};

bool is_among(std::string_view name, std::span<const std::string_view> names) noexcept {
  return std::ranges::any_of(names,
                             [name](std::string_view each) { return http::equals_ignore_case(name, each); });
}

bool has_word(std::string_view name, std::span<const std::string_view> words) noexcept {
  for (;;) {
    const auto end = name.find('-');
    if (is_among(name.substr(0, end), words)) return true;
    if (end == name.npos) return false;
    name.remove_prefix(end + 1);
  }
}

}  // namespace

state::RepeatId repeat_id(const http::RequestHead& head, std::string_view key) {
  if (http::is_safe(head.method)) return {};
  const auto name = http::find(head.fields, http::Name::idempotency_key);
  if (!name || name->empty()) return {};
  std::string text;
  for (const auto part : {key, *name, head.method, head.target}) append_part(text, part);
  return digest_of(text);
}

bool changes_with_each_try(std::string_view name) noexcept {
  constexpr std::string_view id = "request-id";
  const bool is_id =
      name.size() >= id.size() && http::equals_ignore_case(name.substr(name.size() - id.size()), id);
  return (is_id || is_among(name, names_of_a_try) || has_word(name, words_of_a_try)) &&
         !has_word(name, words_of_credentials);
}

Fingerprint::Fingerprint(const http::RequestHead& head, state::RepeatId id) {
  std::string text = to_string(id);
  body_.add(text);
  std::vector<std::string> lines;
  for (const auto& field : head.fields) {
    if (changes_with_each_try(field.name)) continue;
    std::string& line = lines.emplace_back(field.name);
    std::ranges::transform(line, line.begin(), http::lower);
    line.append(":").append(field.value);
  }
  std::ranges::sort(lines);
  for (const auto& line : lines) append_part(text, line);
  credentials_ = to_string(digest_of(text));
}

bool is_final(int status) noexcept {
  constexpr std::array unfinished{401, 403, 407, 408, 425, 429};
  return status < 500 && std::ranges::find(unfinished, status) == unfinished.end();
}

std::string to_bytes(http::ResponseHead head, std::string_view body, const http::Trailers& trailers) {
  if (head.framing.kind != http::BodyKind::none)
    head.framing = trailers.empty() ? http::Framing{http::BodyKind::length, body.size()}
                                    : http::Framing{http::BodyKind::chunked, 0};
  head.keep_alive = true;
  std::string bytes;
  http1::write(bytes, head);
  if (head.framing.kind != http::BodyKind::chunked) return bytes.append(body);
  http1::write_chunk(bytes, body);
  http1::write_last_chunk(bytes, trailers);
  return bytes;
}

std::optional<WholeResponse> parse_response(std::string_view bytes) {
  http1::ResponseParser parser({.field_line = bytes.size(), .head = bytes.size(), .fields = bytes.size()});
  const auto step = parser.next(bytes, false);
  const auto* const complete = std::get_if<http1::Complete<http::ResponseHead>>(&step);
  if (complete == nullptr) return std::nullopt;
  std::optional<WholeResponse> response({.head = OwnedReply(*complete->head)});
  const http::Framing framing = complete->head->framing;
  // gRPC takes a status in the head only if that ends the response.
  if (framing.kind == http::BodyKind::none || framing == http::Framing{http::BodyKind::length, 0})
    return response;
  http1::BodyReader body(framing, {.trailer_fields = bytes.size(), .trailer = bytes.size()});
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

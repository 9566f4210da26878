#include "daemon/worker/request/kept_answer.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <variant>

#include "daemon/security/secret.hpp"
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

}  // namespace

state::RepeatId repeat_id(const http::RequestHead& head, std::string_view key) {
  if (http::is_safe(head.method)) return {};
  const auto name = http::find(head.fields, http::Name::idempotency_key);
  if (!name || name->empty()) return {};
  std::string text;
  for (const auto part : {key, *name, head.method, head.target}) append_part(text, part);
  return digest_of(text);
}

std::string credentials_of(const http::RequestHead& head, state::RepeatId id) {
  std::string text = to_string(id);  // so the store does not show which answers have the same caller
  for (const std::string_view name : {"authorization", "cookie"}) {
    text += name;
    for (const auto& field : head.fields)
      if (http::equals_ignore_case(field.name, name)) append_part(text, field.value);
  }
  return to_string(digest_of(text));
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
  if (framing.kind == http::BodyKind::none) return response;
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

#include "daemon/worker/request/handshake.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/security/secret.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {

bool is_one_of(std::string_view word, std::initializer_list<std::string_view> words) {
  return std::ranges::any_of(words,
                             [word](std::string_view each) { return http::equals_ignore_case(word, each); });
}

bool asks_for_websocket(const http::RequestHead& head) {
  for (auto rest = head.upgrade; !rest.empty();)
    if (http::equals_ignore_case(http::next_element(rest), "websocket")) return true;
  return false;
}

bool is_handshake(const http::RequestHead& head) {
  return head.method == "GET" && (asks_for_websocket(head) || http::accepts_event_stream(head.fields));
}

api::Response accepting_response(const http::RequestHead& client_handshake,
                                 const http::ResponseHead& app_response) {
  const auto nonce = http::find(client_handshake.fields, nonce_field);
  api::Response response{.status = nonce ? 101 : 200};
  for (const http::Field& field : app_response.fields)
    if (!is_one_of(field.name, {"content-type", "content-encoding", "etag", "last-modified", "cache-control",
                                "sec-websocket-accept", "sec-websocket-extensions"}))
      response.headers.emplace_back(field.name, field.value);
  if (nonce) {
    const std::string digest = security::sha1(std::string(*nonce) + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11");
    response.headers.emplace_back("Sec-WebSocket-Accept", encode_padded_base64(digest));
  } else {
    response.headers.insert(
        response.headers.end(),
        {{"Content-Type", "text/event-stream"}, {"Cache-Control", "no-store"}, {"X-Accel-Buffering", "no"}});
  }
  return response;
}

}  // namespace ringside::worker

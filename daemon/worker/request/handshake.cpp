#include "daemon/worker/request/handshake.hpp"

#include "daemon/base/text.hpp"
#include "daemon/security/secret.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

constexpr std::string_view nonce_field = "sec-websocket-key";
constexpr std::array client_fields{"X-Forwarded-Proto", "X-Forwarded-For", "X-Forwarded-Host", "Forwarded"};

bool is_among(std::string_view word, std::initializer_list<std::string_view> words) {
  return std::ranges::any_of(words,
                             [word](std::string_view each) { return http::equals_ignore_case(word, each); });
}

// TLS may have ended at a load balancer, so a plain connection takes both schemes.
bool allows_origin(const http::RequestHead& head, const routes::Rule& rule, const Client& client) {
  if (std::ranges::count(rule.origins, "*") > 0) return true;
  // A page can leave Origin out of a fetch() whose response it will not see.
  if (!http::find(head.fields, http::Name::origin))
    return !is_among(http::find(head.fields, http::Name::sec_fetch_site).value_or(""),
                     {"cross-site", "same-site"});
  return std::ranges::all_of(head.fields, [&](const http::Field& field) {
    if (field.known != http::Name::origin) return true;
    std::string_view host = field.value;
    const bool has_scheme =
        take_prefix(host, "https://") || (!client.secured && take_prefix(host, "http://"));
    return (has_scheme && http::equals_ignore_case(host, head.authority)) ||
           std::ranges::any_of(rule.origins,
                               [&](const auto& each) { return http::equals_ignore_case(field.value, each); });
  });
}

}  // namespace

bool asks_for_websocket(const http::RequestHead& head) {
  for (auto rest = head.upgrade; !rest.empty();)
    if (http::equals_ignore_case(http::next_element(rest), "websocket")) return true;
  return false;
}

bool is_handshake(const http::RequestHead& head) {
  return head.method == "GET" &&
         (asks_for_websocket(head) ||
          http::is_event_stream(http::find(head.fields, http::Name::accept).value_or("")));
}

std::optional<api::Problem> objection_to_handshake(const http::RequestHead& head, const routes::Rule& rule,
                                                   const Client& client, bool has_body) {
  using api::Code;
  if (!allows_origin(head, rule, client))
    return api::Problem{
        .code = Code::wrong_origin,
        .detail = "the page that opens the socket has another origin than Host",
        .remedy = "If the page may open this socket, add its origin to `origins` of the route."};
  if (has_body) return api::Problem{Code::bad_request, "the request that opens a socket has no body"};
  if (head.target.size() > limits::message_target_bytes)
    return api::Problem{
        .code = Code::bad_request,
        .detail = "path and query of a socket have at most " + print_size(limits::message_target_bytes),
        .status = 414};
  if (!asks_for_websocket(head)) return std::nullopt;
  if (http::find(head.fields, "sec-websocket-version") != "13")
    return api::Problem{.code = Code::bad_request,
                        .detail = "Sec-WebSocket-Version must be 13",
                        .status = 426,
                        .fields = {{"Sec-WebSocket-Version", "13"}}};
  if (decode_base64(http::find(head.fields, nonce_field).value_or("")).value_or("").size() != 16)
    return api::Problem{Code::bad_request, "Sec-WebSocket-Key must be 16 bytes in base64"};
  return std::nullopt;
}

// The app's body becomes a message, so it must be whole, plain and new. The nonce tells a WebSocket from now on.
http::RequestHead open_event_of(const http::RequestHead& handshake) {
  http::RequestHead open = handshake;
  const bool is_websocket = asks_for_websocket(handshake);
  std::erase_if(open.fields, [is_websocket](const http::Field& field) {
    return is_among(field.name, {"accept-encoding", "range", "if-none-match", "if-modified-since",
                                 "idempotency-key", is_websocket ? "connection" : nonce_field});
  });
  return open;
}

api::Response accepting_response(const http::RequestHead& open, const http::ResponseHead& of_app) {
  const auto nonce = http::find(open.fields, nonce_field);
  api::Response response{.status = nonce ? 101 : 200};
  for (const http::Field& field : of_app.fields)
    if (!is_among(field.name, {"content-type", "content-encoding", "etag", "last-modified", "cache-control",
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

std::string describe_client(const http::RequestHead& for_app) {
  const auto kept = [](std::string_view value) {
    return value.size() <= limits::message_field_bytes ? value : "";
  };
  std::string lines(kept(for_app.authority));
  for (const std::string_view name : client_fields) {
    std::string values;
    for (const http::Field& field : for_app.fields)
      if (http::equals_ignore_case(field.name, name))
        values.append(values.empty() ? "" : ", ").append(field.value);
    lines.append("\n").append(kept(values));
  }
  return lines;
}

void restore_client(http::RequestHead& for_app, std::string_view client) {
  if (const auto host = take_until(client, '\n'); !host.empty()) for_app.authority = host;
  for (const std::string_view name : client_fields)
    if (const auto value = take_until(client, '\n'); !value.empty()) for_app.fields.emplace_back(name, value);
}

}  // namespace ringside::worker

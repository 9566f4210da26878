#include "daemon/sockets/wire.hpp"

#include "daemon/api/json_body.hpp"
#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"
#include "proto/websocket/frames.hpp"

namespace ringside::sockets {
namespace {

// The form content type counts as text, because curl and urllib use it by default for any body.
bool is_socket_text(std::string_view body, std::string_view type) {
  const std::string media = http::media_type(type);
  const bool may_be_text = media.empty() || media.starts_with("text/") || media.ends_with("json") ||
                           media.ends_with("xml") || media == "application/x-www-form-urlencoded";
  return may_be_text && is_utf8(body);
}

Result<Payload, api::Problem> close_payload(const SocketCallArguments& arguments) {
  const auto code = parse_integer(arguments.code.value_or("1000"));
  if (!code || !websocket::may_be_sent(*code))
    return api::Problem{api::Code::bad_request,
                        "the close code must be 1000 to 1003, 1007 to 1014, or 3000 to 4999"};
  const std::string_view reason = arguments.reason.value_or("");
  if (reason.size() > websocket::reason_bytes || !is_utf8(reason))
    return api::Problem{api::Code::bad_request, "the reason must be UTF-8 and at most 123 bytes"};
  if (!arguments.body.empty())
    return api::Problem{api::Code::bad_request, "closing a socket does not take a body; use reason instead"};
  return Payload{Payload::Kind::close, keys::Value::make(reason), static_cast<std::uint16_t>(*code)};
}

}  // namespace

Payload payload_of(std::string_view body, std::string_view type) {
  using enum Payload::Kind;
  const auto kind = !is_socket_text(body, type) ? binary : http::is_event_stream(type) ? events : text;
  return {kind, keys::Value::make(body)};
}

api::Problem socket_output_too_large() {
  return {.code = api::Code::body_too_large,
          .detail = "a socket message is limited to " + print_size(limits::socket_message_bytes),
          .remedy = "Send the data in several messages."};
}

Result<SocketChange, api::Problem> socket_change(const SocketCallArguments& arguments) {
  if (arguments.id && arguments.except)
    return api::Problem{api::Code::bad_request,
                        "except only applies to a broadcast or to closing all sockets"};
  if (!arguments.closes && (arguments.code || arguments.reason))
    return api::Problem{api::Code::bad_request, "code and reason only apply when closing a socket"};
  const auto named = arguments.id ? arguments.id : arguments.except;
  const auto id = named ? parse_socket_id(*named) : SocketId();
  if (!id)
    return api::Problem{api::Code::bad_request,
                        std::string(arguments.id ? "the socket id" : "except") + " must be 32 hex digits"};
  if (arguments.body.size() > limits::socket_message_bytes) return socket_output_too_large();
  const auto payload =
      arguments.closes ? close_payload(arguments) : payload_of(arguments.body, arguments.type);
  if (!payload) return payload.error();
  return arguments.id ? SocketChange(SendToSocket{*id, *payload}) : Broadcast{*id, *payload};
}

// Leaves the query out of each socket's path, because that is the only place where a browser can put a token.
std::string socket_page(const store::Page<KeyedSocket>& page, std::string_view link, int limit) {
  api::Json sockets = api::Json::array();
  for (const auto& [key, socket] : page.items) {
    if (socket->is_sender_record()) continue;
    api::Json json{{"id", to_string(socket->id)}};
    api::put_key(json, key);
    json["state"] = socket->state.empty() ? api::Json() : api::Json(socket->state);
    json["entry"] = socket->entry;
    json["path"] = socket->target.substr(0, socket->target.find('?'));
    json["opened"] = rfc3339(socket->opened);
    if (socket->expires != WallTime{}) json["expires"] = rfc3339(socket->expires);
    sockets.push_back(std::move(json));
  }
  api::Json body{{"sockets", std::move(sockets)}};
  if (page.last)
    body["next"] =
        std::string(link) + "limit=" + std::to_string(limit) + "&after=" + to_string(page.last->socket->id);
  return api::dump(body) + "\n";
}

std::string encode_for_client(const Payload& payload, bool is_websocket) {
  using enum Payload::Kind;
  using websocket::Opcode;
  const std::string_view data = payload.data->bytes();
  if (payload.kind != close) {
    if (is_websocket) return websocket::frame(payload.kind == binary ? Opcode::binary : Opcode::text, data);
    // An incomplete event would merge with the next one.
    if (payload.kind == events) return std::string(data) + (data.ends_with("\n\n") ? "" : "\n\n");
    return (payload.kind == text ? streams::data_lines(data)
                                 : "event: binary\n" + streams::data_lines(encode_padded_base64(data))) +
           "\n";
  }
  const auto code = payload.code == websocket::abnormal_closure ? websocket::service_restart : payload.code;
  if (!is_websocket)
    return "event: close\n" + streams::data_lines(api::dump({{"code", code}, {"reason", data}})) + "\n";
  return code == websocket::no_status ? websocket::frame(Opcode::close, {})
                                      : websocket::close_frame(code, data, false);
}

}  // namespace ringside::sockets

// Wire formats for the sockets that ringside holds open for the app: the /v1/sockets calls, the equivalent
// effects, and the frames and events that clients receive (proto/spec/forwarding.md). Pure: no clock, I/O or
// threads.
//
// A socket's entry member is the cluster member that has the client's connection. An effect is an action that
// the app requests in its response.
#pragma once

#include "daemon/api/query.hpp"
#include "daemon/sockets/tables.hpp"
#include "daemon/streams/wire.hpp"

namespace ringside::sockets {

inline constexpr std::string_view sockets_path = "/v1/sockets";
// Internal endpoints (proto/spec/forwarding.md). A key's owner calls push_path on a socket's entry member,
// and any member may call report_path on the owner.
inline constexpr std::string_view push_path = "/v1/rosters/push", report_path = "/v1/rosters/report";

// The unvalidated arguments of a /v1/sockets call or a socket effect. socket_change() validates them.
struct SocketCallArguments {
  bool closes = false;
  std::optional<std::string_view> id{};  // nullopt: all sockets of the key
  std::optional<std::string_view> except{}, code{}, reason{};
  std::string_view type{}, body{};
};
[[nodiscard]] Result<SocketChange, api::Problem> socket_change(const SocketCallArguments&);
[[nodiscard]] api::Problem socket_output_too_large();
// Wraps a body as a socket payload. The payload is text if the body is valid UTF-8 and `type` doesn't
// indicate binary data.
[[nodiscard]] Payload payload_of(std::string_view body, std::string_view type);

// Renders one page of the socket list as JSON. `link` is the start of the next page's URL, to which the
// `limit` and `after` parameters are appended, so it must end with ? or &.
[[nodiscard]] std::string socket_page(const store::Page<KeyedSocket>&, std::string_view link, int limit);

// Encodes a payload as a WebSocket frame, or as a server-sent event for an EventSource.
[[nodiscard]] std::string encode_for_client(const Payload&, bool is_websocket);
// What the entry member derives from the app's response when the app accepts a socket.
struct AcceptedSocket {
  api::Response head;
  // The stream that the socket follows, if any. An error here closes the socket, because its opening has
  // already been committed.
  std::optional<Result<streams::StreamRead, api::Problem>> feed{};
  // The feed must wait for the body of the app's response, which is on its way as a socket message.
  bool feed_awaits_body = false;
  Millis ttl{};  // from Ringside-Socket-TTL; 0: it does not expire
};

}  // namespace ringside::sockets

// The texts of held sockets: calls of /v1/sockets, effects, and what a client gets (proto/spec/forwarding.md). Pure.
#pragma once

#include "daemon/api/query.hpp"
#include "daemon/api/stream_wire.hpp"

namespace ringside::api {

// A call or an effect, as its texts.
struct SocketOrder {
  bool closes = false;
  std::optional<std::string_view> id{};  // nullopt: all sockets of the key
  std::optional<std::string_view> except{}, code{}, reason{};
  std::string_view type{}, body{};
};
[[nodiscard]] Result<keys::SocketChange, Problem> socket_change(const SocketOrder&);
[[nodiscard]] Problem socket_output_too_large();
// A body is text if it is UTF-8, unless its type says otherwise.
[[nodiscard]] keys::Payload payload_of(std::string_view body, std::string_view type);

// `link` is the target of the list up to its parameter `limit`, so it ends with ? or &.
[[nodiscard]] std::string socket_page(const store::Page<store::KeyedSocket>&, std::string_view link,
                                      int limit);

// Returns a frame, or an event for an EventSource.
[[nodiscard]] std::string encode_for_client(const keys::Payload&, bool is_websocket);
[[nodiscard]] std::string data_frames(const StreamPage&);
[[nodiscard]] std::string control_frame(const StreamPage&);

// What the entry makes of the app's response to an open.
struct AcceptedSocket {
  Response head;
  std::optional<Result<StreamRead, Problem>> feed{};  // an error closes the socket, whose open is committed
  bool feed_awaits_body = false;                      // the body of the open is on its way as output
  Millis ttl{};                                       // from Ringside-Socket-TTL; 0: it does not expire
};

}  // namespace ringside::api

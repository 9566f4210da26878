// Sends a piece of a body on an HTTP/2 stream. Long pieces are written immediately and without a copy, as far
// as the connection accepts them. The next flush sends the rest. The caller must always flush.
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/net/stream.hpp"
#include "proto/http2/session.hpp"

namespace ringside::worker {

inline void send_body(http2::Session& session, net::Stream& connection, http2::StreamId id,
                      std::string_view data) {
  while (data.size() >= limits::long_piece_bytes && connection.backlog() == 0) {
    const std::size_t now = session.open_frame(id, data.size(), connection.out());
    if (now == 0) break;
    connection.send_through(data.substr(0, now));
    data.remove_prefix(now);
  }
  if (!data.empty()) session.send_data(id, data, false);
}

inline void send_body(http2::Session& session, net::Stream& connection, http2::StreamId id, net::Pipe& pipe) {
  while (pipe.size() > 0 && connection.backlog() == 0) {
    const std::size_t now = session.open_frame(id, pipe.size(), connection.out());
    if (now == 0) break;
    connection.send_through(pipe, now);
  }
  std::string rest;
  pipe.read(pipe.size(), rest);
  if (!rest.empty()) session.send_data(id, rest, false);
}

}  // namespace ringside::worker

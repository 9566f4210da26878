// The receive window of an HTTP/2 stream: how many bytes the other end may send before the local reader has
// consumed them (flow control, RFC 9113 5.2).
//
// Unread bytes plus bytes that may still arrive never exceed the window. The window starts small, so that a
// stalled reader holds little memory. But a sender that has used up the window must wait for a WINDOW_UPDATE,
// and on a busy machine these waits would take a fifth of a large body's transfer time. So the window grows
// once the reader has shown that it keeps up. To qualify, the reader must have consumed everything received
// so far, and at least limits::stream_window_grows_after bytes, which is more than socket buffers alone could
// absorb.
//
// StreamWindow does no I/O, and is used only on its stream's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/net/stream.hpp"
#include "proto/http2/session.hpp"

namespace ringside::worker {

class StreamWindow {
 public:
  enum class Grows : bool { no, yes };
  explicit StreamWindow(Grows grows) : may_grow_(grows) {}

  // Records body bytes that have arrived.
  void received(std::size_t bytes) {
    credit_ -= static_cast<std::int64_t>(bytes);
    received_bytes_ += bytes;
  }
  // Returns how many more bytes the sender may send now, which the caller must grant with Session::consume().
  // `unconsumed` is the number of received bytes that the reader has not consumed yet.
  [[nodiscard]] std::size_t give_back(std::size_t unconsumed) {
    if (may_grow_ == Grows::yes && unconsumed == 0 && received_bytes_ >= limits::stream_window_grows_after) {
      may_grow_ = Grows::no;
      window_ = limits::stream_window_most_bytes;
    }
    const std::int64_t more = window_ - static_cast<std::int64_t>(unconsumed) - credit_;
    if (more <= 0) return 0;
    credit_ += more;
    return static_cast<std::size_t>(more);
  }
  // Records bytes that were granted to the sender without going through give_back().
  void granted(std::size_t bytes) { credit_ += static_cast<std::int64_t>(bytes); }

 private:
  Grows may_grow_;
  std::int64_t window_ = limits::stream_window_bytes;
  std::int64_t credit_ = limits::stream_window_bytes;  // bytes that the sender may still send
  std::uint64_t received_bytes_ = 0;
};

// Sends a piece of a body on an HTTP/2 stream. Large pieces are written immediately and without a copy, as
// far as the connection accepts them. The next flush sends the rest, so the caller must always flush.
inline void send_body(http2::Session& session, net::Stream& connection, http2::StreamId id,
                      std::string_view data) {
  while (data.size() >= limits::long_piece_bytes && connection.backlog() == 0) {
    const std::size_t frame_bytes = session.open_frame(id, data.size(), connection.out());
    if (frame_bytes == 0) break;
    connection.send_through(data.substr(0, frame_bytes));
    data.remove_prefix(frame_bytes);
  }
  if (!data.empty()) session.send_data(id, data, false);
}

inline void send_body(http2::Session& session, net::Stream& connection, http2::StreamId id, net::Pipe& pipe) {
  while (pipe.size() > 0 && connection.backlog() == 0) {
    const std::size_t frame_bytes = session.open_frame(id, pipe.size(), connection.out());
    if (frame_bytes == 0) break;
    connection.send_through(pipe, frame_bytes);
  }
  std::string rest;
  pipe.read(pipe.size(), rest);
  if (!rest.empty()) session.send_data(id, rest, false);
}

}  // namespace ringside::worker

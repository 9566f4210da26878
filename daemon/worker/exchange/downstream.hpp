// The interface to whoever sent a request: a client's connection, a peer's stream, or this node itself.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>

#include "daemon/base/limits.hpp"
#include "daemon/net/pipe.hpp"
#include "proto/http/message.hpp"

namespace ringside::api {
struct Response;
}

namespace ringside::worker {

// Returns the free space of a stream buffer that holds `backlog` bytes. Less than 16 KiB is reported as 0, so
// that a body is not split into many small frames or chunks.
inline std::size_t free_buffer_space(std::size_t backlog) {
  constexpr std::size_t min_reported = 16 * 1024;
  const std::size_t room = limits::stream_window_bytes - std::min(limits::stream_window_bytes, backlog);
  return room < min_reported ? 0 : room;
}

// Empties the pipe and returns what it held.
inline std::string content_of(net::Pipe& pipe) {
  std::string bytes;
  pipe.read(pipe.size(), bytes);
  return bytes;
}

enum class Cut : std::uint8_t;

// A feature's handler for a client's request that outlasts its HttpExchange, such as a long read or a
// connection that ringside holds open. It sends its response straight to the Downstream. It is destroyed when
// the connection's next request begins, so any function may still be called after the response has ended.
class Takeover {
 public:
  virtual ~Takeover() = default;

  // Whether the response lasts for as long as the client stays. If so, a half-close counts as the client
  // leaving.
  [[nodiscard]] virtual bool is_long_lived() const = 0;
  // Whether this is a session rather than a response. Its access log line is written when it begins, and an
  // abort asks the client to reconnect.
  [[nodiscard]] virtual bool is_session() const { return false; }

  virtual void drained() = 0;      // the connection has room for more of the response
  virtual void client_left() = 0;  // make no further calls to the Downstream. May be called more than once
  virtual void declined() {}       // the client has got another response instead (ClientRequest::postpone())
  // Called when the forwarded request has failed with this transient error, which is empty if it came from the app.
  // Returns true to postpone the request again, instead of asking the client to reconnect.
  [[nodiscard]] virtual bool retries_after(std::string_view /*error*/) { return false; }
  // Aborts the response if it is among those that the Cut selects, for example when a drain times out.
  virtual void cut(Cut) {}

  // --- what the client sends after an upgrade
  [[nodiscard]] virtual std::size_t input_room() const { return 0; }
  virtual void input(std::string_view) {}
  virtual void input_ended() {}
  virtual void client_reset() {}  // input that arrived before the reset still follows
};

// Begins a Takeover. The argument is null, or holds the object that was given to ClientRequest::postpone().
// The function must leave an object there.
using BeginTakeover = std::function<void(std::unique_ptr<Takeover>&)>;

// HttpExchange calls these functions, and none of them may destroy the exchange. The default implementations
// discard the output.
class Downstream {
 public:
  virtual void send_continue() {}  // the request was accepted, so the rest of its body may be sent
  virtual void send_interim(const http::ResponseHead&) {}  // an app's response with status 102 to 199
  // Called by a stage that limits requests, once this one no longer waits for its share of the app.
  virtual void admitted() {}
  virtual void send_reply(const http::ResponseHead&, bool /*end*/) {}
  virtual void send_reply_body(std::string_view) {}
  virtual void send_reply_body_of(net::Pipe& pipe) { send_reply_body(content_of(pipe)); }
  virtual void send_reply_end(const http::Trailers&) {}
  virtual void abort_reply() {}  // aborts the response, so that the client can tell it is incomplete
  // Called after the exchange has ended, to let a feature respond. Only client connections support this.
  virtual void hand_over(const BeginTakeover&) { abort_reply(); }
  // Called after the exchange has ended, to send the client a response built by ask_to_reconnect().
  virtual void turn_away(api::Response&&) { abort_reply(); }
  // Returns the bytes of the response that the client has not read yet.
  [[nodiscard]] virtual std::size_t reply_backlog() const { return 0; }
  // Returns the memory that the connection has allocated for this request, in both directions.
  [[nodiscard]] virtual std::size_t buffer_bytes() const { return reply_backlog(); }
  // Returns a counter that increases as the client reads the response, of which `sent` bytes have been sent.
  // This may query the kernel, because a socket only becomes writable again after a third of its buffer has
  // drained.
  [[nodiscard]] virtual std::int64_t reply_progress(std::int64_t sent) {
    return sent - static_cast<std::int64_t>(reply_backlog());
  }
  // Returns how many more bytes of the response can be sent now.
  [[nodiscard]] virtual std::size_t reply_room() const { return free_buffer_space(reply_backlog()); }
  virtual void more_body() {}  // HttpExchange::body_room() has grown
  // Returns false if the client is not reading and too many of this node's own responses are queued for it.
  [[nodiscard]] virtual bool is_reading_responses() const { return true; }

 protected:
  ~Downstream() = default;
};

}  // namespace ringside::worker

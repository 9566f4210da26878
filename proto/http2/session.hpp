// One HTTP/2 connection (RFC 9113) as a value, without I/O. receive() takes bytes and calls Events. What is
// submitted is collected until take_output(), so that one write carries all streams of a loop iteration.
//
// Flow control: the connection's window is reopened on receipt, so that one slow stream does not stall the
// others. A stream's window is reopened when the owner calls consume() after passing the bytes on.
//
// Reentrancy: Events are called by receive() and take_output(). They may submit, but must not call those two
// or destroy the session. The destructor calls no on_close for open streams.
//
// Bodies: a head's Framing is {length, n} with Content-Length, chunked without it, and none when the head
// ends the stream. A response to HEAD has {none, announced length or length_unknown}. Trailers arrive with
// the end of the body. A response that consists of trailers only (gRPC) is a head that ends the stream.
//
// Upgrades: a request head with `upgrade` is sent as extended CONNECT (RFC 8441); submit it with end = false.
// A response with status 101 and `upgrade` makes the stream a tunnel; on the wire it is :status 200 and
// ringside-upgrade. A tunnel ends when both halves have ended. Any other response is an ordinary one and ends
// the stream.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "proto/http/message.hpp"
#include "proto/http2/frame.hpp"
#include "proto/http2/preface.hpp"

namespace ringside::http2 {

enum class Role : std::uint8_t { client, server };

// Hashes that tell to which cluster one end of a connection between ringsides belongs. 0: not sent.
struct ClusterMark {
  std::uint32_t cluster = 0;
  std::uint32_t app = 0;
  std::uint32_t member = 0;  // the server; a client sends the name that it expects
  friend bool operator==(const ClusterMark&, const ClusterMark&) = default;
};

struct Settings {
  std::uint32_t streams_max = 4096;  // streams the other side may have open
  std::uint32_t stream_window = 256 * 1024;
  std::uint32_t connection_window = 16 * 1024 * 1024;
  std::uint32_t frame_bytes = frame_bytes_min;  // largest accepted (SETTINGS_MAX_FRAME_SIZE) and sent
  // SETTINGS_MAX_HEADER_LIST_SIZE, enforced. Each field counts 32 bytes beyond its text (RFC 9113 6.5.2).
  // There is room for an HTTP/1 head at its limit and the fields that ringside adds.
  std::uint32_t head_bytes_max = 80 * 1024;
  std::size_t fields_max = 128;
  std::size_t trailer_bytes_max = 16 * 1024;                 // counted the same way
  http::TrailersOf trailers_of = http::TrailersOf::anybody;  // what kind of sender the other side is
  bool upgrades = false;                                     // server: SETTINGS_ENABLE_CONNECT_PROTOCOL
  // Server: limits the streams that end with a reset. A cancelled stream costs the client little and the
  // server a request (CVE-2023-44487); malformed and refused requests count as well. The burst lets a peer
  // that has just lost its clients cancel everything it had open.
  std::uint32_t resets_burst = 8192;
  std::uint32_t resets_per_second = 1024;
  ClusterMark mark{};  // sent to the other side unless 0
};

class Events {
 public:
  virtual ~Events() = default;
  // Server: a request head. The views live for this call. `end`: no body follows.
  virtual void on_request(StreamId, const http::RequestHead&, bool end) = 0;
  // Client: a response head. Interim heads (1xx) come through the same call, with end = false.
  virtual void on_response(StreamId, const http::ResponseHead&, bool end) = 0;
  virtual void on_data(StreamId, std::string_view data) = 0;
  // The other side has ended its half, after its last data. The views live for this call. Not called if the
  // head had end = true.
  virtual void on_end(StreamId, const http::Trailers&) = 0;
  // The stream is closed. `code` is no_error if both halves ended normally. Called once for each stream that
  // was submitted or reported; its id is then invalid. `unprocessed`: certainly no application saw the
  // request (REFUSED_STREAM, an id above the one in GOAWAY, or never sent).
  virtual void on_close(StreamId, Code code, bool unprocessed) = 0;
  // The send queue of a stream has dropped below its low mark: send_data() may go on.
  virtual void on_writable(StreamId) = 0;
  virtual void on_goaway() = 0;  // the other side accepts no new streams; called once
  virtual void on_settings() {}  // SETTINGS of the other side have arrived, maybe again
  // Server: the other side, a ringside, reports that the client behind this open request may be gone.
  virtual void on_client_ended(StreamId) {}
};

class Session {
 public:
  Session(Role, const Settings&, Events&);
  ~Session();
  Session(Session&&) noexcept;
  Session& operator=(Session&&) noexcept;

  // False: the other side violated the protocol. Send take_output(), which contains the GOAWAY, and close.
  // `now` (any epoch) is used to count resets per second.
  [[nodiscard]] bool receive(std::string_view bytes, std::chrono::seconds now = {});
  // Appends what is to be sent to `out`, at most about `limit` bytes; call again when they have been written.
  void take_output(std::string& out, std::size_t limit = 256 * 1024);
  [[nodiscard]] bool wants_write() const;
  [[nodiscard]] bool failed() const;  // the other side violated the protocol
  // Nothing is left to send or to receive: close the connection.
  [[nodiscard]] bool finished() const;

  // Client. Copies the head. nullopt: no new stream is possible (after GOAWAY, at the peer's limit, out of
  // ids).
  std::optional<StreamId> submit_request(const http::RequestHead&, bool end);
  // Whether submit_request can succeed, now or later: not after GOAWAY, a failure, or the last id.
  [[nodiscard]] bool takes_requests() const;
  // Client: whether the other side accepts requests with `upgrade`. nullopt: its SETTINGS have not arrived.
  [[nodiscard]] std::optional<bool> takes_upgrades() const;
  // The cluster of the other side, valid after the first on_settings().
  [[nodiscard]] const ClusterMark& peer_mark() const;
  void submit_response(StreamId, const http::ResponseHead&, bool end);
  void submit_continue(StreamId);                            // an interim response: 100
  void submit_interim(StreamId, const http::ResponseHead&);  // any other interim response except 101
  // Queues a copy of body bytes; `end` ends the local half. Ignored for a closed stream.
  void send_data(StreamId, std::string_view data, bool end);
  // Prepares to write `size` body bytes without a copy. Appends pending control frames and a DATA frame
  // header to `out`, and returns how many body bytes the caller must write next. 0: no frame of a useful size
  // can be sent now; use send_data().
  [[nodiscard]] std::size_t open_frame(StreamId, std::size_t size, std::string& out);
  [[nodiscard]] std::size_t send_window(StreamId) const;  // bytes of a body that flow control allows now
  // From now on, on_writable() also comes whenever the queue has become empty.
  void report_empty_queue(StreamId);
  void send_end(StreamId, const http::Trailers&);  // ends the local half after the queued bytes
  void tell_client_ended(StreamId);                // client: to another ringside only
  // Bytes given to send_data and not yet handed out by take_output.
  [[nodiscard]] std::size_t queued(StreamId) const;
  void consume(StreamId, std::size_t bytes);  // received bytes have been passed on
  // The bytes that must come next: the rest of a DATA frame of which receive() has seen the beginning.
  struct Incoming {
    StreamId stream = 0;
    std::size_t bytes = 0;  // 0: no such frame, or its stream is not open
  };
  [[nodiscard]] Incoming incoming() const;
  // Records that `bytes` of incoming(), but not all, were relayed without receive() and on_data().
  void skip(std::size_t bytes);
  // Drops what has been submitted and not yet taken. The only event that follows is on_close, from the
  // take_output() that sends the reset.
  void reset(StreamId, Code);
  void goaway();  // finish the open streams, take no new ones
  // Sends a PING (RFC 9113 6.7). The other side answers at once, even if its streams are blocked.
  void ping();
  [[nodiscard]] std::size_t open_streams() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace ringside::http2

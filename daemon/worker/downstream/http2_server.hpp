// One accepted HTTP/2 connection, from another ringside or from a client. A ringside sends requests for keys
// that it believes this node owns. A client may send any request (RFC 9113, cleartext with prior knowledge),
// and has tighter limits. Each stream has its own HttpExchange, which routes the request and relays the
// response.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "daemon/net/stream.hpp"
#include "daemon/worker/downstream/client_request.hpp"
#include "daemon/worker/exchange/connection_limiter.hpp"
#include "daemon/worker/upstream/peer_watch.hpp"
#include "daemon/worker/upstream/stream_window.hpp"
#include "proto/http2/session.hpp"

namespace ringside::worker {

class Http2Server;

// One stream of an accepted HTTP/2 connection. It does the framing for a ClientRequest. Requests from another
// ringside carry their key in a header. Requests from a client are untrusted, just as they are over HTTP/1
// (client_session.hpp).
class ServedStream final : public Downstream {
 public:
  explicit ServedStream(Http2Server& link);

  // --- from the Http2Server
  void begin(http2::StreamId id);  // may be called again after on_stream_closed(), for another stream
  void begin_for_peer(const http::RequestHead&, bool end);
  void begin_for_client(const http::RequestHead&, const Client&, bool end);
  void receive_body(std::string_view data);
  void receive_body_end(const http::Trailers&);
  void on_stream_writable();
  void on_stream_closed();  // the stream has been closed
  // A peer has reported that its client has half-closed.
  void client_ended() {
    if (request_.is_exchange()) (void)request_.client_ended();
  }
  // Aborts the request if it is of the kind that `what` selects, for example at shutdown.
  void cut(Cut what) { request_.cut(what); }
  [[nodiscard]] bool active() const { return request_.active(); }
  [[nodiscard]] bool is_large() const { return is_large_; }  // too large to keep for reuse
  [[nodiscard]] Instant stalled_since() const { return request_.stalled_since(); }

  // --- Downstream: output of the request
  void send_continue() override;
  void send_interim(const http::ResponseHead&) override;
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view) override;
  void send_reply_body_of(net::Pipe&) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override;
  // Lets a feature respond, after the exchange has ended.
  void hand_over(const BeginTakeover& begin) override { request_.hand_over(begin); }
  // Sends a response that asks the client to reconnect.
  void turn_away(api::Response&& response) override { request_.turn_away(std::move(response)); }
  [[nodiscard]] std::size_t reply_backlog() const override;
  [[nodiscard]] std::size_t reply_room() const override;
  // Returns a counter that grows as the client reads the response, of which `sent` bytes have been sent.
  [[nodiscard]] std::int64_t reply_progress(std::int64_t sent) override;
  void more_body() override;                                 // the request has room for more of its body
  [[nodiscard]] bool is_reading_responses() const override;  // false: too much output is unread

 private:
  void pass_body_on();
  void open_window();
  void count_body_sent(std::size_t bytes);

  Http2Server& server_;
  http2::StreamId id_ = 0;
  std::string pending_body_;        // body bytes that the request could not accept yet
  std::size_t pending_offset_ = 0;  // bytes of `pending_body_` already given to the request
  StreamWindow window_{StreamWindow::Grows::no};
  http::OwnedTrailers trailers_;  // given to the request after `pending_body_`
  bool body_ended_ = false;       // the sender has sent the whole body
  bool is_closed_ = false;
  bool spliced_ = false;        // the response body is spliced from its source socket to a peer's socket
  bool wants_continue_ = true;  // 100 Continue is still to be sent; to a peer it means "request accepted"

  ClientRequest request_;
  bool is_large_ = false;
  std::int64_t last_in_transit_ = 0;  // the connection's bytes_in_transit() at the last reply_progress()
  std::int64_t drained_share_ = 0;    // this stream's share of the decreases in last_in_transit_ so far
};

enum class Sender : std::uint8_t { peer, client };

class Http2Server final : public net::StreamEvents,
                          public ClientConnection,
                          public http2::Events,
                          public net::Flushable,
                          public net::Deletable,
                          private PeerWatch::Link {
 public:
  using OnClosed = std::function<void(Http2Server&)>;
  // Takes over a connection from another ringside, either as a net::Socket or as a net::Stream from
  // TlsAcceptor. `first_bytes` are the bytes that were already read from the socket to detect the protocol.
  Http2Server(Context& context, auto&& connection, std::string_view first_bytes, OnClosed on_closed)
      : context_(context),
        sender_(Sender::peer),
        on_closed_(std::move(on_closed)),
        session_(http2::Role::server, context.peer_settings(context.view->name), *this),
        stream_(std::move(connection), *this, limits::link_buffer_bytes),
        idle_timer_(context.timers, [this] { on_idle_timer(); }) {
    context_.metrics.peer_links.add(1);
    on_view();
    stream_.disable_uring_reads();
    if (!first_bytes.empty()) stream_.feed(first_bytes);
    stream_.read();
  }
  // Takes over a client's connection from the ClientSession that found the HTTP/2 preface in its buffer.
  Http2Server(Context&, net::Stream&&, Client, OnClosed);
  ~Http2Server() override;

  [[nodiscard]] bool plain() const { return stream_.tls() == nullptr; }  // without TLS
  void drain();   // sends GOAWAY: finishes the current requests, accepts no new ones
  void cut(Cut);  // aborts the current requests of the kind that the Cut selects
  // Call on a peer's connection after the cluster's state has changed. If the peer is dead or either end's
  // address has changed, the connection is closed if it stays silent. Otherwise a half-sent request would
  // block other requests for its key until TCP times out.
  void on_view();

  // Since when the connection has been idle or stalled. At the connection limit, such ones are closed first.
  [[nodiscard]] Instant evictable_since() const override;
  void close_for_eviction() override;

  // --- events of the socket, and the flush at the end of each loop iteration
  void on_bytes() override;
  void on_eof() override;
  void on_drained() override;
  void on_broken(boost::system::error_code) override;
  void flush() override;

  // --- events of the HTTP/2 session
  void on_request(http2::StreamId, const http::RequestHead&, bool end) override;
  void on_response(http2::StreamId, const http::ResponseHead&, bool end) override;
  void on_data(http2::StreamId, std::string_view data) override;
  void on_end(http2::StreamId, const http::Trailers&) override;
  void on_close(http2::StreamId, http2::Code code, bool unprocessed) override;
  void on_writable(http2::StreamId) override;
  void on_goaway() override;
  void on_client_ended(http2::StreamId) override;  // a peer's client has half-closed
  void on_settings() override;

 private:
  friend class ServedStream;
  void close();
  // Schedules flush() for the end of this loop iteration.
  void wants_flush() { context_.batch.flush_link(*this); }
  ServedStream* find(http2::StreamId id);
  ServedStream& open_stream(http2::StreamId id);
  void on_idle_timer();
  void response_ended(http2::StreamId);
  // Measures the complete responses that the client has not read, and enforces the limit on them.
  void check_unread_responses();
  void trim_pool_when_idle();
  [[nodiscard]] bool has_too_much_unread() const;
  void count_bytes_out(std::size_t bytes);
  // For PeerWatch. A server sends no requests, so it never awaits a response.
  [[nodiscard]] bool awaits_answer() const override { return false; }
  [[nodiscard]] bool in_use() const override { return !streams_.empty(); }
  void identify_sender();
  // Called whenever bytes have arrived.
  void on_input();
  void send_ping() override;
  void give_up() override;  // resets and closes the connection

  Context& context_;
  Sender sender_;
  Client client_;
  OnClosed on_closed_;
  http2::Session session_;
  net::Stream stream_;
  boost::unordered_flat_map<http2::StreamId, std::unique_ptr<ServedStream>> streams_;
  std::vector<std::unique_ptr<ServedStream>> closed_streams_;  // may be on the call stack until flush()
  std::vector<std::unique_ptr<ServedStream>> stream_pool_;     // ended streams, kept for reuse
  net::Timer idle_timer_;                                      // closes a client's idle connection
  bool had_traffic_ = false;  // bytes were received or sent since the timer was set
  bool closed_ = false;
  Instant last_active_at_ = Clock::now();  // when the client last connected, got a response or read from one
  std::int64_t bytes_written_ = 0;         // bytes that flush() has written to the connection
  std::int64_t bytes_read_by_client_ =
      0;  // bytes_written_ minus bytes_in_transit(), when the client last made progress
  std::size_t unread_bytes_ = 0;  // this connection's share of Context::unread_bytes
  net::Timer unread_timer_{context_.timers, [this] { check_unread_responses(); }};
  net::Timer pool_timer_{context_.timers, [this] { trim_pool_when_idle(); }};

  std::string_view self_address_at_accept_ =
      context_.self_address;  // this node's address when it accepted the connection
  std::string remote_host_ = sender_ == Sender::peer ? stream_.remote_host() : std::string();
  std::string member_address_,
      member_name_;  // the peer's address and name; empty if the peer is unidentified
  PeerWatch peer_watch_{context_.timers, *this};
};

}  // namespace ringside::worker

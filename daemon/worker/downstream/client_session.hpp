// One HTTP/1.1 client connection, on any listener. This class does the framing of requests and responses, and
// leaves everything else to ClientRequest. Headers are parsed in place, and requests are served one at a
// time.
#pragma once

#include <cstdint>
#include <functional>

#include "daemon/net/listener.hpp"
#include "daemon/net/stream.hpp"
#include "daemon/worker/downstream/client_request.hpp"
#include "daemon/worker/exchange/connection_limiter.hpp"
#include "daemon/worker/request/client.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::worker {

class ClientSession final : public Downstream,
                            public ClientConnection,
                            public net::StreamEvents,
                            public net::Flushable,
                            public net::Deletable {
 public:
  using OnClosed = std::function<void(ClientSession&)>;
  using OnHttp2 = std::function<void(net::Stream&&, Client)>;  // takes over HTTP/2 connections
  ClientSession(Context&, net::Socket, Client, OnClosed, OnHttp2);
  ~ClientSession() override;

  void drain();   // finishes the current request, then closes
  void cut(Cut);  // aborts the current request if it is of the kind that the Cut selects
  [[nodiscard]] bool idle() const {
    return state_ == State::greeting || (state_ == State::head && !parser_.mid_head());
  }

  // Since when the connection has been idle or stalled. At the connection limit, such ones are closed first.
  [[nodiscard]] Instant evictable_since() const override;
  void close_for_eviction() override { close(); }

  // --- Downstream: output of the current request
  void send_continue() override;
  // Interim responses are dropped, as RFC 8297 3 allows. Some HTTP/1.1 clients, such as Python's `requests`,
  // mistake a 102 or 103 for the final response.
  void send_interim(const http::ResponseHead&) override {}
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view) override;
  void send_reply_body_of(net::Pipe&) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override;
  // Lets a feature respond, after the exchange (the routing and relaying of the request) has ended.
  void hand_over(const BeginTakeover& begin) override { request_.hand_over(begin); }
  // Sends a response that asks the client to reconnect.
  void turn_away(api::Response&& response) override { request_.turn_away(std::move(response)); }
  [[nodiscard]] std::size_t reply_backlog() const override;  // response bytes that are not yet written
  [[nodiscard]] std::size_t buffer_bytes() const override;
  // Returns a counter that grows as the client reads the response, of which `sent` bytes have been sent.
  [[nodiscard]] std::int64_t reply_progress(std::int64_t sent) override;
  void more_body() override;  // the request has room for more of its body

  // --- events of the socket, and the flush at the end of each loop iteration
  void on_bytes() override;
  void on_eof() override;
  void on_drained() override;  // all buffered output has been written
  void on_broken(boost::system::error_code) override;
  void on_reset() override;
  void on_secured() override { tls_established_ = true; }  // the TLS handshake has succeeded
  void flush() override;
  net::Stream* stream_to_flush() override { return state_ == State::closed ? nullptr : &stream_; }

 private:
  enum class State : unsigned char {
    greeting,   // before the first request; expects a PROXY header or the start of TLS
    head,       // between requests, or reading a request's headers
    request,    // a request is in progress
    answered,   // the response has been written, so the next request may be read
    lingering,  // no more output; input is discarded, because closing now could lose unread output
    closed,
  };

  void process_input();
  // These five return true if process_input() can go on, or false if more input is needed or the connection
  // has been refused or handed on.
  bool read_preamble();
  bool read_proxy_header();
  bool begin_tls();
  bool is_http1();
  bool read_head();
  void begin(const http::RequestHead&);
  void read_body();
  // Refuses a request whose headers are malformed or incomplete.
  void refuse_unread(const api::Problem&);
  void send_upgrade_response(const http::ResponseHead&);
  void reply_body_sent(std::size_t bytes);
  void response_finished();
  void begin_next_request();
  [[nodiscard]] bool awaits_next_request() const;
  // Writes the remaining output and discards input for a while, before closing.
  void linger();
  void close_after_output();
  // These limit how long a client that has half-closed the connection waits for its response.
  void start_half_close_timeout();
  void check_half_close_timeout();
  void report_failed_handshake(std::string_view cause);  // reports a failed TLS handshake, if any
  void on_timer();
  void close();

  Context& context_;
  Client client_;
  OnClosed on_closed_;
  OnHttp2 on_http2_;  // empty once the first bytes have turned out to be HTTP/1
  net::Stream stream_;
  net::Timer timer_;
  http1::RequestParser parser_;
  http1::BodyReader body_reader_;
  State state_ = State::greeting;
  bool head_timer_running_ = false;  // the timeout for reading the request headers is running
  bool tls_established_ = false;     // the TLS handshake has succeeded
  Instant answered_at_ = never;      // when the last response ended
  // The request arrived while an earlier response was still unread, so it doesn't reset idle_since_.
  bool follows_unread_response_ = false;
  std::int64_t unread_when_idle_ = 0;  // bytes_in_transit() at idle_since_; 0: too few to measure a rate
  Instant idle_since_ = Clock::now();  // when the connection began or its last response was complete

  // --- state of the current request
  bool has_unread_body_ = false;  // some of the request body is still buffered or not yet received
  bool keep_alive_ = true;
  bool http10_ = false;
  bool expects_continue_ = false;
  bool chunked_reply_ = false;
  bool reply_progressed_ = false;    // the response has progressed since check_half_close_timeout() last ran
  bool upgraded_ = false;            // the connection now carries another protocol
  std::size_t discarded_bytes_ = 0;  // input bytes dropped in State::lingering

  ClientRequest request_;
};

// turn_away() refuses a newly accepted connection that exceeds the worker's limit. Each refusal is counted,
// and at most one a second is logged.

// Sends an HTTP client a 503 with Retry-After, or asks it to reconnect if it is a WebSocket or an
// EventSource. A client on a TLS listener gets no response.
void turn_away(Context&, net::Socket, const Client&, std::size_t limit);

// Counts and logs a refused TChannel connection from a client or another member.
enum class Caller : std::uint8_t { client, member };
void turn_away(Context&, Caller);

}  // namespace ringside::worker

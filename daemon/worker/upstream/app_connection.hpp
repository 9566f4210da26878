// One HTTP/1.1 connection to the app; one request at a time.
//
// Many apps read only as much of a body as Content-Length says. So if the client has not sent a length, the
// head waits a little for the end of the body, which gives the length (limits::app_body_time, or as many
// bytes as can be repeated). Only a longer body is sent in chunks.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/net/connect.hpp"
#include "daemon/net/stream.hpp"
#include "daemon/worker/upstream/app_pool.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::worker {

class AppConnection final : public Upstream, public net::StreamEvents, public Flushable, public Deletable {
 public:
  // `moves`: how often the app had moved when this was created (AppPool).
  AppConnection(Context&, AppPool&, int moves);
  ~AppConnection() override;

  void connect(const std::vector<Address>&);
  // Sends exchange.head() once connected. `last`: the app is asked to close the connection after the
  // response.
  void start(HttpExchange&, bool end, bool last);
  void close();
  [[nodiscard]] int moves() const { return moves_; }
  [[nodiscard]] std::uint64_t number() const { return number_; }  // of its request, counted by the pool
  [[nodiscard]] bool awaits_answer() const { return phase_ == Phase::asked && sent(); }

  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  [[nodiscard]] std::size_t body_backlog() const override;
  [[nodiscard]] bool sent() const override { return request_ == Request::sent; }
  void more_reply() override;
  void cancel() override;
  [[nodiscard]] bool break_off_body() override;

  void on_bytes() override;
  [[nodiscard]] std::size_t passes_on() const override;
  void on_piped(net::Pipe&) override;
  void on_eof() override;
  void on_drained() override;
  void on_broken(boost::system::error_code) override;
  void flush() override;
  net::Stream* stream_to_flush() override;

 private:
  enum class Phase : unsigned char {
    idle,     // no request
    asked,    // a request is in progress, and no byte of its response has arrived
    heading,  // the response has begun, but its final head is incomplete
    body,     // the head has been passed on
    tunnel,   // another protocol, until both sides have ended it
    parting,  // request and response are complete; waits for the app to close the connection
    closed,
  };
  enum class Request : unsigned char {
    gathered,  // its head waits for the length of its body
    written,   // its head waits to be sent
    sent,      // its head has been given to the kernel
  };

  void on_connected(Result<net::Socket> socket);
  void write_head();
  void send_gathered();
  void append_body(std::string_view);
  [[nodiscard]] std::string& out() { return stream_ ? stream_->out() : waiting_output_; }
  void head_leaves();
  void wants_flush();
  void read_reply();
  bool read_head();
  bool refuse_head(std::string why);
  bool spoilt(std::string why);
  bool read_body();
  bool read_switch(http::ResponseHead&, std::size_t length);
  void answer_begins();
  void end_tunnel();
  void finished();
  void rest(Duration idle_time);
  void part();
  void lost(std::string_view why);
  void out_of_time();

  Context& context_;
  AppPool& pool_;
  int moves_;
  std::optional<net::Connector> connector_;
  std::optional<net::Stream> stream_;
  std::string waiting_output_;  // until connected
  http1::ResponseParser parser_;
  http1::BodyReader body_;
  http::ResponseHead reply_;  // the reply that is being passed on
  Phase phase_ = Phase::idle;

  // of the current request
  std::uint64_t number_ = 0;
  Request request_ = Request::written;
  std::string gathered_;  // the part of its body that waits with its head
  bool kept_ = false;     // the connection has served a request before
  bool last_ = false;
  bool chunked_request_ = false;
  bool request_ended_ = false;
  bool breaks_off_ = false;  // the next flush() ends the output
  bool reply_over_ = false;  // for a tunnel: the app has ended its side
  int interim_ = 0;
  forward::Answered answered_;

  // Runs while idle, until the connection is closed; in a request, until its head is sent without a length;
  // until the request claims room for this new connection; and in the phase `parting`.
  net::Timer timer_;
  Duration idle_time_{};
  int trial_ = 0;        // see KeepAlive::trial
  bool rested_ = false;  // idle since the timer was last set
  struct {
    std::optional<Instant> asked;    // start of a measured request
    std::optional<Instant> claimed;  // when room was claimed for this connection
  } since_;
};

}  // namespace ringside::worker

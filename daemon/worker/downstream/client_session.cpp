// Parses requests and writes responses on one HTTP/1.1 client connection. "The exchange" is the HttpExchange
// that routes the current request and relays its response. A drain is this node's graceful shutdown.
#include "daemon/worker/downstream/client_session.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "daemon/api/problem.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/downstream/api_request.hpp"
#include "daemon/worker/request/reconnect.hpp"
#include "proto/http2/preface.hpp"
#include "proto/proxy_protocol/header.hpp"

namespace ringside::worker {
namespace {

constexpr std::size_t buffer_max = limits::head_bytes + limits::read_ahead_bytes;
constexpr std::size_t idle_reader_bytes = 512;       // max buffer of a socket or stream reader that caught up
constexpr std::size_t idle_client_bytes = 8 * 1024;  // max buffer of a connection between requests
constexpr std::string_view continue_line = "HTTP/1.1 100 Continue\r\n\r\n";

std::string serialize_final_response(const api::Response& response) {
  http::ResponseHead head = head_of(response);
  head.keep_alive = response.status == 101;
  std::string out;
  http1::write(out, head);
  return out + response.body;
}

void log_refusal(Context& context, std::string_view event, std::string_view from, std::size_t limit,
                 std::string_view remedy) {
  if (!context.refused_client_log.due(Clock::now())) return;
  obs::log(obs::Level::warn, event,
           {{"from", from},
            {"cause", "this worker has reached its limit of " + std::to_string(limit) + " connections"},
            {"remedy", remedy}});
}

constexpr std::string_view client_remedy =
    "make clients reuse their connections, or raise `workers` and the open file limit (ulimit -n)";

}  // namespace

ClientSession::ClientSession(Context& context, net::Socket socket, Client client, OnClosed on_closed,
                             OnHttp2 on_http2)
    : context_(context),
      client_(std::move(client)),
      on_closed_(std::move(on_closed)),
      on_http2_(std::move(on_http2)),
      stream_(std::move(socket), *this, buffer_max),
      timer_(context.timers, [this] { on_timer(); }),
      parser_(http_limits),
      request_(context, *this) {
  context_.metrics.connections_accepted.add();
  context_.metrics.connections_open.add(1);
  timer_.after(context_.client_limits.head_time);  // closes a connection on which nothing arrives
  stream_.read();
}

ClientSession::~ClientSession() {
  context_.metrics.connections_open.add(-1);
}

// --- input from the client

void ClientSession::on_bytes() {
  if (state_ == State::closed) return;
  if (state_ == State::lingering) {
    discarded_bytes_ += stream_.buffered().size();
    stream_.consume(stream_.buffered().size());
    if (discarded_bytes_ > limits::linger_bytes) close();
    return;
  }
  process_input();
}

void ClientSession::process_input() {
  for (;;) {
    switch (state_) {
      case State::greeting:
        if (!read_preamble()) return;
        break;
      case State::head:
        if (!read_head()) return;
        break;
      case State::request: return read_body();
      case State::answered:
      case State::lingering:
      case State::closed: return;
    }
  }
}

// Handles the PROXY header and the start of TLS, if any. Returns true if the buffer can now be read as HTTP.
bool ClientSession::read_preamble() {
  if (client_.announced && !read_proxy_header()) return false;
  if (client_.secured) return begin_tls();
  state_ = State::head;
  return true;
}

// Reads the load balancer's PROXY header, which carries the client's address.
bool ClientSession::read_proxy_header() {
  const auto step = proxy_protocol::read_header(stream_.buffered());
  if (std::holds_alternative<proxy_protocol::NeedMore>(step)) return false;
  if (const auto* refusal = std::get_if<proxy_protocol::Refusal>(&step)) {
    context_.metrics.proxy_headers_refused.add();
    if (context_.bad_proxy_header_log.due(Clock::now())) {
      obs::log(obs::Level::warn, "proxy_header_refused",
               {{"from", client_.address},
                {"cause", refusal->reason},
                {"remedy",
                 "fix what it sends, remove it from ingress.trusted, or set ingress.proxy_protocol: false"}});
    }
    close();
    return false;
  }
  using From = proxy_protocol::Header::From;
  const auto& header = std::get<proxy_protocol::Header>(step);
  stream_.consume(header.length);
  const bool secured = client_.secured;
  const auto number = client_.number;
  // Trust now depends on the client's address, not the balancer's. A client without an address is untrusted.
  if (header.from != From::balancer)
    client_ = client_of_ingress(context_.config, header.from == From::client ? header.source : "unknown");
  client_.secured = secured;
  client_.number = number;
  client_.announced = false;
  return true;
}

// Starts the TLS handshake. A plain-HTTP request on a TLS port gets a plain-HTTP error instead.
bool ClientSession::begin_tls() {
  if (stream_.buffered().empty()) return false;
  state_ = State::head;
  if (!stream_.buffered().starts_with(security::handshake_record)) {
    refuse_unread({.code = api::Code::bad_request, .detail = "this listener speaks TLS; use https://"});
    return false;
  }
  if (!context_.client_tls) {
    close();
    return false;
  }
  stream_.secure(context_.client_tls->accept());
  return false;
}

// Returns true if a request has begun.
bool ClientSession::read_head() {
  const auto bytes = stream_.buffered();
  if (bytes.empty() || !is_http1()) return false;
  auto step = parser_.next(bytes);
  if (std::holds_alternative<http1::NeedMore>(step)) {
    if (!head_timer_running_)
      timer_.after(context_.client_limits.head_time);  // one timeout for all headers, not one per read
    head_timer_running_ = true;
    return false;
  }
  if (const auto* refusal = std::get_if<http1::Refusal>(&step)) {
    http10_ = false;
    api::Problem problem{
        .code = refusal->status == 405 ? api::Code::method_not_allowed : api::Code::bad_request,
        .detail = std::string(refusal->reason),
        .status = refusal->status};
    refuse_unread(problem);
    return false;
  }
  const auto& complete = std::get<http1::Complete<http::RequestHead>>(step);
  timer_.cancel();
  head_timer_running_ = false;
  context_.metrics.bytes_in.add(complete.length);
  stream_.consume(complete.length);  // leaves the bytes in place, so the head's string_views stay valid
  begin(*complete.head);
  return true;
}

// Returns true once the client is known to speak HTTP/1. An HTTP/2 connection is handed to on_http2_.
bool ClientSession::is_http1() {
  if (!on_http2_) return true;
  switch (http2::detect_preface(stream_.buffered())) {
    case http2::Preface::no: on_http2_ = nullptr; return true;
    case http2::Preface::undecided: return false;
    case http2::Preface::yes: break;
  }
  std::exchange(on_http2_, nullptr)(std::move(stream_), std::move(client_));
  close();
  return false;
}

void ClientSession::begin(const http::RequestHead& head) {
  state_ = State::request;
  keep_alive_ = head.keep_alive && !head.http10;
  http10_ = head.http10;
  follows_unread_response_ = stream_.backlog() > 0;
  expects_continue_ = head.expect_continue;
  has_unread_body_ = head.framing.kind == http::BodyKind::chunked ||
                     (head.framing.kind == http::BodyKind::length && head.framing.length > 0);
  body_reader_ = http1::BodyReader(head.framing, http_limits);
  request_.begin(head, client_, !has_unread_body_);
  // The client may already have closed its side: with this request, or while an earlier one was in progress.
  if (state_ == State::request && !has_unread_body_ && stream_.half_closed()) start_half_close_timeout();
}

void ClientSession::read_body() {
  while (state_ == State::request && has_unread_body_) {
    const std::size_t room = request_.body_room();
    if (room == 0) return stream_.pause();
    auto step = body_reader_.next(stream_.buffered().substr(0, room));
    if (const auto* refusal = std::get_if<http1::Refusal>(&step))
      return request_.fail({.code = api::Code::bad_request,
                            .detail = std::string(refusal->reason),
                            .status = refusal->status});
    const auto piece = std::get<http1::BodyReader::Piece>(step);
    if (!request_.count_body(piece.data.size(), body_reader_.announced())) return;
    if (!piece.data.empty()) expects_continue_ = false;
    context_.metrics.bytes_in.add(piece.consumed);
    request_.body(piece.data);
    if (state_ != State::request) return;  // already responded, so drop the body
    stream_.consume(piece.consumed);
    if (piece.finished) {
      has_unread_body_ = false;
      request_.body_end(body_reader_.trailers());
      if (state_ == State::request && stream_.half_closed()) start_half_close_timeout();
    } else if (piece.consumed == 0) {
      break;
    }
  }
  if (state_ == State::request && has_unread_body_ && stream_.half_closed() && stream_.buffered().empty()) {
    if (!upgraded_) return close();  // the rest of the request will never arrive
    has_unread_body_ = false;
    request_.body_end({});
  }
  stream_.read();
}

// Refuses a request whose headers were malformed or incomplete.
void ClientSession::refuse_unread(const api::Problem& problem) {
  const auto bytes = stream_.buffered();
  const auto begin = std::min(bytes.find_first_not_of("\r\n"), bytes.size());
  request_.refuse_unread(client_, problem, bytes.substr(begin).starts_with("HEAD "));
}

// --- output to the client

void ClientSession::send_continue() {
  if (!std::exchange(expects_continue_, false)) return;
  stream_.out() += continue_line;
  context_.batch.flush(*this);
  request_.continue_sent();
}

// Sends the 101 response. From here on the connection is a tunnel, and its bytes are treated as request and
// response bodies that end when the connection does.
void ClientSession::send_upgrade_response(const http::ResponseHead& reply) {
  request_.response_began(reply);
  upgraded_ = has_unread_body_ = true;
  keep_alive_ = chunked_reply_ = false;
  body_reader_ = http1::BodyReader({http::BodyKind::until_close, 0});
  http1::write(stream_.out(), reply);
  context_.batch.flush(*this);
}

void ClientSession::send_reply(const http::ResponseHead& reply, bool end) {
  if (reply.status == 101) return send_upgrade_response(reply);
  http::ResponseHead& head = context_.scratch_reply;
  head = reply;
  context_.date.add_to(head);
  reply_progressed_ = true;
  request_.response_began(head);
  const bool has_length = head.framing.kind == http::BodyKind::length;
  chunked_reply_ = !end && !has_length && !http10_;
  if (!has_length && (chunked_reply_ || head.framing.kind != http::BodyKind::none))
    head.framing.kind = http::BodyKind::chunked;
  // The connection closes after this response if the request was refused or its body is not fully read.
  keep_alive_ = keep_alive_ && !has_unread_body_ && !request_.refused();
  // A drain turns keep-alive off, so that connections close gradually, while this node can still serve a
  // client that reconnects immediately.
  if (context_.draining || context_.view->drain.state != api::DrainState::none) keep_alive_ = false;
  // An event stream may be aborted on purpose to make its client reconnect. After `Connection: close`, Node's
  // fetch() would mistake the abort for a clean end (findings/undici-reset-ends-a-chunked-response.sh). So
  // that header is omitted, although the connection still closes.
  head.keep_alive = keep_alive_ || (chunked_reply_ && request_.may_ask_to_reconnect());
  http1::write(stream_.out(), head, http10_);
  context_.batch.flush(*this);
  if (end) response_finished();
}

void ClientSession::send_reply_body(std::string_view data) {
  if (chunked_reply_) {
    http1::write_chunk(stream_.out(), data);
  } else if (data.size() >= limits::long_piece_bytes) {
    stream_.send_through(data);
  } else {
    stream_.out().append(data);
  }
  reply_body_sent(data.size());
}

void ClientSession::send_reply_body_of(net::Pipe& pipe) {
  if (chunked_reply_) return Downstream::send_reply_body_of(pipe);
  const std::size_t size = pipe.size();
  stream_.send_through(pipe, size);
  reply_body_sent(size);
}

void ClientSession::reply_body_sent(std::size_t bytes) {
  reply_progressed_ = true;
  context_.metrics.bytes_out.add(bytes);
  request_.response_sent(bytes);
  context_.batch.flush(*this);
}

void ClientSession::send_reply_end(const http::Trailers& trailers) {
  if (upgraded_ && request_.is_exchange()) return stream_.end_output();  // half-closes the tunnel
  if (chunked_reply_) http1::write_last_chunk(stream_.out(), trailers);
  context_.batch.flush(*this);
  response_finished();
}

void ClientSession::abort_reply() {
  stream_.abort();
  close();
}

std::size_t ClientSession::reply_backlog() const {
  return stream_.backlog();
}

std::size_t ClientSession::buffer_bytes() const {
  return stream_.buffer_bytes();
}

std::int64_t ClientSession::reply_progress(std::int64_t sent) {
  return sent - bytes_in_transit(stream_);
}

void ClientSession::more_body() {
  if (state_ != State::request || !has_unread_body_) return;
  request_.body_room_grew();
  read_body();
}

// The next request begins in flush() rather than here, because the caller may be in the middle of ending the
// exchange.
void ClientSession::response_finished() {
  timer_.cancel();
  request_.response_ended();
  if (!follows_unread_response_) {
    idle_since_ = Clock::now();
    unread_when_idle_ = stream_.backlog() >= limits::stall_bytes ? bytes_in_transit(stream_) : 0;
  }
  if (!keep_alive_ || has_unread_body_) return linger();
  state_ = State::answered;
  context_.batch.flush(*this);
}

// Prepares to close: writes the remaining output and discards input for a while. Closing with unread input
// would reset the connection, and the client could lose the end of the response.
void ClientSession::linger() {
  state_ = State::lingering;
  discarded_bytes_ = 0;
  stream_.consume(stream_.buffered().size());
  stream_.read();
  context_.batch.flush(*this);
}

void ClientSession::flush() {
  if (state_ == State::closed) return;
  if (state_ == State::lingering) {
    stream_.end_output();
    if (state_ == State::lingering)
      timer_.after(stream_.backlog() > 0 ? context_.client_limits.idle_time : Duration(limits::linger_time));
    return;
  }
  stream_.flush();
  if (state_ == State::request && stream_.backlog() == 0) return on_drained();
  if (state_ == State::answered) begin_next_request();
}

void ClientSession::begin_next_request() {
  // The next request waits while too much output is unread. Otherwise pipelined responses could exhaust
  // memory.
  timer_.after(context_.client_limits.idle_time);
  if (stream_.backlog() > limits::stream_window_bytes) return;
  state_ = State::head;
  answered_at_ = Clock::now();
  // The buffers aren't freed immediately, because the next request may be just as large.
  if (stream_.has_buffer_above(idle_client_bytes))
    timer_.at(std::min<Instant>(timer_.due(), answered_at_ + limits::idle_buffer_time));
  if (context_.draining) drain();
  process_input();
  if (state_ == State::head && stream_.half_closed()) return close_after_output();
  if (state_ != State::closed) stream_.read();
}

// Whether the connection is between two requests, and may stay open.
bool ClientSession::awaits_next_request() const {
  return answered_at_ != never && !head_timer_running_ && !context_.draining &&
         Clock::now() < answered_at_ + context_.client_limits.idle_time;
}

void ClientSession::on_drained() {
  switch (state_) {
    case State::request:
      request_.drained();
      if (request_.is_taken_over()) stream_.shrink(idle_reader_bytes);
      return;
    case State::answered: return context_.batch.flush(*this);
    case State::lingering: return timer_.after(limits::linger_time);
    case State::greeting:
    case State::head:
    case State::closed: return;
  }
}

// --- closing

// Closes, but only after the current response has been written.
void ClientSession::close_after_output() {
  if (stream_.backlog() > 0) return linger();
  close();
}

// A request is probably on its way if the connection is new, or if a response without `Connection: close` has
// just ended. Closing now would fail that request, so the connection stays open for linger_time.
void ClientSession::drain() {
  if (idle()) timer_.at(std::min(answered_at_, Clock::now()) + limits::linger_time);
}

Instant ClientSession::evictable_since() const {
  if (state_ == State::request) return request_.stalled_since();
  if (stream_.backlog() == 0) return idle_since_;
  const auto read = std::max<std::int64_t>(0, unread_when_idle_ - bytes_in_transit(stream_));
  return idle_since_ + limits::stall_time * (1 + read / std::int64_t{limits::stall_bytes});
}

void ClientSession::cut(Cut what) {
  if (state_ == State::request) request_.cut(what);
}

void ClientSession::on_eof() {
  switch (state_) {
    case State::request:
      if (upgraded_) return read_body();
      return has_unread_body_ ? close()
                              : start_half_close_timeout();  // an incomplete body can never be finished now
    case State::answered: return;
    case State::greeting:
    case State::head: return close_after_output();
    case State::lingering:
      if (stream_.backlog() == 0) close();
      return;
    case State::closed: return;
  }
}

void ClientSession::on_broken(boost::system::error_code error) {
  const auto* tls = stream_.tls();
  report_failed_handshake(tls != nullptr && tls->error() == error ? tls->why() : error.message());
  // Input that the WebSocket couldn't accept earlier may still contain its last messages and its Close frame.
  if (state_ == State::request && upgraded_ && request_.is_taken_over()) request_.body(stream_.buffered());
  close();
}

void ClientSession::on_reset() {
  // A tunnel or a WebSocket stays open until it has consumed the bytes received before the reset.
  upgraded_ ? request_.client_reset() : close();
}

// --- clients that have half-closed the connection

// A FIN doesn't tell us whether the client has gone or is still reading (`nc -N`, old scripts), so the app
// gets limits::half_closed_time to respond. This time limit doesn't apply to admin commands.
void ClientSession::start_half_close_timeout() {
  if (request_.is_command()) return;
  if (!request_.client_ended()) return close();
  reply_progressed_ = false;
  timer_.after(limits::half_closed_time);
}

// Runs periodically after the client's half-close, and ends the request unless the response makes progress.
// If the client is slow to read, the exchange enforces the timeout instead.
void ClientSession::check_half_close_timeout() {
  if (std::exchange(reply_progressed_, false) || stream_.backlog() > 0)
    return timer_.after(limits::half_closed_time);
  if (request_.has_response()) return abort_reply();
  request_.time_out_half_closed();
}

void ClientSession::report_failed_handshake(std::string_view cause) {
  if (stream_.tls() == nullptr || tls_established_) return;
  context_.metrics.client_tls_refused.add();
  if (!context_.bad_handshake_log.due(Clock::now())) return;
  obs::log(obs::Level::info, "client_tls_refused", {{"from", client_.address}, {"cause", cause}});
}

void ClientSession::on_timer() {
  switch (state_) {
    case State::greeting: return close();
    case State::head:
      if (awaits_next_request()) {
        stream_.shrink(idle_client_bytes);
        return timer_.at(answered_at_ + context_.client_limits.idle_time);
      }
      if (parser_.mid_head())
        return refuse_unread({.code = api::Code::bad_request,
                              .detail = "the request headers took too long to arrive",
                              .status = 408});
      report_failed_handshake("it took too long");
      return context_.draining ? close_after_output()
                               : close();  // a drain must not truncate the last response
    case State::request: return check_half_close_timeout();
    case State::answered:
    case State::lingering:
    case State::closed: return close();
  }
}

void ClientSession::close() {
  if (std::exchange(state_, State::closed) == State::closed) return;
  timer_.cancel();
  request_.cancel();
  on_closed_(*this);
}

// Refuses a connection above the worker's limit, without blocking. The client's input is read first, because
// closing with unread bytes causes a reset, which can overtake the error response.
void turn_away(Context& context, net::Socket socket, const Client& client, std::size_t limit) {
  context.metrics.clients_refused.add();
  log_refusal(context, "client_refused", client.address, limit, client_remedy);
  if (client.secured) return;
  static const std::string error = serialize_final_response(api::render(
      {.code = api::Code::overloaded, .detail = "this worker has reached its limit of client connections"}));
  std::array<char, 16 * 1024> unread;
  const auto count = ::recv(socket.native_handle(), unread.data(), unread.size(), MSG_DONTWAIT);
  std::string answer = error;
  if (client.listener == Listener::ingress && count > 0) {
    http1::RequestParser parser(http_limits);
    const auto step = parser.next({unread.data(), static_cast<std::size_t>(count)});
    const auto* const request = std::get_if<http1::Complete<http::RequestHead>>(&step);
    if (const auto kind = request ? reconnects(*request->head, false) : Reconnects::no;
        kind != Reconnects::no)
      answer = serialize_final_response(
          ask_to_reconnect(*request->head, kind, {503, api::Code::overloaded}, context.rng));
  }
  (void)::send(socket.native_handle(), answer.data(), answer.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

void turn_away(Context& context, Caller caller) {
  switch (caller) {
    case Caller::client:
      context.metrics.clients_refused.add();
      return log_refusal(context, "client_refused", "listen.tchannel", limits::client_connections,
                         client_remedy);
    case Caller::member:
      context.metrics.member_calls_refused.add();
      return log_refusal(context, "peer_refused", "listen.peer", limits::peer_connections,
                         "use `ringside members` to find out which members are opening so many connections");
  }
}

}  // namespace ringside::worker

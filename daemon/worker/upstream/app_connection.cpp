// Implements AppConnection, one HTTP/1.1 connection to the app. The class is declared in app_pool.hpp.
//
// An exchange (HttpExchange) routes one request and relays its response. A "kept" connection is a keep-alive
// connection that has served a request before.
#include <algorithm>
#include <cassert>
#include <charconv>

#include "daemon/worker/upstream/app_pool.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

constexpr std::size_t reply_buffer_max = limits::head_bytes + limits::read_ahead_bytes;

// Returns the timeout, in seconds, from a header like "Keep-Alive: timeout=5, max=100" (RFC 2068 19.7.1.1).
std::optional<std::chrono::seconds> announced_timeout(const std::vector<http::Field>& fields) {
  constexpr std::string_view parameter = "timeout=";
  auto list = http::find(fields, http::Name::keep_alive);
  while (list && !list->empty()) {
    const auto element = http::next_element(*list);
    if (!http::equals_ignore_case(element.substr(0, parameter.size()), parameter)) continue;
    std::uint32_t seconds = 0;
    const auto digits = element.substr(parameter.size());
    if (std::from_chars(digits.data(), digits.data() + digits.size(), seconds).ec == std::errc())
      return std::chrono::seconds(seconds);
  }
  return std::nullopt;
}

// Whether a simple server might leave part of this request's body unread. If so, the connection must not be
// reused, because the leftover bytes would be read as part of another client's request (RFC 9112 9.3).
bool has_unusual_body(const http::RequestHead& head) {
  if (head.framing.kind != http::BodyKind::length) return head.framing.kind == http::BodyKind::chunked;
  return head.framing.length > 0 && head.method != "POST" && head.method != "PUT" && head.method != "PATCH";
}

}  // namespace

AppConnection::AppConnection(Context& context, AppPool& pool, int address_changes)
    : context_(context),
      pool_(pool),
      address_changes_(address_changes),
      parser_(response_limits),
      timer_(context.timers, [this] { on_timer(); }) {}

AppConnection::~AppConnection() = default;

void AppConnection::connect(const std::vector<Address>& app) {
  connector_.emplace(
      context_.io, context_.timers, app, context_.config.app.connect_timeout,
      [this](Result<net::Socket> socket) { on_connected(std::move(socket)); },
      limits::out_of_descriptors_pause);
}

void AppConnection::on_connected(Result<net::Socket> socket) {
  if (!socket) {
    const auto error = socket.error();
    HttpExchange& served_exchange = detach();
    close();
    return served_exchange.app_unreachable(error.message(), net::nobody_listens(error));
  }
  stream_.emplace(std::move(*socket), *this, reply_buffer_max);
  stream_->read();
  stream_->out().swap(waiting_output_);
  wants_flush();
}

bool AppConnection::watch_app_reads() {
  if (read_watch_ || !can_watch_reads_) return can_watch_reads_;
  read_watch_ = pool_.app_sockets_.watch(stream_->descriptor(), [this](std::uint64_t bytes_read) {
    bytes_read_by_app_ = bytes_read;
    if (phase_ == Phase::lost) resend_if_unread();
  });
  return can_watch_reads_ = read_watch_ != nullptr;
}

void AppConnection::start(HttpExchange& exchange, bool end, bool is_last_request) {
  assert(phase_ == Phase::idle);
  attach(exchange.attempt());
  phase_ = Phase::awaiting_response;
  request_number_ = ++pool_.requests_started_;
  is_reused_ = stream_.has_value();
  is_last_request_ = is_last_request;
  bytes_before_request_ = bytes_written_;
  request_ended_ = end;
  interim_responses_ = 0;
  response_summary_ = {};
  if (is_reused_ && pool_.should_sample()) since_.request_began = Clock::now();
  http::RequestHead& head = exchange.head();
  if (end && head.framing.kind == http::BodyKind::chunked) head.framing = {};  // the body was empty
  chunked_request_ = head.framing.kind == http::BodyKind::chunked;
  if (chunked_request_ && !exchange.forwarding().awaits_continue()) {
    request_headers_ = RequestHeaders::held_back;
  } else {
    write_head();
  }
  wants_flush();
}

// Lets `append` add to the output, and counts those bytes.
void AppConnection::write_counted(const auto& append) {
  const std::size_t before = out().size();
  append(out());
  bytes_written_ += out().size() - before;
}

void AppConnection::write_head() {
  http::RequestHead& head = exchange()->head();
  is_last_request_ = is_last_request_ || has_unusual_body(head);
  head.keep_alive = !is_last_request_;
  write_counted([&head](std::string& out) { http1::write(out, head); });
  request_headers_ = RequestHeaders::written;
}

void AppConnection::wants_flush() {
  if (stream_) context_.batch.flush(*this);
}

void AppConnection::send_body(std::string_view data) {
  if (request_headers_ == RequestHeaders::held_back) {
    held_body_.append(data);
    if (exchange()->body_finished() || exchange()->body_room() > 0) return;
    send_held_request();  // the exchange's body buffer is full, so we can't wait for the end
  } else {
    append_body(data);
  }
  wants_flush();
}

void AppConnection::append_body(std::string_view data) {
  if (chunked_request_) return write_counted([data](std::string& out) { http1::write_chunk(out, data); });
  bytes_written_ += data.size();
  if (request_headers_ == RequestHeaders::sent && data.size() >= limits::long_piece_bytes)
    return stream_->send_through(data);
  out().append(data);
}

// Sends the held-back headers and the body so far. Uses Content-Length if the body is complete.
void AppConnection::send_held_request() {
  if (request_ended_) {
    http::RequestHead& head = exchange()->head();
    head.framing = {held_body_.empty() ? http::BodyKind::none : http::BodyKind::length, held_body_.size()};
    chunked_request_ = false;
  }
  write_head();
  append_body(held_body_);
  std::string().swap(held_body_);
}

void AppConnection::send_end(const http::Trailers& trailers) {
  if (phase_ == Phase::tunnel) {
    request_ended_ = true;
    stream_->end_output();
    if (app_ended_tunnel_) end_tunnel();
    return;
  }
  // Trailers need a chunked body, which send_held_request() chooses only while request_ended_ is still false.
  if (request_headers_ == RequestHeaders::held_back && !trailers.empty()) send_held_request();
  request_ended_ = true;
  if (request_headers_ == RequestHeaders::held_back) {
    send_held_request();
  } else if (chunked_request_) {
    write_counted([&trailers](std::string& out) { http1::write_last_chunk(out, trailers); });
  } else {
    return;
  }
  wants_flush();
}

std::size_t AppConnection::body_backlog() const {
  return stream_ ? stream_->backlog() : waiting_output_.size();
}

void AppConnection::more_reply() {
  if (exchange() == nullptr || (phase_ != Phase::body && phase_ != Phase::tunnel)) return;
  read_reply();
  // Don't read while the client's buffer is full, because reading a TCP reset would abort a response that
  // hasn't been delivered yet.
  if (phase_ != Phase::closed && (exchange() == nullptr || exchange()->reply_room() > 0)) stream_->read();
}

void AppConnection::cancel() {
  if (phase_ == Phase::tunnel) stream_->flush();  // the app still gets what the client sent before it left
  close();                                        // nobody needs the rest of the response
}

// Tells the app that the request's body was cut short, by half-closing the connection. The half-close is
// deferred to the next flush(), so that no write error is reported during this call. The connection is not
// reused.
bool AppConnection::break_off_body() {
  must_half_close_ = true;
  is_body_broken_off_ = true;
  wants_flush();
  return true;
}

void AppConnection::mark_head_sent() {
  if (request_headers_ != RequestHeaders::written) return;
  request_headers_ = RequestHeaders::sent;
  if (is_reused_) return;
  unblock_trial_ = pool_.unblock_trial();
  timer_.after(pool_.unblock_timeout());
}

net::Stream* AppConnection::stream_to_flush() {
  if (!stream_ || phase_ == Phase::closed || exchange() == nullptr) return nullptr;
  mark_head_sent();
  return &*stream_;
}

void AppConnection::flush() {
  if (!stream_ || phase_ == Phase::closed) return;
  if (phase_ == Phase::awaiting_response && request_headers_ == RequestHeaders::held_back) {
    if (exchange()->body_room() > 0) return timer_.after(limits::app_body_time);
    send_held_request();
  }
  if (std::exchange(must_half_close_, false)) stream_->end_output();
  if (phase_ != Phase::closed) stream_->flush();
  if (phase_ == Phase::tunnel && exchange() == nullptr) return end_tunnel();
  if (phase_ == Phase::closed || exchange() == nullptr) return;
  mark_head_sent();
  if (request_ended_) return;
  // The app has the headers and may execute the request. accepted() can end the attempt, hence the check
  // after it.
  exchange()->accepted();
  if (phase_ != Phase::closed && exchange() != nullptr && stream_->backlog() == 0) exchange()->body_drained();
}

void AppConnection::on_drained() {
  if (phase_ == Phase::tunnel && exchange() == nullptr) return end_tunnel();
  if (phase_ != Phase::closed && exchange() != nullptr && !request_ended_) exchange()->body_drained();
}

// --- the response

void AppConnection::on_bytes() {
  context_.metrics.app_reads.add();
  switch (phase_) {
    case Phase::closed: return;
    case Phase::idle:
      return on_connection_lost({});  // stray bytes must never be mistaken for a later response
    case Phase::lost:
    case Phase::awaiting_close: return stream_->consume(stream_->buffered().size());
    case Phase::awaiting_response: on_first_response_byte(); break;
    case Phase::reading_head:
    case Phase::body:
    case Phase::tunnel: break;
  }
  read_reply();
  if (exchange() != nullptr && phase_ != Phase::closed) stream_->expect_more();
}

void AppConnection::on_first_response_byte() {
  phase_ = Phase::reading_head;
  if (is_reused_) return pool_.record_response_on_kept(std::exchange(since_.request_began, std::nullopt));
  timer_.cancel();
  pool_.record_response_on_new(std::exchange(since_.capacity_claimed, std::nullopt), unblock_trial_);
}

void AppConnection::read_reply() {
  while (exchange() != nullptr && phase_ != Phase::closed && phase_ != Phase::lost) {
    const bool keeps_reading = phase_ == Phase::reading_head ? read_head() : read_body();
    if (!keeps_reading) return;
  }
}

// Returns true to continue reading, or false if more bytes are needed or the response has ended or failed.
bool AppConnection::read_head() {
  // Bytes that arrive before the request was sent cannot be its response. If they were accepted, the real
  // response would be paired with the next request.
  if (request_headers_ != RequestHeaders::sent)
    return fail_invalid_response("the app sent data before it received a request");
  auto step = parser_.next(stream_->buffered(), exchange()->request().to_head());
  if (std::holds_alternative<http1::NeedMore>(step)) return false;
  if (const auto* refusal = std::get_if<http1::Refusal>(&step))
    return fail_invalid_response("the app's response is malformed: " + std::string(refusal->reason));
  const auto& complete = std::get<http1::Complete<http::ResponseHead>>(step);
  reply_ = *complete.head;
  http::ResponseHead& head = reply_;
  if (head.status < 200) {
    if (head.status == 101 && !exchange()->head().upgrade.empty())
      return accept_upgrade(head, complete.length);
    if (head.status == 101) return refuse_head("the app switched protocols without being asked");
    if (++interim_responses_ > limits::interim_replies)
      return refuse_head("the app sent too many interim responses");
    exchange()->interim(head);
    if (phase_ != Phase::closed) stream_->consume(complete.length);
    return exchange() != nullptr;
  }
  // The app sent this 408 to close the idle connection, not in response to this request (RFC 9110 15.5.9). If
  // the request isn't safe to retry, the 408 is passed on and the client decides what to do.
  if (head.status == 408 && is_reused_ && !head.keep_alive) {
    if (exchange()->may_run_twice()) return fail_invalid_response("the app closed the connection");
    pool_.record_closed_by_app();
  }
  if (!is_reused_)
    can_watch_reads_ = !forward::discards_requests(http::find(head.fields, "server").value_or(""));
  response_summary_.persistent = head.keep_alive && !is_last_request_;
  response_summary_.bounded = head.framing.kind != http::BodyKind::none;
  if (!exchange()->request().metadata.repeatable) pool_.writes_get_no_body_ = !response_summary_.bounded;
  response_summary_.timeout = announced_timeout(head.fields);
  const bool empty = head.framing.kind == http::BodyKind::none ||
                     (head.framing.kind == http::BodyKind::length && head.framing.length == 0);
  // The head points into the buffer, so pass it on before consuming the bytes.
  if (empty) {
    detach().reply(head, true);
    stream_->consume(complete.length);
    keep_or_close();
    return false;
  }
  phase_ = Phase::body;
  body_ = http1::BodyReader(head.framing, http_limits);
  exchange()->reply(head, false);
  if (phase_ != Phase::closed) stream_->consume(complete.length);
  return exchange() != nullptr;
}

bool AppConnection::refuse_head(std::string why) {
  HttpExchange& served_exchange = detach();
  close();
  served_exchange.answer({api::Code::app_error, std::move(why)});
  return false;
}

// Closes the connection after an invalid response. On a reused connection the bytes may be left over from the
// previous request, so the exchange may retry. On a new connection, or after a 1xx, the client gets an error.
bool AppConnection::fail_invalid_response(std::string why) {
  if (!is_reused_ || interim_responses_ > 0) return refuse_head(std::move(why));
  on_reused_connection_lost(why);
  return false;
}

// The app has accepted the upgrade. From here on the connection is a tunnel.
bool AppConnection::accept_upgrade(http::ResponseHead& head, std::size_t length) {
  if (!http::equals_ignore_case(head.upgrade, exchange()->head().upgrade))
    return refuse_head("the app switched to a different protocol from the one requested");
  phase_ = Phase::tunnel;
  app_ended_tunnel_ = request_ended_ = chunked_request_ = false;
  body_ = http1::BodyReader({http::BodyKind::until_close, 0});
  exchange()->reply(head, false);
  if (phase_ != Phase::closed) stream_->consume(length);
  return exchange() != nullptr;
}

// Called when both sides have ended the tunnel. Closes the connection once all output has been written.
void AppConnection::end_tunnel() {
  release();
  if (stream_->backlog() == 0) close();
}

bool AppConnection::read_body() {
  const std::size_t room = exchange()->reply_room();
  if (room == 0) {
    stream_->pause();
    return false;
  }
  auto step = body_.next(stream_->buffered().substr(0, room));
  const auto* piece = std::get_if<http1::BodyReader::Piece>(&step);
  if (piece == nullptr) {
    on_connection_lost("the app's response is malformed");
    return false;
  }
  if (!piece->data.empty()) exchange()->reply_body(piece->data);
  if (phase_ == Phase::closed) return false;
  stream_->consume(piece->consumed);
  if (!piece->finished) return piece->consumed > 0;
  HttpExchange& served_exchange = detach();
  keep_or_close();
  served_exchange.reply_end(body_.trailers(http::TrailersOf::app));
  return false;
}

// Returns how many body bytes may bypass read_body() by splice(2). read_body() needs the last byte to finish.
std::size_t AppConnection::spliceable_bytes() const {
  if (phase_ != Phase::body || exchange() == nullptr || body_.announced() == 0) return 0;
  return static_cast<std::size_t>(std::min<std::uint64_t>(exchange()->reply_room(), body_.announced() - 1));
}

void AppConnection::on_piped(net::Pipe& pipe) {
  context_.metrics.app_reads.add();
  body_.skip(pipe.size());
  exchange()->reply_body_of(pipe);
  if (phase_ != Phase::closed) stream_->expect_more();
}

// --- between requests, and closing

void AppConnection::keep_or_close() {
  response_summary_.whole = request_ended_ && !is_body_broken_off_ && stream_->backlog() == 0 &&
                            stream_->buffered().empty() && !stream_->half_closed();
  const Duration idle_time = forward::KeepAlive::idle_time(response_summary_);
  if (idle_time > Duration::zero() && pool_.keep_for_reuse(*this)) return become_idle(idle_time);
  close_gracefully();
}

// Makes the connection idle. on_timer() closes it if it stays unused between two expiries of the timer.
void AppConnection::become_idle(Duration idle_time) {
  phase_ = Phase::idle;
  idle_time_ = idle_time;
  stayed_idle_ = false;
  if (!timer_.pending()) timer_.after(idle_time / 2);
  stream_->read();
}

// Ends a connection that will not be reused. If the app is about to close it, this waits for the app to go
// first. Closing first would tie up a local port for a minute (TIME-WAIT), and ringside could run out of
// ports.
void AppConnection::close_gracefully() {
  if (response_summary_.persistent || !request_ended_ || stream_->half_closed()) return close();
  phase_ = Phase::awaiting_close;
  stream_->consume(stream_->buffered().size());
  stream_->read();
  timer_.after(limits::app_parting_time);
}

void AppConnection::on_timer() {
  switch (phase_) {
    case Phase::idle:
      if (stayed_idle_) return close();
      stayed_idle_ = true;
      return timer_.after(idle_time_ / 2);
    case Phase::awaiting_response:
      if (request_headers_ == RequestHeaders::held_back) {
        send_held_request();
        return wants_flush();
      }
      if (is_reused_)
        return;  // not a timeout: the idle timer was still running when the connection was reused
      pool_.claim_capacity(since_.capacity_claimed.has_value());
      since_.capacity_claimed = Clock::now();
      return timer_.after(pool_.unblock_timeout());
    case Phase::lost: return resend_if_unread();
    case Phase::awaiting_close: return close();
    case Phase::reading_head:
    case Phase::body:
    case Phase::tunnel:
    case Phase::closed: return;
  }
}

void AppConnection::on_eof() {
  switch (phase_) {
    case Phase::closed: return;
    case Phase::awaiting_close: return close();
    case Phase::tunnel:
      if (exchange() == nullptr) return close();
      app_ended_tunnel_ = true;
      if (request_ended_) {
        HttpExchange& served_exchange = detach();
        end_tunnel();
        return served_exchange.reply_end({});
      }
      return exchange()->reply_end({});
    case Phase::body:
      if (!body_.at_eof()) break;
      {
        HttpExchange& served_exchange = detach();
        close();
        return served_exchange.reply_end({});
      }
    case Phase::idle:
    case Phase::awaiting_response:
    case Phase::lost:
    case Phase::reading_head: break;
  }
  on_connection_lost("the app closed the connection");
}

void AppConnection::on_broken(boost::system::error_code error) {
  on_connection_lost(error.message());
}

void AppConnection::on_connection_lost(std::string_view why) {
  if (phase_ == Phase::closed || phase_ == Phase::lost) return;
  if (phase_ == Phase::awaiting_response && is_reused_ && !is_body_broken_off_)
    return on_reused_connection_lost(why);
  if (phase_ == Phase::idle) pool_.record_closed_by_app();
  HttpExchange* const served_exchange = exchange();
  release();
  const Phase phase = phase_;
  close();
  if (served_exchange == nullptr) return;
  switch (phase) {
    case Phase::awaiting_response: return served_exchange->failed(forward::Outcome::maybe_executed, why);
    case Phase::reading_head:
      return served_exchange->answer(
          {api::Code::app_error, "the app's response was cut off: " + std::string(why)});
    case Phase::body:
    case Phase::tunnel: return served_exchange->reply_broken();
    case Phase::idle:
    case Phase::lost:
    case Phase::awaiting_close:
    case Phase::closed: return;
  }
}

void AppConnection::on_reused_connection_lost(std::string_view why) {
  if (exchange()->may_run_twice()) {
    HttpExchange& served_exchange = detach();
    close();
    pool_.record_unusable_connection();
    return served_exchange.reused_connection_lost(why);
  }
  phase_ = Phase::lost;
  why_lost_ = why;
  pool_.record_closed_by_app();
  if (!sent())
    bytes_read_by_app_ = bytes_before_request_;  // not sent yet, so the app can't have read the request
  if (!read_watch_ || bytes_read_by_app_) return resend_if_unread();
  timer_.after(limits::app_close_report_time);
  must_half_close_ = true;  // an app that has only half-closed will close fully when it gets our FIN
  wants_flush();
}

// Resends the request if the kernel's byte count shows that the app never read it. A count of 0 proves
// nothing, because the kernel may have reset it. An app may legitimately close the connection on an
// incomplete request, so that kind of loss doesn't count against connection reuse.
void AppConnection::resend_if_unread() {
  HttpExchange& served_exchange = detach();
  close();
  if (bytes_read_by_app_ > 0U && bytes_read_by_app_ <= bytes_before_request_) {
    pool_.record_unusable_connection();
    return served_exchange.refused_by_app(why_lost_);
  }
  if (request_ended_) pool_.record_lost_request(why_lost_);
  served_exchange.failed(forward::Outcome::maybe_executed, why_lost_);
}

void AppConnection::close() {
  if (std::exchange(phase_, Phase::closed) == Phase::closed) return;
  timer_.cancel();
  connector_.reset();
  read_watch_.reset();
  if (since_.capacity_claimed) pool_.withdraw_claim();
  pool_.discard(*this);  // the stream is destroyed with this object, at the end of the loop iteration
}

}  // namespace ringside::worker

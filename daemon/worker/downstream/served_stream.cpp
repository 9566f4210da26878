#include "daemon/worker/downstream/served_stream.hpp"

#include <algorithm>
#include <utility>

#include "daemon/worker/downstream/http2_server.hpp"
#include "daemon/worker/send_body.hpp"

namespace ringside::worker {

ServedStream::ServedStream(Http2Server& link) : link_(link), request_(link.context_, *this) {}

void ServedStream::begin(http2::StreamId id) {
  id_ = id;
  pending_.clear();
  taken_ = 0;
  window_ = StreamWindow(link_.asker_ == Asker::peer ? StreamWindow::Grows::yes : StreamWindow::Grows::no);
  trailers_.clear();
  body_ended_ = gone_ = spliced_ = false;
  wants_continue_ = true;
}

// --- the request

void ServedStream::begin_for_peer(const http::RequestHead& head, bool end) {
  body_ended_ = end;
  request_.begin_for_peer(head, end);
}

void ServedStream::begin_for_client(const http::RequestHead& head, const Client& client, bool end) {
  body_ended_ = end;
  wants_continue_ = head.expect_continue;
  request_.begin(head, client, end);
}

// Bytes that the request has no room for wait here. The stream's window limits them.
void ServedStream::take_body(std::string_view data) {
  if (!request_.count_body(data.size()) || !request_.active())
    return link_.session_.consume(id_, data.size());  // it has been answered, so the rest is not needed
  window_.received(data.size());
  const std::size_t now = pending_.empty() ? std::min(request_.body_room(), data.size()) : 0;
  if (now > 0) request_.body(data.substr(0, now));
  pending_.append(data.substr(now));
  more_body();
}

void ServedStream::take_end(const http::Trailers& trailers) {
  trailers_.assign(trailers);
  body_ended_ = true;
  more_body();
}

void ServedStream::more_body() {
  if (gone_) return;
  const std::size_t count = std::min(request_.body_room(), pending_.size() - taken_);
  if (count > 0) {
    request_.body(std::string_view(pending_).substr(taken_, count));
    taken_ += count;
    if (2 * taken_ >= pending_.size()) pending_.erase(0, std::exchange(taken_, 0));
  }
  open_window();
  if (pending_.empty() && body_ended_ && request_.active() && !request_.body_finished())
    request_.body_end(trailers_.get());
}

// Gives the sender window for the bytes that the next hop has accepted.
void ServedStream::open_window() {
  const std::size_t unsent = limits::stream_window_bytes - request_.body_room();
  const std::size_t more = window_.give_back(pending_.size() - taken_ + unsent);
  if (more == 0) return;
  link_.session_.consume(id_, more);
  link_.wants_flush();
}

void ServedStream::gone() {
  gone_ = true;
  request_.cancel();
  std::string().swap(pending_);  // nearly always empty; this object may be unused for long
}

bool ServedStream::reads_answers() const {
  return !link_.crowded();
}

// --- the response

void ServedStream::send_continue() {
  if (gone_ || body_ended_ || !std::exchange(wants_continue_, false)) return;
  link_.session_.submit_continue(id_);
  link_.wants_flush();
  request_.continue_sent();
}

void ServedStream::send_interim(const http::ResponseHead& head) {
  if (gone_) return;
  link_.session_.submit_interim(id_, head);
  link_.wants_flush();
}

void ServedStream::send_reply(const http::ResponseHead& head, bool end) {
  if (gone_) return;
  if (link_.asker_ == Asker::client) {
    http::ResponseHead dated = head;
    link_.context_.date.add_to(dated);
    link_.session_.submit_response(id_, dated, end);
    request_.response_began(dated);
  } else {
    link_.session_.submit_response(id_, head, end);
    request_.response_began(head);
  }
  if (end) request_.response_ended();
  link_.wants_flush();
}

void ServedStream::send_reply_body(std::string_view data) {
  if (gone_) return;
  send_body(link_.session_, link_.stream_, id_, data);
  body_sent(data.size());
}

void ServedStream::send_reply_body_of(net::Pipe& pipe) {
  if (gone_) return Downstream::send_reply_body_of(pipe);
  if (link_.asker_ == Asker::peer && !std::exchange(spliced_, true)) link_.session_.report_empty_queue(id_);
  const std::size_t size = pipe.size();
  send_body(link_.session_, link_.stream_, id_, pipe);
  body_sent(size);
}

void ServedStream::body_sent(std::size_t bytes) {
  link_.count_out(bytes);
  request_.response_sent(bytes);
  link_.wants_flush();
}

void ServedStream::send_reply_end(const http::Trailers& trailers) {
  if (gone_) return;
  link_.session_.send_end(id_, trailers);
  if (!request_.is_exchange()) request_.response_ended();  // a tunnel continues in the other direction
  link_.wants_flush();
}

void ServedStream::abort_reply() {
  if (gone_) return;
  link_.session_.reset(id_, http2::Code::internal_error);
  link_.wants_flush();
}

void ServedStream::writable() {
  request_.drained();
}

std::size_t ServedStream::reply_backlog() const {
  return gone_ ? 0 : link_.session_.queued(id_);
}

// Queued bytes are copied three times. So a spliced body waits in its source socket, and only a short piece
// is queued. Once that piece has been sent, the link has room again.
std::size_t ServedStream::reply_room() const {
  if (!spliced_ || gone_) return Downstream::reply_room();
  if (reply_backlog() > 0) return 0;
  const std::size_t at_once = link_.stream_.backlog() > 0 ? 0 : link_.session_.send_window(id_);
  return std::clamp(at_once, limits::long_piece_bytes, limits::stream_window_bytes);
}

}  // namespace ringside::worker

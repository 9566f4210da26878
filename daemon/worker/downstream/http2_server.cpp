// Serves one accepted HTTP/2 connection, from a client or from a peer (another ringside). A "spliced" body is
// moved from socket to socket with splice(2), without being copied into this process.
#include "daemon/worker/downstream/http2_server.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::worker {

ServedStream::ServedStream(Http2Server& link) : server_(link), request_(link.context_, *this) {}

void ServedStream::begin(http2::StreamId id) {
  id_ = id;
  pending_body_.clear();
  pending_offset_ = 0;
  window_ =
      StreamWindow(server_.sender_ == Sender::peer ? StreamWindow::Grows::yes : StreamWindow::Grows::no);
  trailers_.clear();
  body_ended_ = is_closed_ = spliced_ = false;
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
  constexpr std::size_t usual_head_bytes = 8 * 1024;
  std::size_t bytes = head.target.size();
  for (const auto& field : head.fields) bytes += sizeof(field) + field.name.size() + field.value.size();
  is_large_ = bytes > usual_head_bytes;
  request_.begin(head, client, end);
}

// Bytes that the request cannot accept yet are buffered in `pending_body_`, which the stream's flow-control
// window bounds.
void ServedStream::receive_body(std::string_view data) {
  if (!request_.count_body(data.size()) || !request_.active())
    return server_.session_.consume(id_, data.size());  // already responded, so drop the body
  window_.received(data.size());
  const std::size_t now = pending_body_.empty() ? std::min(request_.body_room(), data.size()) : 0;
  if (now > 0) request_.body(data.substr(0, now));
  pending_body_.append(data.substr(now));
  pass_body_on();
}

void ServedStream::receive_body_end(const http::Trailers& trailers) {
  trailers_.assign(trailers);
  if (!trailers.empty()) is_large_ = true;  // trailers are rare, so don't bother to measure them
  body_ended_ = true;
  pass_body_on();
}

void ServedStream::more_body() {
  request_.body_room_grew();
  pass_body_on();
}

void ServedStream::pass_body_on() {
  if (is_closed_) return;
  const std::size_t count = std::min(request_.body_room(), pending_body_.size() - pending_offset_);
  if (count > 0) {
    request_.body(std::string_view(pending_body_).substr(pending_offset_, count));
    pending_offset_ += count;
    if (2 * pending_offset_ >= pending_body_.size())
      pending_body_.erase(0, std::exchange(pending_offset_, 0));
  }
  open_window();
  if (pending_body_.empty() && body_ended_ && request_.active() && !request_.body_finished())
    request_.body_end(trailers_.get());
}

// Extends the sender's flow-control window by the bytes that the next hop has accepted.
void ServedStream::open_window() {
  const std::size_t unsent = limits::stream_window_bytes - request_.body_room();
  const std::size_t more = window_.give_back(pending_body_.size() - pending_offset_ + unsent);
  if (more == 0) return;
  server_.session_.consume(id_, more);
  server_.wants_flush();
}

void ServedStream::on_stream_closed() {
  is_closed_ = true;
  request_.cancel();
  std::string().swap(
      pending_body_);  // frees the memory, because this object may not be reused for a long time
}

bool ServedStream::is_reading_responses() const {
  return !server_.has_too_much_unread();
}

// --- the response

void ServedStream::send_continue() {
  if (is_closed_ || body_ended_ || !std::exchange(wants_continue_, false)) return;
  server_.session_.submit_continue(id_);
  server_.wants_flush();
  request_.continue_sent();
}

void ServedStream::send_interim(const http::ResponseHead& head) {
  if (is_closed_) return;
  server_.session_.submit_interim(id_, head);
  server_.wants_flush();
}

void ServedStream::send_reply(const http::ResponseHead& head, bool end) {
  if (is_closed_) return;
  if (server_.sender_ == Sender::client) {
    http::ResponseHead head_with_date = head;
    server_.context_.date.add_to(head_with_date);
    server_.session_.submit_response(id_, head_with_date, end);
    request_.response_began(head_with_date);
  } else {
    server_.session_.submit_response(id_, head, end);
    request_.response_began(head);
  }
  if (end) request_.response_ended();
  if (end) server_.response_ended(id_);
  server_.wants_flush();
}

void ServedStream::send_reply_body(std::string_view data) {
  if (is_closed_) return;
  send_body(server_.session_, server_.stream_, id_, data);
  count_body_sent(data.size());
}

void ServedStream::send_reply_body_of(net::Pipe& pipe) {
  if (is_closed_) return Downstream::send_reply_body_of(pipe);
  if (server_.sender_ == Sender::peer && !std::exchange(spliced_, true))
    server_.session_.report_empty_queue(id_);
  const std::size_t size = pipe.size();
  send_body(server_.session_, server_.stream_, id_, pipe);
  count_body_sent(size);
}

void ServedStream::count_body_sent(std::size_t bytes) {
  server_.count_bytes_out(bytes);
  request_.response_sent(bytes);
  server_.wants_flush();
}

void ServedStream::send_reply_end(const http::Trailers& trailers) {
  if (is_closed_) return;
  server_.session_.send_end(id_, trailers);
  if (!request_.is_exchange()) request_.response_ended();  // a tunnel continues in the other direction
  server_.response_ended(id_);
  server_.wants_flush();
}

void ServedStream::abort_reply() {
  if (is_closed_) return;
  server_.session_.reset(id_, http2::Code::internal_error);
  server_.wants_flush();
}

void ServedStream::on_stream_writable() {
  request_.drained();
}

std::size_t ServedStream::reply_backlog() const {
  return is_closed_ ? 0 : server_.session_.queued(id_);
}

// If a stream's flow-control window is open, the socket is its bottleneck, and the streams use the socket in
// rotation. So each stream is credited with an equal share of what the socket has drained. For a peer any
// progress is enough, so the amount isn't divided.
std::int64_t ServedStream::reply_progress(std::int64_t sent) {
  const std::int64_t before = std::exchange(last_in_transit_, bytes_in_transit(server_.stream_));
  if (server_.session_.send_window(id_) > 0 && before > last_in_transit_) {
    const auto competes_for_socket = [this](const auto& item) {
      return item.first != id_ && item.second->reply_backlog() > 0;
    };
    const auto competitors =
        server_.sender_ == Sender::client ? std::ranges::count_if(server_.streams_, competes_for_socket) : 0;
    drained_share_ += (before - last_in_transit_) / (1 + competitors);
  }
  return Downstream::reply_progress(sent) + drained_share_;
}

// Returns how many response bytes this stream accepts now. Queuing a spliced body costs three copies, so at
// most one short piece is queued. The rest stays in the source socket until that piece has been sent.
std::size_t ServedStream::reply_room() const {
  if (!spliced_ || is_closed_) return Downstream::reply_room();
  if (reply_backlog() > 0) return 0;
  const std::size_t at_once = server_.stream_.backlog() > 0 ? 0 : server_.session_.send_window(id_);
  return std::clamp(at_once, limits::long_piece_bytes, limits::stream_window_bytes);
}

Http2Server::Http2Server(Context& context, net::Stream&& stream, Client client, OnClosed on_closed)
    : context_(context),
      sender_(Sender::client),
      client_(std::move(client)),
      on_closed_(std::move(on_closed)),
      session_(http2::Role::server, client_settings, *this),
      stream_(std::move(stream), *this, limits::link_buffer_bytes),
      idle_timer_(context.timers, [this] { on_idle_timer(); }) {
  context_.metrics.connections_open.add(1);
  idle_timer_.after(context.client_limits.idle_time);
  stream_.disable_uring_reads();
  stream_.read();
}

Http2Server::~Http2Server() {
  (sender_ == Sender::peer ? context_.metrics.peer_links : context_.metrics.connections_open).add(-1);
}

ServedStream* Http2Server::find(http2::StreamId id) {
  const auto found = streams_.find(id);
  return found == streams_.end() ? nullptr : found->second.get();
}

ServedStream& Http2Server::open_stream(http2::StreamId id) {
  auto& stream_entry = streams_[id];
  if (stream_pool_.empty()) {
    stream_entry = std::make_unique<ServedStream>(*this);
  } else {
    stream_entry = std::move(stream_pool_.back());
    stream_pool_.pop_back();
  }
  stream_entry->begin(id);
  return *stream_entry;
}

void Http2Server::drain() {
  session_.goaway();
  wants_flush();
}

void Http2Server::cut(Cut what) {
  std::vector<ServedStream*> open;
  for (const auto& item : streams_) open.push_back(item.second.get());
  for (ServedStream* stream : open) stream->cut(what);
}

void Http2Server::identify_sender() {
  const api::MemberView* const found = api::only_member_on(*context_.view, remote_host_);
  if (found == nullptr) return;
  member_address_ = found->address;
  member_name_ = found->name;
}

void Http2Server::on_view() {
  const api::View& view = *context_.view;
  if (member_name_.empty()) identify_sender();
  if (context_.is_stale(self_address_at_accept_, member_address_, member_name_))
    return peer_watch_.set_liveness(Liveness::dead);
  peer_watch_.set_liveness(member_name_.empty() ? Liveness::alive
                                                : liveness_of(api::member_at(view, member_address_)));
}

// If the peer isn't considered alive, the input may come from a new member at the same address, so identify
// the sender again. Input does not revive a connection to this node's former address, because that address
// may stop working at any time.
void Http2Server::on_input() {
  peer_watch_.heard();
  if (peer_watch_.liveness() == Liveness::alive) return;
  identify_sender();
  on_view();
}

void Http2Server::send_ping() {
  session_.ping();
  wants_flush();
}

void Http2Server::give_up() {
  stream_.abort();
  close();
}

// Frees the pooled streams once the connection is idle, so that a burst of requests doesn't tie up memory for
// as long as the connection stays open.
void Http2Server::trim_pool_when_idle() {
  if (Clock::now() - last_active_at_ < limits::stall_time)
    return pool_timer_.at(last_active_at_ + limits::stall_time);
  stream_pool_.resize(std::min<std::size_t>(stream_pool_.size(), 1));
}

void Http2Server::flush() {
  const std::size_t pool_max =
      sender_ == Sender::peer ? limits::link_streams_kept : limits::client_streams_kept;
  for (auto& stream : closed_streams_)
    if (stream_pool_.size() < pool_max && !stream->is_large()) stream_pool_.push_back(std::move(stream));
  closed_streams_.clear();
  if (!closed_ && sender_ == Sender::client && stream_pool_.size() > 1 && !pool_timer_.pending())
    trim_pool_when_idle();
  if (!closed_ && stream_.backlog() > 0) stream_.flush();  // first sends the bytes left from an earlier write
  while (!closed_ && session_.wants_write() && stream_.backlog() == 0) {
    session_.take_output(stream_.out(), limits::link_buffer_bytes);
    if (stream_.out().empty()) break;
    bytes_written_ += std::ssize(stream_.out());
    stream_.flush();
  }
  if (!closed_ && session_.finished() && stream_.backlog() == 0) close();
}

void Http2Server::on_bytes() {
  if (closed_) return;
  had_traffic_ = true;
  const auto bytes = stream_.buffered();
  if (sender_ == Sender::client) context_.metrics.bytes_in.add(bytes.size());
  const bool is_valid = session_.receive(
      bytes, std::chrono::duration_cast<std::chrono::seconds>(Clock::now().time_since_epoch()));
  stream_.consume(bytes.size());
  if (!is_valid) {
    flush();
    return close();
  }
  if (!closed_) on_input();  // after receive(), which opens the streams that PeerWatch looks for
  wants_flush();
}

void Http2Server::on_eof() {
  close();
}
void Http2Server::on_drained() {
  had_traffic_ = true;
  wants_flush();
}
void Http2Server::on_broken(boost::system::error_code) {
  close();
}

// Idle timer: closes a connection with no active request and no traffic. Requests have their own timeouts.
void Http2Server::on_idle_timer() {
  const bool busy =
      std::any_of(streams_.begin(), streams_.end(), [](const auto& item) { return item.second->active(); });
  const bool had_traffic = std::exchange(had_traffic_, false);
  if (!busy && !had_traffic && !streams_.empty()) return close();
  if (!busy && !had_traffic) drain();
  idle_timer_.after(context_.client_limits.idle_time);
}

// Returns when the connection became idle or stalled. A PING does not count as activity.
Instant Http2Server::evictable_since() const {
  Instant since =
      streams_.empty() && stream_.backlog() == 0 ? last_active_at_ : last_active_at_ + limits::stall_time;
  for (const auto& [id, stream] : streams_)
    if (stream->active()) since = std::max(since, stream->stalled_since());
  return since;
}

void Http2Server::close_for_eviction() {
  session_.goaway();
  flush();
  close();
}

void Http2Server::response_ended(http2::StreamId id) {
  if (sender_ == Sender::peer) return;
  // A client that isn't reading must not be able to look active just by sending more requests.
  if (unread_bytes_ == 0) last_active_at_ = Clock::now();
  if (!unread_timer_.pending() && session_.queued(id) > 0) unread_timer_.after(limits::upload_check_pause);
}

// A complete response no longer counts as an in-flight request, but each stream may still buffer up to one
// flow-control window of it. Once the worker's limit on unread bytes is exceeded, this closes any connection
// that buffers more than an HTTP/1 connection could.
void Http2Server::check_unread_responses() {
  std::size_t unread = 0;
  for (const auto& [id, stream] : streams_)
    if (!stream->active()) unread += session_.queued(id);
  context_.unread_bytes += unread - std::exchange(unread_bytes_, unread);
  if (context_.unread_bytes > limits::unread_responses_bytes && unread > limits::stream_window_bytes) {
    context_.metrics.clients_refused.add();
    return give_up();
  }
  if (unread == 0 && stream_.backlog() == 0) return;
  // Large pieces bypass flush() and aren't included in bytes_written_, so this value can also decrease.
  const std::int64_t read = bytes_written_ - bytes_in_transit(stream_);
  if (std::cmp_greater_equal(std::abs(read - bytes_read_by_client_), limits::stall_bytes)) {
    bytes_read_by_client_ = read;
    last_active_at_ = Clock::now();
  }
  unread_timer_.after(limits::upload_check_pause);
}

void Http2Server::close() {
  if (std::exchange(closed_, true)) return;
  idle_timer_.cancel();
  unread_timer_.cancel();
  pool_timer_.cancel();
  context_.unread_bytes -= std::exchange(unread_bytes_, 0);
  peer_watch_.end();
  for (auto& [id, stream] : streams_) stream->on_stream_closed();
  on_closed_(*this);
}

// Returns true if too much output is unread. The client's API requests are then refused, because responses
// that ringside generates are kept completely in memory.
bool Http2Server::has_too_much_unread() const {
  std::size_t unread = stream_.backlog();
  for (const auto& [id, stream] : streams_) unread += session_.queued(id);
  return unread > limits::api_unread_bytes;
}

void Http2Server::count_bytes_out(std::size_t bytes) {
  if (sender_ == Sender::client) context_.metrics.bytes_out.add(bytes);
}

// --- events of the session

void Http2Server::on_request(http2::StreamId id, const http::RequestHead& head, bool end) {
  ServedStream& stream = open_stream(id);
  switch (sender_) {
    case Sender::peer: return stream.begin_for_peer(head, end);
    case Sender::client: return stream.begin_for_client(head, client_, end);
  }
}

void Http2Server::on_response(http2::StreamId, const http::ResponseHead&, bool) {
}  // a server session receives no responses

void Http2Server::on_data(http2::StreamId id, std::string_view data) {
  if (ServedStream* stream = find(id)) {
    stream->receive_body(data);
  } else {
    session_.consume(id, data.size());
  }
}

void Http2Server::on_end(http2::StreamId id, const http::Trailers& trailers) {
  if (ServedStream* stream = find(id)) stream->receive_body_end(trailers);
}

void Http2Server::on_close(http2::StreamId id, http2::Code, bool) {
  const auto found = streams_.find(id);
  if (found == streams_.end()) return;
  closed_streams_.push_back(std::move(found->second));
  streams_.erase(found);
  closed_streams_.back()->on_stream_closed();
  wants_flush();
}

void Http2Server::on_writable(http2::StreamId id) {
  if (ServedStream* stream = find(id)) stream->on_stream_writable();
}

// A peer reports that its client has half-closed. That peer decides how long to wait for the response.
void Http2Server::on_client_ended(http2::StreamId id) {
  ServedStream* stream = sender_ == Sender::peer ? find(id) : nullptr;
  if (stream != nullptr) stream->client_ended();
}

// Refuses a peer from another cluster, which has mistaken this node for an earlier member at the same
// address. The peer's SETTINGS precede its first request, so none of its requests run. The peer learns of its
// mistake from this node's SETTINGS.
void Http2Server::on_settings() {
  if (sender_ == Sender::client ||
      !context_.is_of_other_cluster(session_.peer_cluster(), context_.view->name))
    return;
  context_.metrics.links_other_cluster.add();
  session_.goaway();
  wants_flush();
}

void Http2Server::on_goaway() {}  // the other side closes once it has all its responses

}  // namespace ringside::worker

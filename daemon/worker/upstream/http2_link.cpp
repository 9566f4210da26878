// A link is an outgoing HTTP/2 connection to a peer (another ringside) or to this node's app. Each of its
// streams carries the request of one exchange (HttpExchange), which routes the request and relays its
// response.
#include "daemon/worker/upstream/http2_link.hpp"

#include <algorithm>

#include "daemon/base/error.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/exchange/connection_limiter.hpp"
#include "daemon/worker/upstream/breakers.hpp"

namespace ringside::worker {
namespace {

std::vector<Address> addresses_to_dial(const std::string& address) {
  auto parsed = parse_address(address);
  return {parsed ? *parsed : Address{}};  // members' addresses were validated on arrival
}

}  // namespace

// --- one stream

void LinkStream::begin(http2::StreamId id, HttpExchange& exchange, bool end) {
  id_ = id;
  attach(exchange.attempt());
  request_ended_ = end;
  response_began_ = upgraded_ = remote_ended_tunnel_ = false;
  unanswered_ = true;
  ++link_.unanswered_;
  waiting_long_ = exchange.request().metadata.is_long_poll;
  if (waiting_long_) ++link_.waiting_long_;
  ++link_.streams_since_input_;
  interim_responses_ = 0;
  window_ = StreamWindow(link_.remote_kind_ == Http2Link::RemoteKind::peer ? StreamWindow::Grows::yes
                                                                           : StreamWindow::Grows::no);
}

void LinkStream::send_body(std::string_view data) {
  if (link_.stream_) {
    worker::send_body(link_.session_, *link_.stream_, id_, data);
  } else {
    link_.session_.send_data(id_, data, false);
  }
  link_.wants_flush();
}

void LinkStream::send_end(const http::Trailers& trailers) {
  request_ended_ = true;
  link_.session_.send_end(id_, trailers);
  link_.wants_flush();
  if (remote_ended_tunnel_) release();
}

bool LinkStream::sent() const {
  return link_.is_open();
}

std::size_t LinkStream::body_backlog() const {
  return link_.session_.queued(id_);
}

// Lets the peer or app send more of the response, by reopening the stream's window by as much as the client
// has consumed.
void LinkStream::more_reply() {
  const std::size_t more = window_.give_back(limits::stream_window_bytes - exchange()->reply_window());
  if (more == 0) return;
  link_.session_.consume(id_, more);
  link_.wants_flush();
}

void LinkStream::cancel() {
  link_.stop_counting_as_unanswered(*this);
  if (upgraded_) {
    link_.abandoned_tunnels_.push_back(id_);
  } else {
    link_.session_.reset(id_, http2::Code::cancel);
  }
  link_.wants_flush();
}

void LinkStream::client_ended() {
  if (link_.remote_kind_ != Http2Link::RemoteKind::peer) return;
  link_.session_.send_client_ended(id_);
  link_.wants_flush();
}

// The window reopens in large steps, which can be many seconds apart for a slow client. Granting one extra
// byte shows the peer that the client is still making progress.
void LinkStream::client_reads() {
  if (link_.remote_kind_ != Http2Link::RemoteKind::peer) return;
  window_.granted(1);
  link_.session_.grant(id_, 1);
  link_.wants_flush();
}

void LinkStream::mark_queued() {
  if (!std::exchange(waiting_long_, true)) ++link_.waiting_long_;
}

// --- the link

Http2Link::Http2Link(Context& context, RemoteKind remote_kind, std::string target,
                     const std::vector<Address>& addresses, OnClosed on_closed)
    : context_(context),
      remote_kind_(remote_kind),
      target_(std::move(target)),
      member_name_(remote_kind == RemoteKind::peer ? context.name_of(target_) : std::string()),
      on_closed_(std::move(on_closed)),
      session_(http2::Role::client,
               remote_kind == RemoteKind::peer ? context.peer_settings(member_name_) : app_settings, *this),
      connector_(
          context.io, context.timers, addresses,
          remote_kind == RemoteKind::peer ? Duration(limits::peer_connect_time)
                                          : context.config.app.connect_timeout,
          [this](Result<net::Socket> socket) { on_connected(std::move(socket)); },
          remote_kind == RemoteKind::peer ? Duration::zero() : limits::out_of_descriptors_pause),
      greeting_timer_(context.timers, [this] { on_greeting_timeout(); }),
      peer_watch_(context.timers, *this) {
  if (remote_kind_ == RemoteKind::peer) session_.take_output(greeting_);
}

Http2Link::~Http2Link() = default;

void Http2Link::on_connected(Result<net::Socket> socket) {
  if (closed_) return;
  if (!socket) return fail_to_open(socket.error());
  if (remote_kind_ == RemoteKind::peer) net::set_silent_peer_timeout(socket->native_handle());
  stream_.emplace(std::move(*socket), *this, limits::link_buffer_bytes, new_tls());
  if (remote_kind_ == RemoteKind::peer) {
    greeting_timer_.after(stream_->handshaking() ? Duration(limits::tls_handshake_time)
                                                 : Duration(limits::greeting_time));
    stream_->out() = std::exchange(greeting_, {});
    stream_->flush();
  }
  if (closed_) return;
  stream_->read();
  wants_flush();
}

void Http2Link::on_greeting_timeout() {
  if (stream_->handshaking()) return fail_to_open(security::TlsErrc::too_slow);
  fail_to_open(Errc::timed_out);
}

security::TlsSessionPtr Http2Link::new_tls() const {
  const auto* tls = remote_kind_ == RemoteKind::peer ? context_.security.dials_with() : nullptr;
  return tls == nullptr ? nullptr : tls->dial(security::Protocol::http2, member_name_);
}

// --- checking whether the other end is alive

// A link that is not yet open fails as soon as its member is declared dead. This is safe because no request
// has been sent.
void Http2Link::set_liveness(Liveness liveness) {
  if (liveness == Liveness::dead && !has_received_input_) return fail_to_open(Errc::timed_out);
  peer_watch_.set_liveness(liveness);
}

void Http2Link::begin_peer_watch() {
  if (remote_kind_ == RemoteKind::peer && has_received_input_ && awaits_answer()) peer_watch_.begin();
}

void Http2Link::send_ping() {
  session_.ping();
  wants_flush();
}

void Http2Link::give_up() {
  fail_link(why_given_up(is_stale()));
}

bool Http2Link::probe_if_silent() {
  if (!has_received_input_) return true;
  if (streams_since_input_ < unanswered_) return false;
  peer_watch_.probe_now();
  return true;
}

// --- requests

bool Http2Link::start(HttpExchange& exchange, bool end) {
  if (!exchange.head().upgrade.empty()) {
    waiting_upgrades_.push_back(std::make_unique<LinkStream>(*this));
    waiting_upgrades_.back()->begin(0, exchange, false);
    begin_peer_watch();
    wants_flush();
    return true;
  }
  const auto id = session_.submit_request(exchange.head(), end);
  if (!id) return false;
  auto& stream = streams_[*id];
  if (stream_pool_.empty()) {
    stream = std::make_unique<LinkStream>(*this);
  } else {
    stream = std::move(stream_pool_.back());
    stream_pool_.pop_back();
  }
  stream->begin(*id, exchange, end);
  begin_peer_watch();
  if (remote_kind_ == RemoteKind::app && !end) unsent_streams_.push_back(*id);
  wants_flush();
  return true;
}

// Starts the queued upgrade requests once the peer's SETTINGS are known. This runs in flush(), because a
// request fails if the peer allows no upgrades, and an exchange must not fail inside start().
void Http2Link::start_waiting_upgrades() {
  const auto allows_upgrades = session_.takes_upgrades();
  if (!allows_upgrades) return;
  for (auto& stream : std::exchange(waiting_upgrades_, {})) {
    HttpExchange* exchange = stream->exchange();
    if (exchange == nullptr) continue;
    if (!*allows_upgrades) {
      stop_counting_as_unanswered(*stream);
      stream->detach().answer({api::Code::app_protocol, "the owner's HTTP/2 settings do not allow upgrades"});
    } else if (const auto id = session_.submit_request(exchange->head(), false)) {
      stream->id_ = *id;
      streams_[*id] = std::move(stream);
    } else {
      stop_counting_as_unanswered(*stream);
      stream->detach().failed(forward::Outcome::not_executed, "its connection cannot accept more requests");
    }
  }
}

LinkStream* Http2Link::find(http2::StreamId id) const {
  const auto found = streams_.find(id);
  return found == streams_.end() || found->second->exchange() == nullptr ? nullptr : found->second.get();
}

void Http2Link::flush() {
  if (closed_ || !stream_ || (remote_kind_ == RemoteKind::peer && !has_received_input_)) return;
  if (!waiting_upgrades_.empty()) start_waiting_upgrades();
  write_output();
  if (!abandoned_tunnels_.empty()) {
    for (const auto id : std::exchange(abandoned_tunnels_, {})) session_.reset(id, http2::Code::cancel);
    write_output();
  }
  if (!closed_) report_sent_as_accepted();
  if (closed_ || !session_.finished()) return;
  fail_link(remote_description() +
            (session_.failed() ? " does not speak HTTP/2 correctly" : " ended the connection"));
}

void Http2Link::write_output() {
  if (stream_->backlog() > 0) stream_->flush();  // first write what send_body() has left in the buffer
  while (!closed_ && session_.wants_write() && stream_->backlog() == 0) {
    session_.take_output(stream_->out(), limits::link_buffer_bytes);
    if (stream_->out().empty()) break;
    stream_->flush();
  }
}

// Tells each exchange whose request headers have been written that the app may now execute the request.
void Http2Link::report_sent_as_accepted() {
  for (const auto id : std::exchange(unsent_streams_, {}))
    if (LinkStream* stream = find(id)) stream->exchange()->accepted();
}

void Http2Link::on_bytes() {
  if (closed_) return;
  if (remote_kind_ == RemoteKind::app) context_.metrics.app_reads.add();
  peer_watch_.heard();
  streams_since_input_ = 0;
  const auto bytes = stream_->buffered();
  const bool is_valid = session_.receive(bytes);
  if (closed_) return;
  if (is_wrong_member_) return fail_to_open(make_error_code(Errc::other_cluster));
  stream_->consume(bytes.size());
  if (!is_valid && remote_kind_ == RemoteKind::peer && !has_received_input_)
    return fail_to_open(Errc::bad_message);
  if (!std::exchange(has_received_input_, true)) {
    greeting_timer_.cancel();
    begin_peer_watch();
  }
  if (!is_valid) {
    flush();
    return fail_link(remote_description() + " does not speak HTTP/2 correctly");
  }
  wants_flush();
}

// Returns how many bytes may bypass session_ by splice(2). session_ must still see the frame's last byte.
std::size_t Http2Link::spliceable_bytes() const {
  const auto incoming = session_.incoming();
  const LinkStream* stream = incoming.bytes > 0 ? find(incoming.stream) : nullptr;
  if (stream == nullptr || !stream->response_began_ || stream->upgraded_) return 0;
  return std::min(incoming.bytes - 1, stream->exchange()->reply_room());
}

void Http2Link::on_piped(net::Pipe& pipe) {
  peer_watch_.heard();
  LinkStream& stream = *find(session_.incoming().stream);
  session_.skip(pipe.size());
  stream.window_.received(pipe.size());
  stream.exchange()->reply_body_of(pipe);
  if (stream.exchange() != nullptr) stream.more_reply();
}

void Http2Link::on_eof() {
  if (remote_kind_ == RemoteKind::peer && !has_received_input_) return fail_to_open(Errc::connection_lost);
  flush();  // if the session has failed, flush() reports that cause instead of the close
  fail_link(remote_description() + " closed the connection");
}
void Http2Link::on_drained() {
  wants_flush();
}
void Http2Link::on_broken(boost::system::error_code error) {
  if (remote_kind_ == RemoteKind::peer && !has_received_input_)
    return fail_to_open(error);  // no request was sent
  fail_link(error.message());
}

std::vector<std::unique_ptr<LinkStream>> Http2Link::take_all_streams() {
  auto all = std::exchange(waiting_upgrades_, {});
  for (auto& [id, stream] : std::exchange(streams_, {})) all.push_back(std::move(stream));
  return all;
}

// Handles a link that did not open or reached the wrong member. All its requests fail as not executed.
// The peer's circuit breaker counts one failure, however many requests were on the link. The app has no
// breaker: an app that is down refuses connections at once, and its health check stops later requests.
void Http2Link::fail_to_open(boost::system::error_code error) {
  const std::string why = error.message();
  if (remote_kind_ == RemoteKind::peer) {
    if (!is_stale()) context_.breakers->failed(target_, why);
    context_.control->peer_lost(target_);
  }
  const auto streams = take_all_streams();
  close();
  for (const auto& stream : streams) {
    if (stream->exchange() == nullptr) continue;
    HttpExchange* exchange = &stream->detach();
    switch (remote_kind_) {
      case RemoteKind::peer: exchange->failed(forward::Outcome::not_executed, why); break;
      case RemoteKind::app: exchange->app_unreachable(why, net::nobody_listens(error)); break;
    }
  }
}

// Closes the link and fails all its streams. Their exchanges may retry at once, on another connection.
void Http2Link::fail_link(std::string_view why) {
  if (closed_) return;
  const std::string reason(why);  // a copy: the string that `why` points into may be destroyed below
  const auto streams = take_all_streams();
  const bool ended_gracefully = streams.empty() && (received_goaway_ || retired_);
  close();
  const bool has_unanswered = std::ranges::any_of(
      streams, [](const auto& stream) { return stream->exchange() != nullptr && !stream->response_began_; });
  if (remote_kind_ == RemoteKind::peer && has_unanswered && !is_stale())
    context_.breakers->failed(target_, reason);
  if (remote_kind_ == RemoteKind::peer && !ended_gracefully) context_.control->peer_lost(target_);
  for (const auto& stream : streams) {
    if (stream->exchange() == nullptr) continue;
    HttpExchange* exchange = &stream->detach();
    if (stream->response_began_) {
      exchange->reply_broken();
    } else if (stream->id_ == 0) {
      exchange->failed(forward::Outcome::not_executed, reason);
    } else {
      exchange->failed(forward::Outcome::maybe_executed, reason);
    }
  }
}

void Http2Link::retire() {
  retired_ = true;
  session_.goaway();
  wants_flush();
}

void Http2Link::close(Liveness liveness) {
  if (std::exchange(closed_, true)) return;
  if (stream_ && (liveness == Liveness::dead || peer_watch_.may_be_cut_off())) stream_->abort();
  greeting_timer_.cancel();
  peer_watch_.end();
  on_closed_(*this);
}

// --- events of the session

void Http2Link::on_request(http2::StreamId, const http::RequestHead&, bool) {}  // only servers get requests

void Http2Link::on_response(http2::StreamId id, const http::ResponseHead& head, bool end) {
  LinkStream* stream = find(id);
  if (stream == nullptr) return;
  HttpExchange* exchange = stream->exchange();
  reply_ = head;
  if (head.status < 200 && head.status != 101) return handle_interim(*stream);
  stop_counting_as_unanswered(*stream);
  stream->response_began_ = true;
  stream->upgraded_ = head.status == 101;
  // A 204, a 304 or a response to HEAD ends with its headers. Any DATA that an app sends after them is
  // ignored.
  const bool response_ended = end || (head.status != 101 && head.framing.kind == http::BodyKind::none);
  if (response_ended) stream->release();
  const bool request_ended = stream->request_ended_;
  exchange->reply(reply_, response_ended);
  if (response_ended) reset_if_incomplete(id, request_ended);
}

// Handles a 1xx response. A peer's 100 is not passed on, because it only reports that the peer has accepted
// the request, or asks for the first part of the body.
void Http2Link::handle_interim(LinkStream& stream) {
  if (remote_kind_ == RemoteKind::peer && reply_.status == 100) {
    HttpExchange& exchange = *stream.exchange();
    const auto bytes = parse_integer(http::find(reply_.fields, "ringside-buffer").value_or(""));
    if (!bytes) return exchange.accepted();
    if (++stream.interim_responses_ <= limits::interim_replies) {
      exchange.ask_for_body(std::min(static_cast<std::size_t>(*bytes), limits::stream_window_bytes));
      return exchange.body_drained();
    }
  }
  if (++stream.interim_responses_ <= limits::interim_replies) return stream.exchange()->interim(reply_);
  session_.reset(stream.id_, http2::Code::cancel);
  wants_flush();
  stream.detach().answer({api::Code::app_error, remote_description() + " sent too many interim responses"});
}

// Called when the response is complete. If the request is still incomplete, this resets the stream, because
// nobody will send the rest and the stream would stay open forever.
void Http2Link::reset_if_incomplete(http2::StreamId id, bool request_ended) {
  if (request_ended) return;
  session_.reset(id, http2::Code::no_error);
  wants_flush();
}

void Http2Link::on_data(http2::StreamId id, std::string_view data) {
  LinkStream* stream = find(id);
  if (stream == nullptr) return session_.consume(id, data.size());
  stream->window_.received(data.size());
  stream->exchange()->reply_body(data);
  if (stream->exchange() != nullptr) stream->more_reply();
}

void Http2Link::on_end(http2::StreamId id, const http::Trailers& trailers) {
  LinkStream* stream = find(id);
  if (stream == nullptr) return;
  const bool request_ended = stream->request_ended_;
  if (stream->upgraded_ && !request_ended) {
    stream->remote_ended_tunnel_ = true;
    return stream->exchange()->reply_end(trailers);
  }
  stream->detach().reply_end(trailers);
  reset_if_incomplete(id, request_ended);
}

void Http2Link::on_close(http2::StreamId id, http2::Code code, bool unprocessed) {
  const auto found = streams_.find(id);
  if (found == streams_.end()) return;
  HttpExchange* exchange = found->second->exchange();
  found->second->release();
  const bool response_began = found->second->response_began_;
  stop_counting_as_unanswered(*found->second);
  if (stream_pool_.size() < limits::link_streams_kept) stream_pool_.push_back(std::move(found->second));
  streams_.erase(found);
  if (exchange == nullptr) return;
  if (response_began) return exchange->reply_broken();
  // From a peer, internal_error means that its app's response was cut off. The app ran the request, so it
  // must not be retried.
  if (remote_kind_ == RemoteKind::peer && code == http2::Code::internal_error)
    return exchange->answer({api::Code::app_error, "the app's response was cut off at the owner"});
  const std::string why = is_wrong_member_ ? make_error_code(Errc::other_cluster).message()
                                           : remote_description() + (unprocessed ? " refused the request"
                                                                                 : " aborted the request");
  if (!unprocessed) return exchange->failed(forward::Outcome::maybe_executed, why);
  switch (remote_kind_) {
    case RemoteKind::peer: return exchange->failed(forward::Outcome::not_executed, why);
    case RemoteKind::app: return exchange->refused_by_app(why);
  }
}

void Http2Link::on_writable(http2::StreamId id) {
  if (LinkStream* stream = find(id)) stream->exchange()->body_drained();
}

void Http2Link::on_settings() {
  is_wrong_member_ =
      remote_kind_ == RemoteKind::peer && context_.is_of_other_cluster(session_.peer_cluster(), member_name_);
  wants_flush();
}

void Http2Link::on_goaway() {
  received_goaway_ = true;
}

void PeerLinks::start(HttpExchange& exchange, std::string_view address, bool end, bool& full) {
  const auto found = current_links_.find(address);
  Http2Link* link = found == current_links_.end() ? nullptr : found->second;
  if (link == nullptr || !link->takes_streams()) {
    if (link != nullptr) link->retire();
    link = &open_link(std::string(address));
  }
  // Events have a limit of their own for each owner, at which they wait instead of failing.
  const bool at_limit = link->unanswered_streams() >= context_.config.forward.in_flight_per_owner &&
                        !exchange.request().event && !exchange.request().calls(&Endpoint::is_continuation);
  full = at_limit && !link->probe_if_silent();
  if (!at_limit) link->start(exchange, end);
}

Http2Link& PeerLinks::open_link(const std::string& address) {
  auto new_link =
      std::make_unique<Http2Link>(context_, Http2Link::RemoteKind::peer, address, addresses_to_dial(address),
                                  [this](Http2Link& closed) { discard(closed); });
  Http2Link& link = links_.add(std::move(new_link));
  current_links_[address] = &link;
  context_.metrics.peer_links.add(1);
  return link;
}

void PeerLinks::discard(Http2Link& link) {
  auto removed = links_.take(link);
  if (!removed) return;
  std::erase_if(current_links_, [&link](const auto& item) { return item.second == &link; });
  context_.batch.delete_later(std::move(removed), &link);
  context_.metrics.peer_links.add(-1);
}

void PeerLinks::on_view() {
  using ringpop::Status;
  for (Http2Link* link : links_.snapshot()) {  // a copy: retried requests may open new links
    const api::MemberView* member = api::member_at(*context_.view, link->target());
    const Liveness liveness = link->is_stale() ? Liveness::dead : liveness_of(member);
    const bool is_dead_or_left = liveness == Liveness::dead || member->status == Status::leave;
    if (is_dead_or_left && link->is_unused()) {
      link->close(liveness);
    } else {
      if (liveness == Liveness::dead) link->retire();
      link->set_liveness(liveness);
    }
  }
}

void PeerLinks::retire_plain() {
  for (const auto& link : links_)
    if (link->is_plaintext()) link->retire();
}

bool AppLinks::accepts_head_size(const http::RequestHead& head) const {
  constexpr std::size_t overhead = 32;                      // RFC 9113 6.5.2
  constexpr std::size_t added_bytes = 6 * (overhead + 16);  // pseudo-headers, TE and Content-Length
  std::size_t bytes = added_bytes + head.method.size() + head.authority.size() + head.target.size();
  for (const auto& field : head.fields) bytes += field.name.size() + field.value.size() + overhead;
  return links_.empty() || bytes <= links_.front()->head_bytes_max();
}

// A single request can exhaust a connection's flow-control window, so connections in that state don't count
// towards limits::app_links. Their number is still bounded by the number of requests.
bool AppLinks::start(HttpExchange& exchange, const std::vector<Address>& server) {
  const bool end = exchange.request_body().empty();
  for (std::size_t i = limits::app_links; i < links_.size(); ++i)
    if (links_[i]->is_unused()) links_[i]->retire();
  std::size_t full_links = 0;
  for (const auto& link : links_) {
    if (!end && link->is_window_exhausted()) continue;
    if (link->takes_streams() && link->start(exchange, end)) return true;
    if (link->takes_streams() || !link->is_unused()) ++full_links;
  }
  if (full_links >= limits::app_links ||
      (links_.size() >= limits::app_links && descriptors_are_scarce(context_)))
    return false;
  links_.push_back(std::make_unique<Http2Link>(context_, Http2Link::RemoteKind::app, std::string(), server,
                                               [this](Http2Link& closed) { discard(closed); }));
  return links_.back()->start(exchange, end);
}

void AppLinks::leave() {
  for (const auto& link : links_) link->retire();
}

void AppLinks::discard(Http2Link& link) {
  const auto found = std::ranges::find(links_, &link, &std::unique_ptr<Http2Link>::get);
  if (found == links_.end()) return;
  context_.batch.delete_later(std::move(*found), &link);
  links_.erase(found);
  on_closed_();
}

}  // namespace ringside::worker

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

std::vector<Address> dialled(const std::string& address) {
  auto parsed = parse_address(address);
  return {parsed ? *parsed : Address{}};  // members' addresses were validated on arrival
}

}  // namespace

// --- one stream

void LinkStream::begin(http2::StreamId id, HttpExchange& exchange, bool end) {
  id_ = id;
  attach(exchange.attempt());
  request_ended_ = end;
  replying_ = upgraded_ = reply_over_ = false;
  unanswered_ = true;
  ++link_.unanswered_;
  waiting_long_ = exchange.request().metadata.is_long_poll;
  if (waiting_long_) ++link_.waiting_long_;
  ++link_.unheard_;
  interim_ = 0;
  window_ =
      StreamWindow(link_.to_ == Http2Link::To::peer ? StreamWindow::Grows::yes : StreamWindow::Grows::no);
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
  if (reply_over_) release();
}

bool LinkStream::sent() const {
  return link_.open();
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
  link_.count_answer(*this);
  if (upgraded_) {
    link_.leaving_.push_back(id_);
  } else {
    link_.session_.reset(id_, http2::Code::cancel);
  }
  link_.wants_flush();
}

void LinkStream::client_ended() {
  if (link_.to_ != Http2Link::To::peer) return;
  link_.session_.send_client_ended(id_);
  link_.wants_flush();
}

// The window reopens in large steps, which can be many seconds apart for a slow client. Granting one extra
// byte shows the peer that the client is still making progress.
void LinkStream::client_reads() {
  if (link_.to_ != Http2Link::To::peer) return;
  window_.granted(1);
  link_.session_.grant(id_, 1);
  link_.wants_flush();
}

void LinkStream::is_queued() {
  if (!std::exchange(waiting_long_, true)) ++link_.waiting_long_;
}

// --- the link

Http2Link::Http2Link(Context& context, To to, std::string target, const std::vector<Address>& at,
                     OnClosed on_closed)
    : context_(context),
      to_(to),
      target_(std::move(target)),
      member_(to == To::peer ? context.name_of(target_) : std::string()),
      on_closed_(std::move(on_closed)),
      session_(http2::Role::client, to == To::peer ? context.peer_settings(member_) : app_settings, *this),
      connector_(
          context.io, context.timers, at,
          to == To::peer ? Duration(limits::peer_connect_time) : context.config.app.connect_timeout,
          [this](Result<net::Socket> socket) { on_connected(std::move(socket)); },
          to == To::peer ? Duration::zero() : limits::out_of_descriptors_pause),
      greeting_timer_(context.timers, [this] { on_greeting_timeout(); }),
      watch_(context.timers, *this) {
  if (to_ == To::peer) session_.take_output(greeting_);
}

Http2Link::~Http2Link() = default;

void Http2Link::on_connected(Result<net::Socket> socket) {
  if (closed_) return;
  if (!socket) return fail_to_open(socket.error());
  if (to_ == To::peer) net::set_silent_peer_timeout(socket->native_handle());
  stream_.emplace(std::move(*socket), *this, limits::link_buffer_bytes, new_tls());
  if (to_ == To::peer) {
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
  const auto* tls = to_ == To::peer ? context_.security.dials_with() : nullptr;
  return tls == nullptr ? nullptr : tls->dial(security::Protocol::http2, member_);
}

// --- checking whether the other end is alive

// A link that is not yet open fails as soon as its member is declared dead. This is safe because no request
// has been sent.
void Http2Link::set_liveness(Liveness liveness) {
  if (liveness == Liveness::dead && !greeted_) return fail_to_open(Errc::timed_out);
  watch_.set_liveness(liveness);
}

void Http2Link::begin_watch() {
  if (to_ == To::peer && greeted_ && awaits_answer()) watch_.begin();
}

void Http2Link::send_ping() {
  session_.ping();
  wants_flush();
}

void Http2Link::give_up() {
  fail_link(why_given_up(is_stale()));
}

bool Http2Link::probe_if_silent() {
  if (!greeted_) return true;
  if (unheard_ < unanswered_) return false;
  watch_.probe_now();
  return true;
}

// --- requests

bool Http2Link::start(HttpExchange& exchange, bool end) {
  if (!exchange.head().upgrade.empty()) {
    waiting_.push_back(std::make_unique<LinkStream>(*this));
    waiting_.back()->begin(0, exchange, false);
    begin_watch();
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
  begin_watch();
  if (to_ == To::app && !end) unsent_.push_back(*id);
  wants_flush();
  return true;
}

// Starts the queued upgrade requests once the peer's SETTINGS are known. This runs in flush(), because a
// request fails if the peer allows no upgrades, and an exchange must not fail inside start().
void Http2Link::start_waiting() {
  const auto takes = session_.takes_upgrades();
  if (!takes) return;
  for (auto& stream : std::exchange(waiting_, {})) {
    HttpExchange* exchange = stream->exchange();
    if (exchange == nullptr) continue;
    if (!*takes) {
      count_answer(*stream);
      stream->detach().answer({api::Code::app_protocol, "the owner's HTTP/2 settings do not allow upgrades"});
    } else if (const auto id = session_.submit_request(exchange->head(), false)) {
      stream->id_ = *id;
      streams_[*id] = std::move(stream);
    } else {
      count_answer(*stream);
      stream->detach().failed(forward::Outcome::not_executed, "its connection cannot accept more requests");
    }
  }
}

LinkStream* Http2Link::find(http2::StreamId id) const {
  const auto found = streams_.find(id);
  return found == streams_.end() || found->second->exchange() == nullptr ? nullptr : found->second.get();
}

void Http2Link::flush() {
  if (closed_ || !stream_ || (to_ == To::peer && !greeted_)) return;
  if (!waiting_.empty()) start_waiting();
  write();
  if (!leaving_.empty()) {
    for (const auto id : std::exchange(leaving_, {})) session_.reset(id, http2::Code::cancel);
    write();
  }
  if (!closed_) accept_sent();
  if (closed_ || !session_.finished()) return;
  fail_link(name() + (session_.failed() ? " does not speak HTTP/2 correctly" : " ended the connection"));
}

void Http2Link::write() {
  if (stream_->backlog() > 0) stream_->flush();  // first write what send_body() has left in the buffer
  while (!closed_ && session_.wants_write() && stream_->backlog() == 0) {
    session_.take_output(stream_->out(), limits::link_buffer_bytes);
    if (stream_->out().empty()) break;
    stream_->flush();
  }
}

// Tells each exchange whose request headers have been written that the app may now execute the request.
void Http2Link::accept_sent() {
  for (const auto id : std::exchange(unsent_, {}))
    if (LinkStream* stream = find(id)) stream->exchange()->accepted();
}

void Http2Link::on_bytes() {
  if (closed_) return;
  if (to_ == To::app) context_.metrics.app_reads.add();
  watch_.heard();
  unheard_ = 0;
  const auto bytes = stream_->buffered();
  const bool good = session_.receive(bytes);
  if (closed_) return;
  if (foreign_) return fail_to_open(make_error_code(Errc::other_cluster));
  stream_->consume(bytes.size());
  if (!good && to_ == To::peer && !greeted_) return fail_to_open(Errc::bad_message);
  if (!std::exchange(greeted_, true)) {
    greeting_timer_.cancel();
    begin_watch();
  }
  if (!good) {
    flush();
    return fail_link(name() + " does not speak HTTP/2 correctly");
  }
  wants_flush();
}

// Returns how many bytes may bypass session_ by splice(2). session_ must still see the frame's last byte.
std::size_t Http2Link::spliceable_bytes() const {
  const auto incoming = session_.incoming();
  const LinkStream* stream = incoming.bytes > 0 ? find(incoming.stream) : nullptr;
  if (stream == nullptr || !stream->replying_ || stream->upgraded_) return 0;
  return std::min(incoming.bytes - 1, stream->exchange()->reply_room());
}

void Http2Link::on_piped(net::Pipe& pipe) {
  watch_.heard();
  LinkStream& stream = *find(session_.incoming().stream);
  session_.skip(pipe.size());
  stream.window_.received(pipe.size());
  stream.exchange()->reply_body_of(pipe);
  if (stream.exchange() != nullptr) stream.more_reply();
}

void Http2Link::on_eof() {
  if (to_ == To::peer && !greeted_) return fail_to_open(Errc::connection_lost);
  flush();  // if the session has failed, flush() reports that cause instead of the close
  fail_link(name() + " closed the connection");
}
void Http2Link::on_drained() {
  wants_flush();
}
void Http2Link::on_broken(boost::system::error_code error) {
  if (to_ == To::peer && !greeted_) return fail_to_open(error);  // no request was sent
  fail_link(error.message());
}

std::vector<std::unique_ptr<LinkStream>> Http2Link::take_all_streams() {
  auto all = std::exchange(waiting_, {});
  for (auto& [id, stream] : std::exchange(streams_, {})) all.push_back(std::move(stream));
  return all;
}

// Handles a link that did not open or reached the wrong member. All its requests fail as not executed.
// The peer's circuit breaker counts one failure, however many requests were on the link. The app has no
// breaker: an app that is down refuses connections at once, and its health check stops later requests.
void Http2Link::fail_to_open(boost::system::error_code error) {
  const std::string why = error.message();
  if (to_ == To::peer) {
    if (!is_stale()) context_.breakers->failed(target_, why);
    context_.control->peer_lost(target_);
  }
  const auto streams = take_all_streams();
  close();
  for (const auto& stream : streams) {
    if (stream->exchange() == nullptr) continue;
    HttpExchange* exchange = &stream->detach();
    switch (to_) {
      case To::peer: exchange->failed(forward::Outcome::not_executed, why); break;
      case To::app: exchange->app_unreachable(why, net::nobody_listens(error)); break;
    }
  }
}

// Closes the link and fails all its streams. Their exchanges may retry at once, on another connection.
void Http2Link::fail_link(std::string_view why) {
  if (closed_) return;
  const std::string reason(why);  // a copy: the string that `why` points into may be destroyed below
  const auto streams = take_all_streams();
  const bool in_order = streams.empty() && (going_away_ || retired_);
  close();
  const bool asked = std::ranges::any_of(
      streams, [](const auto& stream) { return stream->exchange() != nullptr && !stream->replying_; });
  if (to_ == To::peer && asked && !is_stale()) context_.breakers->failed(target_, reason);
  if (to_ == To::peer && !in_order) context_.control->peer_lost(target_);
  for (const auto& stream : streams) {
    if (stream->exchange() == nullptr) continue;
    HttpExchange* exchange = &stream->detach();
    if (stream->replying_) {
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
  if (stream_ && (liveness == Liveness::dead || watch_.may_be_cut_off())) stream_->abort();
  greeting_timer_.cancel();
  watch_.end();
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
  count_answer(*stream);
  stream->replying_ = true;
  stream->upgraded_ = head.status == 101;
  // A 204, a 304 or a response to HEAD ends with its headers. Any DATA that an app sends after them is
  // ignored.
  const bool over = end || (head.status != 101 && head.framing.kind == http::BodyKind::none);
  if (over) stream->release();
  const bool request_ended = stream->request_ended_;
  exchange->reply(reply_, over);
  if (over) reset_if_incomplete(id, request_ended);
}

// Handles a 1xx response. A peer's 100 is not passed on, because it only reports that the peer has accepted
// the request, or asks for the first part of the body.
void Http2Link::handle_interim(LinkStream& stream) {
  if (to_ == To::peer && reply_.status == 100) {
    HttpExchange& exchange = *stream.exchange();
    const auto bytes = parse_integer(http::find(reply_.fields, "ringside-buffer").value_or(""));
    if (!bytes) return exchange.accepted();
    if (++stream.interim_ <= limits::interim_replies) {
      exchange.ask_for_body(std::min(static_cast<std::size_t>(*bytes), limits::stream_window_bytes));
      return exchange.body_drained();
    }
  }
  if (++stream.interim_ <= limits::interim_replies) return stream.exchange()->interim(reply_);
  session_.reset(stream.id_, http2::Code::cancel);
  wants_flush();
  stream.detach().answer({api::Code::app_error, name() + " sent too many interim responses"});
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
    stream->reply_over_ = true;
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
  const bool replying = found->second->replying_;
  count_answer(*found->second);
  if (stream_pool_.size() < limits::link_streams_kept) stream_pool_.push_back(std::move(found->second));
  streams_.erase(found);
  if (exchange == nullptr) return;
  if (replying) return exchange->reply_broken();
  // From a peer, internal_error means that its app's response was cut off. The app ran the request, so it
  // must not be retried.
  if (to_ == To::peer && code == http2::Code::internal_error)
    return exchange->answer({api::Code::app_error, "the app's response was cut off at the owner"});
  const std::string why = foreign_ ? make_error_code(Errc::other_cluster).message()
                                   : name() + (unprocessed ? " refused the request" : " aborted the request");
  if (!unprocessed) return exchange->failed(forward::Outcome::maybe_executed, why);
  switch (to_) {
    case To::peer: return exchange->failed(forward::Outcome::not_executed, why);
    case To::app: return exchange->refused_by_app(why);
  }
}

void Http2Link::on_writable(http2::StreamId id) {
  if (LinkStream* stream = find(id)) stream->exchange()->body_drained();
}

void Http2Link::on_settings() {
  foreign_ = to_ == To::peer && context_.is_of_other_cluster(session_.peer_cluster(), member_);
  wants_flush();
}

void Http2Link::on_goaway() {
  going_away_ = true;
}

void PeerLinks::start(HttpExchange& exchange, std::string_view address, bool end, bool& full) {
  const auto found = open_.find(address);
  Http2Link* link = found == open_.end() ? nullptr : found->second;
  if (link == nullptr || !link->takes_streams()) {
    if (link != nullptr) link->retire();
    link = &open(std::string(address));
  }
  const bool at_limit = link->unanswered() >= context_.config.forward.in_flight_per_owner &&
                        !exchange.request().calls(&Endpoint::is_continuation);
  full = at_limit && !link->probe_if_silent();
  if (!at_limit) link->start(exchange, end);
}

Http2Link& PeerLinks::open(const std::string& address) {
  auto made = std::make_unique<Http2Link>(context_, Http2Link::To::peer, address, dialled(address),
                                          [this](Http2Link& closed) { discard(closed); });
  Http2Link& link = links_.add(std::move(made));
  open_[address] = &link;
  context_.metrics.peer_links.add(1);
  return link;
}

void PeerLinks::discard(Http2Link& link) {
  auto taken = links_.take(link);
  if (!taken) return;
  std::erase_if(open_, [&link](const auto& item) { return item.second == &link; });
  context_.batch.delete_later(std::move(taken), &link);
  context_.metrics.peer_links.add(-1);
}

void PeerLinks::on_view() {
  using ringpop::Status;
  for (Http2Link* link : links_.snapshot()) {  // a copy: retried requests may open new links
    const api::MemberView* member = api::member_at(*context_.view, link->target());
    const Liveness liveness = link->is_stale() ? Liveness::dead : liveness_of(member);
    const bool away = liveness == Liveness::dead || member->status == Status::leave;
    if (away && link->unused()) {
      link->close(liveness);
    } else {
      if (liveness == Liveness::dead) link->retire();
      link->set_liveness(liveness);
    }
  }
}

void PeerLinks::retire_plain() {
  for (const auto& link : links_)
    if (link->plain()) link->retire();
}

bool AppLinks::takes(const http::RequestHead& head) const {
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
    if (links_[i]->unused()) links_[i]->retire();
  std::size_t full = 0;
  for (const auto& link : links_) {
    if (!end && link->is_window_exhausted()) continue;
    if (link->takes_streams() && link->start(exchange, end)) return true;
    if (link->takes_streams() || !link->unused()) ++full;
  }
  if (full >= limits::app_links || (links_.size() >= limits::app_links && descriptors_are_scarce(context_)))
    return false;
  links_.push_back(std::make_unique<Http2Link>(context_, Http2Link::To::app, std::string(), server,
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

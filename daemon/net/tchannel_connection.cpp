// The handshake, framing and shutdown of one TChannel connection. Its owner is the object that receives the
// TchannelEvents callbacks and tracks the calls.
#include "daemon/net/tchannel_connection.hpp"

#include <boost/system/errc.hpp>
#include <cassert>

namespace ringside::net {

using tchannel::ErrorCode;
using tchannel::FrameType;
using tchannel::FrameView;

TchannelConnection::TchannelConnection(boost::asio::io_context& io, Timers& timers, TchannelEvents& events,
                                       const Options& options)
    : io_(io),
      timers_(timers),
      events_(events),
      options_(options),
      timer_(timers, [this] { on_timeout(); }),
      stall_timer_(timers, [this] { check_for_stall(); }) {}

// --- connecting and the handshake

void TchannelConnection::dial(const std::vector<Address>& to, Duration timeout, security::TlsSessionPtr tls) {
  assert(stage_ == Stage::connecting && !connector_);
  tls_ = std::move(tls);
  connector_.emplace(io_, timers_, to, timeout,
                     [this](Result<Socket> socket) { on_connected(std::move(socket)); });
}

void TchannelConnection::on_connected(Result<Socket> socket) {
  connector_.reset();
  if (!socket) {
    const auto error = socket.error();
    const Errc code = error == boost::system::errc::connection_refused ? Errc::refused
                      : error == make_error_code(Errc::timed_out)      ? Errc::timed_out
                                                                       : Errc::connection_lost;
    return close({code, error.message()});
  }
  events_.on_connected(socket->native_handle());
  stream_.emplace(std::move(*socket), *this, limits::link_buffer_bytes, std::move(tls_));
  begin_handshake(Stage::awaiting_init_res);
  send_init(FrameType::init_req, next_id_++);
}

void TchannelConnection::adopt(Stream::Released accepted) {
  stream_.emplace(io_, std::move(accepted), *this, limits::link_buffer_bytes);
  begin_handshake(Stage::awaiting_init_req);
}

void TchannelConnection::adopt(Stream&& accepted) {
  stream_.emplace(std::move(accepted), *this, limits::link_buffer_bytes);
  begin_handshake(Stage::awaiting_init_req);
}

void TchannelConnection::begin_handshake(Stage stage) {
  stage_ = stage;
  timer_.after(options_.init_time);
  if (stage == Stage::awaiting_init_req)
    stream_->disable_uring_reads();  // if this process is killed, callers can try another member at once
  stream_->read();
}

void TchannelConnection::send_init(FrameType type, std::uint32_t id) {
  tchannel::write_init(out_, type, id, make_init(events_.introduction()));
  events_.wants_flush();
}

void TchannelConnection::on_init(const FrameView& frame) {
  const bool accepted = stage_ == Stage::awaiting_init_req;
  if (frame.type != (accepted ? FrameType::init_req : FrameType::init_res))
    return fail_protocol(
        frame.id, "expected an init frame, got type " + std::to_string(static_cast<unsigned>(frame.type)));
  auto identity = validate_init(frame.payload);
  if (!identity) return fail_protocol(frame.id, identity.error());
  // The version check applies only between members, which is when this side announces a cluster. Clients and
  // apps speak plain TChannel.
  if (identity->has_other_protocol && !events_.introduction().cluster.cluster.empty()) {
    const std::string why =
        "the two members run builds of ringside with different protocols; stop all members, and start them "
        "with the same build";
    if (accepted) return fail_protocol(frame.id, why);
    events_.on_misbehaved(why);
    return close({Errc::turned_away, why});
  }
  if (accepted) send_init(FrameType::init_res, frame.id);
  stage_ = Stage::open;
  timer_.cancel();
  events_.on_open(std::move(*identity));
}

// --- input

void TchannelConnection::on_bytes() {
  const std::size_t fresh = stream_->buffered().size() - unconsumed_bytes_;
  if (fresh > 0) events_.on_heard(fresh);
  while (stage_ < Stage::leaving && handle_next_frame()) {
  }
  if (stage_ == Stage::closed) return;
  if (stage_ == Stage::leaving) stream_->consume(stream_->buffered().size());
  unconsumed_bytes_ = stream_->buffered().size();
  if (unconsumed_bytes_ == 0) stream_->shrink(options_.idle_buffer_bytes);
}

// Handles the next buffered frame. Returns false if no further frame can be handled now.
bool TchannelConnection::handle_next_frame() {
  const std::string_view bytes = stream_->buffered();
  if (in_handshake() && init_too_large(bytes)) {
    fail_protocol(tchannel::no_message_id, std::string(init_too_large_text));
    return false;
  }
  const auto step = tchannel::next_frame({reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size()});
  if (std::holds_alternative<tchannel::NeedMore>(step)) return false;
  if (const auto* error = std::get_if<wire::WireError>(&step)) {
    fail_protocol(tchannel::no_message_id, "bad frame header: " + text_of(*error));
    return false;
  }
  const auto& frame = std::get<FrameView>(step);
  if (!on_frame(frame)) {
    is_paused_ = true;
    stream_->pause();
    return false;
  }
  if (stream_) stream_->consume(frame.size);
  return true;
}

// Dispatches a frame by its type. Returns false if the owner cannot take the frame now.
bool TchannelConnection::on_frame(const FrameView& frame) {
  if (stage_ != Stage::open) {
    if (frame.type == FrameType::error && stage_ == Stage::awaiting_init_res)
      on_error_frame(frame);
    else
      on_init(frame);
    return true;
  }
  switch (frame.type) {
    case FrameType::call_req:
    case FrameType::call_req_continue:
    case FrameType::call_res:
    case FrameType::call_res_continue:
    case FrameType::cancel:
    case FrameType::ping_req: return events_.on_frame(frame);
    case FrameType::error: on_error_frame(frame); return true;
    case FrameType::claim:     // a hint for backup requests, which are not used here (spec A.6)
    case FrameType::ping_res:  // only shows that the peer is alive, which on_heard() has reported
      return true;
    case FrameType::init_req:
    case FrameType::init_res: fail_protocol(frame.id, "a second init frame"); return true;
  }
  fail_protocol(tchannel::no_message_id,
                "unknown frame type " + std::to_string(static_cast<unsigned>(frame.type)));
  return true;
}

void TchannelConnection::on_error_frame(const FrameView& frame) {
  const auto error = tchannel::parse_error(frame.payload);
  if (!error) return fail_protocol(frame.id, "malformed error frame: " + text_of(error.error()));
  const std::string reason =
      "the peer said " + std::string(tchannel::to_string(error->code)) + ": " + error->message;
  if (!is_open()) {
    events_.on_misbehaved(reason);
    return close({Errc::turned_away, reason});
  }
  if (error->code == ErrorCode::fatal) return close({Errc::connection_lost, reason, true});
  if (frame.id != tchannel::no_message_id) return events_.on_error(frame, *error);
  if (error->code != ErrorCode::declined) return close({Errc::connection_lost, reason, true});
  events_.on_peer_drains();
}

void TchannelConnection::resume() {
  if (std::exchange(is_paused_, false) && stream_) stream_->read();
}

// --- output

void TchannelConnection::answer_ping(std::uint32_t id) {
  tchannel::write_ping(out_, FrameType::ping_res, id);
  events_.wants_flush();
}

void TchannelConnection::move_output_to_stream() {
  bytes_given_to_stream_ += out_.size();
  if (stream_->out().empty())
    std::swap(stream_->out(), out_);
  else
    stream_->out() += out_;
  out_.clear();
}

void TchannelConnection::flush() {
  if (stage_ >= Stage::leaving) return out_.clear();
  if (stream_ && !out_.empty()) {
    move_output_to_stream();
    stream_->flush();
  }
  if (backlog() == 0) return on_drained();
  if (!stream_ || stall_timer_.pending()) return;  // stream_ is null while dial() is connecting
  bytes_sent_at_check_ = bytes_given_to_stream_ - stream_->backlog();
  stall_timer_.after(options_.stall_time);
}

void TchannelConnection::on_drained() {
  if (stage_ >= Stage::leaving) return;
  stall_timer_.cancel();
  events_.on_written();
  if (ending_ && backlog() == 0 && events_.unused()) leave();
}

void TchannelConnection::check_for_stall() {
  if (stage_ >= Stage::leaving) return;
  const std::uint64_t taken = bytes_given_to_stream_ - stream_->backlog();
  if (std::exchange(bytes_sent_at_check_, taken) != taken) return stall_timer_.after(options_.stall_time);
  events_.on_misbehaved("the peer is not reading");
  close({Errc::connection_lost, "the peer is not reading any of the data queued for it", is_open()});
}

// --- closing

void TchannelConnection::drain(const std::string& why) {
  if (ending_ || stage_ > Stage::open) return;
  if (is_open())
    tchannel::write(out_, tchannel::no_message_id,
                    tchannel::Error{ErrorCode::declined, {}, "draining: " + why});
  retire();
}

void TchannelConnection::retire() {
  ending_ = true;
  events_.wants_flush();
}

void TchannelConnection::leave() {
  if (stage_ >= Stage::leaving) return;
  if (!stream_) return close({Errc::connection_lost, "no call needs the connection any more"});
  stage_ = Stage::leaving;
  is_paused_ = false;
  timer_.after(limits::tchannel_farewell_time);
  move_output_to_stream();
  stream_->read();  // reading may be paused, and must run to detect the peer's EOF
  stream_->end_output();
}

void TchannelConnection::hang_up(std::uint32_t id, const std::string& why) {
  tchannel::write(out_, id, tchannel::Error{ErrorCode::fatal, {}, why});
  leave();
}

void TchannelConnection::fail_protocol(std::uint32_t id, const std::string& why) {
  if (stage_ >= Stage::leaving || !stream_) return;
  const CallFailure failure{Errc::connection_lost, "the peer violated the protocol: " + why, is_open()};
  hang_up(id, why);  // must come first, so that any output from the callbacks below is discarded
  events_.on_misbehaved(why);
  events_.on_calls_aborted(failure);
}

void TchannelConnection::close(CallFailure failure) {
  if (stage_ == Stage::closed) return;
  stage_ = Stage::closed;
  connector_.reset();
  stream_.reset();
  timer_.cancel();
  stall_timer_.cancel();
  events_.on_closed(failure);
}

void TchannelConnection::abort(CallFailure failure) {
  if (stream_) stream_->abort();
  close(std::move(failure));
}

void TchannelConnection::on_timeout() {
  if (stage_ == Stage::leaving)
    return close({Errc::connection_lost, "the connection was closed by this side"});
  const std::string why = "no init frame in time";
  if (stage_ == Stage::awaiting_init_req) events_.on_misbehaved(why);
  close({Errc::timed_out, why});
}

void TchannelConnection::on_eof() {
  if (stage_ < Stage::leaving && !stream_->buffered().empty())
    events_.on_misbehaved("the connection ended within a frame");
  close({Errc::connection_lost, "the peer closed the connection", is_open()});
}

void TchannelConnection::on_broken(boost::system::error_code error) {
  using security::TlsErrc;
  if (error.category() != security::tls_category())
    return close({Errc::connection_lost, error.message(), is_open()});
  // A close during the handshake doesn't count as Errc::turned_away, because the peer may be a proxy whose
  // backend is still down.
  const bool hung_up = error == TlsErrc::closed || error == TlsErrc::too_slow;
  const Errc code = error == TlsErrc::oneself ? Errc::oneself
                    : hung_up || is_open()    ? Errc::connection_lost
                                              : Errc::turned_away;
  const std::string why = hung_up ? error.message() : stream_->tls()->why();
  if (code != Errc::oneself) events_.on_misbehaved(why);
  close({code, why, is_open()});
}

// --- the peer's identity

const std::vector<std::string>& TchannelConnection::peer_names() const {
  static const std::vector<std::string> none;
  return stream_ && stream_->tls() != nullptr ? stream_->tls()->peer_names() : none;
}

}  // namespace ringside::net

// Implements outgoing calls and their responses, and the output queues for gossip and app frames. Incoming
// calls for the app's services ("foreign calls") are passed on to a worker.
#include "daemon/net/tchannel_link.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <cassert>
#include <utility>

#include "proto/ringpop/codec.hpp"
#include "proto/tchannel/call_frames.hpp"

namespace ringside::net {
namespace {

using tchannel::Assembler;
using tchannel::ErrorCode;
using tchannel::FrameType;
using tchannel::FrameView;

constexpr std::size_t idle_buffer_bytes = 4 * 1024;  // small, because thousands of links are idle
constexpr int unacknowledged_timeout_ms = 10'000;
constexpr int max_unsent_bytes = 128 * 1024;
constexpr std::size_t app_piece_bytes = 64 * 1024;  // limits what one flush takes from app_out_

// Whether the error code means that the peer refused the call before it ran anything (spec A.6).
bool is_surely_not_executed(ErrorCode code) {
  return code == ErrorCode::busy || code == ErrorCode::declined || code == ErrorCode::bad_request;
}

}  // namespace

TchannelLink::TchannelLink(boost::asio::io_context& io, Timers& timers, TchannelLinkEvents& events,
                           std::shared_ptr<const TchannelOptions> options, std::string dialled,
                           std::string remote)
    : io_(io),
      timers_(timers),
      events_(events),
      options_(std::move(options)),
      dialled_address_(std::move(dialled)),
      remote_(std::move(remote)),
      connection_(io, timers, *this,
                  {.init_time = options_->init_time, .idle_buffer_bytes = idle_buffer_bytes}),
      idle_timer_(timers, [this] { on_idle(); }),
      response_assembler_(options_->assembler),
      served_calls_(io, timers, *this, *options_) {}

// --- the connection

void TchannelLink::dial(const Address& to, security::TlsSessionPtr tls) {
  connection_.dial({to}, options_->connect_time, std::move(tls));
}

void TchannelLink::on_connected(int fd) {
  // A host that has vanished acknowledges nothing. Without this timeout the kernel would retransmit for 15
  // minutes, and calls would still be sent over the dead connection after the host has come back.
  set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, unacknowledged_timeout_ms);
  // Limits the unsent bytes in the kernel, so that a ping does not queue there behind a large body.
  set_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, max_unsent_bytes);
}

void TchannelLink::adopt(Stream::Released accepted) {
  on_connected(accepted.fd);
  connection_.adopt(std::move(accepted));
}

void TchannelLink::on_open(TchannelIdentity&& peer) {
  identity_ = std::move(peer);
  identity_.dialled = !dialled_address_.empty();
  identity_.remote = remote_;
  idle_timer_.after(idle_time());
  for (auto& [id, call] : outgoing_calls_)
    if (call.unsent) send(id, call, *std::exchange(call.unsent, std::nullopt));
  events_.on_opened(*this);
}

void TchannelLink::on_heard(std::size_t /*bytes*/) {
  last_active_ = Clock::now();
  is_peer_silent_ = false;
}

// The accepting side waits twice as long as the dialling side, so that the two sides don't close an idle
// connection at the same moment.
Duration TchannelLink::idle_time() const {
  return dialled_address_.empty() ? 2 * options_->idle_time : options_->idle_time;
}

void TchannelLink::on_idle() {
  if (connection_.ending()) return close({Errc::timed_out, "calls were still open at the end of the drain"});
  const Duration left = last_active_ + idle_time() - Clock::now();
  if (!unused() || left > Duration::zero())
    return idle_timer_.after(std::max<Duration>(left, idle_time() / 4));
  drain("idle");
}

void TchannelLink::drain(const std::string& why) {
  if (!is_open() || connection_.ending()) return;
  idle_timer_.after(limits::tchannel_drain_time);
  connection_.drain(why);
}

void TchannelLink::turn_away(const std::string& why) {
  connection_.hang_up(tchannel::no_message_id, why);
  on_calls_aborted({Errc::connection_lost, "the peer was turned away"});
}

void TchannelLink::on_calls_aborted(const CallFailure& failure) {
  idle_timer_.cancel();
  served_calls_.drop_all();
  for (auto& [id, call] : std::exchange(outgoing_calls_, {}))
    call.done(CallFailure{failure.code, failure.message, !call.unsent});
}

void TchannelLink::on_closed(const CallFailure& failure) {
  broke_ = failure.code == Errc::connection_lost && failure.maybe_executed && !connection_.ending() &&
           !peer_drains_;
  foreign_calls_.clear();
  on_calls_aborted(failure);
  assert(outgoing_calls_.empty());
  events_.on_closed(*this);
}

bool TchannelLink::on_frame(const FrameView& frame) {
  switch (frame.type) {
    case FrameType::ping_req: connection_.answer_ping(frame.id); break;
    case FrameType::cancel: on_cancel(frame); break;
    case FrameType::call_res:
    case FrameType::call_res_continue: on_response(frame); break;
    case FrameType::call_req:
    case FrameType::call_req_continue: on_request(frame); break;
    case FrameType::init_req:
    case FrameType::init_res:
    case FrameType::claim:
    case FrameType::ping_res:
    case FrameType::error: break;  // handled by the connection
  }
  // Reading never pauses, because gossip must not wait. If a peer sends too fast, its calls are refused.
  return true;
}

// --- the peer's calls

void TchannelLink::on_request(const FrameView& frame) {
  if (frame.type == FrameType::call_req &&
      (served_calls_.contains(frame.id) || foreign_calls_.contains(frame.id)))
    return fail_protocol(frame.id, "call id " + std::to_string(frame.id) + " is still open");
  if (is_foreign(frame)) return on_foreign(frame);
  served_calls_.take(frame);
}

void TchannelLink::on_cancel(const FrameView& frame) {
  if (foreign_calls_.contains(frame.id)) return on_foreign(frame);
  const auto cancel = tchannel::parse_cancel(frame.payload);
  if (!cancel) return fail_protocol(frame.id, "malformed cancel: " + text_of(cancel.error()));
  served_calls_.cancel(frame.id);
}

void TchannelLink::on_call(IncomingCall&& call) {
  if (connection_.ending()) return call.responder.fail(ErrorCode::declined, "the connection is draining");
  call.peer = identity_.host_port;
  call.secured = secured();
  call.peer_names = peer_names();
  events_.on_call(std::move(call));
}

void TchannelLink::write_answer(std::uint32_t id, const ResponseStyle& style, CallOutcome outcome) {
  const auto* answer = std::get_if<CallAnswer>(&outcome);
  const bool app_lane = answer != nullptr && answer->lane == Lane::app;
  if (app_lane && app_bytes() + answer->arg3.size() > options_->app_bytes)
    outcome = tchannel::Error{ErrorCode::unexpected, {}, "too much is queued for you: read faster"};
  write_outcome(app_lane ? app_out_ : connection_.out(), id, style, std::move(outcome));
  wants_flush();
}

// --- foreign calls
//
// Foreign calls are calls for this node's app. A Ringpop peer that considers this node the owner sends them
// over its gossip connection. Their frames are passed to a worker unchanged, and the response frames return
// the same way. Gossip must not wait behind foreign calls, so reading never pauses. If a peer sends too fast,
// its calls are refused instead.

bool TchannelLink::is_foreign(const FrameView& frame) const {
  if (frame.type != FrameType::call_req) return foreign_calls_.contains(frame.id);
  if (!events_.takes_foreign()) return false;
  const auto head = tchannel::parse_request_head(frame.payload);
  return head && head->service != ringpop::service &&
         head->service != ringside_service;  // a malformed head goes to served_calls_, which reports it
}

void TchannelLink::on_foreign(const FrameView& frame) {
  if (frame.type == FrameType::cancel) {
    if (!foreign_calls_.at(frame.id).is_answered) pass_to_worker(tchannel::bytes_of(frame));
    foreign_calls_.erase(frame.id);
    return flush_if_ending();
  }
  const auto more = tchannel::parse_more(frame.payload);
  if (!more) return fail_protocol(frame.id, "malformed call: " + text_of(more.error()));
  auto& call = foreign_calls_[frame.id];
  call.is_request_complete = !*more;
  if (call.is_answered) {
    if (call.is_request_complete) foreign_calls_.erase(frame.id);
    return flush_if_ending();
  }
  if (frame.type == FrameType::call_req && connection_.ending())
    return refuse_foreign(frame.id, ErrorCode::declined, "the connection is draining");
  if (foreign_calls_.size() > 2 * options_->in_flight)  // the peer keeps starting calls despite refusals
    return fail_protocol(frame.id, "too many half-sent calls");
  if (foreign_calls_.size() > options_->in_flight)
    return refuse_foreign(frame.id, ErrorCode::busy, "too many open calls");
  if (foreign_unreleased_ + frame.size > limits::tchannel_foreign_bytes)
    return refuse_foreign(frame.id, ErrorCode::busy, "the calls in flight on this connection are too large");
  pass_to_worker(tchannel::bytes_of(frame));
}

void TchannelLink::pass_to_worker(std::string_view frame) {
  foreign_unreleased_ += frame.size();
  events_.on_foreign_frame(*this, frame);
}

// Refuses a call with an error frame. The worker is sent a cancel, since it may already have received earlier
// frames of the call.
void TchannelLink::refuse_foreign(std::uint32_t id, ErrorCode code, const std::string& message) {
  tchannel::write(connection_.out(), id, tchannel::Error{code, {}, message});
  wants_flush();
  std::string cancel;
  tchannel::write(cancel, id, tchannel::Cancel{0, {}, message});
  pass_to_worker(cancel);
  auto& call = foreign_calls_.at(id);
  call.is_answered = true;
  if (call.is_request_complete) foreign_calls_.erase(id);
}

void TchannelLink::send_foreign_response(std::string_view frames, std::size_t taken) {
  if (!is_open()) return;
  foreign_unreleased_ -= std::min(foreign_unreleased_, taken);
  while (!frames.empty()) {
    const auto step =
        tchannel::next_frame({reinterpret_cast<const std::uint8_t*>(frames.data()), frames.size()});
    const auto& frame = std::get<FrameView>(step);  // cannot fail: a worker of this process wrote the frame
    const auto found = foreign_calls_.find(frame.id);
    if (found != foreign_calls_.end() && !found->second.is_answered) {
      app_out_.append(frames.substr(0, frame.size));
      foreign_unwritten_ += frame.size;
      found->second.is_answered = frame.type == FrameType::error || !*tchannel::parse_more(frame.payload);
      if (found->second.is_answered && found->second.is_request_complete) foreign_calls_.erase(found);
    } else {
      events_.on_foreign_written(*this, frame.size);  // the call has ended, so the frame is dropped
    }
    frames.remove_prefix(frame.size);
  }
  wants_flush();
}

// --- calls of this process

void TchannelLink::call(tchannel::CallRequest request, Instant deadline, CallDone done, Lane lane) {
  const auto fail = [&](Errc code, const char* why) {
    boost::asio::post(io_, [done = std::move(done), code, why] { done(CallFailure{code, why}); });
  };
  if (!takes_calls()) return fail(Errc::connection_lost, "the connection accepts no more calls");
  if (outgoing_calls_.size() >= options_->in_flight)
    return fail(Errc::too_large, "too many open calls on one connection");
  if (connection_.backlog() + app_bytes() > options_->write_bytes ||
      (lane == Lane::app && app_bytes() + request.arg3.size() > options_->app_bytes))
    return fail(Errc::too_large, "the peer is not reading: too much is queued");
  const std::uint32_t id = connection_.take_id(outgoing_calls_);
  OutgoingCall& call =
      outgoing_calls_.try_emplace(
                         id, timers_, [this, id] { on_call_timeout(id); }, std::move(done), lane)
          .first->second;
  call.timer.at(deadline);
  if (is_open()) return send(id, call, std::move(request));
  call.unsent = std::move(request);
}

void TchannelLink::send(std::uint32_t id, OutgoingCall& call, tchannel::CallRequest request) {
  const auto left = std::chrono::ceil<Millis>(call.timer.due() - Clock::now()).count();
  request.ttl_ms = static_cast<std::uint32_t>(std::clamp<std::int64_t>(left, 1, 0x7fffffff));
  tchannel::write(call.lane == Lane::app ? app_out_ : connection_.out(), id, request);
  wants_flush();
}

void TchannelLink::on_response(const FrameView& frame) {
  if (!outgoing_calls_.contains(frame.id)) return;  // a late response: the call has already ended
  auto result = response_assembler_.take(frame);
  if (std::holds_alternative<Assembler::Pending>(result)) return;
  if (const auto* broken = std::get_if<Assembler::Broken>(&result)) {
    const std::string what = "malformed call: " + text_of(broken->error);
    if (broken->fatal) return fail_protocol(frame.id, what);
    on_misbehaved(what);
    return finish_call(frame.id, CallFailure{Errc::bad_message, what, true});
  }
  finish_call(frame.id, std::move(std::get<std::pair<std::uint32_t, tchannel::CallResponse>>(result).second));
}

void TchannelLink::on_error(const FrameView& frame, const tchannel::Error& error) {
  finish_call(frame.id, CallFailure{Errc::remote_error,
                                    std::string(tchannel::to_string(error.code)) + ": " + error.message,
                                    !is_surely_not_executed(error.code)});
}

void TchannelLink::on_call_timeout(std::uint32_t id) {
  const OutgoingCall& call = outgoing_calls_.at(id);
  const bool sent = !call.unsent;
  is_peer_silent_ = is_peer_silent_ || (sent && last_active_ < call.sent);
  finish_call(id, CallFailure{Errc::timed_out, "no response in time", sent});
}

void TchannelLink::finish_call(std::uint32_t id, CallResult result) {
  const auto call = outgoing_calls_.extract(id);
  if (call.empty()) return;
  response_assembler_.forget(id, false);
  flush_if_ending();
  call.mapped().done(std::move(result));
}

// --- output

void TchannelLink::wants_flush() {
  if (std::exchange(flush_posted_, true)) return;
  boost::asio::post(io_, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->flush();
  });
}

// Call this whenever a call ends, because a draining connection closes only during a flush.
void TchannelLink::flush_if_ending() {
  if (connection_.ending()) wants_flush();
}

void TchannelLink::flush() {
  flush_posted_ = false;
  if (is_open() && connection_.backlog() == 0) move_app_frames_to_connection();
  connection_.flush();
  // Responses are queued regardless of write_bytes, so a peer that does not read them must be disconnected.
  if (connection_.backlog() <= 2 * options_->write_bytes) return;
  on_misbehaved("the peer is not reading");
  close({Errc::connection_lost, "the peer is not reading: too much is queued", is_open()});
}

void TchannelLink::on_written() {
  if (foreign_writing_ > 0) events_.on_foreign_written(*this, std::exchange(foreign_writing_, 0));
  if (app_bytes() > 0) wants_flush();
}

// Moves whole frames from app_out_ to the connection, so that gossip is never written inside a frame.
void TchannelLink::move_app_frames_to_connection() {
  std::size_t end = app_out_offset_;
  while (end < app_out_.size()) {
    const std::size_t frame = tchannel::frame_size(std::string_view(app_out_).substr(end));
    if (end > app_out_offset_ && end + frame - app_out_offset_ > app_piece_bytes) break;
    end += frame;
  }
  assert(end <= app_out_.size());
  connection_.out().append(app_out_, app_out_offset_, end - app_out_offset_);
  foreign_writing_ = std::min(foreign_unwritten_, end - app_out_offset_);
  foreign_unwritten_ -= foreign_writing_;
  app_out_offset_ = end;
  // Compacts app_out_ once half of it has been sent, because on a busy link it may never become empty.
  if (app_out_offset_ >= app_bytes()) app_out_.erase(0, std::exchange(app_out_offset_, 0));
}

}  // namespace ringside::net

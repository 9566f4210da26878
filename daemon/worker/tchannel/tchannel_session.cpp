#include "daemon/worker/tchannel/tchannel_session.hpp"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::worker {

using tchannel::FrameType;
using tchannel::FrameView;

TchannelSession::TchannelSession(Context& context, Side side, OnClosed on_closed)
    : context_(context),
      side_(side),
      on_closed_(std::move(on_closed)),
      connection_(
          context.io, context.timers, *this,
          {.stall_time = std::min<Duration>(limits::relay_stall_time, context.config.forward.idle_timeout)}),
      peer_watch_(context.timers, *this),
      incoming_(context, *this, 0) {}

// --- the connection

void TchannelSession::dial(const std::vector<Address>& to, Duration timeout, int hop) {
  hop_ = hop;
  if (!to.empty()) target_ = to.front().to_string();
  if (side_ == Side::owner) member_name_ = context_.name_of(target_);
  const auto* tls = side_ == Side::owner ? context_.security.dials_with() : nullptr;
  connection_.dial(to, timeout,
                   tls == nullptr ? nullptr : tls->dial(security::Protocol::calls, member_name_));
}

void TchannelSession::on_connected(int fd) {
  if (side_ == Side::owner) net::set_silent_peer_timeout(fd);
}

// Returns this side's handshake data. The dialling side omits its address, so that the other side doesn't use
// this connection for its own calls.
net::TchannelSelf TchannelSession::introduction() const {
  net::TchannelSelf self{std::string(is_outgoing() ? net::nowhere : context_.self_address),
                         "ringside[" + std::to_string(::getpid()) + "]", RINGSIDE_VERSION, hop_};
  if (is_with_member()) self.cluster = own_cluster();
  return self;
}

void TchannelSession::on_open(net::TchannelIdentity&& peer) {
  incoming_.set_hops(incoming_hops(peer));
  if (is_with_member() && !may_be_same_cluster(own_cluster(), peer.cluster))
    return refuse_other_cluster(peer.cluster);
  begin_peer_watch();
  const auto waiting = outgoing_;  // a copy: on_callee_open() may end a call, which removes it from outgoing_
  for (const auto& [id, call] : waiting)
    if (outgoing_.contains(id)) call->on_callee_open();
  if (context_.draining && !is_outgoing()) drain();
}

// Refuses a connection with a member of another cluster, before any call is made. This happens when the
// dialled address used to belong to a member of the dialling side's cluster.
void TchannelSession::refuse_other_cluster(const ClusterId& other_cluster_id) {
  if (side_ == Side::owner)
    return connection_.close({Errc::other_cluster, "a different member, of " + to_text(other_cluster_id) +
                                                       ", is at that address"});
  context_.metrics.links_other_cluster.add();
  connection_.leave();
}

// Returns how many times the calls that arrive on this connection have been forwarded. The count announced in
// the handshake is trusted only on the peer port. Calls from a member that this node dialled count as one
// hop.
int TchannelSession::incoming_hops(const net::TchannelIdentity& identity) const {
  if (side_ == Side::peer) return std::max(1, identity.hop);
  return side_ == Side::owner ? 1 : 0;
}

void TchannelSession::on_calls_aborted(const net::CallFailure& failure) {
  context_.metrics.bad_requests.add();
  incoming_.drop_all();
  fail_calls(failure);
}

void TchannelSession::on_closed(const net::CallFailure& failure) {
  peer_watch_.end();
  incoming_.drop_all();
  on_closed_(*this);  // before fail_calls(): a call that is retried must not find this connection
  fail_calls(failure);
}

void TchannelSession::fail_calls(const net::CallFailure& failure) {
  for (const auto& [id, call] : std::exchange(outgoing_, {}))
    call->on_connection_lost(failure.maybe_executed, failure.message);
}

// --- calls that are sent over this connection

std::optional<std::uint32_t> TchannelSession::attach(RelayCall& call) {
  if (outgoing_.size() >= limits::relay_calls) return std::nullopt;
  const std::uint32_t id = connection_.take_id(outgoing_);
  outgoing_.emplace(id, &call);
  begin_peer_watch();
  return id;
}

void TchannelSession::detach(std::uint32_t id) {
  outgoing_.erase(id);
  if (connection_.ending()) wants_flush();
}

void TchannelSession::set_liveness(Liveness liveness) {
  if (liveness == Liveness::dead && connection_.in_handshake())
    return connection_.close({Errc::connection_lost, why_given_up(is_stale())});
  if (liveness == Liveness::dead && unused())
    return give_up();  // resets TCP, so that the kernel discards timed-out calls in its send buffer
  peer_watch_.set_liveness(liveness);
}

void TchannelSession::begin_peer_watch() {
  if (side_ == Side::owner && is_open() && awaits_answer()) peer_watch_.begin();
}

void TchannelSession::send_ping() {
  tchannel::write_ping(out(), FrameType::ping_req, connection_.take_id(outgoing_));
  wants_flush();
}

void TchannelSession::give_up() {
  connection_.abort({Errc::connection_lost, why_given_up(is_stale()), is_open()});
}

// --- frames in

void TchannelSession::on_heard(std::size_t bytes) {
  peer_watch_.heard();
  if (side_ == Side::client) context_.metrics.bytes_in.add(bytes);
}

bool TchannelSession::on_frame(const FrameView& frame) {
  if (frame.type == FrameType::call_res || frame.type == FrameType::call_res_continue)
    return on_response(frame);
  if (frame.type != FrameType::ping_req) return incoming_.receive_frame(frame);
  if (!has_room()) return false;
  connection_.answer_ping(frame.id);
  return true;
}

bool TchannelSession::on_response(const FrameView& frame) {
  const auto found = outgoing_.find(frame.id);
  if (found == outgoing_.end()) return true;  // the call has already ended, so the frame is dropped
  RelayCall& call = *found->second;
  if (!call.has_room_for_response()) return false;
  const bool first = frame.type == FrameType::call_res;
  const auto head = first ? tchannel::parse_response_head(frame.payload) : tchannel::ResponseHead{};
  const auto more = tchannel::parse_more(frame.payload);
  if (!head || !more) {
    fail_protocol(frame.id, "malformed response: " + net::text_of(!head ? head.error() : more.error()));
    return true;
  }
  if (!call.relay_response_frame(tchannel::bytes_of(frame), first ? &*head : nullptr, *more))
    fail_protocol(frame.id, first ? "a response began twice"
                                  : "a continuation frame arrived before its response began");
  return true;
}

void TchannelSession::on_error(const FrameView& frame, const tchannel::Error& error) {
  const auto found = outgoing_.find(frame.id);
  if (found != outgoing_.end()) found->second->on_error_frame(tchannel::bytes_of(frame), error);
}

// --- frames out

void TchannelSession::wants_flush() {
  if (connection_.is_closed()) return;
  if (is_with_member()) return context_.batch.flush_link(*this);
  context_.batch.flush(*this);
}

void TchannelSession::flush() {
  if (peer_watch_.may_be_cut_off() && connection_.ending() && unused()) return give_up();
  if (side_ == Side::client && is_open()) context_.metrics.bytes_out.add(out().size());
  connection_.flush();
}

bool TchannelSession::has_room() {
  if (connection_.backlog() < limits::relay_queue_bytes) return true;
  was_full_ = true;
  return false;
}

void TchannelSession::on_written() {
  if (!std::exchange(was_full_, false)) return;
  incoming_.resume_callees();
  for (const auto& item : outgoing_) item.second->resume_caller();
  resume();
}

}  // namespace ringside::worker

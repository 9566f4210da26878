#include "daemon/worker/tchannel/relay.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"
#include "daemon/worker/downstream/client_session.hpp"

namespace ringside::worker {

Tunnel::Tunnel(Context& context) : context_(context), incoming_(context, *this, 1) {}

void Tunnel::apply_update(net::TunnelUpdate update) {
  post_to_control_ = std::move(update.answer);
  received_frames_ += update.frames;
  unwritten_bytes_ -= std::min(unwritten_bytes_, update.written);
  if (has_room() && std::exchange(was_full_, false)) {
    incoming_.resume_callees();
    resume();
  }
  if (!stalled_) dispatch_frames();
}

void Tunnel::dispatch_frames() {
  std::size_t used = 0;
  while (!stalled_ && used < received_frames_.size()) {
    const auto* begin = reinterpret_cast<const std::uint8_t*>(received_frames_.data());
    const auto step = tchannel::next_frame({begin + used, received_frames_.size() - used});
    const auto& frame = std::get<tchannel::FrameView>(step);  // the control thread posts whole frames
    stalled_ = !incoming_.receive_frame(frame);
    if (!stalled_) used += frame.size;
  }
  received_frames_.erase(0, used);
  consumed_bytes_ += used;
  if (used > 0) wants_flush();
}

bool Tunnel::has_room() {
  if (pending_output_.size() + unwritten_bytes_ < limits::tchannel_foreign_bytes) return true;
  was_full_ = true;
  return false;
}

void Tunnel::resume() {
  if (stalled_) wants_flush();
}

// Sends an error to the peer but does not close the connection, which the control thread owns.
void Tunnel::fail_protocol(std::uint32_t id, const std::string& why) {
  context_.metrics.bad_requests.add();
  send(id, tchannel::Error{tchannel::ErrorCode::bad_request, {}, why});
}

void Tunnel::flush() {
  if (std::exchange(stalled_, false)) dispatch_frames();
  if (pending_output_.empty() && consumed_bytes_ == 0) return;
  unwritten_bytes_ += pending_output_.size();
  post_to_control_(std::exchange(pending_output_, {}), std::exchange(consumed_bytes_, 0));
}

using Side = TchannelSession::Side;

Relay::Relay(Context& context, OnIdle on_idle) : context_(context), on_idle_(std::move(on_idle)) {}

// Each call refers to two connections, so all calls must end before any connection is destroyed.
Relay::~Relay() {
  for (const auto& session : sessions_) session->drop_calls();
  for (const auto& item : tunnels_) item.second->drop_calls();
}

TchannelSession& Relay::add_session(Side side) {
  auto new_session = std::make_unique<TchannelSession>(
      context_, side, [this](TchannelSession& closed) { on_closed(closed); });
  TchannelSession& session = sessions_.add(std::move(new_session));
  count_connection(side, 1);
  return session;
}

void Relay::on_closed(TchannelSession& session) {
  auto removed = sessions_.take(session);
  if (!removed) return;
  const auto to_peer = std::ranges::find(to_peers_, &session, [](const auto& item) { return item.second; });
  if (to_peer != to_peers_.end()) {
    if (!session.ended_in_order()) context_.control->peer_lost(to_peer->first.first);
    to_peers_.erase(to_peer);
  }
  std::erase(to_app_, &session);
  count_connection(session.side(), -1);
  context_.batch.delete_later(std::move(removed), &session);
  on_idle_();
}

void Relay::count_connection(Side side, int change) {
  auto& metrics = context_.metrics;
  switch (side) {
    case Side::client:
      client_connections_ += static_cast<std::size_t>(change);
      return metrics.connections_open.add(change);
    case Side::peer:
      peer_connections_ += static_cast<std::size_t>(change);
      return metrics.tchannel_links.add(change);
    case Side::owner: return metrics.tchannel_links.add(change);
    case Side::app: return metrics.app_connections.add(change);
  }
}

void Relay::accept_client(net::Socket socket) {
  if (client_connections_ >= limits::client_connections) return turn_away(context_, Caller::client);
  context_.metrics.connections_accepted.add();
  add_session(Side::client).accept({.fd = socket.release()});
}

void Relay::accept_peer(net::Socket socket, std::string_view first_bytes) {
  if (peer_connections_ >= limits::peer_connections) return turn_away(context_, Caller::member);
  add_session(Side::peer).accept({.fd = socket.release(), .bytes = std::string(first_bytes)});
}

void Relay::accept_peer(net::Stream&& stream) {
  if (peer_connections_ >= limits::peer_connections) return turn_away(context_, Caller::member);
  add_session(Side::peer).accept(std::move(stream));
}

void Relay::take(net::TunnelUpdate update) {
  auto& tunnel = tunnels_[update.connection];
  if (tunnel == nullptr) tunnel = std::make_unique<Tunnel>(context_);
  if (!update.closed) return tunnel->apply_update(std::move(update));
  tunnel->drop_calls();
  Tunnel* const flushable = tunnel.get();
  context_.batch.delete_later(std::move(tunnel), flushable);
  tunnels_.erase(update.connection);
}

TchannelSession& Relay::to_peer(const std::string& address, int hop) {
  TchannelSession*& link = to_peers_[{address, hop}];
  if (link == nullptr || !link->takes_calls()) {
    if (link != nullptr) link->retire();
    link = &add_session(Side::owner);
    const auto parsed = parse_address(address);  // validated when the member was added
    link->dial({parsed ? *parsed : Address{}}, limits::peer_connect_time, hop);
  }
  return *link;
}

// Returns the connection for a new call to the app. to_app_.front() is preferred, so that a burst of calls
// needs only one write. Another connection takes its place if it has at least limits::relay_app_calls fewer
// calls.
TchannelSession& Relay::to_app() {
  std::erase_if(to_app_, [](const TchannelSession* each) { return !each->takes_calls(); });
  const auto least_busy = std::ranges::min_element(to_app_, {}, &TchannelSession::calls);
  const bool is_at_limit = to_app_.size() >= limits::relay_app_connections;
  if (least_busy == to_app_.end() || (!is_at_limit && (*least_busy)->calls() >= limits::relay_app_calls)) {
    TchannelSession& new_session = add_session(Side::app);
    to_app_.insert(to_app_.begin(), &new_session);
    new_session.dial(context_.view->app_addresses, context_.config.app.connect_timeout, 0);
    return new_session;
  }
  if (to_app_.front()->calls() >= (*least_busy)->calls() + limits::relay_app_calls)
    std::iter_swap(to_app_.begin(), least_busy);
  return *to_app_.front();
}

void Relay::leave_app() {
  for (TchannelSession* session : std::vector<TchannelSession*>(to_app_)) session->retire();
}

void Relay::on_view() {
  using ringpop::Status;
  for (TchannelSession* session : sessions_.snapshot()) {  // a copy: retried calls may open new sessions
    if (session->side() != Side::owner) continue;
    const api::MemberView* member = api::member_at(*context_.view, session->target());
    const Liveness liveness = session->is_stale() ? Liveness::dead : liveness_of(member);
    if (liveness == Liveness::dead || member->status == Status::leave) session->retire();
    session->set_liveness(liveness);
  }
}

void Relay::end_plain(const security::PeerSecurity& security) {
  for (TchannelSession* session : sessions_.snapshot()) {
    if (!session->is_plaintext()) continue;
    if (session->side() == Side::owner && !security.dials_plain) session->retire();
    if (session->side() == Side::peer && !security.takes_plain) session->drain();
  }
}

void Relay::drain() {
  for (const auto& session : sessions_)
    if (session->side() == Side::client || session->side() == Side::peer) session->drain();
}

}  // namespace ringside::worker

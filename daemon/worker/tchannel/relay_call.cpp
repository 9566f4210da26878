#include "daemon/worker/tchannel/relay_call.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/net/tchannel_handshake.hpp"
#include "daemon/worker/state/placement.hpp"
#include "daemon/worker/tchannel/relay.hpp"
#include "daemon/worker/tchannel/tchannel_session.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::worker {
namespace {

using tchannel::ErrorCode;
using tchannel::FrameType;

static_assert(limits::replay_bytes >= tchannel::frame_bytes_max, "the first frame of a call is always kept");

// The prefix of ringside's own errors on every TChannel connection: "ringside: not_owner: ...".
constexpr std::string_view error_prefix = "ringside: ";

std::string error_text(api::Code code, std::string_view detail) {
  return std::string(error_prefix) + std::string(api::row(code).name) + ": " + std::string(detail);
}

// Whether another ringside refused the call without running it, so that the key's owner must be looked up
// again. Normally only the node that received the call from the client repeats the lookup. An intermediate
// node may already have the current ring, and would wait in vain for it to change.
bool asks_for_new_lookup(const tchannel::Error& error) {
  static constexpr std::array codes{api::Code::not_owner, api::Code::not_joined, api::Code::draining};
  return error.code == ErrorCode::declined && std::ranges::any_of(codes, [&](api::Code code) {
           return error.message.starts_with(error_text(code, ""));
         });
}

// Returns the TChannel error code. `declined` and `busy` tell a client that it can safely retry elsewhere.
ErrorCode error_code(api::Code code) {
  switch (code) {
    case api::Code::overloaded: return ErrorCode::busy;
    case api::Code::not_joined:
    case api::Code::no_owner:
    case api::Code::app_down:
    case api::Code::draining:
    case api::Code::name_conflict:
    case api::Code::not_owner:
    case api::Code::peer_unreachable: return ErrorCode::declined;
    case api::Code::app_error: return ErrorCode::network;
    case api::Code::timeout: return ErrorCode::timeout;
    case api::Code::bad_request:
    case api::Code::bad_key:
    case api::Code::missing_key:
    case api::Code::app_protocol: return ErrorCode::bad_request;
    default: return ErrorCode::unexpected;  // the other codes occur only for HTTP
  }
}

}  // namespace

RelayCall::RelayCall(Context& context, IncomingCalls& table, FrameSink& caller, std::uint32_t id, int hops)
    : context_(context),
      incoming_calls_(table),
      caller_(caller),
      id_(id),
      hops_(hops),
      request_(context.self_address, nullptr, nullptr, &context.past_rings),
      timer_(context.timers, [this] { perform(request_.timeout(facts(), {.sent = true})); }) {
  context_.metrics.calls_in_flight.add(1);
}

RelayCall::~RelayCall() {
  abandon();
}

// --- from the caller's connection

void RelayCall::start(std::string_view frame, const tchannel::RequestHead& head) {
  request_ended_ = !head.more;
  tracing_ = head.tracing;
  key_ = head.shard_key.value_or(std::string_view());
  request_copy_ = frame;
  if (hops_ > 0) context_.metrics.requests_received.add();
  const auto& config = context_.config.forward;
  if (context_.draining) return refuse(api::Code::draining, context_.view->name + " is leaving");
  if (context_.metrics.in_flight.value() + context_.metrics.calls_in_flight.value() > config.in_flight)
    return refuse(api::Code::overloaded,
                  std::to_string(config.in_flight) + " requests are in flight on this worker");
  // A call from another member needs no key: that member has already chosen this node to serve the call.
  const bool has_key = head.shard_key.has_value();
  if (!has_key && hops_ == 0 && config.without_key != config::WithoutKey::local)
    return refuse(api::Code::missing_key,
                  "the call has no transport header sk (the shard key), so it has no owner; set it, or set "
                  "forward.without_key: local to send such calls to this node's app");
  if (has_key && key_.empty()) return refuse(api::Code::bad_key, "the transport header sk is empty");
  forward::Policy policy;
  policy.max_hops = config.max_hops;
  policy.asks_app_again = false;
  const auto now = Clock::now();
  const Instant deadline = now + std::min<Duration>(Millis(head.ttl_ms), limits::timeout_max);
  request_.renew(policy, {.key = key_, .hops = hops_, .deadline = deadline, .here_only = !has_key},
                 context_.self_address, {.limited = true});
  perform(request_.start({now, facts(now).cluster, true}));
}

bool RelayCall::has_room_for(std::size_t bytes) {
  if (!request_.active()) return true;
  return sent_ ? callee_->has_room() : request_copy_.size() + bytes <= limits::replay_bytes;
}

void RelayCall::relay_request_frame(std::string_view frame, bool more) {
  request_ended_ = !more;
  if (can_replay_ && request_copy_.size() + frame.size() <= limits::replay_bytes) {
    request_copy_ += frame;
  } else {
    drop_request_copy();
  }
  if (!sent_) return;
  context_.metrics.call_request_bytes.add(frame.size());
  callee_->relay(callee_id_, frame);
}

void RelayCall::on_cancel_frame(std::string_view frame, const std::string& why) {
  if (sent_) {
    callee_->relay(callee_id_, frame);
    detach_callee();
  }
  context_.metrics.calls_cancelled.add();
  answer_error(ErrorCode::cancelled, why.empty() ? "cancelled by the caller" : why);
}

void RelayCall::resume_callee() {
  if (callee_ != nullptr) callee_->resume();
}

// Ends the call without a response, because the caller no longer waits for one.
void RelayCall::abandon() {
  if (!request_.active()) return;
  context_.metrics.calls_cancelled.add();
  free_resources();
}

// --- actions of forward::Request

forward::Facts RelayCall::facts(Instant now) const {
  const ownership::Place place =
      place_of(context_, key_, request_.routing().key_hash(), {.may_stand_in = true}, now);
  return {now, cluster_of(context_, place, hops_), can_replay_};
}

// Carries out the action that forward::Request has chosen. Actions that apply only to HTTP are ignored.
void RelayCall::perform(const forward::Action& action) {
  if (request_.wake_at() != never) timer_.at(request_.wake_at());
  update_at_app_metric();
  if (const auto* attempt = std::get_if<forward::SendToPeer>(&action)) {
    context_.metrics.requests_forwarded.add();
    if (attempt->number > 1) context_.metrics.retries.add();
    const std::string address(attempt->to.address);
    const Fault* fault = context_.fault_towards(address);
    if (fault == nullptr) return send_to_member(address);
    context_.ring_waiters.leave(*this);
    delayed_to_ = address;
    request_.fault_injected(fault_ends_at(*fault, Clock::now()), fault->drop);
    return timer_.at(request_.wake_at());
  }
  if (std::holds_alternative<forward::SendToApp>(action)) return send_to_app();
  if (std::holds_alternative<forward::Wait>(action)) {
    if (!RingWaiters::contains(*this) && !context_.ring_waiters.enter(*this, limits::replay_bytes))
      refuse(api::Code::overloaded, "too many calls are waiting for their key to get an owner");
    return;
  }
  if (const auto* delayed_send = std::get_if<forward::Deliver>(&action))
    return delayed_send->lost ? on_connection_lost(false, "dropped by an injected fault (/v1/faults)")
                              : send_to_member(delayed_to_);
  if (const auto* end = std::get_if<forward::GiveUp>(&action)) give_up(*end);
}

void RelayCall::update_at_app_metric() {
  const bool at_app = request_.at_app();
  if (std::exchange(counted_at_app_, at_app) != at_app) context_.metrics.app_open.add(at_app ? 1 : -1);
}

void RelayCall::send_to_app() {
  const auto& app = context_.view->app_settings;
  if (app.address.empty())
    return refuse(api::Code::app_down, "this node has no app (app.address is not set)");
  if (app.protocol != config::AppProtocol::tchannel)
    return refuse(api::Code::app_protocol, "the app of " + context_.view->name +
                                               " is called over HTTP (app.protocol); a TChannel app "
                                               "needs app.protocol: tchannel");
  context_.metrics.requests_local.add();
  send_on(context_.relay->to_app());
}

void RelayCall::send_to_member(const std::string& address) {
  send_on(context_.relay->to_peer(address, hops_ + 1));
}

void RelayCall::send_on(TchannelSession& session) {
  context_.ring_waiters.leave(*this);
  const auto id = session.attach(*this);
  if (!id)
    return refuse(api::Code::overloaded,
                  std::to_string(limits::relay_calls) + " calls are in flight on one connection");
  callee_ = &session;
  callee_id_ = *id;
  if (session.is_open()) on_callee_open();
}

void RelayCall::on_callee_open() {
  const Instant now = Clock::now();
  const auto left = std::chrono::floor<Millis>(request_.deadline() - now).count();
  if (left <= 0) return give_up({forward::Failure::no_answer, false});
  (void)request_.accepted(now, request_ended_);
  sent_ = true;
  std::string& out = callee_->out();
  const std::size_t begin = out.size();
  for (std::string_view rest = request_copy_; !rest.empty();) {
    const std::size_t size = tchannel::frame_size(rest);
    tchannel::write_with_id(out, rest.substr(0, size), callee_id_);
    rest.remove_prefix(size);
  }
  tchannel::patch_ttl(out, begin, static_cast<std::uint32_t>(left));
  context_.metrics.call_request_bytes.add(request_copy_.size());
  callee_->wants_flush();
  caller_.resume();
}

void RelayCall::give_up(const forward::GiveUp& end) {
  using forward::Failure;
  const auto& view = *context_.view;
  const bool at_app = request_.routing().local();
  const std::string callee = at_app ? "the app of " + view.name : "the owner " + request_.routing().owner();
  switch (end.why) {
    case Failure::not_joined: return refuse(api::Code::not_joined, view.phase_reason);
    case Failure::no_owner:
      if (!view.has_joined) return refuse(api::Code::draining, view.phase_reason);
      return refuse(api::Code::no_owner, "none of the " + std::to_string(view.members.size()) +
                                             " members that " + view.name + " knows is in the ring");
    case Failure::kept_here:
    case Failure::not_owner:
      return refuse(api::Code::not_owner,
                    view.name + " does not own the key, and the call has already been forwarded " +
                        std::to_string(hops_) + " times");
    case Failure::unreachable:
      return refuse(at_app ? api::Code::app_down : api::Code::peer_unreachable,
                    callee + " cannot be reached: " + last_failure_);
    case Failure::maybe_executed:
      return refuse(api::Code::app_error, callee + " was lost with the call in flight: " + last_failure_);
    case Failure::timed_out: return refuse(api::Code::timeout, "the call's ttl has expired");
    default: return refuse(api::Code::timeout, "no response within the call's ttl");
  }
}

void RelayCall::ring_changed() {
  perform(request_.ring_changed(facts()));
}

// Ends the call with an error that this node generates.
void RelayCall::refuse(api::Code code, const std::string& detail) {
  auto& metrics = context_.metrics;
  metrics.calls_refused.add();
  const bool executed_maybe = api::row(code).executed_maybe;
  (executed_maybe ? metrics.errors_executed_maybe : metrics.errors_executed_no).add();
  answer_error(error_code(code), error_text(code, detail));
}

void RelayCall::answer_error(ErrorCode code, const std::string& message) {
  caller_.send(id_, tchannel::Error{code, tracing_, message});
  end_and_remove();
}

// --- from the connection of the current attempt

bool RelayCall::relay_response_frame(std::string_view frame, const tchannel::ResponseHead* head, bool more) {
  auto& metrics = context_.metrics;
  if (head != nullptr) {
    if (!sent_ || request_.has_response()) return false;
    request_.response_began(Clock::now(), false);
    drop_request_copy();
    if (request_.routing().rerouted()) metrics.reroutes.add();
    app_error_ = head->code != 0;
  } else if (!request_.has_response()) {
    return false;
  }
  metrics.call_response_bytes.add(frame.size());
  caller_.relay(id_, frame);
  if (more) return true;
  response_ended_ = true;
  (app_error_ ? metrics.calls_app_error : metrics.calls_ok).add();
  end_and_remove();
  return true;
}

void RelayCall::on_error_frame(std::string_view frame, const tchannel::Error& error) {
  const auto repeats_lookup = [this] {
    return hops_ == 0 || request_.routing().owned_lately(Clock::now(), facts().cluster);
  };
  const bool from_member = !request_.routing().local();
  if (from_member && !request_.has_response() && asks_for_new_lookup(error) && repeats_lookup()) {
    detach_callee();
    last_failure_ = error.message;
    return perform(request_.failed(facts(), forward::Outcome::ring_differs));
  }
  response_ended_ = request_ended_ =
      true;  // the callee has ended the call, so free_resources() need not send a cancel
  context_.metrics.calls_error.add();
  caller_.relay(id_, frame);
  end_and_remove();
}

void RelayCall::on_connection_lost(bool maybe_executed, const std::string& why) {
  callee_ = nullptr;
  sent_ = false;
  last_failure_ = why;
  if (request_.has_response()) return refuse(api::Code::app_error, "the response was cut off: " + why);
  const auto outcome = maybe_executed ? forward::Outcome::maybe_executed : forward::Outcome::not_executed;
  perform(request_.failed(facts(), outcome));
}

// --- ending the call

// Detaches this call from the connection of the current attempt.
void RelayCall::detach_callee() {
  TchannelSession* callee = std::exchange(callee_, nullptr);
  sent_ = false;
  if (callee == nullptr) return;
  callee->detach(callee_id_);
  callee->resume();  // the connection may have paused reading at a frame of this call
}

// Releases the call's resources. If the request or the response is incomplete, the callee is sent a cancel.
void RelayCall::free_resources() {
  context_.ring_waiters.leave(*this);
  if (sent_ && !(response_ended_ && request_ended_))
    callee_->send(callee_id_, tchannel::Cancel{1, tracing_, "the caller is no longer waiting"});
  detach_callee();
  request_.ended();
  update_at_app_metric();
  timer_.cancel();
  drop_request_copy();
  context_.metrics.calls_in_flight.add(-1);
}

void RelayCall::end_and_remove() {
  free_resources();
  caller_.resume();
  incoming_calls_.remove(id_);
}

void RelayCall::drop_request_copy() {
  can_replay_ = false;
  std::string().swap(request_copy_);
}

IncomingCalls::IncomingCalls(Context& context, FrameSink& connection, int hops)
    : context_(context),
      connection_(connection),
      hops_(hops),
      ringpop_calls_(context.io, context.timers, *this) {}

bool IncomingCalls::receive_frame(const tchannel::FrameView& frame) {
  if (frame.type == FrameType::call_req) return begin_call(frame);
  if (frame.type == FrameType::cancel) return cancel(frame);
  return continue_call(frame);
}

bool IncomingCalls::begin_call(const tchannel::FrameView& frame) {
  if (!connection_.has_room()) return false;  // the output needs space in case the call is refused at once
  const auto head = tchannel::parse_request_head(frame.payload);
  if (!head) return reject_frame(frame.id, "malformed call: " + net::text_of(head.error()));
  if (head->ttl_ms == 0) return reject_frame(frame.id, "the ttl of a call must not be 0");
  if (calls_.contains(frame.id) || ringpop_calls_.contains(frame.id))
    return reject_frame(frame.id, "call id " + std::to_string(frame.id) + " is still open");
  if (head->service == ringpop::service) {
    ringpop_calls_.take(frame);
    return true;
  }
  if (calls_.size() >= limits::relay_calls) {
    connection_.send(frame.id, tchannel::Error{ErrorCode::busy, head->tracing,
                                               "ringside: overloaded: too many open calls"});
    return true;
  }
  auto& call = calls_[frame.id];
  call = std::make_unique<RelayCall>(context_, *this, connection_, frame.id, hops_);
  call->start(tchannel::bytes_of(frame), *head);
  return true;
}

// A continuation frame with an unknown id is dropped, because its call has already ended.
bool IncomingCalls::continue_call(const tchannel::FrameView& frame) {
  if (ringpop_calls_.contains(frame.id)) {
    ringpop_calls_.take(frame);
    return true;
  }
  const auto found = calls_.find(frame.id);
  if (found == calls_.end()) return true;
  const auto more = tchannel::parse_more(frame.payload);
  if (!more) return reject_frame(frame.id, "malformed call: " + net::text_of(more.error()));
  if (!found->second->has_room_for(frame.size)) return false;
  found->second->relay_request_frame(tchannel::bytes_of(frame), *more);
  return true;
}

bool IncomingCalls::cancel(const tchannel::FrameView& frame) {
  const auto cancel = tchannel::parse_cancel(frame.payload);
  if (!cancel) return reject_frame(frame.id, "malformed cancel: " + net::text_of(cancel.error()));
  ringpop_calls_.cancel(frame.id);
  const auto found = calls_.find(frame.id);
  if (found != calls_.end()) found->second->on_cancel_frame(tchannel::bytes_of(frame), cancel->why);
  return true;
}

bool IncomingCalls::reject_frame(std::uint32_t id, const std::string& why) {
  connection_.fail_protocol(id, why);
  return true;
}

void IncomingCalls::on_call(net::IncomingCall&& call) {
  call.local = hops_ == 0;
  context_.control->receive(std::move(call));
}

void IncomingCalls::write_answer(std::uint32_t id, const net::ResponseStyle& style,
                                 net::CallOutcome outcome) {
  net::write_outcome(connection_.out(), id, style, std::move(outcome));
  connection_.wants_flush();
}

void IncomingCalls::resume_callees() {
  for (const auto& item : calls_) item.second->resume_callee();
}

void IncomingCalls::drop_all() {
  for (auto& [id, call] : std::exchange(calls_, {})) {
    call->abandon();
    context_.batch.delete_later(std::move(call), nullptr);
  }
  ringpop_calls_.drop_all();
}

void IncomingCalls::remove(std::uint32_t id) {
  const auto found = calls_.find(id);
  if (found == calls_.end()) return;
  context_.batch.delete_later(std::move(found->second), nullptr);
  calls_.erase(found);
}

}  // namespace ringside::worker

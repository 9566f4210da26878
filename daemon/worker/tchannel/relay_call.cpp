#include "daemon/worker/tchannel/relay_call.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/worker/request/cluster.hpp"
#include "daemon/worker/tchannel/incoming_calls.hpp"
#include "daemon/worker/tchannel/relay.hpp"
#include "daemon/worker/tchannel/tchannel_session.hpp"

namespace ringside::worker {
namespace {

using tchannel::ErrorCode;

static_assert(limits::replay_bytes >= tchannel::frame_bytes_max, "the first frame of a call is always kept");

// The prefix of ringside's own errors on every TChannel connection: "ringside: not_owner: ...".
constexpr std::string_view our_prefix = "ringside: ";

std::string our_text(api::Code code, std::string_view detail) {
  return std::string(our_prefix) + std::string(api::row(code).name) + ": " + std::string(detail);
}

// Whether another ringside refused the call, before executing it, so that the owner must be looked up again.
// The entry repeats the lookup: an intermediate node may already have the current ring, and would wait in
// vain.
bool refusal_says_look_again(const tchannel::Error& error) {
  static constexpr std::array codes{api::Code::not_owner, api::Code::not_joined, api::Code::draining};
  return error.code == ErrorCode::declined && std::ranges::any_of(codes, [&](api::Code code) {
           return error.message.starts_with(our_text(code, ""));
         });
}

// 4 (declined) and 3 (busy) mean to every TChannel client: not executed, may be tried elsewhere.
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
    case api::Code::key_queue_full:
    case api::Code::no_state:
    case api::Code::state_differs:
    case api::Code::state_changed:
    case api::Code::answer_not_kept:
    case api::Code::idempotency_mismatch:
    case api::Code::state_too_large:
    case api::Code::store_unreachable:
    case api::Code::state_unconfirmed:
    case api::Code::state_not_stored:
    case api::Code::key_moved:
    case api::Code::circuit_open:
    case api::Code::wrong_host:
    case api::Code::wrong_origin:
    case api::Code::unauthorized:
    case api::Code::forbidden:
    case api::Code::not_found:
    case api::Code::method_not_allowed:
    case api::Code::body_too_large:
    case api::Code::peer_has_no_http:
    case api::Code::low_coverage:
    case api::Code::loop:
    case api::Code::deadlock:
    case api::Code::unknown_node:
    case api::Code::unknown_app:
    case api::Code::no_route:
    case api::Code::reserved_path:
    case api::Code::conflict:
    case api::Code::bad_setting:
    case api::Code::keys_refused:
    case api::Code::internal: return ErrorCode::unexpected;  // these occur only for HTTP
  }
  return ErrorCode::unexpected;
}

}  // namespace

RelayCall::RelayCall(Context& context, IncomingCalls& table, FrameSink& caller, std::uint32_t id, int hops)
    : context_(context),
      table_(table),
      caller_(caller),
      id_(id),
      hops_(hops),
      request_(context.self_address, nullptr, nullptr, &context.past_rings),
      timer_(context.timers, [this] { out_of_time(); }) {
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
  kept_ = frame;
  if (hops_ > 0) context_.metrics.requests_received.add();
  const auto& config = context_.config.forward;
  if (context_.draining) return refuse(api::Code::draining, context_.view->name + " is leaving");
  if (context_.metrics.in_flight.value() + context_.metrics.calls_in_flight.value() > config.in_flight)
    return refuse(api::Code::overloaded,
                  std::to_string(config.in_flight) + " requests are under way on this worker");
  // A peer that sends a call without a key has already decided that it is for this node.
  const bool has_key = head.shard_key.has_value();
  if (!has_key && hops_ == 0 && config.without_key != config::WithoutKey::local)
    return refuse(api::Code::missing_key,
                  "the call has no transport header sk (the shard key), so it has no owner; set it, or set "
                  "forward.without_key: local to have such calls answered by the app of this node");
  if (has_key && key_.empty()) return refuse(api::Code::bad_key, "the transport header sk is empty");
  forward::Policy policy;
  policy.max_hops = config.max_hops;
  policy.asks_app_again = false;
  const auto now = Clock::now();
  const Instant deadline = now + std::min<Duration>(Millis(head.ttl_ms), limits::timeout_max);
  request_.renew(policy, {.key = key_, .hops = hops_, .deadline = deadline, .pinned = !has_key},
                 context_.self_address, {.limited = true});
  act(request_.start({now, cluster_of(context_), true}));
}

bool RelayCall::takes(std::size_t bytes) {
  if (!request_.active()) return true;
  return sent_ ? callee_->has_room() : kept_.size() + bytes <= limits::replay_bytes;
}

void RelayCall::request_frame(std::string_view frame, bool more) {
  request_ended_ = !more;
  if (keeping_ && kept_.size() + frame.size() <= limits::replay_bytes) {
    kept_ += frame;
  } else {
    stop_keeping();
  }
  if (!sent_) return;
  context_.metrics.call_request_bytes.add(frame.size());
  tchannel::write_with_id(callee_->out(), frame, callee_id_);
  callee_->wants_flush();
}

void RelayCall::cancelled(std::string_view frame, const std::string& why) {
  if (sent_) {
    tchannel::write_with_id(callee_->out(), frame, callee_id_);
    callee_->wants_flush();
    release();
  }
  context_.metrics.calls_cancelled.add();
  answer_error(ErrorCode::cancelled, why.empty() ? "cancelled by the caller" : why);
}

void RelayCall::callee_may_go_on() {
  if (callee_ != nullptr) callee_->resume();
}

// The caller no longer waits for the response.
void RelayCall::abandon() {
  if (!request_.active()) return;
  context_.metrics.calls_cancelled.add();
  end();
}

// --- actions of forward::Request

forward::Facts RelayCall::facts() const {
  return {Clock::now(), cluster_of(context_), keeping_};
}

// A call has none of the other waiting stages, so the remaining actions of forward::Request do not apply.
void RelayCall::act(const forward::Action& action) {
  if (request_.wake_at() != never) timer_.at(request_.wake_at());
  count_at_app();
  if (const auto* attempt = std::get_if<forward::SendToPeer>(&action)) {
    context_.metrics.requests_forwarded.add();
    if (attempt->number > 1) context_.metrics.retries.add();
    const std::string address(attempt->to.address);
    const Fault* fault = context_.fault_towards(address);
    if (fault == nullptr) return try_member(address);
    context_.ring_waiters.leave(*this);
    delayed_to_ = address;
    request_.fault_injected(noticed_at(*fault, Clock::now()), fault->drop);
    return timer_.at(request_.wake_at());
  }
  if (std::holds_alternative<forward::SendToApp>(action)) return try_app();
  if (std::holds_alternative<forward::Wait>(action)) {
    if (!RingWaiters::contains(*this) && !context_.ring_waiters.enter(*this, limits::replay_bytes))
      refuse(api::Code::overloaded, "too many calls wait for an owner of their key");
    return;
  }
  if (const auto* delivery = std::get_if<forward::Deliver>(&action))
    return delivery->lost ? lost(false, "lost on purpose (/v1/faults)") : try_member(delayed_to_);
  if (const auto* end = std::get_if<forward::GiveUp>(&action)) give_up(*end);
}

void RelayCall::count_at_app() {
  const bool at_app = request_.at_app();
  if (std::exchange(counted_at_app_, at_app) != at_app) context_.metrics.app_open.add(at_app ? 1 : -1);
}

void RelayCall::try_app() {
  const auto& app = context_.view->app_settings;
  if (app.address.empty())
    return refuse(api::Code::app_down, "this node has no app (app.address is not set)");
  if (app.protocol != config::AppProtocol::tchannel)
    return refuse(api::Code::app_protocol, "the app of " + context_.view->name +
                                               " is called over HTTP (app.protocol); a TChannel app "
                                               "needs app.protocol: tchannel");
  context_.metrics.requests_local.add();
  try_at(context_.relay->to_app());
}

void RelayCall::try_member(const std::string& address) {
  try_at(context_.relay->to_peer(address, hops_ + 1));
}

void RelayCall::try_at(TchannelSession& session) {
  context_.ring_waiters.leave(*this);
  const auto id = session.attach(*this);
  if (!id)
    return refuse(api::Code::overloaded,
                  std::to_string(limits::relay_calls) + " calls are under way on one connection");
  callee_ = &session;
  callee_id_ = *id;
  if (session.is_open()) opened();
}

void RelayCall::opened() {
  const auto left = std::chrono::floor<Millis>(request_.deadline() - Clock::now()).count();
  if (left <= 0) return give_up({forward::Failure::no_answer, false});
  (void)request_.accepted(Clock::now(), request_ended_);
  sent_ = true;
  std::string& out = callee_->out();
  const std::size_t begin = out.size();
  for (std::string_view rest = kept_; !rest.empty();) {
    const std::size_t size = tchannel::frame_size(rest);
    tchannel::write_with_id(out, rest.substr(0, size), callee_id_);
    rest.remove_prefix(size);
  }
  tchannel::patch_ttl(out, begin, static_cast<std::uint32_t>(left));
  context_.metrics.call_request_bytes.add(kept_.size());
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
      return refuse(api::Code::no_owner, "none of the " + std::to_string(view.members.size()) +
                                             " members that " + view.name + " knows has a place in the ring");
    case Failure::kept_here:
    case Failure::not_owner:
      return refuse(api::Code::not_owner, view.name + " does not own the key and the call has been sent on " +
                                              std::to_string(hops_) + " times");
    case Failure::unreachable:
      return refuse(at_app ? api::Code::app_down : api::Code::peer_unreachable,
                    callee + " cannot be reached: " + last_failure_);
    case Failure::maybe_executed:
      return refuse(api::Code::app_error, callee + " was lost with the call under way: " + last_failure_);
    case Failure::timed_out: return refuse(api::Code::timeout, "the call's ttl is over");
    default: return refuse(api::Code::timeout, "no answer within the call's ttl");
  }
}

void RelayCall::out_of_time() {
  act(request_.timeout(facts(), {.sent = true}));
}

void RelayCall::ring_changed() {
  act(request_.ring_changed(facts()));
}

// Ends the call with an error that this node generates.
void RelayCall::refuse(api::Code code, const std::string& detail) {
  auto& metrics = context_.metrics;
  metrics.calls_refused.add();
  const bool executed_maybe = api::row(code).executed_maybe;
  (executed_maybe ? metrics.errors_executed_maybe : metrics.errors_executed_no).add();
  answer_error(error_code(code), our_text(code, detail));
}

void RelayCall::answer_error(ErrorCode code, const std::string& message) {
  tchannel::write(caller_.out(), id_, tchannel::Error{code, tracing_, message});
  caller_.wants_flush();
  finish();
}

// --- from the connection of the current attempt

bool RelayCall::response_begins(std::string_view frame, const tchannel::ResponseHead& head) {
  if (!sent_ || request_.has_response()) return false;
  request_.response_began(Clock::now(), false);
  stop_keeping();
  if (request_.routing().rerouted()) context_.metrics.reroutes.add();
  app_error_ = head.code != 0;
  pass_back(frame, head.more);
  return true;
}

bool RelayCall::response_goes_on(std::string_view frame, bool more) {
  if (!request_.has_response()) return false;
  pass_back(frame, more);
  return true;
}

void RelayCall::pass_back(std::string_view frame, bool more) {
  auto& metrics = context_.metrics;
  metrics.call_response_bytes.add(frame.size());
  tchannel::write_with_id(caller_.out(), frame, id_);
  caller_.wants_flush();
  if (more) return;
  answered_ = true;
  (app_error_ ? metrics.calls_app_error : metrics.calls_ok).add();
  finish();
}

void RelayCall::error_frame(std::string_view frame, const tchannel::Error& error) {
  const auto looks_again = [this] {
    return hops_ == 0 || request_.routing().owned_lately(Clock::now(), cluster_of(context_));
  };
  const bool from_member = !request_.routing().local();
  if (from_member && !request_.has_response() && refusal_says_look_again(error) && looks_again()) {
    release();
    last_failure_ = error.message;
    return act(request_.failed(facts(), forward::Outcome::ring_differs));
  }
  answered_ = request_ended_ = true;  // the other side is done with the call: it need not be cancelled
  context_.metrics.calls_error.add();
  tchannel::write_with_id(caller_.out(), frame, id_);
  caller_.wants_flush();
  finish();
}

void RelayCall::lost(bool maybe_executed, const std::string& why) {
  callee_ = nullptr;
  sent_ = false;
  last_failure_ = why;
  if (request_.has_response()) return refuse(api::Code::app_error, "the answer broke off: " + why);
  const auto outcome = maybe_executed ? forward::Outcome::maybe_executed : forward::Outcome::not_executed;
  act(request_.failed(facts(), outcome));
}

// --- the end

// Detaches this call from the connection of the current attempt.
void RelayCall::release() {
  TchannelSession* callee = std::exchange(callee_, nullptr);
  sent_ = false;
  if (callee == nullptr) return;
  callee->detach(callee_id_);
  callee->resume();  // it may be holding back a frame for this call
}

// Sends a cancel to the callee if the request or the response is incomplete.
void RelayCall::end() {
  context_.ring_waiters.leave(*this);
  if (sent_ && !(answered_ && request_ended_)) {
    tchannel::write(callee_->out(), callee_id_, tchannel::Cancel{1, tracing_, "the caller does not wait"});
    callee_->wants_flush();
  }
  release();
  request_.ended();
  count_at_app();
  timer_.cancel();
  stop_keeping();
  context_.metrics.calls_in_flight.add(-1);
}

void RelayCall::finish() {
  end();
  caller_.resume();
  table_.remove(id_);
}

void RelayCall::stop_keeping() {
  keeping_ = false;
  std::string().swap(kept_);
}

}  // namespace ringside::worker

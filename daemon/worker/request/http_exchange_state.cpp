// The turn of the request's key, on the node whose app serves it. The request waits for its body if that is
// small, for its turn and for the value. The turn ends with the app's response (http_exchange_commit.cpp),
// with the app's connection, or with forward.timeout. It does not end when the client leaves.
#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/dapr/actors.hpp"
#include "daemon/dapr/request.hpp"
#include "daemon/worker/dapr/actor_call.hpp"
#include "daemon/worker/request/exchange_handle.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/request/http_exchange.hpp"
#include "daemon/worker/state/state_call.hpp"

namespace ringside::worker {

using api::Code;

// Returns true if the request has been refused.
bool HttpExchange::key_is_too_long() {
  if (upstream_head_->key().size() <= limits::state_key_bytes) return false;
  answer(problem(Code::bad_key, "keys with state have at most " + std::to_string(limits::state_key_bytes) +
                                    " bytes in Ringside-Key"));
  return true;
}

void HttpExchange::call_state() {
  if (key_is_too_long()) return;
  upstream_head_->count_hops(asked_);
  const bool of_actor = context_.actors != nullptr && asked_.http().target.starts_with(dapr::actors_path);
  if (!key_call_ || key_call_of_actor_ != of_actor) {
    if (of_actor)
      key_call_ = std::make_unique<ActorCall>(context_, *this);
    else
      key_call_ = std::make_unique<StateCall>(context_, *this);
    key_call_of_actor_ = of_actor;
  }
  key_call_->start(asked_, without_body());
  if (attempt_.active()) attempt_began();
  // The body may exceed the buffer that is kept for another attempt.
  if (attempt_.active() && !body_.ended()) accepted();
}

// Returns false if the request waits or has been answered.
bool HttpExchange::enter_key() {
  if (context_.state == nullptr || asked_.key.empty() || asked_.passport.keyless || uses_state()) return true;
  if (context_.state->service().has_store() && key_is_too_long()) return false;
  if (!body_.ended() && !body_is_ready(Clock::now())) {
    await_body();
    return false;
  }
  const std::string_view method = asked_.http().method;
  asked_.ticket = context_.rng.next();
  asked_.actor = context_.actors != nullptr && dapr::is_actor(asked_.key);
  if (asked_.actor && !join_chain_of_actors()) return false;
  const bool keeps = !asked_.actor && context_.state->service().has_store() && !asked_.passport.held &&
                     context_.config.state.answer_ttl > Millis::zero();
  asked_.repeat = keeps ? repeat_id(asked_.http(), asked_.key) : state::RepeatId{};
  if (asked_.repeat) {
    fingerprint_ = std::make_unique<Fingerprint>(asked_.http(), asked_.repeat);
    fingerprint_->add_body(body_.kept());
  }
  state::Seen seen;
  switch (context_.state->begin(*this, asked_.key,
                                {.takes_turn = !asked_.passport.held,
                                 .reads_only = method == "GET" || method == "HEAD",
                                 .ticket = asked_.ticket,
                                 .callers = asked_.passport.callers,
                                 .repeat = asked_.repeat},
                                seen)) {
    case state::Begun::runs: watch_call(); return take_state(std::move(seen));
    case state::Begun::waits:
      // Releases the slot of an earlier attempt, because the request that has the turn may need it.
      context_.admission->leave_app(*this);
      request_.key_taken(Clock::now());
      set_timer();
      watch_call();
      return false;
    case state::Begun::queue_full:
      limit_reached(Code::key_queue_full, context_.metrics.full_key,
                    "too many requests wait for the key's turn (forward.queue_per_key)");
      return false;
    case state::Begun::store_away: break;
  }
  store_is_away();
  return false;
}

// Whether the turn can begin although the body is incomplete. A large body is awaited only until the buffer
// is full, and the app may refuse it before it is sent (Expect). A gRPC stream may wait for the response
// after its first message, or before it.
bool HttpExchange::body_is_ready(Instant now) const {
  const http::RequestHead& head = asked_.http();
  if (asked_.passport.held || body_.room() == 0) return true;
  if (is_grpc_call())
    return has_grpc_message(body_.kept()) ||
           (body_.kept().empty() && now >= started_ + limits::continue_time);
  return request_.awaits_continue() && head.framing.kind == http::BodyKind::length &&
         head.framing.length > body_.room();
}

// Any client can send gRPC's content type.
bool HttpExchange::is_grpc_call() const {
  return context_.view->app_settings.protocol == config::AppProtocol::h2c && is_grpc(asked_.http().fields);
}

void HttpExchange::await_body() {
  request_.body_awaited(Clock::now());
  set_timer();
  if (!request_.awaits_continue()) return;
  request_.allow_body();
  downstream_->send_continue();
}

// Continues from the timer, because the Downstream is delivering a piece and must not be asked for the next.
void HttpExchange::awaited_body_grew() {
  const Instant now = Clock::now();
  if (!body_is_ready(now)) return;
  const Instant at = body_.room() == 0 ? now : now + limits::grpc_end_time;
  if (!timer_.pending() || at < timer_.due()) timer_.at(at);
}

// Returns false if the request does not go to the app, as for an alarm that is no longer due or a repeat.
bool HttpExchange::take_state(state::Seen&& seen) {
  if (!context_.state->service().has_store()) return true;
  if (asked_.actor) return enter_actor(seen);
  asked_.state = std::move(seen);
  if (asked_.state->answer) {
    replay();
    return false;
  }
  if (!asked_.alarm || *asked_.alarm == asked_.state->alarm) return true;
  // If the store still has the alarm, the cached row is stale, and the alarm's next attempt must reread it.
  context_.state->service().doubt({asked_.key});
  answer(problem(Code::state_differs, "the key's alarm has been cancelled, or set to another time"));
  return false;
}

// Limits the upload time in a turn. The response timeout counts from the last piece of the body, and a caller
// may set a long one. Without this limit a client could hold its key indefinitely.
void HttpExchange::watch_upload() {
  upload_timer_ = std::make_unique<net::Timer>(context_.timers, [this] { check_upload(); });
  upload_timer_->after(std::max(asked_.response_time(context_), context_.config.forward.timeout));
}

// A long upload continues as long as no other request waits for the key.
void HttpExchange::check_upload() {
  if (body_.ended() || !runs_in_turn()) return;
  if (!context_.state->service().has_waiting(asked_.key))
    return upload_timer_->after(limits::upload_check_pause);
  auto late =
      problem(Code::timeout,
              "the body was not complete within the time of a turn, and other requests wait for the key");
  late.remedy = "Send the body faster, or give its route a longer timeout.";
  answer(late);
}

// The app may be working on the request.
bool HttpExchange::runs_in_turn() const {
  if (!uses_state() || asked_.passport.held) return false;
  return gathers() || (request_.is<forward::Attempting>() && attempt_.sent());
}

// Returns when the turn would end if the client left now. The app gets forward.timeout, or its route's longer
// timeout, regardless of the request's waiting time and the caller's timeout. If the request has more time
// left, the app gets at most that same duration from now.
Instant HttpExchange::end_of_turn(Instant now) const {
  const Millis usual = context_.config.forward.timeout, own = asked_.response_time(context_);
  const Millis length = own < limits::timeout_max ? std::max(own, usual) : usual;
  const Millis least = asked_.actor ? std::max(length, dapr::turn_factor * usual) : length;
  return std::max<Instant>(asked_app_ + least, std::min<Instant>(request_.deadline(), now + length));
}

bool HttpExchange::outlive_client(Downstream& nobody) {
  if (!active()) return false;
  if (!runs_in_turn() || !(body_.ended() || (!gathers() && attempt_.break_off_body()))) {
    finish();
    return false;
  }
  handle_ = nullptr;
  downstream_ = &nobody;
  request_.client_left(end_of_turn(Clock::now()));
  set_timer();
  return true;
}

// Returns true if the client was sent a timeout error. The turn continues if it can.
bool HttpExchange::only_client_is_out_of_time(Instant now) {
  if (handle_ == nullptr || now < request_.deadline() || !runs_in_turn()) return false;
  if (end_of_turn(now) <= now + limits::wait_margin) return false;
  Downstream& client = *downstream_;
  handle_->leave();
  send_problem(client, problem_of({forward::Failure::no_answer, true}));
  return true;
}

void HttpExchange::leave_key_state() {
  leave_actor();
  end_call_wait();
  if (uses_state()) context_.state->end(*this, asked_.key);
  waiting_reply_.reset();
  fingerprint_.reset();
  upload_timer_.reset();
}

void HttpExchange::state_is_here(state::Seen&& seen) {
  const auto next = request_.key_free(facts());
  watch_call();
  if (!std::holds_alternative<forward::Proceed>(next))
    leave_key_state();
  else if (!take_state(std::move(seen)))
    return;
  act(next);
}

void HttpExchange::store_is_away() {
  answer(problem(Code::store_unreachable, context_.state->service().trouble(asked_.key)));
}

void HttpExchange::ring_moved_while_waiting() {
  if (!request_.is<forward::AwaitingKey>()) return;
  leave_key_state();
  act(request_.key_free(facts()));
}

}  // namespace ringside::worker

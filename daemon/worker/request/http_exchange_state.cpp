// The state of the request's key, at the node whose app serves it: the request waits for its turn and for the value,
// and its response for the store.
#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/dapr/request.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/worker/dapr/actor_call.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/request/http_exchange.hpp"
#include "daemon/worker/state/state_call.hpp"

namespace ringside::worker {

using api::Code;

// True: it has been refused.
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
  // More of the body may come than is kept for another attempt.
  if (attempt_.active() && !body_.ended()) accepted();
}

// False: it waits, or has been answered.
bool HttpExchange::enter_key() {
  if (context_.state == nullptr || asked_.key.empty() || asked_.passport.keyless || uses_state()) return true;
  if (context_.state->service().has_store() && key_is_too_long()) return false;
  const std::string_view method = asked_.http().method;
  asked_.ticket = context_.rng.next();
  asked_.actor = context_.actors != nullptr && dapr::is_actor(asked_.key);
  if (asked_.actor) join_chain_of_actors();
  const bool keeps = !asked_.actor && context_.state->service().has_store() && !asked_.passport.held &&
                     context_.config.state.answer_ttl > Millis::zero();
  asked_.repeat = keeps ? repeat_id(asked_.http(), asked_.key) : state::RepeatId{};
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

// False: it has been answered, because it was for an alarm that is not due any more, or has run before.
bool HttpExchange::take_state(state::Seen&& seen) {
  if (!context_.state->service().has_store()) return true;
  if (asked_.actor) return enter_actor(seen);
  asked_.state = std::move(seen);
  if (asked_.state->answer) {
    if (drops_body())
      accepted();
    else
      replay();
    return false;
  }
  if (!asked_.alarm || *asked_.alarm == asked_.state->alarm) return true;
  answer(problem(Code::state_differs, "the key's alarm has been cancelled, or set to another time"));
  return false;
}

void HttpExchange::leave_key_state() {
  leave_actor();
  end_call_wait();
  if (uses_state()) context_.state->end(*this, asked_.key);
  waiting_reply_.reset();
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
  answer(problem(Code::store_unreachable, context_.state->service().trouble()));
}

void HttpExchange::ring_moved_while_waiting() {
  if (!request_.is<forward::AwaitingKey>()) return;
  leave_key_state();
  act(request_.key_free(facts()));
}

// --- the response

// What the app's answer changes. An alarm is over when the app has taken it; otherwise nothing changes, and it comes again.
Result<std::optional<state::Change>, api::Problem> HttpExchange::change_of(const http::ResponseHead& head,
                                                                           const ReplyNotes& notes) const {
  const bool ends_alarm = asked_.alarm && head.status / 100 == 2;
  if (!asked_.state || (asked_.alarm && !ends_alarm) || !(ends_alarm || notes.state || notes.alarm))
    return std::optional<state::Change>();
  state::Change change{.over = asked_.state->version};
  if (notes.state) {
    if (notes.state->size() > limits::state_header_bytes) {
      auto refusal = problem(Code::app_error, "Ringside-State of the app's response has " +
                                                  std::to_string(notes.state->size()) + " bytes, and " +
                                                  std::to_string(limits::state_header_bytes) +
                                                  " are taken; nothing was stored");
      refusal.remedy = "Let the app store larger values by PUT /v1/state/{key}.";
      return refusal;
    }
    change.value = notes.state->empty()
                       ? nullptr
                       : std::make_shared<const state::Value>(state::Value{std::string(*notes.state)});
    const auto lifetime = notes.state_ttl ? parse_duration(*notes.state_ttl)
                                          : Result<Millis, std::string>(context_.config.state.ttl);
    if (!lifetime)
      return problem(Code::app_error, "Ringside-State-TTL of the app's response: " + lifetime.error());
    change.lifetime = *lifetime;
  }
  if (ends_alarm) change.alarm = WallTime{};
  if (notes.alarm) {
    const auto time = parse_alarm(*notes.alarm, net::wall_now());
    if (!time) return problem(Code::app_error, "Ringside-Alarm of the app's response: " + time.error());
    change.alarm = *time;
  }
  return std::optional(std::move(change));
}

// True: the response may leave. Otherwise it waits for the store, or the request goes another way.
bool HttpExchange::settle(const http::ResponseHead& head, const ReplyNotes& notes, bool end) {
  leave_actor();
  end_call_wait();
  auto change = change_of(head, notes);
  if (!change) {
    answer(std::move(change).error());
    return false;
  }
  // An answer that changes the state is kept in any case: the request would change it once more if it ran again.
  if (asked_.repeat && (*change || is_final(head.status))) {
    hold_back(head, end);
    gather_answer(change->value_or(state::Change{}), head, notes, end);
    return false;
  }
  switch (context_.state->answer(*this, asked_.key, *change ? &**change : nullptr)) {
    case state::Answered::stored: return true;
    case state::Answered::changed: state_has_changed(state::Fate::refused); return false;
    case state::Answered::waits: break;
  }
  hold_back(head, end);
  return false;
}

void HttpExchange::hold_back(const http::ResponseHead& head, bool end) {
  waiting_reply_.reset(new WaitingReply{{.head = OwnedReply(head)}, end});
  context_.admission->leave_key(*this);
  request_.response_waits();
  set_timer();
}

// The change is stored with the whole answer, or without it as soon as the answer turns out to be too large or a stream.
void HttpExchange::gather_answer(state::Change change, const http::ResponseHead& head,
                                 const ReplyNotes& notes, bool end) {
  waiting_reply_->change = std::move(change);
  const auto most = static_cast<std::uint64_t>(context_.config.state.answer_max);
  if (end) return keep_answer(Kept::whole);
  if (notes.content_type.starts_with("text/event-stream") || head.status == 101)
    return keep_answer(Kept::stream);
  if (head.framing.kind == http::BodyKind::length && head.framing.length > most)
    return keep_answer(Kept::too_large);
  waiting_reply_->patience.emplace(context_.timers, [this] { keep_answer(Kept::stream); });
  const Duration left = request_.deadline() - Clock::now();  // the store needs some of it
  waiting_reply_->patience->after(std::min<Duration>(limits::answer_gather_time, left / 2));
}

void HttpExchange::keep_answer(Kept kept) {
  auto& reply = *waiting_reply_;
  auto change = *std::exchange(reply.change, std::nullopt);
  if (reply.patience) reply.patience->cancel();
  std::string response;
  if (kept == Kept::whole) {
    http::ResponseHead head = reply.head.get();
    const std::string credentials = credentials_of(asked_.http(), asked_.repeat);
    head.fields.push_back({credentials_field, credentials, http::Name::ringside});
    response =
        to_bytes(std::move(head), reply.body, reply.trailers ? reply.trailers->get() : http::Trailers());
  }
  repeat_note_ = kept == Kept::whole ? "" : kept == Kept::stream ? "stream" : "too-large";
  change.answer = std::make_shared<const state::KeptAnswer>(state::KeptAnswer{
      asked_.repeat, std::move(response), net::wall_now() + context_.config.state.answer_ttl});
  if (context_.state->answer(*this, asked_.key, &change) == state::Answered::changed)
    answer_settled(state::Fate::refused, {});
}

// The request is a repeat whose body is still coming. Many clients read no answer before they have sent all of it. A
// stream of gRPC may do the opposite.
bool HttpExchange::drops_body() const {
  return uses_state() && request_.is<forward::Attempting>() && asked_.state && asked_.state->answer &&
         !body_.ended() && !request_.awaits_continue() && !is_grpc(asked_.http().fields);
}

// The request has been answered before.
void HttpExchange::replay() {
  context_.metrics.replays.add();
  upstream_head_->count_hops(asked_);
  asked_app_ = Clock::now();
  auto response = parse_response(asked_.state->answer->response);
  if (!response)
    return answer(problem(Code::answer_not_kept, "the answer was a stream, or had more than " +
                                                     std::to_string(context_.config.state.answer_max) +
                                                     " bytes (state.answer_max)"));
  if (http::find(response->head.get().fields, credentials_field) !=
      credentials_of(asked_.http(), asked_.repeat)) {
    auto refusal =
        problem(Code::answer_not_kept,
                "a request with this Idempotency-Key and another Authorization or Cookie has been answered");
    refusal.remedy =
        "Send a repeat with the fields of the first request, and a new request with a new Idempotency-Key.";
    return answer(refusal);
  }
  repeat_note_ = "replayed";
  const bool has_body = response->trailers.has_value();
  waiting_reply_.reset(new WaitingReply{std::move(*response), !has_body});
  request_.response_waits();
  set_timer();
  switch (context_.state->answer(*this, asked_.key, nullptr)) {
    case state::Answered::stored: return answer_settled(state::Fate::stored, {});
    case state::Answered::changed: return answer_settled(state::Fate::refused, {});
    case state::Answered::waits: return;
  }
}

void HttpExchange::answer_settled(state::Fate fate, state::Version) {
  request_.response_settled();
  if (fate == state::Fate::late) {
    waiting_reply_.reset();
    return answer(problem(Code::state_unconfirmed, context_.state->service().trouble()));
  }
  if (fate != state::Fate::stored) return state_has_changed(fate);
  const auto reply = std::move(waiting_reply_);
  http::ResponseHead& head = reply->head.get();
  pass_on(head, take_reply(head), reply->complete);
  if (reply->complete || !active()) return;
  if (!reply->body.empty()) reply_body(reply->body);
  if (!active()) return;
  if (reply->broken) return reply_broken();
  if (reply->trailers) return reply_end(reply->trailers->get());
  attempt_.more_reply();
}

// What the app has answered is void. It may run again if that does no harm, and if the store surely has nothing of it.
void HttpExchange::state_has_changed(state::Fate fate) {
  waiting_reply_.reset();
  state_changed_ = true;
  repeat_note_ = {};
  // If it was stored, another attempt finds its answer.
  if (fate == state::Fate::unsure && !asked_.repeat)
    return answer(
        problem(Code::state_changed, "the store lost a reply, and the key's state has changed meanwhile"));
  failed(forward::Outcome::maybe_executed, "the key's state had changed");
}

}  // namespace ringside::worker

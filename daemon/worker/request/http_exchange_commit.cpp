// The end of a turn. The state change in the app's response is committed before the response is sent. With an
// Idempotency-Key the response is stored too, and a repeat receives it instead of running.
#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

using api::Code;

namespace {

constexpr std::string_view repeat_field = "Ringside-Repeat";

// Frameworks still send the fields that a handler set before it crashed. `trailers` is null while the
// response is incomplete.
bool is_failure(const http::ResponseHead& head, const http::Trailers* trailers) {
  if (head.status >= 500 || http::find(head.fields, "grpc-status").value_or("0") != "0") return true;
  return trailers != nullptr && is_grpc(head.fields) && grpc_status_of(head, *trailers) != "0";
}

// A unary call may send its head long before its message, and fail afterwards. So a head alone does not start
// a stream if that would store something: the head's state fields, or the record that a request with an
// Idempotency-Key has run.
bool awaits_first_message(const http::ResponseHead& head, std::string_view body, bool is_kept) {
  return body.empty() && is_grpc(head.fields) &&
         (is_kept || std::ranges::any_of(head.fields, is_state_field, &http::Field::known));
}

}  // namespace

void HttpExchange::settle(http::ResponseHead& head, bool end) {
  if (handle_ == nullptr && !body_.ended()) return finish();  // an incomplete request stores nothing
  leave_actor(head.status);
  if (takes_refusal_of_size(head.status)) return;
  const bool awaits_status = !end && !asked_.passport.held && is_grpc(head.fields);
  if (head.status < 500 && (asked_.repeat || awaits_status)) return gather(head, end);
  const http::Trailers none;
  const auto change = change_in(head, none, is_failure(head, end ? &none : nullptr));
  if (!change) return answer(change.error());
  switch (end_turn(*change)) {
    case state::Answered::stored: return pass_on(head, take_reply(head), end);
    case state::Answered::changed: return state_has_changed(state::Fate::refused);
    case state::Answered::changed_by_own_call: return refuse_own_conflict();
    case state::Answered::waits: return hold_back(head, end);
  }
}

// An alarm ends when the app has handled it successfully. Otherwise nothing changes, and it fires again.
HttpExchange::MaybeChange HttpExchange::change_in(const http::ResponseHead& head,
                                                  const http::Trailers& trailers, bool failed) {
  const std::string_view why_not = !asked_.state ? why_no_state()
                                   : failed ? "the response is an error, so the key's state stays as it was"
                                   : asked_.alarm && head.status / 100 != 2
                                       ? "the alarm has failed, so the key's state stays as it was"
                                       : "";
  warn_of_fields(head.fields, why_not);
  warn_of_fields(trailers, why_not);
  StateFields fields;
  fields.read(head.fields);
  fields.read(trailers);
  if (!why_not.empty() || !(fields.any() || asked_.alarm)) return std::optional<state::Change>();
  auto change = change_of(fields, *asked_.state, context_.config.state.ttl, net::wall_now());
  if (const auto refused = change ? objection_to(*change) : change.error()) {
    warn_of_field(refused->name, "the response is refused: it " + refused->cause);
    auto refusal = problem(Code::app_error, std::string(refused->name) + " of the app's response " +
                                                refused->cause + "; nothing was stored");
    refusal.remedy = refused->remedy;
    return refusal;
  }
  if (fields.ttl && !fields.value && asked_.state->value == nullptr)
    warn_of_field("Ringside-State-TTL", "the key had no value, and the response sets none");
  change->ends_alarm = asked_.alarm;
  change->callers = asked_.passport.callers;
  return std::optional(std::move(*change));
}

// Returns the reason to refuse a well-formed change, if there is one.
std::optional<RefusedField> HttpExchange::objection_to(const state::Change& change) const {
  const state::ValuePtr& former = asked_.state->value;
  const bool was_withheld =
      change.value && former && !former->bytes.empty() && !fits_header(former->bytes, asked_.http());
  if (was_withheld && !context_.state->was_shown(*this, asked_.key))
    return RefusedField{
        "Ringside-State",
        "would replace a value of " + std::to_string(former->bytes.size()) +
            " bytes that the app has not seen, because it fits no header (Ringside-State-Length)",
        "Let the app read the value first, by GET /v1/state/{key} with the Ringside-Call-Chain of its "
        "request, or change it by PUT or DELETE."};
  const std::string& path = context_.view->app_settings.alarm_path;
  if (change.alarm.value_or(WallTime{}) != WallTime{} && !is_grpc_method(path) && is_grpc_call())
    return RefusedField{"Ringside-Alarm",
                        "cannot be delivered, because app.alarm_path (" + path + ") is no method of gRPC",
                        "Set app.alarm_path to a method of the app, such as /shop.Cart/Alarm."};
  return std::nullopt;
}

state::Answered HttpExchange::end_turn(const std::optional<state::Change>& change) {
  end_call_wait();
  return context_.state->answer(*this, asked_.key, change ? &*change : nullptr);
}

void HttpExchange::hold_back(const http::ResponseHead& head, bool end) {
  waiting_reply_.reset(new WaitingReply{{.head = OwnedReply(head)}, end});
  context_.admission->leave_key(*this);
  request_.response_waits();
  set_timer();
}

// --- responses that are committed as a whole

// The change is stored with the whole response, or without it as soon as the response turns out to be too
// large or a stream.
void HttpExchange::gather(const http::ResponseHead& head, bool end) {
  hold_back(head, end);
  waiting_reply_->gathering.emplace(
      context_.timers, [this] { end_gathering(waiting_reply_->has_ended() ? Kept::whole : Kept::stream); });
  if (end) return gathered_all();
  const auto type = http::find(head.fields, http::Name::content_type).value_or("");
  if (type.starts_with("text/event-stream") || head.status == 101) return end_gathering(Kept::stream);
  const auto most = static_cast<std::uint64_t>(context_.config.state.answer_max);
  if (head.framing.kind == http::BodyKind::length && head.framing.length > most && !is_grpc_type(type))
    return end_gathering(Kept::too_large);
  time_gathering();
}

// The response to an alarm is never treated as a stream, because only its status says whether the alarm ends.
void HttpExchange::time_gathering() {
  if (asked_.alarm) return;
  const Instant now = Clock::now();
  const bool is_duplex = !body_.ended() && !waiting_reply_->has_ended() && is_grpc_call();
  Duration time = (end_of_turn(now) - now) / 2;  // leaves time for the commit
  if (is_duplex)
    time = std::min<Duration>(time, limits::duplex_gather_time);
  else if (!awaits_first_message(waiting_reply_->head.get(), waiting_reply_->body, bool(asked_.repeat)))
    time = std::min<Duration>(time, limits::answer_gather_time);
  waiting_reply_->gathering->at(now + time);
}

// HTTP/2 may end the request stream in a separate frame. The app can respond before that frame, once it has a
// unary call's message or all Content-Length bytes. A repeat is recognised by the whole body, so this waits
// for its end.
void HttpExchange::gathered_all() {
  const auto& framing = asked_.http().framing;
  const bool has_all = framing.kind == http::BodyKind::length && framing.length == body_.received();
  if (asked_.repeat && !body_.ended() && (has_all || is_grpc_call())) return time_gathering();
  end_gathering(Kept::whole);
}

void HttpExchange::reply_body_waits() {
  if (!gathers()) return;
  auto most = static_cast<std::size_t>(context_.config.state.answer_max);
  if (is_grpc(waiting_reply_->head.get().fields)) {
    most = limits::rpc_message_bytes + empty_grpc_message.size();
    const Instant latest = Clock::now() + limits::answer_gather_time;  // awaits_first_message() is now false
    if (net::Timer& timer = *waiting_reply_->gathering; timer.pending() && timer.due() > latest)
      timer.at(latest);
  }
  if (waiting_reply_->body.size() > most) end_gathering(Kept::too_large);
}

void HttpExchange::end_gathering(Kept kept) {
  WaitingReply& reply = *waiting_reply_;
  reply.gathering.reset();
  const http::ResponseHead& head = reply.head.get();
  const http::Trailers none;
  const http::Trailers& trailers = reply.trailers ? reply.trailers->get() : none;
  const bool failed = is_failure(head, kept == Kept::whole ? &trailers : nullptr);
  // An Idempotency-Key does not change what a response means: only gRPC has state in its trailers.
  const bool takes_trailers = reply.trailers && is_grpc(head.fields);
  auto change = change_in(head, takes_trailers ? trailers : none, failed);
  if (!change) return answer(change.error());
  if (takes_trailers) {
    http::OwnedTrailers rest;
    rest.assign(without_own_fields(trailers));
    reply.trailers = std::move(rest);
  }
  // A response that changes the state is always stored, because a second run would change the state again.
  if (asked_.repeat && !failed && (*change || is_final(head.status))) {
    if (!*change) change->emplace();
    (*change)->answer = keep_answer(kept);
  }
  commit_waiting_reply(*change);
}

// For a response that cannot be replayed, only a head with the reason is stored. That includes a response
// that came before the end of the request body, because the body of a repeat could not be compared.
state::KeptAnswerPtr HttpExchange::keep_answer(Kept kept) {
  WaitingReply& reply = *waiting_reply_;
  if (!body_.ended()) kept = Kept::stream;
  if (kept == Kept::whole && std::cmp_greater(reply.body.size(), context_.config.state.answer_max))
    kept = Kept::too_large;
  repeat_note_ = kept == Kept::whole ? "" : kept == Kept::stream ? "stream" : "too-large";
  http::ResponseHead head;
  http::Trailers trailers;
  if (kept == Kept::whole) {
    head = reply.head.get();
    take_reply(head);
    if (reply.trailers) trailers = without_own_fields(reply.trailers->get());
  } else {
    head.status = 204;
    head.fields.push_back({repeat_field, repeat_note_, http::Name::ringside});
  }
  const std::string body_digest = fingerprint_->body();
  head.fields.push_back({Fingerprint::credentials_field, fingerprint_->credentials(), http::Name::ringside});
  if (body_.ended()) head.fields.push_back({Fingerprint::body_field, body_digest, http::Name::ringside});
  return std::make_shared<const state::KeptAnswer>(state::KeptAnswer{
      asked_.repeat,
      to_bytes(std::move(head), kept == Kept::whole ? reply.body : std::string_view(), trailers),
      net::wall_now() + context_.config.state.answer_ttl});
}

// --- the commit result

void HttpExchange::commit_waiting_reply(const std::optional<state::Change>& change) {
  switch (end_turn(change)) {
    case state::Answered::stored: request_.response_settled(); return release_reply();
    case state::Answered::changed: return answer_settled({.id = {}, .fate = state::Fate::refused});
    case state::Answered::changed_by_own_call: return refuse_own_conflict();
    case state::Answered::waits: return;
  }
}

void HttpExchange::answer_settled(const state::Settled& settled) {
  const state::Fate fate = settled.fate;
  request_.response_settled();
  if (fate == state::Fate::late || fate == state::Fate::dropped) {
    auto why = context_.state->problem_of(settled);
    return answer(problem(why.code, std::move(why.detail)));
  }
  if (fate != state::Fate::stored) return state_has_changed(fate);
  release_reply();
  attempt_.more_reply();  // only here: on other paths the Upstream may be delivering a piece
}

void HttpExchange::release_reply() {
  const auto reply = std::move(waiting_reply_);
  http::ResponseHead& head = reply->head.get();
  pass_on(head, take_reply(head), reply->complete);
  if (active() && !reply->body.empty()) reply_body(reply->body);
  if (!active()) return;
  if (reply->broken) return reply_broken();
  if (reply->trailers) reply_end(reply->trailers->get());
}

// The app's response is stale. The request may run again if that is harmless and the store certainly has none
// of its changes.
void HttpExchange::state_has_changed(state::Fate fate) {
  waiting_reply_.reset();
  state_changed_ = true;
  repeat_note_ = {};
  // If the commit succeeded, another attempt finds the stored response.
  if (fate == state::Fate::unsure && !asked_.repeat)
    return answer(
        problem(Code::state_changed, "the store lost a reply, and the key's state has changed meanwhile"));
  failed(forward::Outcome::maybe_executed, "the key's state had changed");
}

// Another attempt would repeat the call, and probably end in the same way.
void HttpExchange::refuse_own_conflict() {
  auto refusal = problem(Code::state_changed,
                         "the response sets the value, which a call of the same request has changed");
  refusal.remedy = "Let the app change the value either by its call or by Ringside-State.";
  answer(refusal);
}

// --- repeats

// The request is a repeat whose body is still coming. Only the digest of the body is needed.
bool HttpExchange::drops_body() const {
  return uses_state() && request_.is<forward::Attempting>() && asked_.state && asked_.state->answer &&
         !body_.ended();
}

// Replays the stored response. Many clients read no response until they have sent their whole body, so even a
// refusal waits for the body. A gRPC stream may do the opposite and wait for the response first.
void HttpExchange::replay() {
  auto response = parse_response(asked_.state->answer->response);
  const bool has_digest = response && http::find(response->head.get().fields, Fingerprint::body_field);
  if (!body_.ended() && (has_digest || !is_grpc_call())) {
    request_.allow_body();
    return accepted();
  }
  context_.metrics.replays.add();
  if (const auto refusal = objection_to_replay(response ? response->head.get() : http::ResponseHead()))
    return answer(*refusal);
  upstream_head_->count_hops(asked_);
  asked_app_ = Clock::now();
  repeat_note_ = "replayed";
  const bool complete = !response->trailers;
  waiting_reply_.reset(new WaitingReply{std::move(*response), complete});
  request_.response_waits();
  set_timer();
  commit_waiting_reply(std::nullopt);
}

std::optional<api::Problem> HttpExchange::objection_to_replay(const http::ResponseHead& stored) const {
  if (asked_.state->answer->response == state::erased_response) {
    auto refusal = problem(Code::answer_not_kept, "the answer has been erased with the key's state");
    refusal.remedy = "Send a new request with a new Idempotency-Key if it is to run again.";
    return refusal;
  }
  const auto body = http::find(stored.fields, Fingerprint::body_field),
             why = http::find(stored.fields, repeat_field);
  if (!body && !why) {
    auto refusal =
        problem(Code::answer_not_kept,
                "an earlier version of ringside has stored the answer, without what recognises a repeat");
    refusal.remedy = "Read what the request has changed with another request.";
    return refusal;
  }
  if (http::find(stored.fields, Fingerprint::credentials_field) != fingerprint_->credentials()) {
    auto refusal = problem(
        Code::answer_not_kept,
        "a request with this Idempotency-Key and other headers, which may be credentials, has been answered");
    refusal.remedy =
        "Send a repeat with the headers of the first request, and a new request with a new Idempotency-Key.";
    return refusal;
  }
  if (body && *body != fingerprint_->body())
    return problem(Code::idempotency_mismatch,
                   "a request with this Idempotency-Key and another body has been answered");
  if (!why) return std::nullopt;
  return problem(Code::answer_not_kept,
                 *why == "stream"
                     ? "the answer was a stream, or came before the end of the request's body"
                     : "the answer had more than " + std::to_string(context_.config.state.answer_max) +
                           " bytes (state.answer_max)");
}

}  // namespace ringside::worker

// Drives one HTTP request through its stages (middleware) and its attempts at the app or at other members.
// The Downstream is the request's sender, and forward::Request decides when to send, retry or fail.
//
// An own request is one that this node generates itself, such as an alarm.
#include "daemon/worker/exchange/http_exchange.hpp"

#include "daemon/base/retry_after.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/routes/ambiguity.hpp"
#include "daemon/worker/exchange/connection_limiter.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"
#include "daemon/worker/exchange/own_response.hpp"
#include "daemon/worker/request/grpc.hpp"

namespace ringside::worker {

Stage::Stage(HttpExchange& exchange)
    : exchange_(exchange),
      context_(exchange.context()),
      request_(exchange.request()),
      forwarding_(exchange.forwarding()) {}

Next Stage::answer(api::Problem problem) {
  exchange_.answer(std::move(problem));
  return Next::stop;
}

Next Stage::act(const forward::Action& action) {
  exchange_.act(action);
  return Next::stop;
}

HttpExchange::HttpExchange(Context& context, ExchangeHandle& handle)
    : context_(context),
      handle_(&handle),
      downstream_(&handle.downstream()),
      forwarding_(context.self_address, &context.retry_budget, &context.rng, &context.past_rings),
      timer_(context.timers, [this] { on_timer(); }) {}

HttpExchange::~HttpExchange() {
  if (active()) finish();
}

// --- the request

void HttpExchange::start_from_client(const http::RequestHead& head, const Route& route, const Client& client,
                                     bool end) {
  request_.from_client(context_, head, route, client);
  if (request_.route != nullptr) stages().read_route(route, client);
  start(end, {.route = &route}, route.body_read);
}

void HttpExchange::start_from_peer(const http::RequestHead& head, bool end) {
  context_.metrics.requests_received.add();
  request_.from_peer(context_, head);
  start(end || !request_.http().upgrade.empty());
}

void HttpExchange::start_from_ringpop(const http::RequestHead& head, std::string key, std::string from,
                                      Instant deadline, bool end) {
  context_.metrics.requests_received.add();
  request_.from_ringpop(context_, head, std::move(key), std::move(from), deadline);
  start(end);
}

void HttpExchange::start_from_node(const OwnRequest& request) {
  request_.from_node(context_, request);
  start(request.body.empty(), {.internal_request = &request});
}

Pipeline& HttpExchange::stages() {
  if (!stages_) stages_ = context_.make_pipeline(*this);
  return *stages_;
}

void HttpExchange::start(bool end, RequestSource source, std::size_t body_read) {
  started_ = Clock::now();
  reply_bytes_ = 0;
  has_sent_continue_ = false;
  body_.begin(end, std::max(context_.replay_bytes(), body_read));
  upstream_head_ = context_.upstream_heads->take();
  upstream_head_->begin(context_, request_);
  last_failure_.clear();
  error_response_.clear();
  request_.prepare(forwarding_, context_, started_, request_.http().expect_continue && !end);
  context_.retry_budget.count_request(started_);
  stages().on_source(source);
  if (stages_->on_start() == Next::stop) return;
  forward::Facts known{.now = started_};
  stages_->on_facts(known);
  act(forwarding_.start(known));
}

void HttpExchange::renew_routing() {
  forwarding_.ended();
  upstream_head_->begin(context_, request_);
  request_.prepare(forwarding_, context_, started_, forwarding_.awaits_continue());
}

std::size_t HttpExchange::body_room() const {
  if (!active() || body_.ended()) return 0;
  if (!forwarding_.accepted()) return body_.room();
  return attempt_.active() || forwarding_.is<forward::Tunnel>() ? free_buffer_space(attempt_.body_backlog())
                                                                : 0;
}

void HttpExchange::body(std::string_view data) {
  if (!active() || data.empty()) return;
  if (!forwarding_.is<forward::Tunnel>() && forwarding_.body_arrived(Clock::now())) send_continue();
  body_.add(data);
  if (stages_->on_body(data) == Next::stop) return;
  if (forwarding_.is<forward::Attempting>()) set_timer();
  attempt_.send_body(data);
}

void HttpExchange::body_end(const http::Trailers& trailers) {
  if (body_.ended()) return;
  http::Trailers kept = trailers;
  if (request_.route != nullptr)
    std::erase_if(kept, [this](const http::Field& field) {
      return routes::is_ambiguous_trailer(field.name, *request_.route);
    });
  body_.end(kept);
  if (active() && stages_->on_body_end() == Next::go) attempt_.send_end(kept);
}

bool HttpExchange::client_may_be_silent() const {
  if (!is_grpc(request_.http().fields) || !app_may_speak_grpc(context_)) return false;
  return forwarding_.has_response() ||
         (calls_grpc_method(request_.http()) && (!body_.replayable() || has_grpc_message(body_.kept())));
}

void HttpExchange::body_drained() {
  if (!body_.ended()) downstream_->more_body();
}

// --- events and actions

forward::Facts HttpExchange::facts() const {
  forward::Facts facts{.now = Clock::now(), .replayable = body_.replayable()};
  stages_->on_facts(facts);
  return facts;
}

void HttpExchange::act(const forward::Action& action) {
  set_timer();
  if (stages_->on_action(action) == Next::stop) return;
  std::visit([this](const auto& what) { carry_out(what); }, action);
}

void HttpExchange::set_timer() {
  if (forwarding_.wake_at() == never) return timer_.cancel();
  timer_.at(forwarding_.wake_at());
}

void HttpExchange::on_timer() {
  const auto known = facts();
  if (stages_->on_timeout(known) == Next::stop) return;
  act(forwarding_.timeout(known, {.client_is_slow = has_client() && body_room() > 0,
                                  .sent = !attempt_.active() || attempt_.sent(),
                                  .backlog = downstream_->reply_backlog()}));
}

void HttpExchange::carry_out(const forward::SendToApp& attempt) {
  if (attempt.number > 1) context_.metrics.retries.add();
  carry_out(forward::Proceed{forward::Proceed::From::limits});
}

void HttpExchange::carry_out(const forward::Proceed& proceed) {
  using From = forward::Proceed::From;
  if (proceed.from == From::limits && stages_->on_app() == Next::stop) return;
  context_.dispatcher->to_app(*this, proceed.from == From::connection);
}

void HttpExchange::send_continue() {
  has_sent_continue_ = true;
  forwarding_.allow_body();
  downstream_->send_continue();
}

void HttpExchange::ask_for_body(std::size_t bytes) {
  body_.raise_limit(bytes);
  if (!request_.from_member) return send_continue();
  forwarding_.allow_body();
  const std::string count = std::to_string(bytes);
  http::ResponseHead head;
  head.status = 100;
  head.fields.push_back({"Ringside-Buffer", count, http::Name::ringside});
  downstream_->send_interim(head);
}

void HttpExchange::carry_out(const forward::AllowBody&) {
  send_continue();
  downstream_->more_body();
}

void HttpExchange::carry_out(const forward::Abort&) {
  stages_->on_error(0, "aborted");
  finish();
  downstream_->abort_reply();
}

// --- attempts

void HttpExchange::compose(UpstreamHead::Towards towards) {
  upstream_head_->compose(towards, context_, request_, forwarding_, body_.ended(), attempt_.is_detour);
  if (towards == UpstreamHead::Towards::ringside) stages_->on_forward(*upstream_head_);
  if (towards != UpstreamHead::Towards::app) return;
  stages_->on_send(*upstream_head_);
  upstream_head_->trim_to_fit();
}

void HttpExchange::send_buffered_body() {
  if (body_.empty()) return;
  if (!body_.kept().empty()) attempt_.send_body(body_.kept());
  if (body_.ended()) attempt_.send_end(body_.trailers());
}

void HttpExchange::accepted() {
  if (!forwarding_.accepted()) act(forwarding_.accepted(Clock::now(), body_.ended()));
}

void HttpExchange::failed(forward::Outcome outcome, std::string_view why) {
  last_failure_ = why;
  attempt_.cancel();
  act(forwarding_.failed(facts(), outcome));
}

void HttpExchange::app_unreachable(const std::string& why, bool nobody_listens) {
  last_failure_ = why;
  [[maybe_unused]] const Next next = stages_->on_unreachable(why, nobody_listens);
  assert(next == Next::stop);
}

void HttpExchange::refused_by_app(std::string_view why) {
  last_failure_ = why;
  act(forwarding_.app_refused(facts()));
}

void HttpExchange::reused_connection_lost(std::string_view why) {
  assert(may_run_twice() && body_.replayable());
  last_failure_ = why;
  act(forwarding_.stale_connection());
}

bool HttpExchange::may_run_twice() const {
  return request_.metadata.repeatable && forwarding_.routing().repeats_left() > 0 && can_resend_body();
}

bool HttpExchange::can_resend_body() const {
  const auto& framing = request_.http().framing;
  return framing.kind == http::BodyKind::none || (body_.ended() && body_.replayable()) ||
         (framing.kind == http::BodyKind::length && framing.length <= context_.replay_bytes());
}

// --- the response

// Passes on an interim response (RFC 9110 15.2) if there is buffer space. 100 Continue is passed on only if
// the client is waiting for it.
void HttpExchange::interim(http::ResponseHead& head) {
  if (stages_->on_interim(head) == Next::stop) return;
  if (head.status == 100 && forwarding_.awaits_continue()) return carry_out(forward::AllowBody{});
  if (head.status != 100 && reply_room() > 0) downstream_->send_interim(head);
}

void HttpExchange::reply(http::ResponseHead& head, bool end) {
  if (request_.has_turns(context_)) {
    if (request_.fails_with(head.status))
      error_response_.begin(head);
    else if (has_client())  // a late success must not hide the error that the client has already got
      error_response_.clear();
    if (end) error_response_.check_grpc_status(head.fields);
  }
  Response response{head, end};
  if (stages_->on_response(response) == Next::go) send_response_head(response);
}

void HttpExchange::resume(const Stage& stage, Response& response) {
  if (stages_->resume(stage, response) == Next::go) send_response_head(response);
}

void HttpExchange::send_response_head(const Response& response) {
  const Instant now = Clock::now();
  if (!request_.calls(&Endpoint::is_poll)) context_.metrics.request_seconds.observe(now - started_);
  context_.dispatcher->answered(*this);
  if (response.head.status >= 400 && try_ask_to_reconnect(response)) return;
  if (response.end) {
    finish();
    return downstream_->send_reply(response.head, true);
  }
  if (response.head.status == 101)
    forwarding_.upgraded(now);
  else
    forwarding_.response_began(now, response.is_endless);
  set_timer();
  downstream_->send_reply(response.head, false);
  if (active() && !body_.ended()) downstream_->more_body();
}

bool HttpExchange::try_ask_to_reconnect(const Response& response) {
  Refusal refusal{response.head.status};
  const auto error = http::find(response.head.fields, "ringside-error");
  if (const api::CodeRow* const row = error ? api::find_row(*error) : nullptr) refusal.code = row->code;
  const Reconnects client = reconnecting_client_kind(request_, refusal);
  if (client == Reconnects::no) return false;
  if (const auto time = http::find(response.head.fields, http::Name::retry_after))
    refusal.retry_after = parse_retry_after(*time, net::wall_now());
  api::Response reconnect_response = ask_to_reconnect(request_.http(), client, refusal, context_.rng);
  finish();
  downstream_->turn_away(std::move(reconnect_response));
  return true;
}

std::size_t HttpExchange::reply_room() const {
  const auto diverted = diverted_to_ != nullptr ? diverted_to_->backlog() : std::nullopt;
  return diverted ? free_buffer_space(*diverted) : downstream_->reply_room();
}

std::size_t HttpExchange::reply_window() const {
  const auto diverted = diverted_to_ != nullptr ? diverted_to_->backlog() : std::nullopt;
  return free_buffer_space(diverted ? *diverted : downstream_->reply_backlog());
}

void HttpExchange::reply_body(std::string_view data) {
  error_response_.add(data);
  pass_on_body(data);
}

void HttpExchange::pass_on_body(std::string_view data) {
  if (diverted_to_ != nullptr && diverted_to_->on_response_body(data) == Next::stop) return;
  if (forwarding_.piece_passed(Clock::now(), data.size())) set_timer();
  reply_bytes_ += data.size();
  if (forwarding_.is_endless() && !data.empty()) stages_->on_endless_response(nullptr);
  downstream_->send_reply_body(data);
}

void HttpExchange::reply_body_of(net::Pipe& pipe) {
  if (diverted_to_ != nullptr || error_response_.wants_body()) return reply_body(content_of(pipe));
  if (forwarding_.piece_passed(Clock::now(), pipe.size())) set_timer();
  reply_bytes_ += pipe.size();
  if (forwarding_.is_endless()) stages_->on_endless_response(nullptr);
  downstream_->send_reply_body_of(pipe);
}

void HttpExchange::reply_end(const http::Trailers& trailers) {
  if (!trailers.empty() && request_.has_turns(context_)) error_response_.check_grpc_status(trailers);
  if (diverted_to_ != nullptr && diverted_to_->on_response_end(trailers) == Next::stop) return;
  if (forwarding_.is_endless()) stages_->on_endless_response(&trailers);
  std::optional<http::Trailers> changed;
  if (std::ranges::any_of(trailers, http::is_ringside, &http::Field::known))
    stages_->on_trailers(changed.emplace(trailers));
  finish();
  downstream_->send_reply_end(changed ? *changed : trailers);
}

void HttpExchange::reply_broken() {
  if (diverted_to_ == nullptr || diverted_to_->on_response_broken() == Next::go) carry_out(forward::Abort{});
}

void HttpExchange::reply_drained() {
  if (forwarding_.has_response()) attempt_.more_reply();
}

// --- errors

api::Problem HttpExchange::problem_of(const forward::GiveUp& end) const {
  api::Problem problem = describe(end, *context_.view, request_, forwarding_.routing(), last_failure_);
  stages_->on_failure(end.why, problem);
  return problem;
}

void HttpExchange::limit_reached(api::Code code, obs::Counter& limit, std::string why) {
  last_failure_ = why;
  const auto next = forwarding_.limit_reached(facts());
  const auto* end = std::get_if<forward::GiveUp>(&next);
  if (end != nullptr && end->why == forward::Failure::limit) return refuse(code, limit, std::move(why));
  act(next);
}

void HttpExchange::refuse(api::Code code, obs::Counter& limit, std::string why) {
  limit.add();
  context_.metrics.refusal_seconds.observe(Clock::now() - started_);
  answer({.code = code, .detail = std::move(why)});
}

void HttpExchange::report_error(const api::Problem& problem) {
  const api::CodeRow& row = api::row(problem.code);
  if (request_.has_turns(context_)) error_response_.set(problem.detail);
  stages_->on_error(problem.status.value_or(row.status), row.name);
}

void HttpExchange::answer(api::Problem problem) {
  if (has_client()) report_error(problem);
  finish();
  if (has_client())
    send_problem(*downstream_, std::move(problem), context_, request_, forwarding_.routing(), *stages_);
}

void HttpExchange::fail_client(forward::Failure why) {
  fail_client(problem_of({why, true}));
}

void HttpExchange::fail_client(api::Problem problem) {
  Downstream& client = *downstream_;
  if (forwarding_.has_response()) {
    stages_->on_error(0, "aborted");
    handle_->leave();
    return client.abort_reply();
  }
  report_error(problem);
  handle_->leave();
  send_problem(client, std::move(problem), context_, request_, forwarding_.routing(), *stages_);
}

// --- the end

bool HttpExchange::client_ended() {
  if (request_.metadata.aborts) return false;
  stages_->on_half_close();
  attempt_.client_ended();
  if (const forward::Flow* response = forwarding_.flow()) return !response->endless;
  return !request_.waits_for_events(context_);
}

bool HttpExchange::outlive_client(Downstream& null_downstream) {
  if (!active()) return false;
  std::optional<Instant> until;
  if (!request_.metadata.aborts) stages_->on_client_left(until);
  if (!until) {
    finish();
    return false;
  }
  handle_ = nullptr;
  downstream_ = &null_downstream;
  forwarding_.client_left(*until);
  set_timer();
  return true;
}

void HttpExchange::cut(Cut what) {
  if (!active() || (what == Cut::at_app && !forwarding_.at_app())) return;
  if (what != Cut::hanging) {
    context_.metrics.drain_cut.add();
    return act(forwarding_.cut());
  }
  // Cut::hanging spares the oldest request at the app. A single-threaded app may still be working on that
  // request, and the next owner would have to start it again.
  if (!attempt_.active() || context_.dispatcher->is_oldest_at_app(*this)) return;
  // If keys have turns (one request per key at a time), a request that was already sent stays here, because
  // even an unresponsive app may still be running it. The exception is a long poll, which has no turn. It
  // moves if the app is unresponsive; otherwise it can still get its events here.
  const bool polls_silent_app = request_.metadata.is_long_poll && context_.view->app.is_silent;
  const bool may_leave = request_.is_read() && (polls_silent_app || !request_.has_turns(context_));
  if (const auto outcome = forwarding_.outcome_for_hung_app(facts(), may_leave, attempt_.sent()))
    failed(*outcome, "the app has stopped responding");
}

void HttpExchange::finish() {
  attempt_.cancel();
  forwarding_.ended();
  timer_.cancel();
  diverted_to_ = nullptr;
  stages_->on_end();
  body_.free_memory();
  if (!has_client()) context_.detached->ended(*this);
  // The response may still point into upstream_head_. That is safe until another request reuses the head.
  context_.upstream_heads->give_back(std::move(upstream_head_));
}

}  // namespace ringside::worker

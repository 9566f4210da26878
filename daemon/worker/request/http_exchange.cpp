#include "daemon/worker/request/http_exchange.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/routes/decide.hpp"
#include "daemon/worker/held_keys.hpp"
#include "daemon/worker/load.hpp"
#include "daemon/worker/request/cluster.hpp"
#include "daemon/worker/request/detached_requests.hpp"
#include "daemon/worker/request/exchange_handle.hpp"
#include "daemon/worker/ringpop/ringpop_client.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/upstream/app_links.hpp"
#include "daemon/worker/upstream/app_pool.hpp"
#include "daemon/worker/upstream/breakers.hpp"
#include "daemon/worker/upstream/other_apps.hpp"
#include "daemon/worker/upstream/peer_links.hpp"

namespace ringside::worker {

using api::Code;
using forward::Outcome;

std::size_t room_beside(std::size_t backlog) {
  constexpr std::size_t least = 16 * 1024;
  const std::size_t room = limits::stream_window_bytes - std::min(limits::stream_window_bytes, backlog);
  return room < least ? 0 : room;
}

HttpExchange::HttpExchange(Context& context, ExchangeHandle& handle)
    : context_(context),
      handle_(&handle),
      downstream_(&handle.downstream()),
      request_(context.self_address, &context.retry_budget, &context.rng, &context.past_rings),
      timer_(context.timers, [this] { out_of_time(); }) {}

HttpExchange::~HttpExchange() {
  if (active()) finish();
}

// --- the request

void HttpExchange::start_from_client(const http::RequestHead& head, const Route& route, const Client& client,
                                     bool end) {
  asked_.from_client(context_, head, route, client);
  start(end);
}

void HttpExchange::start_from_peer(const http::RequestHead& head, bool end) {
  context_.metrics.requests_received.add();
  asked_.from_peer(head);
  asked_.follow_detour(*context_.view);
  start(end || !asked_.http().upgrade.empty());
}

void HttpExchange::start_from_ringpop(const http::RequestHead& head, std::string key, std::string from,
                                      Instant deadline, bool end) {
  context_.metrics.requests_received.add();
  asked_.from_ringpop(context_, head, std::move(key), std::move(from), deadline);
  start(end);
}

void HttpExchange::start_from_node(const OwnRequest& request) {
  asked_.from_node(context_, request);
  start(request.body == 0);
}

void HttpExchange::start(bool end) {
  started_ = Clock::now();
  body_.begin(end, context_.replay_bytes());
  upstream_head_ = context_.upstream_heads->take();
  last_failure_.clear();
  state_changed_ = told_queued_ = false;
  repeat_note_ = {};
  decide_anew(asked_.http().expect_continue && !end);
  const auto& config = context_.config.forward;

  context_.retry_budget.count_request(started_);
  if (!admit())
    return refuse(
        Code::overloaded, context_.metrics.full_in_flight,
        std::to_string(config.in_flight) + " requests are under way on this worker (forward.in_flight)");
  if (!take_route_slot())
    return refuse(Code::overloaded, context_.metrics.full_route,
                  routes::name_of(*asked_.route) + " has " + std::to_string(*asked_.route->rule.concurrency) +
                      " requests under way (its concurrency)");
  if (asked_.runs_in_circle(context_.view->name))
    return answer(problem(Code::loop, "its Via names " + context_.view->name + " " +
                                          std::to_string(limits::via_same) + " times"));
  if (auto objection = asked_.objection(*context_.view))
    return answer(problem(objection->code, std::move(objection->detail)));
  auto begin = facts();
  begin.now = started_;
  begin.cluster.stands_in = begin.cluster.stands_in && !asked_.passport.to_holder;  // a stand-in holds no key
  if (asked_.passport.to_holder && !request_.routing().is_ours(begin.cluster)) {
    // An entry that names another holder remains valid.
    if (context_.held_keys->peek(asked_.key, started_).here) context_.held_keys->forget(asked_.key);
    return answer(problem(Code::not_owner, "the key is not in use at " + context_.view->name + " any more"));
  }
  act(request_.start(begin));
}

// Resets all routing decisions for the request in `asked_`.
void HttpExchange::decide_anew(bool awaits_continue) {
  const auto& config = context_.config.forward;
  forward::Policy policy;
  policy.retries = asked_.retries(context_);
  policy.max_hops = config.max_hops;
  policy.backoff = config.retry.backoff;
  policy.backoff_max = config.retry.backoff_max;
  const Millis response_time = asked_.response_time(context_);
  const bool limited = asked_.is_limited();
  const Instant deadline = started_ + (limited ? asked_.passport.timeout : response_time);
  upstream_head_->begin(context_, asked_);
  request_.renew(policy, asked_.subject(context_, deadline), context_.self_address,
                 {.response = response_time, .limited = limited, .idle = config.idle_timeout},
                 awaits_continue);
}

// A held request costs neither the app nor this node any time, so it counts as a stream from the start.
bool HttpExchange::admit() {
  const bool as_stream = asked_.passport.held && context_.admission->become_stream(*this);
  return as_stream || context_.admission->enter(*this);
}

// Returns false if the route has reached its concurrency limit. Each worker has its own counter, and the
// values read here may be slightly stale. So the limit can be exceeded by one request per worker.
bool HttpExchange::take_route_slot() {
  const routes::Entry* route = asked_.route;
  if (route == nullptr || !route->rule.concurrency) return true;
  const std::size_t index = route->number - 1;
  std::int64_t under_way = 0;
  for (const auto& worker : context_.all_metrics.workers) under_way += worker->route_requests[index].value();
  if (under_way >= *route->rule.concurrency) return false;
  context_.metrics.route_requests[index].add(1);
  has_route_slot_ = true;
  return true;
}

std::size_t HttpExchange::body_room() const {
  if (!active() || body_.ended()) return 0;
  if (upgrade_ != nullptr) return room_beside(attempt_.body_backlog());
  if (!request_.accepted()) return body_.room();
  if (drops_body()) return limits::stream_window_bytes;
  return attempt_.active() ? room_beside(attempt_.body_backlog()) : 0;
}

void HttpExchange::body(std::string_view data) {
  if (!active() || data.empty()) return;
  if (upgrade_ != nullptr) return upgraded_body(data);
  if (request_.body_arrived(Clock::now())) downstream_->send_continue();
  body_.add(data);
  if (fingerprint_) fingerprint_->add_body(data);
  if (request_.is<forward::AwaitingBody>()) return awaited_body_grew();
  if (request_.is<forward::Attempting>()) set_timer();
  attempt_.send_body(data);
}

void HttpExchange::body_end(const http::Trailers& trailers) {
  if (body_.ended()) return;
  const bool was_dropped = drops_body();
  body_.end(trailers);
  if (!active()) return;
  if (request_.is<forward::AwaitingBody>()) return act(request_.body_ready(facts()));
  if (was_dropped) return replay();
  if (gathers() && waiting_reply_->has_ended()) return gathered_all();
  if (gathers()) time_gathering();
  if (upgrade_ != nullptr) return upgraded_body_end();
  attempt_.send_end(trailers);
}

void HttpExchange::body_drained() {
  if (!body_.ended()) downstream_->more_body();
}

bool HttpExchange::client_ended() {
  context_.admission->leave_key(*this);
  attempt_.client_ended();
  if (const forward::Flow* response = request_.flow()) return !response->endless;
  return !asked_.waits_for_news(context_);
}

// --- events and actions

forward::Facts HttpExchange::facts() const {
  forward::Facts facts{Clock::now(), cluster_of(context_), body_.replayable()};
  // The last member has no successor, and the handlers that its drain waits for may still read, save and call.
  const bool may_be_of_handler = asked_.passport.of_state || (!asked_.passport.callers.empty() &&
                                                              context_.view->app.state == api::AppState::up);
  if (may_be_of_handler && context_.view->drain.state != api::DrainState::none &&
      !api::has_drained(context_.view->drain))
    facts.cluster.stands_in = true;
  if (!asked_.session_host.empty()) {
    const api::MemberView* const host = api::find_member(*context_.view, asked_.session_host);
    facts.cluster.host_is_alive =
        host != nullptr && reachable(host->status) && host->address == asked_.node_address;
  }
  if (asked_.stays() || asked_.visits(context_))
    asked_.find_holder(context_, facts.now, facts.cluster);
  else if (asked_.keeps_state(context_))
    asked_.find_former_owner(context_, facts.cluster);
  return facts;
}

void HttpExchange::act(const forward::Action& action) {
  if (!asked_.session_host.empty() && !request_.routing().sticks()) asked_.leave_session_host();
  set_timer();
  count_at_app();
  std::visit([this](const auto& what) { carry_out(what); }, action);
}

void HttpExchange::set_timer() {
  if (request_.wake_at() == never) return timer_.cancel();
  timer_.at(request_.wake_at());
}

void HttpExchange::out_of_time() {
  const auto known = facts();
  if (request_.is<forward::AwaitingBody>() && body_is_ready(known.now))
    return act(request_.body_ready(known));
  const bool client_is_slow = handle_ != nullptr && !body_.ended() && body_room() > 0;
  if ((!client_is_slow || asked_.is_limited()) && only_client_is_out_of_time(known.now)) return;
  act(request_.timeout(known, {.client_is_slow = client_is_slow,
                               .sent = !attempt_.active() || attempt_.sent(),
                               .backlog = downstream_->reply_backlog()}));
}

// A drain waits for requests that are at this node's app or wait for it, and for nothing else.
void HttpExchange::count_at_app() {
  const bool at_app = request_.at_app(), stream = at_app && request_.is_stream();
  if (std::exchange(counted_at_app_, at_app) != at_app) {
    context_.metrics.app_open.add(at_app ? 1 : -1);
    visit_key(at_app);
  }
  const bool holds = at_app && asked_.stays();
  if (std::exchange(holds_key_, holds) != holds) use_key(holds);
  if (std::exchange(counted_stream_, stream) != stream) context_.metrics.app_streams.add(stream ? 1 : -1);
}

// This node holds a key that stays while the key is in use here. A drain waits for it as for a session.
void HttpExchange::use_key(bool begins) {
  const Instant now = Clock::now();
  if (begins)
    context_.held_keys->enter(asked_.key, now);
  else
    context_.held_keys->leave(asked_.key, now);
  context_.all_metrics.sessions.touch(request_.routing().key_hash(), now);
}

// A read of /v1/state changes nothing, so the stay may end during it.
void HttpExchange::visit_key(bool begins) {
  if (std::exchange(visits_key_, false)) context_.held_keys->end_visit(asked_.key);
  if (!begins || !asked_.visits(context_)) return;
  if (asked_.passport.of_state && http::is_safe(asked_.http().method)) return;
  visits_key_ = context_.held_keys->begin_visit(asked_.key, Clock::now());
}

void HttpExchange::carry_out(const forward::SendToPeer& attempt) {
  leave_owner_queue();
  leave_key_state();
  context_.admission->leave_app(*this);
  context_.restart_queue->leave(*this);
  const std::string address = way_to(std::string(attempt.to.address));
  if (address.empty()) return;
  if (const Fault* fault = context_.fault_towards(address)) {
    delayed_to_ = address;
    request_.fault_injected(noticed_at(*fault, Clock::now()), fault->drop);
    return set_timer();
  }
  send_to_member(address);
}

void HttpExchange::carry_out(const forward::SendToApp& local) {
  if (local.number > 1) context_.metrics.retries.add();
  leave_owner_queue();
  enter_app();
}

void HttpExchange::carry_out(const forward::Proceed& proceed) {
  switch (proceed.from) {
    case forward::Proceed::From::limits: return enter_app();
    case forward::Proceed::From::slot: return ask_app();
    case forward::Proceed::From::connection: return send_to_app();
  }
}

// Waiting requests count neither as in flight nor as being at the app. Context::waiting_limit bounds them.
void HttpExchange::carry_out(const forward::Wait&) {
  assert(!attempt_.active());
  if (RingWaiters::contains(*this)) return;
  leave_key_state();
  context_.restart_queue->leave(*this);
  context_.admission->leave(*this);
  if (!context_.ring_waiters.enter(*this, held_bytes()))
    answer(problem(Code::overloaded, "too many requests wait for an owner of their key"));
}

void HttpExchange::carry_out(const forward::AwaitApp&) {
  assert(!attempt_.active());
  leave_key_state();
  context_.admission->leave(*this);
  if (!context_.restart_queue->enter(*this, held_bytes()))
    answer(problem(Code::overloaded,
                   "too many requests wait for the app of " + context_.view->name + ", which restarts"));
}

void HttpExchange::carry_out(const forward::Deliver& delivery) {
  if (!delivery.lost) return send_to_member(delayed_to_);
  constexpr auto why = "lost on purpose (/v1/faults)";
  context_.breakers->failed(delayed_to_, why);
  failed(Outcome::not_executed, why);
}

void HttpExchange::carry_out(const forward::AllowBody&) {
  request_.allow_body();
  downstream_->send_continue();
  downstream_->more_body();
}

// The response to this node's own request has no reader, so it must not become a stream that could last
// forever.
void HttpExchange::carry_out(const forward::BecomeStream&) {
  if (asked_.is_own() && Clock::now() >= request_.deadline()) return carry_out(forward::Abort{});
  const bool accepted = !asked_.is_own() && context_.admission->become_stream(*this);
  request_.became_stream(Clock::now(), accepted, downstream_->reply_backlog());
  set_timer();
  count_at_app();
}

// An event stream may end anywhere: its client drops a partial event and reconnects. A gRPC call can end with
// a status. Any other response is aborted, so that the client does not take it for complete.
void HttpExchange::carry_out(const forward::EndEarly&) {
  if (upgrade_ != nullptr) return close_upgrade(UpgradeEnd::draining);
  finish();
  switch (ending_) {
    case Ending::anywhere: return downstream_->send_reply_end({});
    case Ending::grpc_status:
      return downstream_->send_reply_end({{"grpc-status", "14"}, {"grpc-message", "this member is leaving"}});
    case Ending::none: return downstream_->abort_reply();
  }
}

void HttpExchange::carry_out(const forward::Abort&) {
  finish();
  downstream_->abort_reply();
}

void HttpExchange::finish() {
  attempt_.cancel();
  request_.ended();
  timer_.cancel();
  count_at_app();
  context_.ring_waiters.leave(*this);
  leave_key_state();
  context_.admission->leave(*this);
  context_.restart_queue->leave(*this);
  if (std::exchange(has_route_slot_, false))
    context_.metrics.route_requests[asked_.route->number - 1].add(-1);
  if (upgrade_ != nullptr) leave_upgraded();
  leave_open();
  body_.free_memory();
  if (handle_ == nullptr) context_.detached->ended(*this);
  // A response that ends here may still have views into the head. They are valid until the next request.
  context_.upstream_heads->give_back(std::move(upstream_head_));
}

// --- while it waits

void HttpExchange::ring_changed() {
  if (asked_.find_session_host_again(*context_.view)) {
    request_.ended();
    decide_anew(request_.awaits_continue());
    return act(request_.start(facts()));
  }
  act(request_.ring_changed(facts()));
}

// The request was admitted before, so it is not refused because of requests that arrived meanwhile.
void HttpExchange::leave_owner_queue() {
  if (!RingWaiters::contains(*this)) return;
  context_.ring_waiters.leave(*this);
  (void)admit();
}

// The maximum number of bytes that the request holds in memory while it waits.
std::size_t HttpExchange::held_bytes() const {
  const http::RequestHead& head = asked_.http();
  std::size_t bytes = head.target.size() + body_.bytes();
  for (const auto& field : head.fields) bytes += field.name.size() + field.value.size();
  return bytes;
}

void HttpExchange::app_is_back() {
  (void)admit();
  act(request_.app_is_back(Clock::now()));
}

void HttpExchange::ring_moved_on() {
  if (request_.routing().is_ours(facts().cluster)) return;
  last_failure_ = "the key has moved on";
  context_.restart_queue->leave(*this);
  (void)admit();
  act(request_.key_moved(facts()));
}

void HttpExchange::app_is_gone() {
  const api::View& view = *context_.view;
  last_failure_ = "the app at " + view.app_settings.address + " is down: " + view.app.reason;
  if (!view.app.required) return answer(problem(Code::app_down, last_failure_));
  context_.restart_queue->leave(*this);
  (void)admit();
  act(request_.key_moved(facts()));
}

void HttpExchange::its_turn() {
  const auto next = request_.slot_free(facts());
  if (!std::holds_alternative<forward::Proceed>(next)) context_.admission->leave_app(*this);
  act(next);
}

// --- attempts at this node's app

void HttpExchange::enter_app() {
  if (asked_.passport.of_state) return call_state();
  if (!asked_.other_app.empty()) return ask_other_app();
  const auto& app = context_.view->app_settings;
  if (app.address.empty())
    return answer(problem(Code::app_down, "this node has no app (app.address is not set)"));
  if (app.protocol == config::AppProtocol::tchannel)
    return answer(problem(Code::app_protocol,
                          "the app of " + context_.view->name + " is called over TChannel (app.protocol)"));
  if (context_.restart_queue->must_wait(*this)) {
    last_failure_ = "the app restarts";
    return act(request_.app_restarts(facts()));
  }
  if (!enter_key()) return;
  if (asked_.passport.held) return ask_app();
  const auto& config = context_.config;
  switch (context_.admission->enter_app(*this, asked_.key)) {
    case Admission::Entry::go: return ask_app();
    case Admission::Entry::wait:
      request_.slots_taken(Clock::now() + config.forward.queue_wait);
      return set_timer();
    case Admission::Entry::key_full:
      return limit_reached(Code::key_queue_full, context_.metrics.full_key,
                           std::to_string(config.forward.queue_per_key) +
                               " requests for the key are under way (forward.queue_per_key)");
    case Admission::Entry::queue_full:
      return limit_reached(Code::overloaded, context_.metrics.full_queue,
                           std::to_string(config.app.queue) + " requests wait for the app (app.queue)");
  }
}

void HttpExchange::limit_reached(Code code, obs::Counter& limit, std::string why) {
  last_failure_ = why;
  const auto next = request_.limit_reached(facts());
  const auto* end = std::get_if<forward::GiveUp>(&next);
  if (end != nullptr && end->why == forward::Failure::limit) return refuse(code, limit, std::move(why));
  context_.admission->leave_app(*this);
  act(next);
}

void HttpExchange::ask_app() {
  context_.metrics.requests_local.add();
  context_.load->count(context_.self_address, asked_.key);
  if (context_.served_keys && !asked_.key.empty() && !asked_.passport.keyless)
    context_.served_keys->add(upstream_head_->key());
  if (context_.config.observability.server_timing || uses_state()) asked_app_ = Clock::now();
  if (uses_state() && !body_.ended()) watch_upload();
  send_to_app();
}

void HttpExchange::send_to_app() {
  upstream_head_->compose(UpstreamHead::Towards::app, context_, asked_, request_, body_.ended(), false);
  const bool h2c = context_.view->app_settings.protocol == config::AppProtocol::h2c;
  if (!h2c)
    context_.app->start(*this, without_body(), request_.was_sent_before());
  else if (!context_.app_links->start(*this, without_body()))
    return answer(problem(Code::overloaded, "the app takes no more streams"));
  attempt_began();
}

void HttpExchange::ask_other_app() {
  upstream_head_->compose(UpstreamHead::Towards::app, context_, asked_, request_, body_.ended(), false);
  if (!context_.other_apps->start(*this, asked_.other_app, without_body()))
    return answer(
        problem(Code::overloaded, "the ringside of " + asked_.other_app + " takes no more streams"));
  attempt_began();
}

void HttpExchange::app_unreachable(const std::string& why, bool nobody_listens) {
  if (!asked_.other_app.empty())
    return answer(problem(Code::peer_unreachable, "the ringside of " + asked_.other_app + ": " + why));
  last_failure_ = why;
  const bool busy = context_.view->app.state == api::AppState::up && !nobody_listens;
  const bool may_wait = body_.replayable() && context_.restart_queue->may_wait(*this, nobody_listens);
  act(request_.app_unreachable(facts(), busy, may_wait));
}

void HttpExchange::refused_by_app(const std::string& why) {
  last_failure_ = why;
  act(request_.app_refused(facts()));
}

void HttpExchange::kept_connection_lost(std::string_view why) {
  if (!may_run_twice()) return failed(Outcome::maybe_executed, why);
  assert(body_.replayable());
  last_failure_ = why;
  act(request_.stale_connection());
}

bool HttpExchange::may_run_twice() const {
  // The state does not change without a response.
  const bool repeatable = asked_.passport.repeatable || (context_.config.state.only && asked_.state);
  if (!repeatable || request_.routing().repeats_left() <= 0) return false;
  const auto& framing = asked_.http().framing;
  return framing.kind == http::BodyKind::none || (body_.ended() && body_.replayable()) ||
         (framing.kind == http::BodyKind::length && framing.length <= context_.replay_bytes());
}

// --- attempts at other members

// Returns the address to send a request for `owner` to: the owner, or a member that relays the request
// because only this node cannot reach the owner. Returns an empty string if connections to the owner have
// failed repeatedly. The request then waits for another owner or has been answered.
std::string HttpExchange::way_to(const std::string& owner) {
  const bool may_go_round = (asked_.node.empty() || !asked_.session_host.empty()) &&
                            asked_.passport.hops + 2 <= context_.config.forward.max_hops;
  const auto way = context_.breakers->ask(owner, may_go_round);
  detour_ = way.verdict == Breakers::Verdict::detour;
  if (way.verdict == Breakers::Verdict::send) return owner;
  if (detour_) {
    context_.metrics.detours.add();
    return std::string(way.by_way_of);
  }
  const std::string why = receiver() + " has failed " +
                          std::to_string(context_.config.forward.breaker.failures) +
                          " times in a row (forward.breaker)";
  if (way.verdict == Breakers::Verdict::hold) {
    failed(Outcome::not_sent, why);
    return {};
  }
  auto refusal = problem(Code::circuit_open, why);
  refusal.retry_after_s = context_.breakers->retry_after_s(owner);
  answer(refusal);
  return {};
}

void HttpExchange::send_to_member(const std::string& address) {
  const PeerKind kind = api::kind_of(*context_.view, address);
  if (kind == PeerKind::ringpop_go)
    return answer(problem(Code::peer_has_no_http, receiver() + " runs ringpop-go"));
  const bool to_node = kind == PeerKind::ringpop_node;
  upstream_head_->compose(to_node ? UpstreamHead::Towards::ringpop_node : UpstreamHead::Towards::ringside,
                          context_, asked_, request_, body_.ended(), detour_);
  bool full = false;
  if (to_node)
    context_.proxy->start(*this, address, without_body());
  else
    context_.peers->start(*this, address, without_body(), full);
  if (full)
    return limit_reached(Code::overloaded, context_.metrics.full_owner,
                         std::to_string(context_.config.forward.in_flight_per_owner) + " requests to " +
                             receiver() + " are under way (forward.in_flight_per_owner)");
  if (!attempt_.active()) return failed(Outcome::not_sent, "it does not answer at present");
  context_.metrics.requests_forwarded.add();
  if (request_.routing().attempts() > 1) context_.metrics.retries.add();
  context_.load->count(request_.routing().owner_address(), asked_.key);
  attempt_began();
}

// A new attempt first sends the part of the body that has arrived.
void HttpExchange::attempt_began() {
  if (asked_.passport.held) join_open();
  if (without_body()) return;
  if (!body_.kept().empty()) attempt_.send_body(body_.kept());
  if (body_.ended()) attempt_.send_end(body_.trailers());
}

void HttpExchange::accepted() {
  if (!request_.accepted()) act(request_.accepted(Clock::now(), body_.ended()));
}

void HttpExchange::failed(Outcome outcome, std::string_view why) {
  last_failure_ = why;
  attempt_.cancel();
  act(request_.failed(facts(), outcome));
}

void HttpExchange::failed_for_good(Code code, std::string why) {
  answer(problem(code, std::move(why)));
}

void HttpExchange::refuse_call(api::Problem refusal) {
  auto all = problem(refusal.code, std::move(refusal.detail));
  all.remedy = refusal.remedy;
  answer(all);
}

// --- this node leaves, or its app hangs

void HttpExchange::cut(Cut what) {
  if (!active()) return;
  if (what == Cut::hanging) {
    if (!attempt_.active()) return;
    const std::string_view method = asked_.http().method;
    const bool sent = attempt_.sent();
    const auto outcome = request_.leaves_hung_app(facts(), method == "GET" || method == "HEAD", sent);
    // An app that serves one request at a time may be busy with its oldest request. The next owner would have
    // to start that request again.
    if (!outcome || context_.app->first_exchange() == this) return;
    return failed(*outcome, "the app does not answer any more");
  }
  if (what == Cut::at_app && !request_.at_app()) return;
  context_.metrics.drain_cut.add();
  act(request_.cut());
}

}  // namespace ringside::worker

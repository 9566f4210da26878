#include "daemon/worker/request/incoming_request.hpp"

#include <algorithm>
#include <utility>

#include "daemon/api/view.hpp"
#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/worker/dapr/hosts.hpp"
#include "daemon/worker/request/trace_context.hpp"
#include "daemon/worker/state/state_client.hpp"

namespace ringside::worker {
namespace {

void make_request_id(Rng& rng, std::string& id) {
  id.clear();
  append_hex(id, rng.next(), 16);
}

api::Problem problem_of(api::Code code, std::string detail) {
  return {.code = code, .detail = std::move(detail)};
}

}  // namespace

void IncomingRequest::clear() {
  overrides.clear();
  key.clear();
  from_member = here_only = is_own_ = false;
  node.clear();
  node_address.clear();
  other_app.clear();
  route = nullptr;
  state.reset();
  alarm.reset();
  ticket = due = 0;
  repeat = {};
  actor = false;
  path_prefix.clear();
  session_host.clear();
  sessions = {};
  sent_ids.clear();
  unknown_marks_.clear();
}

void IncomingRequest::from_client(Context& context, const http::RequestHead& from, const Route& wanted,
                                  const Client& client) {
  clear();
  key = wanted.key;
  here_only = wanted.kind == Route::Kind::local;
  other_app = wanted.other_app;
  head.assign(from);
  http::RequestHead& request = head.get();
  const bool replaces = client.forwarded == config::ForwardedFields::replace;
  // Overrides are not read on listen.ingress, because they would let a client choose the app for a path.
  take_passport(request, false, passport, !replaces, client.listener == Listener::api ? &overrides : nullptr);
  passport.check = overrides.check.value_or(context.config.forward.check);
  if (wanted.authorization_is_ours) remove_fields(request, http::Name::authorization);
  // With this field a request joins a chain of calls, and does not wait for the actor's turn.
  if (!wanted.calls_actor) remove_fields(request, http::Name::dapr_reentrancy_id);
  append_forwarded(request, client, forwarded_);
  if (replaces) passport.client = client.address;
  passport.secured = client.secured;
  if (context.config.observability.traceparent == config::Traceparent::make)
    ensure_traceparent(request, context.rng, traceparent_);
  passport.from = context.view->name;
  if (passport.request_id.empty()) make_request_id(context.rng, passport.request_id);
  request.upgrade = upgrade_of(request, wanted.upgrades);
  route = wanted.entry;
  if (route != nullptr) {
    passport.patience = route->rule.timeout;
    passport.stays = route->rule.stay && wanted.kind == Route::Kind::key;
    const bool less = passport.patience && passport.timeout > response_time(context);
    if (less) passport.timeout = {};  // the route's timeout is shorter than the caller's
  }
  if (wanted.of_state) take_state_call();
  passport.held = is_held();
  if (passport.held) passport.patience = Millis::zero();
  if (wanted.kind == Route::Kind::any) {  // a unique random key selects an arbitrary member of the ring
    make_request_id(context.rng, key);
    passport.keyless = true;
  }
  if (wanted.kind == Route::Kind::node) find_node(*context.view, wanted.node);
  // An erasure has to reach the member whose app has the actor in memory.
  if (wanted.of_state && wanted.kind == Route::Kind::key && request.method == "POST" && dapr::is_actor(key))
    if (const auto host = host_of_actor(*context.view, key); host && !host->owns_key)
      find_node(*context.view, host->member->name);
  if (wanted.kind == Route::Kind::session) find_session(context, client);
  if (route != nullptr) hide_marks(context.routes.back());
  target_ = wanted.target;
  path_prefix = wanted.prefix;
  request.target = target_;
}

// Only reads are retried, because another write may come between a write and its retry.
void IncomingRequest::take_state_call() {
  passport.of_state = true;
  passport.state_ttl = overrides.state_ttl;
  passport.alarm = overrides.alarm;
  passport.repeatable = http::is_safe(http().method);
}

void IncomingRequest::from_peer(const http::RequestHead& from) {
  clear();
  from_member = true;
  const auto text = http::find(from.fields, http::Name::ringside_key);
  if (!text || !http::percent_decode(*text, key)) key.clear();
  head.assign(from);
  take_passport(head.get(), true, passport);
  here_only = !passport.node.empty();
  if (passport.visits) passport.stays = false;
}

// Its fields are those of a client that the ringpop-node has passed on, so no Ringside-* field is trusted.
void IncomingRequest::from_ringpop(Context& context, const http::RequestHead& from, std::string key_text,
                                   std::string sender, Instant deadline) {
  clear();
  here_only = true;
  key = std::move(key_text);
  head.assign(from);
  take_passport(head.get(), false, passport);
  remove_fields(head.get(), http::Name::dapr_reentrancy_id);
  passport.from = std::move(sender);
  passport.hops = 1;
  if (passport.request_id.empty()) make_request_id(context.rng, passport.request_id);
  const auto left = std::chrono::duration_cast<Millis>(deadline - Clock::now());
  const auto most = is_limited() ? passport.timeout : response_time(context);
  passport.timeout = std::clamp(left, Millis(1), std::max(most, Millis(1)));
}

// An alarm may run twice, because the state changes only once.
void IncomingRequest::from_node(Context& context, const OwnRequest& request) {
  clear();
  is_own_ = true;
  key = request.key;
  alarm = request.alarm;
  due = request.due;
  here_only = request.pinned;
  http::RequestHead own;
  own.method = request.method;
  own.target = request.target;
  own.authority = context.view->app_settings.health.host;
  own.framing = {http::BodyKind::length, request.body};
  own.takes_trailers = request.is_grpc;
  const std::string_view type = request.is_grpc ? "application/grpc" : "application/json";
  if (request.body > 0) own.fields.push_back({"Content-Type", type, http::Name::content_type});
  if (!request.chain.empty()) own.fields.push_back({"Dapr-Reentrancy-Id", request.chain});
  head.assign(own);
  passport.clear();
  passport.from = context.view->name;
  passport.of_state = request.of_state;
  passport.patience = request.timeout;
  passport.repeatable = alarm.has_value() || request.of_state;
  make_request_id(context.rng, passport.request_id);
  if (!request.pinned && !request.of_state) overrides.place = forward::Place::local_only;
}

// --- how it is to be served

Millis IncomingRequest::response_time(const Context& context) const {
  if (!passport.patience) return context.config.forward.timeout;
  return *passport.patience > Millis::zero() ? *passport.patience : Millis(limits::timeout_max);
}

int IncomingRequest::retries(const Context& context) const {
  if (from_member && passport.retries >= 0) return std::min(passport.retries, limits::retries);
  const bool own = route != nullptr && route->rule.retry;
  const int most = own ? *route->rule.retry : context.config.forward.retry.max;
  return passport.retries >= 0 ? std::min(most, passport.retries) : most;
}

// Browsers ask for an event stream with this type first (HTML, server-sent events).
bool IncomingRequest::is_event_stream() const {
  if (http().method != "GET") return false;
  const auto accept = http::find(http().fields, http::Name::accept);
  return accept && accept->starts_with("text/event-stream");
}

bool IncomingRequest::is_held() const {
  if (is_limited() || !http().upgrade.empty()) return false;
  return is_event_stream() || (http().method == "GET" && route != nullptr && route->rule.held);
}

bool IncomingRequest::waits_for_news(const Context& context) const {
  const std::string_view method = http().method;
  const bool is_read = method == "GET" || method == "HEAD";
  return passport.held || (is_read && !is_limited() && response_time(context) >= limits::timeout_max);
}

bool IncomingRequest::runs_in_circle(std::string_view own_name) const {
  const std::string_view via = passport.via;
  if (via.size() < limits::via_same * own_name.size()) return false;
  std::size_t seen = 0;
  for (std::size_t at = via.find(own_name); at != via.npos; at = via.find(own_name, at + own_name.size())) {
    const std::size_t end = at + own_name.size();
    const bool whole =
        at > 0 && via[at - 1] == ' ' && (end == via.size() || via[end] == ',' || via[end] == ' ');
    if (whole && ++seen == limits::via_same) return true;
  }
  return false;
}

forward::Subject IncomingRequest::subject(const Context& context, Instant deadline) const {
  const bool of_session = !session_host.empty();
  return {.key = key,
          .hops = passport.hops,
          .repeatable = passport.repeatable && !waits_for_news(context) && (node.empty() || of_session),
          .deadline = deadline,
          .pinned = here_only || (from_member && passport.check == config::ForwardCheck::none),
          .named = {node, node_address},
          .place = place(context),
          .sticky = of_session,
          .stays = passport.stays || keeps_state(context)};
}

bool IncomingRequest::keeps_state(const Context& context) const {
  return context.state != nullptr && !key.empty() && !passport.keyless &&
         context.state->service().has_store();
}

// prefer_local applies only while this node's app is up and the node is not draining. It does not apply to a
// key with state, because the owner would not notice a change by another member.
forward::Place IncomingRequest::place(const Context& context) const {
  const api::View& view = *context.view;
  const auto wished = overrides.place.value_or(forward::Place::owner);
  if (wished != forward::Place::prefer_local) return wished;
  const bool there = view.app.state == api::AppState::up && view.drain.state == api::DrainState::none &&
                     view.app_settings.protocol != config::AppProtocol::tchannel;
  return there && !keeps_state(context) ? wished : forward::Place::owner;
}

// --- members that the request names

// Resolves the address once. A member that returns at another address while the request waits is not found.
void IncomingRequest::find_node(const api::View& view, const std::string& name) {
  const api::MemberView* member = api::find_member(view, name);
  here_only = name == view.name || (member != nullptr && member->self);
  if (here_only) return;
  node = member == nullptr ? name : member->name;
  node_address = member == nullptr ? std::string() : member->address;
}

std::optional<api::Problem> IncomingRequest::objection(const api::View& view) const {
  using api::Code;
  if (const auto& fault = overrides.fault.empty() ? passport.fault : overrides.fault; !fault.empty())
    return problem_of(Code::bad_request, fault);
  if (const routes::Callback* callback = forbidden_callback(view))
    return problem_of(Code::reserved_path, callback->refusal());
  if (!overrides.app.empty() && overrides.app != api::app_id_of(view)) {
    const std::string id(api::app_id_of(view));
    return problem_of(Code::unknown_app, "the request is for the app '" + overrides.app +
                                             "' (Ringside-App), and the app of " + view.name +
                                             (id.empty() ? " has no name (app.id)" : " is '" + id + "'"));
  }
  if (!node.empty() && session_host.empty()) return node_trouble(view);
  if (is_of_session_here() && from_member && api::has_drained(view.drain))
    return problem_of(Code::draining, "the sessions of " + view.name + " have ended or go elsewhere");
  if (!passport.node.empty() && passport.node != view.name && passport.node != view.address)
    return problem_of(Code::unknown_node,
                      "the request is for " + passport.node + ", and " + view.name + " is what is there now");
  if (from_member && passport.check == config::ForwardCheck::view && passport.ring != view.ring->digest())
    return problem_of(Code::not_owner,
                      "the ring of " + view.name + " is not the one of " + passport.from +
                          ", and the request may run only where they are the same (Ringside-Check: view)");
  const bool keyed = follows_ring();
  if (keyed && (key.empty() || key.size() > limits::key_bytes))
    return problem_of(Code::bad_key, "a peer sent a request without a usable ringside-key");
  return std::nullopt;
}

// Every member on the path checks this, because the entry node may have other settings than the owner, or no
// app.
const routes::Callback* IncomingRequest::forbidden_callback(const api::View& view) const {
  if (is_own_ || passport.of_state || !other_app.empty()) return nullptr;
  const routes::Callback* callback = routes::find_callback(view.callbacks, http());
  // listen.dapr gives this field to each call of an actor. The entry removes it from all other requests.
  const bool calls_actor = callback != nullptr && callback->path() == routes::actors_folder &&
                           http::find(http().fields, http::Name::dapr_reentrancy_id);
  return calls_actor ? nullptr : callback;
}

// Returns why the named member's app cannot serve the request, as far as this node knows.
std::optional<api::Problem> IncomingRequest::node_trouble(const api::View& view) const {
  using api::Code;
  if (view.phase == api::Phase::joining) return problem_of(Code::not_joined, view.phase_reason);
  const api::MemberView* member = api::find_member(view, node);
  if (member == nullptr) return problem_of(Code::unknown_node, "no member is called '" + node + "'");
  switch (member->status) {
    case ringpop::Status::alive:
    case ringpop::Status::suspect: return std::nullopt;
    case ringpop::Status::faulty:
    case ringpop::Status::tombstone:
      return problem_of(Code::peer_unreachable, "the member " + node + " is " +
                                                    std::string(ringpop::to_string(member->status)) +
                                                    ": it does not answer");
    case ringpop::Status::leave: break;
  }
  if (member->silent)
    return problem_of(Code::peer_unreachable, "the member " + node + " does not answer any more");
  switch (member->app) {
    case api::MemberApp::up: return std::nullopt;  // damped: out of the ring, but available
    case api::MemberApp::down: return problem_of(Code::app_down, "the app of " + node + " is down");
    case api::MemberApp::none: return problem_of(Code::app_down, "the member " + node + " has no app");
    case api::MemberApp::unknown: break;
  }
  return problem_of(Code::draining, "the member " + node + " is leaving, or has left");
}

}  // namespace ringside::worker

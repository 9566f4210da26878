// Loads a request from a client, a peer or this node, validates it, and works out its timeouts and retries.
//
// A turn is the exclusive right to handle a request for a key. A delivery is a request that ringside has
// stored and retries until it succeeds, such as a message or an alarm. The entry node is the one that
// received the request from the client. A pin keeps a key on the member whose app serves it, even if the hash
// ring names another owner. An own request is one that this node generates itself, such as an alarm. A view
// is a snapshot of the cluster's members and hash ring.
#include "daemon/worker/exchange/incoming_request.hpp"

#include <algorithm>
#include <utility>

#include "daemon/api/view.hpp"
#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/worker/request/fields.hpp"
#include "daemon/worker/request/grpc.hpp"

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
  from_member = from_ingress = here_only = seeks_capacity = for_other_app = is_own_ = false;
  node.clear();
  node_address.clear();
  route = nullptr;
  is_sticky = is_optimistic = false;
  may_join_turn = true;
  endpoint = nullptr;
  event.reset();
  flow = schedule = {};
  forbidden_header_error_ = {};
}

void IncomingRequest::from_client(Context& context, const http::RequestHead& from, const Route& wanted,
                                  const Client& client) {
  clear();
  key = wanted.key;
  from_ingress = client.listener == Listener::ingress;
  // The app may be stopped once a drain has finished, so from then on a route's `on_missing_key: local` sends
  // requests to any member's app.
  const bool is_redirected = wanted.kind == Route::Kind::local && wanted.matched != nullptr &&
                             api::has_drained(context.view->drain) && !context.view->ring->servers().empty();
  here_only = wanted.kind == Route::Kind::local && !is_redirected;
  for_other_app = !wanted.other_app.empty();
  head.assign(from);
  http::RequestHead& request = head.get();
  const bool replaces_forwarded = client.forwarded == config::ForwardedFields::replace;
  // Overrides are ignored on listen.ingress, because they would let a client choose which app serves a path.
  take_metadata(request, false, metadata, !replaces_forwarded,
                client.listener == Listener::api ? &overrides : nullptr);
  endpoint = wanted.endpoint;
  if (!metadata.feature_fields.empty()) filter_feature_fields(context);
  if (!wanted.feature_field.name.empty())
    metadata.feature_fields.push_back(
        {wanted.feature_field.name, feature_value_ = wanted.feature_field.value});
  metadata.check = overrides.check.value_or(context.config.forward.check);
  if (wanted.authorization_is_ours) remove_fields(request, http::Name::authorization);
  // The actor_chain header lets a request skip the wait for an actor's turn, so only actor calls may keep it.
  if (!wanted.calls_actor) remove_fields(request, http::Name::actor_chain);
  append_forwarded(request, client, forwarded_);
  if (replaces_forwarded) metadata.client = client.address;
  metadata.secured = client.secured;
  // If spans are exported, TraceStage starts the trace instead and decides whether to sample it.
  if (context.config.observability.traceparent == config::Traceparent::make && context.spans == nullptr &&
      !caller_span(request)) {
    trace::print_traceparent(trace::SpanContext::new_trace(context.rng), traceparent_);
    put_traceparent(request, traceparent_, true);
  }
  metadata.from = context.view->name;
  if (metadata.request_id.empty()) make_request_id(context.rng, metadata.request_id);
  request.upgrade = upgrade_of(request, wanted.upgrades);
  route = wanted.matched;
  if (route != nullptr) {
    metadata.response_timeout = wanted.timeout ? wanted.timeout : route->rule.timeout;
    metadata.turn = wanted.turn ? wanted.turn : route->rule.turn;
    metadata.aborts = route->rule.abort;
    if (route->rule.pins_keys()) apply_pin_options(wanted.kind == Route::Kind::key);
    seeks_capacity =
        wanted.kind == Route::Kind::begin || (wanted.kind == Route::Kind::key && route->rule.spill);
    const bool route_is_shorter = metadata.response_timeout && metadata.timeout > response_time(context);
    if (route_is_shorter) metadata.timeout = {};  // drops the caller's timeout
  }
  if (endpoint != nullptr) mark_as_state_call(from);
  metadata.is_long_poll = is_long_poll();
  if (metadata.is_long_poll) metadata.response_timeout = Millis::zero();
  if (wanted.kind == Route::Kind::any || wanted.kind == Route::Kind::begin || is_redirected) {
    make_request_id(context.rng, key);  // a random key selects any member of the ring
    metadata.keyless = true;
  }
  if (wanted.kind == Route::Kind::node) direct_to_member(*context.view, wanted.node);
  target_ = wanted.target;
  request.target = target_;
}

void IncomingRequest::apply_pin_options(bool names_key) {
  metadata.uses_pin = names_key;
  metadata.pin_time = route->rule.pin_time();
  metadata.learns = !route->learn.empty();
  // A route with `learn` looks for new keys in the response, which fails if it is compressed.
  // `Accept-Encoding: identity` is kept because S3 clients include it in their signature (rclone 1.73).
  if (std::ranges::any_of(route->learn, &routes::Key::reads_body))
    std::erase_if(head.get().fields, [](const http::Field& field) {
      return http::equals_ignore_case(field.name, "accept-encoding") &&
             !http::equals_ignore_case(field.value, "identity");
    });
}

// A client must not retry a state change, because the retry could overwrite a change made in the meantime.
// Members can retry safely, because they deduplicate by the call's id.
void IncomingRequest::mark_as_state_call(const http::RequestHead& from) {
  metadata.is_state_call = true;
  metadata.repeatable = http::is_safe(http().method);
  if (has_caller_timeout() && endpoint->keeps_timeout &&
      http::find(from.fields, http::Name::ringside_timeout))
    metadata.response_timeout = metadata.timeout;
  if (endpoint->is_for_any_member) here_only = true;
}

void IncomingRequest::find_endpoint(const Context& context) {
  if (metadata.is_state_call)
    endpoint = context.declarations->endpoints.find(http().method, http().target, true);
}

// Puts the headers that the endpoint reads back into the head. Of the others, only a member's can be trusted.
void IncomingRequest::filter_feature_fields(const Context& context) {
  std::erase_if(metadata.feature_fields, [&](const http::Field& field) {
    const EndpointField* declared = context.declarations->endpoints.find_field(field.name);
    if (declared == nullptr) return !from_member;
    if (declared->ignores_empty && field.value.empty()) return true;
    if (endpoint != nullptr && find_field(*endpoint, field.name) != nullptr)
      head.get().fields.push_back(field);
    else
      forbidden_header_error_ = declared->misuse;
    return true;
  });
}

std::string_view IncomingRequest::feature_field(std::string_view name) const {
  for (const http::Field& field : metadata.feature_fields)
    if (http::equals_ignore_case(field.name, name)) return field.value;
  return {};
}

void IncomingRequest::from_peer(const Context& context, const http::RequestHead& from) {
  clear();
  from_member = true;
  const auto text = http::find(from.fields, http::Name::ringside_key);
  if (!text || !http::percent_decode(*text, key)) key.clear();
  head.assign(from);
  take_metadata(head.get(), true, metadata);
  find_endpoint(context);
  if (!metadata.feature_fields.empty()) filter_feature_fields(context);
  if (is_delivery()) metadata.repeatable = true;
  here_only = !metadata.node.empty() || (metadata.offer && !metadata.uses_pin && !metadata.to_holder);
  if (!metadata.node.empty()) relay_to_named_member(*context.view);
}

// The headers come from the ringpop-node's client, so no Ringside-* header is trusted.
void IncomingRequest::from_ringpop(Context& context, const http::RequestHead& from, std::string key_text,
                                   std::string sender, Instant deadline) {
  clear();
  here_only = true;
  key = std::move(key_text);
  head.assign(from);
  take_metadata(head.get(), false, metadata);
  remove_fields(head.get(), http::Name::actor_chain);
  metadata.from = std::move(sender);
  metadata.hops = 1;
  if (metadata.request_id.empty()) make_request_id(context.rng, metadata.request_id);
  const auto left = std::chrono::duration_cast<Millis>(deadline - Clock::now());
  const auto most = has_caller_timeout() ? metadata.timeout : response_time(context);
  metadata.timeout = std::clamp(left, Millis(1), std::max(most, Millis(1)));
}

// Deliveries are marked as safe to retry, because only one of their runs can change the state.
void IncomingRequest::from_node(Context& context, const OwnRequest& request) {
  clear();
  is_own_ = true;
  key = request.delivery.empty() ? request.key : request.receiver;
  here_only = request.here_only;
  http::RequestHead new_head;
  new_head.method = request.method;
  new_head.target = request.target;
  new_head.authority =
      "localhost";  // the member that serves the request replaces this using its own app.origin
  new_head.framing = {http::BodyKind::length, request.body.size()};
  new_head.takes_trailers = is_grpc_type(request.type);
  if (!request.type.empty())
    new_head.fields.push_back({"Content-Type", request.type, http::Name::content_type});
  for (const http::Field& field : request.fields)
    if (!field.value.empty()) new_head.fields.push_back(field);
  // The feature's headers are copied along with the head, and then moved out of it.
  const auto ordinary_fields = std::ssize(new_head.fields);
  for (const http::Field& field : request.feature_fields)
    if (!field.value.empty()) new_head.fields.push_back(field);
  head.assign(new_head);
  metadata.clear();
  std::vector<http::Field>& fields = head.get().fields;
  metadata.feature_fields.assign(fields.begin() + ordinary_fields, fields.end());
  fields.erase(fields.begin() + ordinary_fields, fields.end());
  metadata.from = context.view->name;
  metadata.is_state_call = request.is_state_call;
  find_endpoint(context);
  metadata.is_long_poll = request.is_long_poll;
  metadata.response_timeout = request.timeout;
  metadata.repeatable = !request.delivery.empty() || request.is_state_call;
  make_request_id(context.rng, metadata.request_id);
  if (request.is_own_delivery()) overrides.place = forward::Place::local_only;
  metadata.delivery = request.delivery;
  http::encode_value(request.sender, metadata.sender);
  if (!request.node.empty()) direct_to_member(*context.view, std::string(request.node));
}

obs::RequestKind IncomingRequest::kind() const {
  using enum obs::RequestKind;
  if (metadata.is_state_call) return call;
  if (event) return event->kind;
  if (!is_delivery()) return request;
  return http::find(http().fields, http::Name::ringside_alarm) ? alarm : message;
}

// --- how the request is to be served

Millis IncomingRequest::response_time(const Context& context) const {
  if (!metadata.response_timeout) return context.config.forward.timeout;
  return *metadata.response_timeout > Millis::zero() ? *metadata.response_timeout
                                                     : Millis(limits::timeout_max);
}

// Returns how many times the request may be retried after an attempt that may have run. A count from a peer
// isn't capped by this node's configuration, because the entry node has already applied its own limit.
int IncomingRequest::max_retries(const Context& context) const {
  if (is_delivery()) return limits::delivery_retries;
  if (from_member && metadata.retries >= 0) return std::min(metadata.retries, limits::retries);
  const bool route_sets_retry = route != nullptr && route->rule.retry;
  const int most = route_sets_retry ? *route->rule.retry : context.config.forward.retry.max;
  return metadata.retries >= 0 ? std::min(most, metadata.retries) : most;
}

// htmx and Datastar accept both event streams and HTML in every request. Most of those requests are for a
// page and need a turn, so they don't count as event streams.
bool IncomingRequest::is_event_stream() const {
  return http().method == "GET" && http::accepts_event_stream(http().fields) &&
         !http::accepts(http().fields, "text/html");
}

bool IncomingRequest::is_long_poll() const {
  // If the route gives the request a turn, it needs a timeout no matter what the client asks for.
  if (has_caller_timeout() || !http().upgrade.empty() || (metadata.turn && !observes())) return false;
  return is_event_stream() || (http().method == "GET" && route != nullptr && route->rule.long_poll);
}

bool IncomingRequest::waits_for_events(const Context& context) const {
  return metadata.is_long_poll ||
         (is_read() && !has_caller_timeout() && response_time(context) >= limits::timeout_max);
}

// A change that is rejected with a 4xx can't have been applied earlier: a malformed change fails on every
// attempt, and one that the key's state rejects is first recorded as void in the key's stored data, so that a
// delayed attempt can't apply it later.
bool IncomingRequest::refuses_all_attempts(api::Code code) const {
  if (!is_changing_call()) return metadata.is_state_call;
  return api::row(code).status < 500 && code != api::Code::not_owner && code != api::Code::key_queue_full;
}

bool IncomingRequest::is_in_forwarding_loop(std::string_view own_name) const {
  const std::string_view via = metadata.via;
  if (via.size() < limits::via_same * own_name.size()) return false;
  std::size_t seen = 0;
  for (std::size_t at = via.find(own_name); at != via.npos; at = via.find(own_name, at + own_name.size())) {
    const std::size_t end = at + own_name.size();
    const bool is_whole_name =
        at > 0 && via[at - 1] == ' ' && (end == via.size() || via[end] == ',' || via[end] == ' ');
    if (is_whole_name && ++seen == limits::via_same) return true;
  }
  return false;
}

void IncomingRequest::prepare(forward::Request& forwarding, const Context& context, Instant started,
                              bool awaits_continue) const {
  const auto& config = context.config.forward;
  const Millis time = response_time(context);
  forward::Policy policy{.retries = max_retries(context),
                         .max_hops = config.max_hops,
                         .backoff = config.retry.backoff,
                         .backoff_max = config.retry.backoff_max};
  const bool takes_turns = has_turns(context);
  // A former owner can't serve a key with turns while the members' rings differ, so the request waits for the
  // rings to agree, for as long as a former owner would otherwise have served it.
  if (takes_turns && node.empty()) policy.ring_wait = limits::owned_lately;
  const forward::Subject subject{.key = key,
                                 .hops = metadata.hops,
                                 .repeatable = (metadata.repeatable || metadata.is_state_call) &&
                                               !waits_for_events(context) && (node.empty() || is_sticky),
                                 .deadline = started + (has_caller_timeout() ? metadata.timeout : time),
                                 .here_only = here_only || (is_unchecked(context) && !metadata.uses_pin),
                                 .named = {node, node_address},
                                 .place = effective_place(context),
                                 .sticky = is_sticky,
                                 .uses_pin = metadata.uses_pin || seeks_capacity || takes_turns};
  forwarding.renew(policy, subject, context.self_address,
                   {.response = time, .limited = has_caller_timeout(), .idle = config.idle_timeout},
                   awaits_continue);
}

// prefer_local applies only while this node's app is up and the node is not draining. It never applies to a
// key with turns, because the owner wouldn't know about a turn running on another member.
forward::Place IncomingRequest::effective_place(const Context& context) const {
  const api::View& view = *context.view;
  const auto requested = overrides.place.value_or(forward::Place::owner);
  if (requested != forward::Place::prefer_local) return requested;
  const bool can_serve_locally = view.app.state == api::AppState::up &&
                                 view.drain.state == api::DrainState::none &&
                                 view.app_settings.protocol != config::AppProtocol::tchannel;
  return can_serve_locally && !has_turns(context) ? requested : forward::Place::owner;
}

// --- requests that are addressed to a specific member

// The member's address is resolved once and used for all attempts. Only SessionStage looks it up again.
void IncomingRequest::direct_to_member(const api::View& view, const std::string& name) {
  const api::MemberView* member = api::find_member(view, name);
  here_only = name == view.name || (member != nullptr && member->self);
  if (here_only) return;
  node = member == nullptr ? name : member->name;
  node_address = member == nullptr ? std::string() : member->address;
}

// Relays the request to a session's member, or to the member that a call is addressed to, on behalf of a peer
// that can't reach that member directly.
void IncomingRequest::relay_to_named_member(const api::View& view) {
  if (metadata.hops != 1 || !(metadata.session || calls(&Endpoint::may_be_relayed))) return;
  const api::MemberView* const host = api::find_member(view, metadata.node);
  if (host != nullptr && (calls(&Endpoint::may_be_relayed) || api::still_serves(view, *host)))
    direct_to_member(view, host->name);
}

std::optional<api::Problem> IncomingRequest::validation_error(const api::View& view) const {
  using api::Code;
  if (const auto& fault = overrides.fault.empty() ? metadata.fault : overrides.fault; !fault.empty())
    return problem_of(Code::bad_request, fault);
  if (!forbidden_header_error_.empty())
    return problem_of(Code::bad_request, std::string(forbidden_header_error_));
  if (const routes::Callback* callback = forbidden_callback(view))
    return problem_of(Code::reserved_path, callback->refusal());
  if (!overrides.app.empty() && overrides.app != api::app_id_of(view)) {
    const std::string id(api::app_id_of(view));
    return problem_of(Code::unknown_app, "the request is for the app '" + overrides.app +
                                             "' (Ringside-App), but the app of " + view.name +
                                             (id.empty() ? " has no name (app.id)" : " is '" + id + "'"));
  }
  if (!node.empty() && !is_sticky && !is_own_)
    return calls(&Endpoint::may_be_relayed) ? std::nullopt : target_node_error(view);
  if (has_session_here() && from_member && api::has_drained(view.drain))
    return problem_of(Code::draining, "the sticky sessions on " + view.name + " have ended or moved");
  if (!metadata.node.empty() && metadata.node != view.name && metadata.node != view.address)
    return problem_of(Code::unknown_node, "the request is for " + metadata.node +
                                              ", but the member at this address is now " + view.name);
  if (from_member && metadata.check == config::ForwardCheck::view && metadata.ring != view.ring->digest())
    return problem_of(Code::not_owner, "the ring of " + view.name + " differs from that of " + metadata.from +
                                           ", and the request requires them to match (Ringside-Check: view)");
  const bool keyed = follows_ring();
  if (keyed && (key.empty() || key.size() > limits::key_bytes))
    return problem_of(Code::bad_key, "a peer sent a request without a usable ringside-key");
  return std::nullopt;
}

// A callback is an app path that only ringside may call. Every member that the request passes through checks
// for callbacks, because the entry node may be configured differently from the owner, or have no app.
const routes::Callback* IncomingRequest::forbidden_callback(const api::View& view) const {
  if (is_own_ || metadata.is_state_call || for_other_app) return nullptr;
  const routes::Callback* callback = routes::find_callback(view.callbacks, http());
  // Actor calls may use the actor path. Only they carry actor_chain, because the entry node strips that
  // header from all other requests.
  const bool calls_actor = callback != nullptr && callback->path() == routes::actors_folder &&
                           http::find(http().fields, http::Name::actor_chain);
  return calls_actor ? nullptr : callback;
}

// Returns the error to send if the view shows that the member `node` cannot serve the request.
std::optional<api::Problem> IncomingRequest::target_node_error(const api::View& view) const {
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
                                                    " and is not responding");
    case ringpop::Status::leave: break;
  }
  if (member->silent)
    return problem_of(Code::peer_unreachable, "the member " + node + " has stopped responding");
  switch (member->app) {
    case api::MemberApp::up: return std::nullopt;  // flap damping keeps it off the ring, but its app is up
    case api::MemberApp::down: return problem_of(Code::app_down, "the app of " + node + " is down");
    case api::MemberApp::none: return problem_of(Code::app_down, "the member " + node + " has no app");
    case api::MemberApp::unknown: break;
  }
  return problem_of(Code::draining, "the member " + node + " is leaving, or has left");
}

}  // namespace ringside::worker

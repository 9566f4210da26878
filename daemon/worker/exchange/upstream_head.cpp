// Builds the request headers for one attempt at this node's app or at another member.
//
// A pin keeps a key on the member whose app serves it (the pin holder), even if the hash ring names another
// owner. A detour goes through a third member when the target can't be reached directly.
#include "daemon/worker/exchange/upstream_head.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "proto/http/origin.hpp"

namespace ringside::worker {

using config::AppProtocol;

void UpstreamHead::begin(const Context& context, const IncomingRequest& request) {
  http::encode_value(request.key, key_);
  via_ = request.metadata.via;
  append_via(via_, version_of(request.http()), context.view->name);
}

[[gnu::flatten]] void UpstreamHead::compose(Towards towards, Context& context, const IncomingRequest& request,
                                            const forward::Request& state, bool body_ended, bool detour) {
  if (view_ != context.view) view_ = context.view;
  const bool to_app = towards == Towards::app, to_ringside = towards == Towards::ringside;
  const AppProtocol app_protocol = context.view->app_settings.protocol;
  const http::RequestHead& from = request.http();
  const Metadata& metadata = request.metadata;
  head_.method = from.method;
  head_.target = from.target;
  head_.authority = from.authority;
  head_.framing = from.framing;
  head_.takes_trailers = from.takes_trailers;
  const bool may_upgrade = to_app ? app_protocol == AppProtocol::http1 : to_ringside;
  head_.upgrade = may_upgrade ? from.upgrade : std::string_view();
  auto& fields = head_.fields;
  fields.assign(from.fields.begin(), from.fields.end());
  client_fields_ = fields.size();
  wants_kept_connection = false;
  const int hops = metadata.hops + (to_app ? 0 : 1);
  hops_ = std::to_string(hops);
  // HTTP/2 needs an authority; an HTTP/1.0 request may have none.
  if (head_.authority.empty() && (!to_app || app_protocol == AppProtocol::h2c))
    head_.authority = context.view->name;
  if (!to_ringside && !metadata.client.empty()) put_forwarded(head_, metadata.client, metadata.secured);
  if (!request.key.empty() && (to_ringside || !metadata.keyless))
    fields.push_back({"Ringside-Key", key_, http::Name::ringside_key});
  // An alarm gets no Ringside-Message-Id, because its id is just its due time and isn't unique across keys.
  if (request.is_delivery() && !http::find(from.fields, http::Name::ringside_alarm))
    add("Ringside-Message-Id", metadata.delivery);
  if (!metadata.sender.empty()) add("Ringside-Sender", metadata.sender);
  if (to_ringside) {
    add_metadata(request, context, state, hops, detour);
  } else {
    add("Ringside-From", metadata.from);
    fields.push_back({"Ringside-Hops", hops_, http::Name::ringside_hops});
    fields.push_back({"X-Request-Id", metadata.request_id, http::Name::x_request_id});
    fields.push_back({"Via", via_, http::Name::via});
  }
  if (state.awaits_continue()) fields.push_back({"Expect", "100-continue", http::Name::expect});
  if (!metadata.max_forwards.empty()) fields.push_back({"Max-Forwards", metadata.max_forwards});
  if (to_app) {
    add_app_headers(request, context, state, body_ended);
  } else {
    add_timeout_and_retries(request, context, state);
  }
}

// Adds the options of the request's route and caller, which the next ringside has no other way of knowing.
void UpstreamHead::add_metadata(const IncomingRequest& request, const Context& context,
                                const forward::Request& state, int hops, bool detour) {
  const Metadata& metadata = request.metadata;
  if (metadata.keyless) head_.fields.push_back({"Ringside-Keyless", "1"});
  if (metadata.session) {
    session_ = routes::print_session(*metadata.session);
    add("Ringside-Session", session_);
  }
  if (metadata.is_long_poll) add("Ringside-Long-Poll", "1");
  if (metadata.aborts) add("Ringside-Abort", "1");
  if (metadata.turn) add("Ringside-Turn", routes::word_of(*metadata.turn));
  if (!metadata.callers.empty()) add("Ringside-Call-Chain", metadata.callers);
  if (metadata.is_state_call) {
    add("Ringside-State-Call", "1");
    if (!metadata.state_ttl.empty())
      head_.fields.push_back({"Ringside-State-TTL", metadata.state_ttl, http::Name::ringside_state_ttl});
    if (!metadata.alarm.empty())
      head_.fields.push_back({"Ringside-Alarm", metadata.alarm, http::Name::ringside_alarm});
  }
  const bool to_holder = state.routing().to_holder() && !detour;  // on a detour, the receiver is only a relay
  if (request.uses_pin()) add("Ringside-Pin", to_holder ? "held" : "1");
  if (metadata.pin_time != limits::pin_idle) {
    pin_time_ = print_duration(metadata.pin_time);
    add("Ringside-Pin-Time", pin_time_);
  }
  if (metadata.learns) add("Ringside-Learn", "1");
  if (metadata.direct != Direct::no && !detour && !state.routing().executed_maybe())
    add("Ringside-Direct", metadata.direct == Direct::wanted ? "wanted" : "possible");
  if (detour) add("Ringside-Detour", "1");
  if (detour && state.routing().to_holder()) add("Ringside-Pinned-To", state.routing().owner());
  // `visit` sends the request to the member that the key is pinned to, without renewing the pin.
  if (!request.uses_pin() && to_holder) add("Ringside-Pin", "visit");
  if (metadata.secured && !metadata.client.empty()) head_.fields.push_back({"Ringside-Secured", "1"});
  if (metadata.response_timeout) {
    response_timeout_ = print_duration(*metadata.response_timeout);
    head_.fields.push_back({"Ringside-Route-Timeout", response_timeout_});
  }
  if (!request.node.empty()) {
    add("Ringside-Node", request.node);
  } else {
    // A pin holder must check only its pin, because a refusal over a ring mismatch would be mistaken for the
    // end of the pin. On a detour, `none` is raised to `key`, because the relay would otherwise serve the
    // request itself.
    const bool checks_key = to_holder || (detour && metadata.check == config::ForwardCheck::none);
    const auto check = checks_key ? config::ForwardCheck::key : metadata.check;
    if (check != config::ForwardCheck::key) {
      write_check(check, context.view->ring->digest(), check_);
      add("Ringside-Check", check_);
    }
  }
  write_metadata(metadata, hops, version_of(request.http()), metadata_);
  head_.fields.push_back({"Ringside-Passport", metadata_, http::Name::ringside_passport});
  if (hops > 1 || !metadata.via.empty()) head_.fields.push_back({"Via", via_, http::Name::via});
}

// Adds what remains of the caller's timeout and retry limit. If either header is omitted, the next member
// uses its own configuration.
void UpstreamHead::add_timeout_and_retries(const IncomingRequest& request, const Context& context,
                                           const forward::Request& state) {
  if (request.has_caller_timeout()) {
    const auto left = std::chrono::duration_cast<Millis>(state.deadline() - Clock::now());
    timeout_ = std::to_string(std::max<std::int64_t>(left.count(), 1)) + "ms";
    head_.fields.push_back({"Ringside-Timeout", timeout_});
  }
  const int repeats_left = state.routing().repeats_left();
  if (request.metadata.retries >= 0 || repeats_left != context.config.forward.retry.max) {
    retry_ = std::to_string(repeats_left);
    head_.fields.push_back({"Ringside-Retry", retry_});
  }
}

void UpstreamHead::remove(http::Name name) {
  client_fields_ -=
      std::erase_if(head_.fields, [name](const http::Field& field) { return field.known == name; });
}

void UpstreamHead::add_app_headers(const IncomingRequest& request, Context& context,
                                   const forward::Request& state, bool body_ended) {
  const api::View& view = *context.view;
  const forward::Routing& routing = state.routing();
  // For a ConnectionEvent, the feature adds these headers, because it knows the site that the client
  // connected to.
  if ((request.is_own() || request.is_delivery()) && !request.event)
    http::make_internal(head_, view.app_settings.origin);
  if (key_ != request.key && is_grpc(request.http().fields)) {
    binary_key_ = encode_base64(request.key);
    head_.fields.push_back({"Ringside-Key-Bin", binary_key_});
  }
  add("Ringside-Owner", routing.preferred() ? routing.owner() : view.name);
  if (const auto since = request.has_key() ? view.ownership->since(routing.key_hash()) : 0; since != 0) {
    if (std::exchange(printed_owner_since_, since) != since) owner_since_ = std::to_string(since);
    add("Ringside-Owner-Since", owner_since_);
  }
  // Ringside-Deadline is sent only if the deadline is final. Unless the caller has set a timeout, each piece
  // of the request body extends the deadline. A route that has disabled its timeout has no deadline at all.
  if (request.has_caller_timeout() || (body_ended && request.response_time(context) < limits::timeout_max)) {
    deadline_ = context.deadlines.at(state.deadline());
    add("Ringside-Deadline", deadline_);
  }
  // The session suffix identifies this member. The app appends it to the session ids that it puts in bodies
  // and URLs.
  if (request.metadata.session)
    if (const auto suffix = api::session_suffix_of(view, view.name); !suffix.empty())
      add("Ringside-Session-Suffix", suffix);
  app_token_ = context.app_token;
  if (app_token_) add("Ringside-App-Token", *app_token_);
}

}  // namespace ringside::worker

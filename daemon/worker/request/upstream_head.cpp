#include "daemon/worker/request/upstream_head.hpp"

#include <algorithm>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/request/state_fields.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {

using config::AppProtocol;

void UpstreamHead::begin(const Context& context, const IncomingRequest& request) {
  http::encode_value(request.key, key_);
  via_ = request.passport.via;
  append_via(via_, version_of(request.http()), context.view->name);
}

void UpstreamHead::compose(Towards towards, Context& context, const IncomingRequest& request,
                           const forward::Request& state, bool body_ended, bool detour) {
  if (view_ != context.view) view_ = context.view;
  const bool to_app = towards == Towards::app, to_ringside = towards == Towards::ringside;
  const AppProtocol app_protocol = context.view->app_settings.protocol;
  const http::RequestHead& from = request.http();
  const Passport& passport = request.passport;
  head_.method = from.method;
  head_.target = from.target;
  head_.authority = from.authority;
  head_.framing = from.framing;
  head_.takes_trailers = from.takes_trailers;
  const bool switchable = to_app ? app_protocol == AppProtocol::http1 : to_ringside;
  head_.upgrade = switchable ? from.upgrade : std::string_view();
  auto& fields = head_.fields;
  fields.assign(from.fields.begin(), from.fields.end());
  const int hops = passport.hops + (to_app ? 0 : 1);
  hops_ = std::to_string(hops);
  // HTTP/2 needs an authority; an HTTP/1.0 request may have none.
  if (head_.authority.empty() && (!to_app || app_protocol == AppProtocol::h2c))
    head_.authority = context.view->name;
  if (!to_ringside && !passport.client.empty()) put_forwarded(head_, passport.client, passport.secured);
  if (!request.key.empty() && (to_ringside || !passport.keyless))
    fields.push_back({"Ringside-Key", key_, http::Name::ringside_key});
  if (to_ringside) {
    add_metadata(request, context, state, hops, detour);
  } else {
    add("Ringside-From", passport.from);
    fields.push_back({"Ringside-Hops", hops_, http::Name::ringside_hops});
    fields.push_back({"X-Request-Id", passport.request_id, http::Name::x_request_id});
    fields.push_back({"Via", via_, http::Name::via});
  }
  if (state.awaits_continue()) fields.push_back({"Expect", "100-continue", http::Name::expect});
  if (!passport.max_forwards.empty()) fields.push_back({"Max-Forwards", passport.max_forwards});
  if (to_app) {
    add_for_app(request, context, state, body_ended);
  } else {
    add_limits(request, context, state);
  }
}

// Adds what the next ringside cannot know: the options of the request's route and caller.
void UpstreamHead::add_metadata(const IncomingRequest& request, const Context& context,
                                const forward::Request& state, int hops, bool detour) {
  const Passport& passport = request.passport;
  if (passport.keyless) head_.fields.push_back({"Ringside-Keyless", "1"});
  if (passport.session) {
    session_ = routes::print_session(*passport.session);
    add("Ringside-Session", session_);
  }
  if (passport.held) add("Ringside-Held", "1");
  if (!passport.callers.empty()) add("Ringside-Call-Chain", passport.callers);
  if (passport.of_state) {
    add("Ringside-State-Call", "1");
    if (!passport.state_ttl.empty())
      head_.fields.push_back({"Ringside-State-TTL", passport.state_ttl, http::Name::ringside_state_ttl});
    if (!passport.alarm.empty())
      head_.fields.push_back({"Ringside-Alarm", passport.alarm, http::Name::ringside_alarm});
  }
  const bool to_holder = state.routing().to_holder() && !detour;  // a member on a detour is not the holder
  if (request.stays()) add("Ringside-Stay", to_holder ? "held" : "1");
  // Ringside-Visit is a separate field, so that an older version serves the visit as a request that stays
  // instead of refusing it.
  if (!request.stays() && to_holder) {
    add("Ringside-Stay", "held");
    add("Ringside-Visit", "1");
  }
  if (passport.secured && !passport.client.empty()) head_.fields.push_back({"Ringside-Secured", "1"});
  if (passport.patience) {
    patience_ = print_duration(*passport.patience);
    head_.fields.push_back({"Ringside-Patience", patience_});
  }
  if (!request.node.empty()) {
    add("Ringside-Node", request.node);
  } else {
    // A member that is to pass the request on must not serve it, and a former holder has to refuse it.
    const bool unchecked = passport.check == config::ForwardCheck::none;
    const auto check =
        (detour || state.routing().to_holder()) && unchecked ? config::ForwardCheck::key : passport.check;
    if (check != config::ForwardCheck::key) {
      write_check(check, context.view->ring->digest(), check_);
      add("Ringside-Check", check_);
    }
  }
  write_passport(passport, hops, version_of(request.http()), passport_);
  head_.fields.push_back({"Ringside-Passport", passport_, http::Name::ringside_passport});
  if (hops > 1 || !passport.via.empty()) head_.fields.push_back({"Via", via_, http::Name::via});
}

// Adds the remainder of the caller's limits. For limits that the caller did not set, the next member uses its
// own configuration.
void UpstreamHead::add_limits(const IncomingRequest& request, const Context& context,
                              const forward::Request& state) {
  if (request.is_limited()) {
    const auto left = std::chrono::duration_cast<Millis>(state.deadline() - Clock::now());
    timeout_ = std::to_string(std::max<std::int64_t>(left.count(), 1)) + "ms";
    head_.fields.push_back({"Ringside-Timeout", timeout_});
  }
  const int repeats_left = state.routing().repeats_left();
  if (request.passport.retries >= 0 || repeats_left != context.config.forward.retry.max) {
    retry_ = std::to_string(repeats_left);
    head_.fields.push_back({"Ringside-Retry", retry_});
  }
}

// If the value is too long or not valid for a field, the app has to read it with GET /v1/state/{key}.
void UpstreamHead::add_state(const state::Seen& seen) {
  state_version_ = state::to_string(seen.version);
  add("Ringside-State-Version", state_version_);
  if (!seen.value) return;
  const std::string& text = seen.value->bytes;
  if (fits_header(text, head_))
    return head_.fields.push_back({"Ringside-State", text, http::Name::ringside_state});
  state_length_ = std::to_string(text.size());
  add("Ringside-State-Length", state_length_);
}

UpstreamHead::Size UpstreamHead::size() const {
  Size size{.all = head_.method.size() + head_.target.size() + head_.authority.size() + 24};
  for (const auto& field : head_.fields) {
    size.all += field.name.size() + field.value.size() + 4;
    if (field.known == http::Name::ringside_state) size.value = field.value.size();
  }
  return size;
}

void UpstreamHead::add_for_app(const IncomingRequest& request, Context& context,
                               const forward::Request& state, bool body_ended) {
  const api::View& view = *context.view;
  const forward::Routing& routing = state.routing();
  if (key_ != request.key && is_grpc(request.http().fields)) {
    binary_key_ = encode_base64(request.key);
    head_.fields.push_back({"Ringside-Key-Bin", binary_key_});
  }
  add("Ringside-Owner", routing.preferred() ? routing.owner() : view.name);
  add("Ringside-Version", view.ring_version);
  const bool keyed = !request.key.empty() && !request.passport.keyless;
  if (const auto since = keyed ? view.tenure->since(routing.key_hash()) : 0; since != 0) {
    since_ = std::to_string(since);
    add("Ringside-Owner-Since", since_);
  }
  // Without a caller's timeout, time counts from the last piece of the body, so there is no deadline until
  // the body is complete. There is also none if the route has disabled its timeout.
  if (request.is_limited() || (body_ended && request.response_time(context) < limits::timeout_max)) {
    deadline_ = context.deadlines.at(state.deadline());
    add("Ringside-Deadline", deadline_);
  }
  // For ids that the app puts into bodies and URLs.
  if (request.passport.session)
    if (const auto mark = api::session_mark_of(view, view.name); !mark.empty())
      add("Ringside-Session-Mark", mark);
  if (request.ticket != 0) {
    callers_ = request.passport.callers;
    if (!callers_.empty()) callers_ += ' ';
    append_hex(callers_, request.ticket, 16);
    add("Ringside-Call-Chain", callers_);
  }
  if (request.state) add_state(*request.state);
  if (request.alarm) {
    alarm_ = rfc3339_text(*request.alarm);
    head_.fields.push_back({"Ringside-Alarm", {alarm_.data(), alarm_.size()}, http::Name::ringside_alarm});
  }
  app_token_ = context.app_token;
  if (app_token_) add("Ringside-App-Token", *app_token_);
  fit_head(head_, request.http().fields.size());
  // With grpc-timeout the app's server would end the stream, and so the turn, while the handler still runs.
  if (request.ticket != 0) remove_fields(head_, http::Name::grpc_timeout);
}

}  // namespace ringside::worker

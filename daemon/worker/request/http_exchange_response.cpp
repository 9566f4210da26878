// Passes the response of an attempt on to the client, or to the member that forwarded the request.
#include <algorithm>
#include <functional>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/held_keys.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/request/http_exchange.hpp"
#include "daemon/worker/request/reply_links.hpp"
#include "daemon/worker/upstream/breakers.hpp"

namespace ringside::worker {
namespace {

using api::Code;

// The member does not serve the key, so the owner is looked up again. All these codes mean `executed: no`.
bool is_look_again(Code code) {
  return code == Code::not_owner || code == Code::not_joined || code == Code::draining;
}

// The member no longer serves its sessions or the keys that it held. A member that is only overloaded keeps
// them.
bool ends_sessions(Code code) {
  return is_look_again(code) || code == Code::app_down || code == Code::unknown_node;
}

bool is_event_stream(std::string_view content_type) {
  return content_type.starts_with("text/event-stream");
}

}  // namespace

// RFC 9110 15.2: interim responses are passed on, a 100 only to a client that waits for it.
void HttpExchange::interim(http::ResponseHead& head) {
  warn_of_fields(head.fields, "it is in an interim response");
  if (head.status == 100) {
    if (request_.awaits_continue()) carry_out(forward::AllowBody{});
    return;
  }
  // Only another ringside reports what a call waits for. The same field from the app is ignored.
  const ReplyNotes notes = take_reply(head);
  if (notes.waits && !request_.at_app()) return take_waits(*notes.waits);
  if (reply_room() > 0) downstream_->send_interim(head);
}

// Handles a refusal by another ringside that is not to be passed on to the client. Returns true in that case:
// the request has been retried or answered.
bool HttpExchange::takes_refusal(const ReplyNotes& notes) {
  const api::CodeRow* refusal = notes.error.empty() ? nullptr : api::find_row(notes.error);
  if (refusal == nullptr) return false;
  const Code code = refusal->code;
  // These refusals by the relaying member of a detour say nothing about the session's host. The client gets
  // its other refusals, such as `overloaded`.
  if (detour_ && !asked_.session_host.empty() && notes.served_by != asked_.session_host &&
      (ends_sessions(code) || code == Code::peer_unreachable || code == Code::circuit_open)) {
    failed(forward::Outcome::not_executed, refusal->name);
    return true;
  }
  const bool to_holder = request_.routing().to_holder();
  const bool look_again = asked_.session_host.empty() && !to_holder
                              ? is_look_again(code) && asked_.node.empty()
                              : ends_sessions(code);
  if (look_again) {
    if (to_holder && !detour_) context_.held_keys->forget(asked_.key);
    failed(forward::Outcome::ring_differs, refusal->name);
    return true;
  }
  const bool too_many = code == Code::key_queue_full || code == Code::overloaded;
  if (too_many && request_.routing().has_waited() && body_.replayable()) {
    context_.admission->leave_app(*this);
    failed(forward::Outcome::not_executed, refusal->name);
    return true;
  }
  // "executed: no" is true of this attempt, but not of the request.
  if (refusal->executed_maybe || !request_.routing().executed_maybe()) return false;
  answer(problem(code, "an earlier try was lost under way, and " + request_.routing().owner() +
                           " answered the last one with " + std::string(refusal->name)));
  return true;
}

void HttpExchange::reply(http::ResponseHead& head, bool end) {
  if (uses_state()) return settle(head, end);
  warn_of_fields(head.fields, why_no_state());
  const ReplyNotes notes = take_reply(head);
  if (!request_.at_app() && takes_refusal(notes)) return;
  pass_on(head, notes, end);
}

bool HttpExchange::is_answered_by_app() const {
  return request_.at_app() && !asked_.passport.of_state && asked_.other_app.empty();
}

std::string_view HttpExchange::why_no_state() const {
  if (context_.config.state.store.empty()) return "no state is kept (state.store is not set)";
  if (asked_.actor) return "an actor's state is changed by Dapr's API";
  return "the request has no key, or its route has `session`";
}

// Logs each Ringside-* field of the app that has no effect. `why_not_state` is empty if state fields apply.
void HttpExchange::warn_of_fields(const std::vector<http::Field>& fields, std::string_view why_not_state) {
  if (!is_answered_by_app()) return;
  for (const auto& field : fields) {
    if (!http::is_ringside(field.known)) continue;
    if (!is_state_field(field.known))
      warn_of_field(field.name, "a response can have Ringside-State, Ringside-State-TTL and Ringside-Alarm");
    else if (!why_not_state.empty())
      warn_of_field(field.name, why_not_state);
  }
}

// The key is not logged: it may be a session's secret.
void HttpExchange::warn_of_field(std::string_view name, std::string_view cause) {
  const std::hash<std::string_view> hash;
  const auto kind = cause.substr(0, cause.find(':'));  // sizes and times follow, which differ each time
  auto& paces = context_.response_fields;
  if (!paces[(hash(name) ^ hash(kind)) % paces.size()].due(Clock::now())) return;
  obs::log(obs::Level::warn, "response_field_ignored",
           {{"field", name}, {"cause", cause}, {"request_id", asked_.passport.request_id}});
}

void HttpExchange::pass_on(http::ResponseHead& head, const ReplyNotes& notes, bool end) {
  if (handle_ == nullptr) return finish();
  const bool at_app = request_.at_app();
  const Instant now = Clock::now();
  const std::string_view content_type = notes.content_type;
  LinkStore links;
  routes::Store session_values;
  add_fields(head, notes, now, links, session_values);

  context_.metrics.request_seconds.observe_us(static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::microseconds>(now - started_).count()));
  if (request_.routing().rerouted()) context_.metrics.reroutes.add();
  if (!at_app && !detour_) context_.breakers->answered(request_.routing().owner_address());
  context_.admission->leave_key(*this);
  if (end) {
    finish();
    return downstream_->send_reply(head, true);
  }
  context_.restart_queue->leave(*this);
  visit_key(false);  // the turn is over
  const bool events = is_event_stream(content_type), grpc = is_grpc_type(content_type);
  const bool measured = head.framing.kind == http::BodyKind::length;
  ending_ = grpc ? Ending::grpc_status : events && !measured ? Ending::anywhere : Ending::none;
  if (head.status == 101) {
    begin_upgrade(head.upgrade);
    request_.upgraded(now);
  } else {
    request_.response_began(now, events || grpc);
    if (ending_ == Ending::anywhere) join_open();
  }
  set_timer();
  downstream_->send_reply(head, false);
  if (active() && !body_.ended()) downstream_->more_body();
}

// Adds the fields that tell the client how the request was routed.
void HttpExchange::add_fields(http::ResponseHead& head, const ReplyNotes& notes, Instant now,
                              LinkStore& links, routes::Store& session_values) {
  const bool at_app = request_.at_app();
  const forward::Routing& routing = request_.routing();
  std::string_view served_by = context_.view->name, hops = upstream_head_->hops();
  if (!at_app) {
    served_by = notes.served_by.empty() ? std::string_view(routing.owner()) : notes.served_by;
    if (!notes.hops.empty()) hops = notes.hops;
  }
  // A forwarding ringside assumes that this node served the request, at the hop count that it sent. It gets
  // these fields only if that is not the case.
  if (!asked_.from_member || !at_app) {
    head.fields.push_back({"Ringside-Served-By", served_by, http::Name::ringside_served_by});
    head.fields.push_back({"Ringside-Hops", hops, http::Name::ringside_hops});
  }
  if (const auto note = at_app ? repeat_note_ : notes.repeat; !note.empty())
    head.fields.push_back({"Ringside-Repeat", note, http::Name::ringside});
  if (!at_app && !notes.error.empty()) {
    head.fields.push_back({"Ringside-Error", notes.error});
    head.fields.push_back({"Ringside-Executed", notes.executed.empty() ? "maybe" : notes.executed});
  }
  // Rewrites links to the app itself, such as redirects, to use the route that the client came by.
  if (at_app) hide_app_address(head, context_.view->app_settings.address, links);
  if (!asked_.path_prefix.empty()) {
    const std::string_view authority = asked_.http().authority;
    add_path_prefix(head, asked_.path_prefix, authority.empty() ? context_.view->name : authority, links);
  }
  // Remembers the holder, so that the next request goes there directly.
  if (asked_.stays() && !at_app && !notes.served_by.empty() && notes.served_by != routing.owner())
    context_.held_keys->learn(asked_.key, notes.served_by, now);
  if (asked_.passport.session && at_app) count_session(context_, asked_, head, routing.key_hash());
  const bool refused = !at_app && !notes.error.empty() && api::find_row(notes.error) != nullptr;
  if (!asked_.sessions.empty() && !refused) mark_session(context_, asked_, head, served_by, session_values);
  add_routing_fields(head);
  if (!asked_.from_member && !notes.has_request_id)
    head.fields.push_back({"X-Request-Id", asked_.passport.request_id, http::Name::x_request_id});
  if (context_.config.observability.server_timing) {
    write_server_timing(now);
    head.fields.push_back({"Server-Timing", timing_});
  }
}

// Adds the fields for the caller of a request that was routed by key, whichever node generated the response.
void HttpExchange::add_routing_fields(http::ResponseHead& head) {
  if (asked_.from_member || !asked_.follows_ring()) return;
  const forward::Routing& routing = request_.routing();
  attempts_ = std::to_string(routing.attempts());
  if (!routing.owner().empty())
    head.fields.push_back({"Ringside-Owner", routing.owner(), http::Name::ringside});
  head.fields.push_back({"Ringside-Attempts", attempts_, http::Name::ringside});
  head.fields.push_back({"Ringside-Version", context_.view->ring_version, http::Name::ringside});
}

// Server-Timing (W3C): the app's time as measured by its node, and each node's time including the app's.
void HttpExchange::write_server_timing(Instant now) {
  const auto add = [this, now](Instant since) {
    const auto took = std::chrono::duration_cast<std::chrono::microseconds>(now - since).count();
    const auto fraction = std::to_string(took % 1000);
    timing_.append(std::to_string(took / 1000)).append(".");
    timing_.append(3 - fraction.size(), '0').append(fraction);
  };
  timing_.clear();
  if (request_.at_app()) {
    timing_ += "app;dur=";
    add(asked_app_);
    timing_ += ", ";
  }
  timing_.append("ringside;desc=\"").append(context_.view->name).append("\";dur=");
  add(started_);
}

std::size_t HttpExchange::reply_room() const {
  return waiting_reply_ ? reply_window() : downstream_->reply_room();
}

std::size_t HttpExchange::reply_window() const {
  if (!waiting_reply_) return room_beside(downstream_->reply_backlog());
  return room_beside(gathers() ? 0 : waiting_reply_->body.size());
}

std::size_t Downstream::reply_room() const {
  return room_beside(reply_backlog());
}

void Downstream::send_reply_body_of(net::Pipe& pipe) {
  std::string bytes;
  pipe.read(pipe.size(), bytes);
  send_reply_body(bytes);
}

void HttpExchange::reply_body_of(net::Pipe& pipe) {
  if (waiting_reply_) {
    pipe.read(pipe.size(), waiting_reply_->body);
    return reply_body_waits();
  }
  if (request_.piece_passed(Clock::now(), pipe.size())) set_timer();
  downstream_->send_reply_body_of(pipe);
}

void HttpExchange::reply_body(std::string_view data) {
  if (waiting_reply_) {
    waiting_reply_->body.append(data);
    return reply_body_waits();
  }
  if (upgrade_ != nullptr) return upgraded_reply(data);
  if (request_.piece_passed(Clock::now(), data.size())) set_timer();
  downstream_->send_reply_body(data);
}

void HttpExchange::reply_end(const http::Trailers& trailers) {
  if (waiting_reply_) {
    waiting_reply_->trailers.emplace().assign(trailers);
    if (gathers()) gathered_all();
    return;
  }
  if (upgrade_ != nullptr) return upgraded_reply_end();
  if (std::ranges::any_of(trailers, http::is_ringside, &http::Field::known))
    return end_with_late_fields(trailers);
  finish();
  downstream_->send_reply_end(trailers);
}

// A gRPC call whose change comes too late must fail, or its client would assume that the change was stored.
void HttpExchange::end_with_late_fields(const http::Trailers& trailers) {
  warn_of_fields(trailers,
                 asked_.state ? "it is a trailer, and the key's turn had ended before" : why_no_state());
  const bool loses_change = asked_.state && is_answered_by_app() && grpc_status_of({}, trailers) == "0" &&
                            std::ranges::any_of(trailers, is_state_field, &http::Field::known);
  if (!loses_change) return reply_end(without_own_fields(trailers));
  reply_end(
      {{"grpc-status", "2"},
       {"grpc-message",
        "ringside: the state in the app's trailers was not stored, because the call had become a stream; "
        "let the app send the state in its head"}});
}

void HttpExchange::reply_broken() {
  if (gathers()) {  // an incomplete response stores nothing
    waiting_reply_.reset();
    request_.response_settled();
    return failed(forward::Outcome::maybe_executed, "the app's answer broke off");
  }
  if (waiting_reply_) {
    waiting_reply_->broken = true;
    return;
  }
  finish();
  downstream_->abort_reply();
}

void HttpExchange::reply_drained() {
  if (request_.has_response()) attempt_.more_reply();
}

}  // namespace ringside::worker

// Handles one HTTP or gRPC request on listen.dapr, and translates its response into the one that daprd
// (Dapr's sidecar) would send. A turn is the exclusive right to handle a request for an actor.
#include "daemon/dapr/service/dapr_request.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/json/text.hpp"
#include "daemon/routes/callbacks.hpp"
#include "daemon/routes/header_key.hpp"
#include "daemon/routes/spellings.hpp"
#include "daemon/worker/exchange/own_response.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/request/route.hpp"
#include "daemon/worker/state/state_call.hpp"

namespace ringside::dapr {
namespace {

constexpr std::string_view api_version = "1.16.0+ringside." RINGSIDE_VERSION;  // reported as Dapr's version
constexpr std::size_t quoted_error_bytes = 8 * 1024;  // how much of an app's response an error may quote

// Size limit of a gRPC error text. Percent-encoding may triple it, and clients refuse headers above 8 KiB.
constexpr std::size_t rpc_error_bytes = 2 * 1024;

http::ResponseHead rpc_head() {
  http::ResponseHead head;
  head.status = 200;
  head.fields.push_back({"content-type", "application/grpc", http::Name::content_type});
  return head;
}

GrpcStatus rpc_status(const Error& error) {
  if (error.code == too_deep) return GrpcStatus::resource_exhausted;
  switch (error.status) {
    case 400: return GrpcStatus::invalid_argument;
    case 403: return GrpcStatus::permission_denied;
    case 409: return GrpcStatus::already_exists;
    case 413: return GrpcStatus::resource_exhausted;
    case 501: return GrpcStatus::unimplemented;
    default: return GrpcStatus::internal;
  }
}

Error too_large_error(std::string_view what) {
  return {.status = 413,
          .code = malformed,
          .message = std::string(what) + " has more than " + std::to_string(limits::rpc_message_bytes) +
                     " bytes, the limit of a gRPC message; use less data, or Dapr's HTTP API"};
}

Error unsupported_api_error(std::string_view instead) {
  return {.status = 501,
          .code = not_implemented,
          .message = "ringside does not implement this part of Dapr: " + std::string(instead)};
}

// Whether a header must not be forwarded. That applies to Dapr's API token, and to the headers that describe
// a gRPC message.
bool is_not_forwarded(const http::Field& field, bool is_rpc) {
  if (http::equals_ignore_case(field.name, "dapr-api-token")) return true;
  return is_rpc && (field.known == http::Name::content_type || field.known == http::Name::content_length ||
                    field.known == http::Name::te || field.name.starts_with("grpc-"));
}

// Returns non-null if `target` is /actors/TYPE/ID/method/{remind,timer}/..., which only ringside may call.
const routes::Callback* callback_among_methods(std::string_view target) {
  static const routes::Callbacks callbacks{routes::Callback::below("listen.dapr", "/method/remind/"),
                                           routes::Callback::below("listen.dapr", "/method/timer/")};
  for (int segment = 0; segment < 3; ++segment)
    target.remove_prefix(std::min(target.find('/', 1), target.size()));
  return routes::find_callback(callbacks, "PUT", target);
}

}  // namespace

DaprRequest::DaprRequest(Sidecar& sidecar, Downstream& client)
    : sidecar_(sidecar),
      context_(sidecar.context),
      client_(client),
      exchange_(context_, *this),
      host_check_timer_(context_.timers, [this] { check_for_host(); }) {}

void DaprRequest::begin(const http::RequestHead& head, const Client& client, bool end) {
  client_info_ = &client;
  route_.key.clear();
  method_ = head.method;
  is_head_request_ = head.method == "HEAD";
  body_ended_ = end;
  is_rpc_ = head.http2 && is_grpc(head.fields);
  buffers_reply_ = is_truncated_ = false;
  status_ = 0;
  reply_.clear();
  rpc_.reset();
  phase_ = Phase::none;
  if (client.guard != nullptr)
    if (const auto problem = client.guard->refusal(head))
      return fail({.status = problem->status.value_or(api::row(problem->code).status),
                   .code = malformed,
                   .message = problem->detail});
  if (is_rpc_) return await_message(head);
  target_ = read_target(head.target);
  dispatch(head, end);
}

void DaprRequest::await_message(const http::RequestHead& head) {
  if (!head.target.starts_with(service_path))
    return fail({.status = 501, .code = not_implemented, .message = "there is no service with this name"});
  rpc_name_ = head.target.substr(service_path.size());
  if (const auto refusal = refusal_of_rpc(rpc_name_)) return fail(*refusal);
  rpc_message_.clear();
  head_.assign(head);
  phase_ = Phase::receiving_message;
  if (body_ended_) begin_rpc();
}

void DaprRequest::dispatch(const http::RequestHead& head, bool end) {
  switch (target_.what) {
    case What::health: return reply_json(204, {});
    case What::metadata: return send_metadata();
    case What::unsupported_api: return fail(unsupported_api_error(target_.instead));
    case What::unknown:
      // Invocation through the dapr-app-id header is unsupported. It gets 501 because the caller would take a
      // 404 to come from the app.
      if (http::find(head.fields, "dapr-app-id"))
        return fail(
            unsupported_api_error("instead of the header dapr-app-id, use /v1.0/invoke/APP/method/PATH"));
      return fail({.status = 404, .code = "ERR_NOT_FOUND", .message = "there is nothing at this path"});
    case What::invoke:
      if (route_to_app(head)) start_exchange(head, end);
      return;
    case What::call:
      if (const routes::Callback* callback = callback_among_methods(target_.rest))
        return fail({.status = 403, .code = call_failed, .message = callback->refusal()});
      break;
    case What::state:
    case What::reminder:
    case What::timer: break;
  }
  // The id and the name become part of a path in the app. With "..", a call could reach another actor outside
  // of that actor's turn.
  const bool registers = target_.what != What::state && (method_ == "PUT" || method_ == "POST");
  if ((registers || target_.what == What::call) &&
      routes::has_parent_segment(rpc_ ? rpc_->path : head.target))
    return fail(
        {.status = 400, .code = malformed, .message = "an id or name must not have the segment '..'"});
  if (route_to_actor(head)) return start_exchange(head, end);
  // Waits for a member to announce the actor's type, because an app with that type may just be starting.
  if (&head != &head_.get()) head_.assign(head);
  phase_ = Phase::awaiting_host;
  give_up_at_ = Clock::now() + limits::actor_type_time;
  host_check_timer_.after(limits::actor_type_pause);
}

void DaprRequest::check_for_host() {
  if (route_to_actor(head_.get()))
    return start_exchange(head_.get(), body_ended_ && (!rpc_ || rpc_->body.empty()));
  if (Clock::now() < give_up_at_) return host_check_timer_.after(limits::actor_type_pause);
  const bool of_reminder = target_.what == What::reminder;
  fail({.status = of_reminder ? 403 : 500,
        .code = of_reminder ? not_hosted : error_code(target_.what, method_),
        .message = "no app in the cluster has actors of the type " + target_.actor.type});
}

// Sets route_ for the actor. Returns false if no member has actors of this type.
bool DaprRequest::route_to_actor(const http::RequestHead& head) {
  route_.key = key_of(target_.actor);
  route_.other_app.clear();
  route_.kind = Route::Kind::key;
  route_.upgrades = Upgrades::none;
  route_.calls_actor = target_.what == What::call;
  route_.endpoint = route_.calls_actor ? nullptr : &adapter_endpoint;
  route_.target =
      route_.endpoint != nullptr ? (rpc_ ? std::string_view(rpc_->path) : head.target) : target_.rest;
  if (target_.what == What::state) {
    route_.kind = Route::Kind::local;
    return true;
  }
  return place_of_actor(*context_.view, route_.key).rule != ownership::Place::Rule::no_host;
}

// Sets route_ for a service invocation. Returns false after sending an error response to the client.
bool DaprRequest::route_to_app(const http::RequestHead& head) {
  const std::string_view own_app_id = api::app_id_of(*context_.view);
  const bool is_own_app = target_.name == own_app_id;
  if (!is_own_app && sidecar_.other_apps.address_of(target_.name) == nullptr) {
    fail({.status = 404,
          .code = invocation_failed,
          .message = "there is no app '" + target_.name + "' here: this ringside's app is '" +
                     std::string(own_app_id) + "' (app.id), and dapr.apps has no entry with that name"});
    return false;
  }
  route_ = {};
  const auto found = routes::header_key(head, route_.key);
  if (found == routes::Found::bad) {
    fail({.status = 400, .code = malformed, .message = std::exchange(route_.key, {})});
    return false;
  }
  if (found != routes::Found::yes) route_.key.clear();
  route_.target = is_own_app ? target_.rest : std::string(head.target);
  if (!is_own_app) {
    route_.kind = Route::Kind::local;
    route_.other_app = target_.name;
  } else {
    route_.kind = found == routes::Found::yes ? Route::Kind::key : Route::Kind::any;
  }
  return true;
}

void DaprRequest::start_exchange(const http::RequestHead& head, bool end) {
  phase_ = Phase::in_exchange;
  const bool is_actor_call = target_.what == What::call;
  http::RequestHead& sent = forwarded_head_;
  sent = head;
  std::erase_if(sent.fields, [this](const http::Field& field) { return is_not_forwarded(field, is_rpc_); });
  if (is_actor_call) sent.method = "PUT";
  if (!route_.other_app.empty()) sent.authority = *sidecar_.other_apps.address_of(route_.other_app);
  if (rpc_) {
    sent.method = rpc_->method;
    unsent_body_ = rpc_->body;
    sent.framing = {http::BodyKind::length, rpc_->body.size()};
    for (const auto& [name, value] : rpc_->headers)
      if (!is_not_forwarded({name, value}, false)) sent.fields.push_back({name, value});
    if (is_actor_call && !http::find(sent.fields, http::Name::content_type))
      sent.fields.push_back({"Content-Type", "application/octet-stream", http::Name::content_type});
  }
  if (is_actor_call) {
    if (sent.framing.kind == http::BodyKind::none) sent.framing = {http::BodyKind::length, 0};
    // Actor calls are not idempotent, so a call that may have run is never retried. A call that certainly has
    // not run is still retried.
    sent.fields.push_back({"Ringside-Retry", "0", http::Name::ringside_retry});
    if (!http::find(sent.fields, http::Name::actor_chain)) {
      new_chain_id_ = hex(context_.rng.next(), 16);
      append_hex(new_chain_id_, context_.rng.next(), 16);
      sent.fields.push_back({"Dapr-Reentrancy-Id", new_chain_id_});
    }
  }
  exchange_->start_from_client(sent, route_, *client_info_, end);
  if (rpc_) return more_body();
  if (!end) client_.more_body();
}

// --- the request's body

std::size_t DaprRequest::body_room() const {
  switch (phase_) {
    case Phase::receiving_message: return limits::stream_window_bytes;
    case Phase::in_exchange: return is_rpc_ ? 0 : exchange_->body_room();
    case Phase::none:
    case Phase::awaiting_host: return 0;
  }
  return 0;
}

void DaprRequest::body(std::string_view data) {
  if (phase_ == Phase::in_exchange) return exchange_->body(data);
  if (phase_ != Phase::receiving_message) return;
  rpc_message_ += data;
  if (rpc_message_.size() > prefix_bytes + limits::rpc_message_bytes) fail(too_large_error("the request"));
}

void DaprRequest::body_end(const http::Trailers& trailers) {
  body_ended_ = true;
  if (phase_ == Phase::receiving_message) return begin_rpc();
  if (phase_ == Phase::in_exchange && !is_rpc_) exchange_->body_end(trailers);
}

void DaprRequest::begin_rpc() {
  phase_ = Phase::none;
  const auto message = unframe(rpc_message_);
  if (!message) return fail(message.error());
  auto rpc = read_rpc(rpc_name_, *message);
  if (!rpc) return fail(rpc.error());
  rpc_ = std::move(*rpc);
  target_ = rpc_->target;
  method_ = rpc_->method;
  dispatch(head_.get(), rpc_->body.empty());
}

void DaprRequest::more_body() {
  if (!rpc_) return client_.more_body();
  exchange_.send_body(unsent_body_);
}

void DaprRequest::drained() {
  if (phase_ == Phase::in_exchange) exchange_->reply_drained();
}

void DaprRequest::cancel() {
  host_check_timer_.cancel();
  phase_ = Phase::none;
  exchange_.leave();
}

// --- the response

void DaprRequest::send_continue() {
  if (!rpc_) client_.send_continue();
}

void DaprRequest::send_interim(const http::ResponseHead& head) {
  if (!rpc_) client_.send_interim(head);
}

// If an actor responds with an error, the caller gets status 500, with the app's status and body in the error
// message.
void DaprRequest::send_reply(const http::ResponseHead& head, bool end) {
  const auto error = http::find(head.fields, http::Name::ringside_error);
  is_ringside_error_ = error.has_value();
  is_too_deep_ = target_.what == What::call && error == api::row(api::Code::loop).name;
  buffers_reply_ = is_rpc_ || is_ringside_error_ || (target_.what == What::call && head.status / 100 != 2);
  if (!buffers_reply_) return client_.send_reply(head, end);
  status_ = head.status;
  if (end) send_buffered_reply();
}

void DaprRequest::send_reply_body(std::string_view data) {
  if (!buffers_reply_) return client_.send_reply_body(data);
  const std::size_t most = status_ / 100 == 2 ? limits::rpc_message_bytes : quoted_error_bytes;
  is_truncated_ = is_truncated_ || data.size() > most - reply_.size();
  reply_ += data.substr(0, most - reply_.size());
}

void DaprRequest::send_reply_end(const http::Trailers& trailers) {
  if (!buffers_reply_) return client_.send_reply_end(trailers);
  send_buffered_reply();
}

void DaprRequest::abort_reply() {
  if (!buffers_reply_) return client_.abort_reply();
  status_ = 500;
  reply_ = "the response was cut off";
  send_buffered_reply();
}

std::size_t DaprRequest::reply_backlog() const {
  return buffers_reply_ ? 0 : client_.reply_backlog();
}

void DaprRequest::send_buffered_reply() {
  if (status_ / 100 == 2 && !is_ringside_error_)
    return is_truncated_ ? fail(too_large_error("the response")) : reply_rpc(reply_);
  // An error from ActorStorage keeps its status. All other errors are reported as 500.
  const bool is_storage_error = !is_ringside_error_ && target_.what != What::call;
  fail({.status = is_storage_error ? status_ : 500,
        .code = is_too_deep_ ? too_deep : error_code(target_.what, method_),
        .message = error_message()});
}

std::string DaprRequest::error_message() const {
  const auto members = json::members_of(reply_);
  if (is_ringside_error_ || target_.what != What::call) {
    const auto text = members
                          ? json::string_of(json::member(*members, is_ringside_error_ ? "detail" : "message"))
                          : std::nullopt;
    return text.value_or(reply_);
  }
  return "error from actor service: (status: " + std::to_string(status_) + ") " + reply_ +
         (is_truncated_ ? " ..." : "");
}

void DaprRequest::send_metadata() {
  if (is_rpc_) return reply_rpc(metadata_message(api::app_id_of(*context_.view), api_version));
  std::string active;
  Actors::Counts counts;
  sidecar_.service.use_all([&counts](const Actors& actors) {
    for (const auto& [type, count] : actors.count()) counts[type] += count;
  });
  const AppConfig* const app = app_of(*context_.view);
  if (app != nullptr)
    for (const auto& type : app->types) {
      const auto count = counts.find(type.keys);
      active += (active.empty() ? R"({"type":)" : R"(,{"type":)") + json::quoted(type.name) + R"(,"count":)" +
                std::to_string(count == counts.end() ? 0 : count->second) + "}";
    }
  reply_json(200, R"({"id":)" + json::quoted(api::app_id_of(*context_.view)) + R"(,"runtimeVersion":")" +
                      std::string(api_version) + R"(","enabledFeatures":[],"components":[],"actors":[)" +
                      active + R"(],"actorRuntime":{"runtimeStatus":"RUNNING","hostReady":)" +
                      (app != nullptr ? "true" : "false") + R"(,"activeActors":[)" + active + "]}}");
}

void DaprRequest::reply_json(int status, std::string json) {
  phase_ = Phase::none;
  send_whole(client_, {.status = status, .body = std::move(json)}, is_head_request_);
}

void DaprRequest::fail(const Error& error) {
  if (!is_rpc_) return reply_json(error.status, to_json(error));
  phase_ = Phase::none;
  http::ResponseHead head = rpc_head();
  const std::string status = std::to_string(static_cast<int>(rpc_status(error)));
  const std::string text = encode_grpc_message(std::string_view(error.message).substr(0, rpc_error_bytes));
  head.fields.push_back({"grpc-status", status});
  head.fields.push_back({"grpc-message", text});
  client_.send_reply(head, true);
}

// Ends a gRPC call successfully. `data` is wrapped in a Protobuf message; for GetMetadata it already is one.
void DaprRequest::reply_rpc(std::string_view data) {
  phase_ = Phase::none;
  client_.send_reply(rpc_head(), false);
  const std::string message = rpc_->reply == Reply::data ? data_message(data) : std::string();
  client_.send_reply_body(frame(rpc_->reply == Reply::metadata ? data : std::string_view(message)));
  client_.send_reply_end({{"grpc-status", "0"}});
}

}  // namespace ringside::dapr

// The common code of API calls that a key's owner serves without the app. A turn is the exclusive right to
// handle a request for a key. A handoff request is one that the key's former owner serves, because it has yet
// to release the key.
#include "daemon/worker/state/key_call.hpp"

#include <algorithm>
#include <utility>

#include "daemon/worker/exchange/own_response.hpp"

namespace ringside::worker {

Result<api::Query, api::Problem> query_of(std::string_view target) {
  take_until(target, '?');
  auto query = api::Query::parse(target);
  if (!query) return api::Problem{api::Code::bad_request, query.error()};
  return std::move(*query);
}

Result<int, api::Problem> page_limit(const api::Query& query) {
  const auto limit = query.get("limit");
  if (!limit) return limits::state_list;
  if (const auto most = parse_integer(*limit); most && *most >= 1 && *most <= limits::state_list)
    return static_cast<int>(*most);
  return api::Problem{
      api::Code::bad_request,
      "limit must be a number from 1 to " + std::to_string(limits::state_list) + ", not " + quote(*limit)};
}

api::Problem no_store() {
  return {.code = api::Code::not_found,
          .detail = "there is no store (state.store is not set)",
          .remedy = "Set state.store, or start the app with `ringside run --state`."};
}

std::optional<api::Problem> validate_key(std::string_view encoded) {
  if (encoded.size() <= limits::state_key_bytes) return std::nullopt;
  return api::Problem{.code = api::Code::bad_key,
                      .detail = "keys with state are limited to " + std::to_string(limits::state_key_bytes) +
                                " bytes after percent-encoding"};
}

keys::OwnCallId call_id_of(HttpExchange& exchange) {
  keys::OwnCallId id = keys::parse_call_id(exchange.request().metadata.call_id);
  if (id && exchange.forwarding().routing().executed_maybe()) id.is_repeat = true;
  return id;
}

void KeyCall::serve(const CallScope& scope) {
  if (auto validation_error = validate_key(owner_.upstream_head().key()))
    return owner_.answer(std::move(*validation_error));
  if (context_.store == nullptr) return owner_.answer(no_store());
  attach(owner_.attempt());
  scope_ = scope;
  view_index_ = context_.view->index;
  is_replying_ = false;
  start(owner_.request(), owner_.request_body().empty());
  if (is_active()) owner_.send_buffered_body();
  // Accepting the attempt lets the client send more of the body than the retry buffer holds.
  if (is_active() && !owner_.body_finished()) owner_.accepted();
}

// Returns a function that checks whether the call has become a handoff request, because the key may have
// moved while the call's body was arriving.
std::function<RowEdit::Handoff()> KeyCall::handoff_test() {
  return [this] {
    const forward::Routing& routing = owner_.forwarding().routing();
    if (context_.view->index == view_index_ && !routing.to_holder()) return RowEdit::Handoff::no;
    const forward::Cluster cluster = owner_.facts().cluster;
    if (!cluster.is_handoff && routing.is_ours(cluster)) return RowEdit::Handoff::no;
    // If only this member has lost the store, a change must wait for the new owner to store it. But a call
    // from a running turn must not wait, because the key is not released until that turn ends.
    const bool waits = context_.key_service->store.fails_only_here && !may_come_from_turn();
    return waits ? RowEdit::Handoff::only_reads : RowEdit::Handoff::yes;
  };
}

// Any call made at this node may come from a turn, because a handler may have omitted Ringside-Call-Chain.
bool KeyCall::may_come_from_turn() const {
  const IncomingRequest& call = request();
  if (!call.from_member || call.metadata.from == context_.view->name) return true;
  return context_.key_service->with_key(call.key, [&call](const keys::Table& table) {
    return table.has_caller(call.key, call.metadata.callers);
  });
}

void KeyCall::reply(http::ResponseHead head, std::string body, http::Trailers trailers) {
  trailers_ = std::move(trailers);
  is_replying_ = true;
  reply_body_ = std::move(body);
  reply_bytes_sent_ = 0;
  const bool may_have_body = !http::has_no_body(head.status);
  if (may_have_body) head.framing = {http::BodyKind::length, reply_body_.size()};
  const bool is_head_only = !may_have_body || reply_body_.empty() || owner_.request().to_head();
  if (is_head_only) {
    if (owner_.request().to_head()) head.framing.kind = http::BodyKind::none;
    return detach().reply(head, true);
  }
  exchange()->reply(head, false);
  more_reply();
}

void KeyCall::reply_text(int status, std::string body, std::string_view type) {
  http::ResponseHead head;
  head.status = status;
  if (!body.empty()) head.fields.push_back({"Content-Type", type, http::Name::content_type});
  reply(std::move(head), std::move(body));
}

// The data and its type may come from the app's users. A browser must neither run it with the API's origin, nor
// let another site load it as a script or an image.
void KeyCall::reply_stored_data(std::string bytes, std::string_view type, std::vector<http::Field> fields) {
  http::ResponseHead head;
  head.status = 200;
  head.fields = std::move(fields);
  head.fields.push_back(
      {"Content-Type", type.empty() ? "application/octet-stream" : type, http::Name::content_type});
  head.fields.push_back({"Content-Security-Policy", "sandbox"});
  head.fields.push_back({"X-Content-Type-Options", "nosniff"});
  head.fields.push_back({"Cross-Origin-Resource-Policy", "same-origin"});
  reply(std::move(head), std::move(bytes));
}

void KeyCall::more_reply() {
  while (is_active() && is_replying_ && reply_bytes_sent_ < reply_body_.size()) {
    const std::size_t count = std::min(exchange()->reply_room(), reply_body_.size() - reply_bytes_sent_);
    if (count == 0) return;
    const auto piece = std::string_view(reply_body_).substr(reply_bytes_sent_, count);
    reply_bytes_sent_ += count;
    exchange()->reply_body(piece);
  }
  if (!is_active() || !is_replying_) return;
  std::string().swap(reply_body_);  // free the buffer, because this object outlives its request
  detach().reply_end(trailers_);
}

void KeyCall::respond(Result<api::Response, api::Problem> result) {
  if (!result) return refuse(std::move(result).error());
  http::ResponseHead head = head_of(*result);
  reply(std::move(head), std::move(result->body));
}

void KeyCall::refuse(api::Problem problem) {
  if (problem.code == api::Code::not_owner && !request().from_member)
    return detach().failed(
        problem.executed_maybe() ? forward::Outcome::maybe_executed : forward::Outcome::not_executed,
        problem.detail);
  detach().answer(std::move(problem));
}

}  // namespace ringside::worker

// Serves /v1/state and /v1/alarms. A turn is the exclusive right to handle a request for a key. Reads may
// share one turn and run concurrently, in which case only the first of them can change the state.
#include "daemon/worker/state/state_call.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <utility>

#include "daemon/api/admin.hpp"
#include "daemon/api/state_keys.hpp"
#include "daemon/base/assert.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/key_service/store_threads.hpp"
#include "daemon/worker/state/adapter.hpp"
#include "daemon/worker/state/effects_call.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

using api::Code;
using keys::Version;

// Whether an If-Match or If-None-Match list (RFC 9110 13.1) matches the state. A tag is a quoted version.
bool matches_etag(std::string_view list, const keys::StateSnapshot& snapshot) {
  if (list == "*") return snapshot.value != nullptr;
  const std::string etag = '"' + to_string(snapshot.version) + '"';
  while (!list.empty()) {
    auto tag = http::next_element(list);
    if (tag.starts_with("W/")) tag.remove_prefix(2);
    if (tag == etag) return true;
  }
  return false;
}

constexpr std::string_view state_path = "/v1/state", alarms_path = "/v1/alarms";
constexpr std::string_view repeat_erasure = "Repeat the call, which continues where this one stopped.";

constexpr Endpoint state_endpoints[] = {
    {.path = state_path,
     .paths = Endpoint::Paths::key_rest,
     .methods = "POST",  // an erasure
     .make_call = make_call<StateCall>,
     .changes_value = true,
     .needs_no_app = true,
     .is_in_history = true},
    {.path = state_path,
     .paths = Endpoint::Paths::key_rest,
     .make_call = make_call<StateCall>,
     .changes_value = true,
     .is_in_history = true},
    {.path = alarms_path, .paths = Endpoint::Paths::exact, .make_call = make_call<StateCall>},
    {.path = "/v1/effects",
     .paths = Endpoint::Paths::exact,
     .make_call = make_call<EffectsCall>,
     .body_max = limits::effects_body_bytes,
     .joins = Endpoint::Joins::any_key,
     .needs_no_app = true},
};

}  // namespace

const Endpoint adapter_endpoint{
    .path = {}, .make_call = make_call<StateCall>, .joins = Endpoint::Joins::never, .is_in_history = true};

std::span<const Endpoint> core_endpoints() {
  return state_endpoints;
}

Result<StateCall::Method, api::Problem> StateCall::method_of(const http::RequestHead& head) {
  if (head.method == "GET") return Method::get;
  if (head.method == "HEAD") return Method::head;
  if (head.method == "PUT") return Method::put;
  const auto query = query_of(head.target);
  if (!query) return query.error();
  if (head.method == "POST" && query->flag("erase")) return Method::erase;
  if (head.method != "DELETE")
    return api::Problem{.code = Code::method_not_allowed,
                        .detail = "a key's state supports GET, PUT, DELETE, and POST with ?erase=true"};
  if (query->get("erase") || query->get("all"))
    return api::Problem{.code = Code::bad_request,
                        .detail = "DELETE does not erase stored responses; nothing was deleted",
                        .remedy = "Send POST /v1/state/{key}?erase=true."};
  return Method::remove;
}

void StateCall::start(const IncomingRequest& request, bool end) {
  precondition_failed_ = is_unchecked_ = false;
  erased_.reset();
  key_ = request.key;
  call_chain_ = request.metadata.callers;
  span_ = scope_.span;
  const http::RequestHead& head = request.http();
  // Serving an adapter's call as /v1/state could destroy the key's value.
  if (request.endpoint == nullptr || request.endpoint == &adapter_endpoint)
    return refuse({.code = Code::not_found,
                   .detail = context_.view->name + " has no adapter for this request; nothing was changed",
                   .remedy = "Give all members of the cluster the same listeners."});
  if (key_.empty() && (head.method == "GET" || head.method == "HEAD")) return reply_with_list(head.target);
  if (key_.empty())
    return refuse({.code = Code::bad_key,
                   .detail = "the key is empty; nothing was changed",
                   .remedy = "Put the key in the path: /v1/state/{key}."});
  const auto method = method_of(head);
  if (!method) return refuse(method.error());
  method_ = *method;
  transaction_id_ = method_ == Method::erase ? 0 : scope_.transaction_id;
  const auto field = [&](std::string_view name) {
    return std::string(http::find(head.fields, name).value_or(""));
  };
  content_type_ = field("content-type");
  if (!std::ranges::all_of(content_type_, [](char c) { return c >= 0x20 && c < 0x7f; }))
    content_type_.clear();
  if (content_type_ == keys::own_type)
    return refuse({.code = Code::bad_request,
                   .detail = "the Content-Type " + content_type_ + " is reserved for ringside"});
  for (const std::string_view name : {"if-match", "if-none-match"})
    if (http::find(head.fields, name) == "")  // probably a script's unset variable; ignoring it is unsafe
      return refuse({.code = Code::bad_request, .detail = std::string(name) + " is empty; use an ETag or *"});
  if_match_ = field("if-match");
  if_none_match_ = field("if-none-match");
  lifetime_ = context_.config.state.ttl;
  if (const std::string& ttl = request.metadata.state_ttl; !ttl.empty()) {
    const auto time = parse_ttl(ttl);
    if (!time) return refuse({.code = Code::bad_request, .detail = "Ringside-State-TTL: " + time.error()});
    lifetime_ = *time;
  }
  alarm_.reset();
  if (const std::string& text = request.metadata.alarm; !text.empty()) {
    if (method_ == Method::erase)
      return refuse({.code = Code::bad_request,
                     .detail = "erasing deletes the alarm, so the call cannot have Ringside-Alarm"});
    const auto time = parse_alarm(text, context_.key_service->now().wall);
    if (!time) return refuse({.code = Code::bad_request, .detail = "Ringside-Alarm: " + time.error()});
    alarm_ = *time;
  }
  if (end) start_row_edit();
}

void StateCall::send_body(std::string_view) {
  if (!is_active()) return;
  const auto most = static_cast<std::size_t>(context_.config.state.value_max);
  if (method_ == Method::put && request_body().received() > most)
    return refuse(
        {.code = Code::state_too_large,
         .detail = "the value is larger than " + std::to_string(most) + " bytes (state.value_max)"});
}

void StateCall::send_end(const http::Trailers&) {
  if (is_active() && !is_replying()) start_row_edit();
}

// If an earlier call in the same turn has changed the value, responds with that value and returns true.
bool StateCall::try_reply_from_turn() {
  std::optional<keys::StateSnapshot> snapshot;
  context_.key_service->with_turn(transaction_id_, [&](keys::Transaction& turn) {
    if (turn.change && turn.change->value) snapshot = turn.snapshot;
  });
  if (snapshot) reply_with_result(*snapshot, snapshot->version);
  return snapshot.has_value();
}

void StateCall::start_row_edit() {
  if (transaction_id_ != 0 && !is_write() && try_reply_from_turn()) return;
  row_edit_.start(
      key_, is_write() ? RowEdit::Kind::change : RowEdit::Kind::read,
      [this](const keys::StateSnapshot& snapshot) { return make_change(snapshot); },
      [this](const RowEdit::End& end) {
        const keys::StateSnapshot snapshot = std::exchange(snapshot_, {});
        if (!end) return refuse(end.error());
        if (const auto earlier = row_edit_.earlier()) return finish_change({earlier->first}, earlier->second);
        reply_with_result(snapshot, *end);
      },
      {.turn = is_write() ? transaction_id_ : 0, .call = call_id(), .effects = scope_.effects});
}

bool StateCall::has_outdated_caller() const {
  return context_.key_service->with_key(
      key_, [this](const keys::Table& table) { return table.has_outdated_caller(key_, call_chain_); });
}

// Checks If-Match and If-None-Match. If the caller is a shared read and another read has changed the state
// first, it gets no 412. Its commit is rejected instead, and it runs again with an exclusive turn.
bool StateCall::meets_preconditions(const keys::StateSnapshot& snapshot) const {
  const bool matches = if_match_.empty() || matches_etag(if_match_, snapshot) ||
                       (transaction_id_ != 0 && has_outdated_caller());
  return matches && (if_none_match_.empty() || !matches_etag(if_none_match_, snapshot));
}

std::optional<keys::Change> StateCall::make_change(const keys::StateSnapshot& snapshot) {
  snapshot_ = snapshot;
  scope_.result->has_changed = false;
  precondition_failed_ = is_write() && !meets_preconditions(snapshot);
  const bool has_anything_to_delete =
      snapshot.value != nullptr || snapshot.has_expired || snapshot.alarm != WallTime{};
  if (!is_write() || precondition_failed_) return std::nullopt;
  // A shared read that deletes the value must be rejected if another read has deleted it first, or both would
  // act on the value.
  if (method_ == Method::remove && !has_anything_to_delete && transaction_id_ == 0 && !has_outdated_caller())
    return std::nullopt;

  RINGSIDE_ASSERT(method_ != Method::put || request_body().replayable());
  const auto value =
      method_ == Method::put ? keys::Value::make(request_body().kept(), content_type_) : nullptr;
  keys::Change change{.value = value, .lifetime = lifetime_, .alarm = alarm_, .callers = call_chain_};
  change.is_conditional = !if_match_.empty() || !if_none_match_.empty();
  change.erases = method_ == Method::erase;
  change.span = span_;
  if (transaction_id_ == 0) scope_.result->has_changed.reset();
  if (change.erases && context_.adapter != nullptr) context_.adapter->on_erase(key_);
  return change;
}

// An erasure has taken effect by now, but may only report success once the key's data has left the members' memory
// and the store.
void StateCall::finish_change(Version version, std::int64_t undelivered) {
  if (method_ != Method::erase) return reply_changed(version, undelivered);
  erased_ = std::make_shared<Erased>(version, undelivered);
  context_.control->run(
      [key = key_](api::Admin& admin, const api::Reply& reply) { admin.erase_turn_details({key}, reply); },
      [this, erased = std::weak_ptr(erased_), &io = context_.io](const api::Response&) {
        boost::asio::post(io, [this, erased] {
          if (!erased.expired() && is_active()) purge_rows();
        });
      });
}

// Even a key without any parts may have rows left, from an earlier erasure that timed out.
void StateCall::purge_rows() {
  if (std::ranges::none_of(context_.declarations->tables, &store::PartTables::needs_purge))
    return reply_changed(erased_->version, erased_->undelivered);
  if (!purge_)
    purge_ = std::make_unique<Purge>(context_, [this](const Result<void, api::Problem>& purged) {
      if (purged) return reply_changed(erased_->version, erased_->undelivered);
      refuse({.code = Code::state_unconfirmed,
              .detail = "the key is erased, but the store has yet to remove some of its rows: " +
                        purged.error().detail,
              .remedy = repeat_erasure});
    });
  purge_->start(key_);
}

void StateCall::explain_timeout(api::Problem& problem) const {
  if (!erased_) return;
  problem.detail = "the key is erased, but some of its data has yet to be removed";
  problem.remedy = repeat_erasure;
}

// --- the response

void StateCall::reply_changed(Version version, std::int64_t undelivered) {
  if (method_ == Method::put) scope_.result->version = version.number;
  if (method_ != Method::erase || undelivered == 0) return reply_with(204, {}, {}, version);
  reply_with(200, "{\"messages\":" + std::to_string(undelivered) + "}\n", "application/json", version);
}

void StateCall::reply_with_result(const keys::StateSnapshot& snapshot, Version version) {
  is_unchecked_ = snapshot.unchecked;
  if (precondition_failed_)
    return refuse(
        {.code = Code::state_differs, .detail = "the key's state is at version " + to_string(version)});
  if (is_write() && transaction_id_ != 0)
    return reply_with(202, {}, {}, method_ == Method::put ? version : Version());
  if (is_write()) {
    scope_.result->has_changed = method_ == Method::put || snapshot.value != nullptr;
    return finish_change(version, snapshot.parts.undelivered());
  }
  if (snapshot.value == nullptr)
    return refuse(
        {.code = Code::no_state, .detail = "the key has no state; its version is " + to_string(version)});
  if (method_ == Method::get && !call_chain_.empty())
    context_.key_service->with_key(key_,
                                   [this](keys::Table& table) { table.note_read_by_api(key_, call_chain_); });
  if (!if_none_match_.empty() && matches_etag(if_none_match_, snapshot))
    return reply_with(304, {}, {}, version);
  reply_with(200, std::string(snapshot.value->bytes()), snapshot.value->type(), version);
}

void StateCall::reply_with(int status, std::string body, std::string_view type, Version version) {
  etag_ = '"' + to_string(version) + '"';
  http::ResponseHead head;
  head.status = status;
  if (version.number != 0) head.fields.push_back({"ETag", etag_, http::Name::etag});
  if (is_unchecked_) head.fields.push_back({"Ringside-State-Unchecked", "1", http::Name::ringside});
  if (status == 200) return reply_stored_data(std::move(body), type, std::move(head.fields));
  KeyCall::reply(std::move(head), std::move(body));
}

void StateCall::cancel() {
  snapshot_ = {};
  query_.cancel();
  if (purge_) purge_->cancel();
  row_edit_.cancel();
}

// --- pages of keys and alarms

// Responds with one page. It comes from the store, so any member can serve it.
void StateCall::reply_with_list(std::string_view target) {
  const auto query = query_of(target);
  const auto limit = query ? page_limit(*query) : query.error();
  if (!limit) return refuse(limit.error());
  const int most = *limit;
  const bool lists_alarms = request().endpoint->path == alarms_path;
  using Names = std::vector<std::string_view>;
  const Names known = lists_alarms ? Names{"limit", "after"}
                                   : Names{"prefix", "limit", "after", "values", "expired", "answered"};
  if (auto refusal = api::refuse_other_parameters(*query, known, known)) return refuse(std::move(*refusal));
  const std::string after(query->get("after").value_or(""));
  if (lists_alarms) {
    const auto last = after.empty() ? std::optional(keys::Alarm{}) : api::parse_after(after);
    if (!last)
      return refuse({.code = Code::bad_request,
                     .detail = "after must be a time and a key, as in a page's `next` link"});
    return reply_page([=](store::Store& store) { return store.alarms(*last, WallTime::max(), most); },
                      [=](const auto& found) { return api::state_alarms(found, most); });
  }
  const std::string prefix(query->get("prefix").value_or(""));
  const bool with_values = query->flag("values");
  if (with_values && query->flag("answered"))
    return refuse({Code::bad_request, "values cannot be listed with answered=true"});
  if (query->flag("answered"))
    return reply_page(
        [=](store::Store& store) { return store.list_keys_with_responses(prefix, after, most); },
        [=](const auto& found) { return api::keys_with_stored_responses(found, prefix, most); });
  const bool with_expired = query->flag("expired");
  const WallTime now = with_expired ? WallTime() : context_.key_service->now().wall;
  const auto list_keys = with_values ? &store::Store::list_values : &store::Store::list;
  const std::string flags =
      std::string(with_expired ? "&expired=true" : "") + (with_values ? "&values=true" : "");
  reply_page([=](store::Store& store) { return (store.*list_keys)(prefix, after, most, now); },
             [=](const auto& found) { return api::state_keys(found, prefix, most, flags); });
}

}  // namespace ringside::worker

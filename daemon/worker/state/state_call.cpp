#include "daemon/worker/state/state_call.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <charconv>
#include <utility>

#include "daemon/api/key_text.hpp"
#include "daemon/api/query.hpp"
#include "daemon/api/state_keys.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/worker/dapr/actor_service.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

using api::Code;
using state::Version;

// If-Match and If-None-Match (RFC 9110 13.1): * or a list of entity tags. A tag here is a quoted version.
bool names(std::string_view list, const state::Seen& seen) {
  if (list == "*") return seen.value != nullptr;
  const std::string etag = '"' + to_string(seen.version) + '"';
  while (!list.empty()) {
    auto tag = http::next_element(list);
    if (tag.starts_with("W/")) tag.remove_prefix(2);
    if (tag == etag) return true;
  }
  return false;
}

Result<api::Query, std::string> query_of(std::string_view target) {
  const auto mark = target.find('?');
  return api::Query::parse(mark == target.npos ? std::string_view() : target.substr(mark + 1));
}

}  // namespace

// Erasure is a POST because earlier versions refuse it. They would ignore a parameter of a DELETE.
Result<StateCall::Method, api::Problem> StateCall::method_of(const http::RequestHead& head) {
  if (head.method == "GET") return Method::get;
  if (head.method == "HEAD") return Method::head;
  if (head.method == "PUT") return Method::put;
  const auto query = query_of(head.target);
  if (!query) return api::Problem{.code = Code::bad_request, .detail = query.error()};
  if (head.method == "POST" && query->flag("erase")) return Method::erase;
  if (head.method != "DELETE")
    return api::Problem{.code = Code::method_not_allowed,
                        .detail = "the state of a key takes GET, PUT, DELETE, and POST with ?erase=true"};
  if (query->get("erase") || query->get("all"))
    return api::Problem{.code = Code::bad_request,
                        .detail = "DELETE does not erase stored answers; nothing was deleted",
                        .remedy = "Send POST /v1/state/{key}?erase=true."};
  return Method::remove;
}

void StateCall::start(const IncomingRequest& request, bool end) {
  begin();
  body_.clear();
  value_.reset();
  seen_ = {};
  key_ = request.key;
  callers_ = request.passport.callers;
  const http::RequestHead& head = request.http();
  if (context_.state == nullptr || !context_.state->service().has_store())
    return refuse({.code = Code::not_found,
                   .detail = "no state is kept (state.store is not set)",
                   .remedy = "Set state.store, or start the app with `ringside run --state`."});
  if (key_.empty() && (head.method == "GET" || head.method == "HEAD")) return list(head.target);
  if (key_.empty())
    return refuse({.code = Code::bad_key,
                   .detail = "the key is empty; nothing was changed",
                   .remedy = "Name the key: /v1/state/{key}."});
  const auto method = method_of(head);
  if (!method) return refuse(method.error());
  method_ = *method;
  const auto field = [&](std::string_view name) {
    return std::string(http::find(head.fields, name).value_or(""));
  };
  type_ = field("content-type");
  if (!std::ranges::all_of(type_, [](char c) { return c >= 0x20 && c < 0x7f; })) type_.clear();
  if (type_ == state::own_type)
    return refuse(
        {.code = Code::bad_request, .detail = "the Content-Type " + type_ + " is reserved for ringside"});
  if_match_ = field("if-match");
  if_none_match_ = field("if-none-match");
  lifetime_ = context_.config.state.ttl;
  if (const std::string& ttl = request.passport.state_ttl; !ttl.empty()) {
    const auto time = parse_ttl(ttl);
    if (!time) return refuse({.code = Code::bad_request, .detail = "Ringside-State-TTL: " + time.error()});
    lifetime_ = *time;
  }
  alarm_.reset();
  if (const std::string& text = request.passport.alarm; !text.empty()) {
    if (method_ == Method::erase)
      return refuse(
          {.code = Code::bad_request, .detail = "erasure deletes the alarm, and takes no Ringside-Alarm"});
    const auto time = parse_alarm(text, net::wall_now());
    if (!time) return refuse({.code = Code::bad_request, .detail = "Ringside-Alarm: " + time.error()});
    alarm_ = *time;
  }
  if (end) run(false);
}

void StateCall::send_body(std::string_view data) {
  if (!is_active()) return;
  const auto most = static_cast<std::size_t>(context_.config.state.value_max);
  if (method_ == Method::put && body_.size() + data.size() > most)
    return refuse({.code = Code::state_too_large,
                   .detail = "the value has more than " + std::to_string(most) + " bytes (state.value_max)"});
  if (method_ == Method::put) body_.append(data);
}

void StateCall::send_end(const http::Trailers&) {
  if (is_active() && !is_replying()) run(false);
}

void StateCall::run(bool anew) {
  anew_ = anew;
  state::Seen seen;
  switch (context_.state->begin(*this, key_, {.takes_turn = false, .reads_only = !writes(), .anew = anew},
                                seen)) {
    case state::Begun::runs: return state_is_here(std::move(seen));
    case state::Begun::waits: return;
    case state::Begun::queue_full:
    case state::Begun::store_away: return store_is_away();
  }
}

void StateCall::store_is_away() {
  refuse({.code = Code::store_unreachable, .detail = context_.state->service().trouble(key_)});
}

bool StateCall::allowed(const state::Seen& seen) const {
  return (if_match_.empty() || names(if_match_, seen)) &&
         (if_none_match_.empty() || !names(if_none_match_, seen));
}

// The store validates a change, but not the decision to change nothing, and this member may have lost the key
// without knowing it. That decision therefore requires a value that was read for this call.
void StateCall::state_is_here(state::Seen&& seen) {
  seen_ = std::move(seen);
  differs_ = writes() && !allowed(seen_);
  const bool has_any = seen_.value != nullptr || seen_.has_expired || seen_.alarm != WallTime{};
  changes_ = writes() && !differs_ && (method_ != Method::remove || has_any);
  if (writes() && !changes_ && !anew_) {
    context_.state->end(*this, key_);
    return run(true);
  }
  if (method_ == Method::put && !value_)
    value_ = std::make_shared<const state::Value>(state::Value{std::exchange(body_, {}), type_});
  state::Change change{.value = value_, .lifetime = lifetime_, .alarm = alarm_, .callers = callers_};
  if (!if_match_.empty() || !if_none_match_.empty()) change.over = seen_.version;
  change.erases = changes_ && method_ == Method::erase;
  // The app has an actor's state in memory. Deactivation comes first, so that no save can follow the erasure.
  if (change.erases && context_.actors != nullptr && dapr::is_actor(key_))
    context_.actors->use([this](dapr::Actors& actors) { actors.erase_state(key_, Clock::now()); });
  switch (context_.state->answer(*this, key_, changes_ ? &change : nullptr)) {
    case state::Answered::stored: return reply_settled(seen_.version);
    case state::Answered::waits: return;
    case state::Answered::changed:
    case state::Answered::changed_by_own_call: return run(true);
  }
}

void StateCall::answer_settled(const state::Settled& settled) {
  const state::Fate fate = settled.fate;
  if (fate == state::Fate::stored) return reply_settled(settled.version);
  if (fate == state::Fate::late || fate == state::Fate::dropped)
    return refuse(context_.state->problem_of(settled));
  if (fate == state::Fate::refused || !changes_) return run(true);
  refuse({.code = Code::state_changed,
          .detail = "the store lost a reply, and another member has changed the key's state"});
}

// --- the response

void StateCall::reply_settled(Version version) {
  if (differs_)
    return refuse(
        {.code = Code::state_differs, .detail = "the key's state has the version " + to_string(version)});
  if (writes()) return reply_with(204, {}, {}, version);
  if (seen_.value == nullptr)
    return refuse(
        {.code = Code::no_state, .detail = "the key has no state; its version is " + to_string(version)});
  if (method_ == Method::get && !callers_.empty()) context_.state->service().note_shown(key_, callers_);
  if (!if_none_match_.empty() && names(if_none_match_, seen_)) return reply_with(304, {}, {}, version);
  const std::string& type = seen_.value->type;
  reply_with(200, seen_.value->bytes, type.empty() ? "application/octet-stream" : type, version);
}

void StateCall::reply_with(int status, std::string body, std::string_view type, Version version) {
  etag_ = '"' + to_string(version) + '"';
  http::ResponseHead head;
  head.status = status;
  if (version.number != 0) head.fields.push_back({"ETag", etag_, http::Name::etag});
  if (seen_.unchecked) head.fields.push_back({"Ringside-State-Unchecked", "1", http::Name::ringside});
  if (status == 200) head.fields.push_back({"Content-Type", type, http::Name::content_type});
  KeyCall::reply(std::move(head), std::move(body));
}

void StateCall::cancel() {
  page_.reset();
  if (uses_state()) context_.state->end(*this, key_);
}

// --- pages of keys and of alarms

// Pages come from the store, so any member can serve them.
void StateCall::list(std::string_view target) {
  const auto query = query_of(target);
  if (!query) return refuse({.code = Code::bad_request, .detail = query.error()});
  int most = limits::state_list;
  if (const auto limit = query->get("limit")) {
    const auto parsed = std::from_chars(limit->data(), limit->data() + limit->size(), most);
    if (parsed.ptr != limit->data() + limit->size() || most < 1 || most > limits::state_list)
      return refuse({.code = Code::bad_request,
                     .detail = "limit is a number from 1 to " + std::to_string(limits::state_list) +
                               ", not '" + std::string(*limit) + "'"});
  }
  const std::string after(query->get("after").value_or(""));
  page_ = std::make_shared<OnPage>([this](const Page& page) {
    if (!page) return refuse(page.error());
    reply_with(200, *page, "application/json", {});
  });
  const auto answer = [weak = std::weak_ptr(page_), &io = context_.io](Page page) {
    boost::asio::post(io, [weak, page = std::move(page)] {
      if (const auto waits = weak.lock()) (*waits)(page);
    });
  };
  const auto failed = [](const store::Failure& failure) {
    return api::Problem{.code = Code::store_unreachable, .detail = failure.text};
  };
  if (target.starts_with("/v1/alarms")) {
    const auto last = after.empty() ? std::optional(state::Alarm{}) : api::parse_after(after);
    if (!last)
      return refuse(
          {.code = Code::bad_request, .detail = "after is a time and a key, as in `next` of a page"});
    return context_.state->service().alarms(
        *last, WallTime::max(), most,
        [most, answer, failed](const store::Answer<std::vector<state::Alarm>>& found) {
          answer(found ? Page(api::state_alarms(*found, most)) : Page(failed(found.error())));
        });
  }
  const std::string prefix(query->get("prefix").value_or(""));
  context_.state->service().list(
      prefix, after, most,
      [prefix, most, answer, failed](const store::Answer<std::vector<store::Listed>>& found) {
        answer(found ? Page(api::state_keys(*found, prefix, most)) : Page(failed(found.error())));
      });
}

}  // namespace ringside::worker

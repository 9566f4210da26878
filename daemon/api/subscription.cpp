// Turns the log of cluster events into server-sent events (GET /v1/events) and webhook posts.
#include "daemon/api/subscription.hpp"

#include <chrono>

#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::api {
namespace {

constexpr std::string_view reason_start = "start";         // the client sent no event id
constexpr std::string_view reason_unknown = "unknown_id";  // this process never issued the client's event id
constexpr std::string_view reason_too_old = "too_old";     // events that the client lacks were dropped

std::string event_text(const std::string& id, std::string_view type, const std::string& data) {
  return "id: " + id + "\nevent: " + std::string(type) + "\ndata: " + data + "\n\n";
}

std::string seconds(WallTime now) {
  return std::to_string(std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count());
}

// Builds the webhook post for one event. `data` is already JSON, so it is inserted without escaping.
WebhookQueue::Post make_post(const View& view, std::uint64_t number, std::string_view type,
                             const std::string& data) {
  const std::string id = event_id(view, number);
  return {id, type,
          R"({"id":")" + id + R"(","type":")" + std::string(type) + R"(","node":)" + Json(view.name).dump() +
              R"(,"data":)" + data + "}"};
}

}  // namespace

Subscription::Subscription(EventFilter filter, const View& view, std::string_view last_id)
    : filter_(filter), reset_reason_(last_id.empty() ? reason_start : reason_unknown) {
  const auto number = event_number(view, last_id);
  if (number && *number <= view.events->last()) last_handled_ = *number;
}

Subscription Subscription::from_the_oldest(EventFilter filter, const View& view) {
  Subscription all(filter, view, {});
  all.last_handled_ = view.events->last() - view.events->kept().size();
  return all;
}

Subscription::Piece Subscription::next(const View& view, WallTime now, std::size_t room) {
  Piece piece;
  if (last_handled_ && !view.events->after(*last_handled_)) {
    last_handled_.reset();
    reset_reason_ = reason_too_old;
  }
  if (!last_handled_) {
    last_handled_ = view.events->last();
    piece.reset = reset_reason_ != reason_start;
    piece.text += event_text(event_id(view, *last_handled_), "reset", state_json(view, reset_reason_, now));
  }
  const auto waiting = *view.events->after(*last_handled_);
  for (const EventPtr& event : waiting) {
    if (piece.text.size() >= room) break;
    last_handled_ = event->number;
    if (filter_.takes(event->type))
      piece.text += event_text(event_id(view, event->number), to_string(event->type), event->data);
  }
  return piece;
}

std::string Subscription::comment(const View& view) const {
  return last_handled_ ? ":\nid: " + event_id(view, *last_handled_) + "\n\n" : ":\n\n";
}

Response events_page(const Call& call) {
  EventFilter filter;
  if (const auto types = call.query.get("types")) {
    const auto parsed = EventFilter::parse(*types);
    if (!parsed) return problem(Code::bad_request, parsed.error());
    filter = *parsed;
  }
  const auto follow = call.query.get("follow").value_or("true");
  if (follow != "true" && follow != "false")
    return problem(Code::bad_request, "follow must be true or false, not '" + std::string(follow) + "'");
  const View& view = call.context.view;
  const std::string_view last_id = call.request.last_event_id;
  Response response{.content_type = "text/event-stream", .headers = {{"Cache-Control", "no-store"}}};
  if (follow == "true") {
    if (call.context.streams_full)
      return overloaded_response(Later::stream,
                                 std::to_string(limits::event_streams) +
                                     " subscriptions are already open on this worker, which is the limit");
    response.later = Later::stream;
    response.subscription = Subscription(filter, view, last_id);
    return response;
  }
  Subscription kept =
      last_id.empty() ? Subscription::from_the_oldest(filter, view) : Subscription(filter, view, last_id);
  for (auto piece = kept.next(view, call.context.now, limits::events_kept_bytes); !piece.text.empty();
       piece = kept.next(view, call.context.now, limits::events_kept_bytes))
    response.body += piece.text;
  if (response.body.empty()) response.body = kept.comment(view);  // a content type requires a body
  return response;
}

std::optional<WebhookQueue::Post> WebhookQueue::next(const View& view, WallTime now) {
  const auto waiting = last_handled_ ? view.events->after(*last_handled_) : std::nullopt;
  if (!waiting) {
    in_flight_ = view.events->last();
    Post post = make_post(view, *in_flight_, "reset",
                          state_json(view, last_handled_ ? reason_too_old : reason_start, now));
    post.missed = last_handled_.has_value();
    return post;
  }
  for (const EventPtr& event : *waiting) {
    in_flight_ = event->number;
    if (filter_.takes(event->type))
      return make_post(view, event->number, to_string(event->type), event->data);
    last_handled_ = event->number;
  }
  return std::nullopt;
}

std::string signed_text(WallTime now, std::string_view body) {
  return seconds(now) + "." + std::string(body);
}

std::string signature_field(WallTime now, std::string_view hex_digest) {
  return "t=" + seconds(now) + ",v1=" + std::string(hex_digest);
}

}  // namespace ringside::api

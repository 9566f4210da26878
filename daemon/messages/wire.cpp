#include "daemon/messages/wire.hpp"

#include <ranges>

#include "daemon/api/json_body.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/messages/limits.hpp"
#include "proto/http/message.hpp"

namespace ringside::messages {
namespace {

constexpr std::array<std::string_view, 5> message_states{"waiting", "running", "paused", "failing", "dead"};

// An alarm is never shown as running, because its id is just its due time, which alarms of other keys may
// share.
std::string_view state_of(const Message& message, const MessageStates& states) {
  if (message.is_dead()) return "dead";
  if (!message.is_alarm() && states.running.contains(message.id)) return "running";
  return states.paused.has(message) ? "paused" : message.failures > 0 ? "failing" : "waiting";
}

api::Json message_json(const KeyedMessage& keyed, const MessageStates& states) {
  const Message& message = *keyed.message;
  const MessageOptions& options = message.options();
  api::Json json;
  api::put_key(json, keyed.key);
  json["id"] = to_string(message.handle());
  if (message.is_detached) json["delivered_as"] = to_string(message.id);
  const api::KeyText receiver = api::key_text(message.receiver);
  json["receiver"] = receiver.text;
  if (receiver.percent) json["receiver_encoding"] = "percent";
  json["state"] = state_of(message, states);
  // Omit the query from an event's path. It comes from a client's handshake, where a browser has to put its
  // token.
  if (!message.target.empty())
    json["path"] = options.event.empty() ? message.target : std::string(message.path());
  json["queue"] = message.queue;
  if (!message.name.empty()) json["name"] = message.name;
  if (!message.is_dead()) json["due"] = rfc3339(message.due_since());
  json["scheduled_at"] = rfc3339(message.scheduled_at());
  if (options.deadline) json["deadline"] = rfc3339(message.deadline());
  if (message.every != Millis::zero()) json["every"] = print_duration(message.every);
  if (!options.cron.empty()) json["cron"] = options.cron;
  if (options.timeout != Millis::zero()) json["timeout"] = print_duration(options.timeout);
  if (options.most_runs > 0) json["max_attempts"] = options.most_runs;
  if (!options.on_dead.empty()) json["on_dead"] = options.on_dead;
  if (!options.event.empty()) json["socket_event"] = options.event.substr(0, options.event.find(' '));
  if (message.attempts.runs > 0) json["attempts"] = message.attempts.runs;
  if (message.failures > 0) json["failures"] = message.failures;
  if (message.attempts.crashes > 0) json["crashes"] = message.attempts.crashes;
  if (!message.cause.empty()) json["cause"] = message.cause;
  if (message.response) json["response"] = message.response->bytes();
  if (const WallTime last = message.attempts.last; last != WallTime{})
    json[message.is_dead() ? "died" : "failed"] = rfc3339(last);
  return json;
}

}  // namespace

Result<MessageQuery, api::Problem> read_message_query(const api::Query& query, int most) {
  const std::vector<std::string_view> known{"limit",    "failing",         "state",       "key",     "prefix",
                                            "receiver", "receiver_prefix", "path",        "cause",   "after",
                                            "queue",    "repeating",       "exact_cause", "response"};
  if (auto problem = api::refuse_other_parameters(query, known, {"failing", "repeating"}))
    return std::move(*problem);
  const auto text = [&query](std::string_view name) { return std::string(query.get(name).value_or("")); };
  const std::string state = text("state"), receiver = text("receiver"),
                    receiver_prefix = text("receiver_prefix"), path = text("path"), cause = text("cause"),
                    queue = text("queue"), exact_cause = text("exact_cause"), response = text("response");
  if (!state.empty() && std::ranges::count(message_states, state) == 0)
    return api::Problem{api::Code::bad_request,
                        "state must be one of " + joined(message_states, ", ") + ", not " + quote(state)};
  if (!path.empty() && (!path.starts_with('/') || path.find('?') != path.npos))
    return api::Problem{api::Code::bad_request, "path must begin with a slash and have no query"};
  if (query.get("key") && query.get("prefix"))
    return api::Problem{api::Code::bad_request, "key and prefix cannot be combined"};
  std::string_view after = query.get("after").value_or("0-");
  const auto number = parse_integer(take_until(after, '-'));
  if (!number)
    return api::Problem{api::Code::bad_request,
                        "after must be a number and a key, as in a page's `next` link"};

  const auto matches_filters = [=](const Message& message) {
    return (state.empty() || (state == "dead") == message.is_dead()) &&
           (receiver.empty() || message.receiver == receiver) &&
           message.receiver.starts_with(receiver_prefix) &&
           (queue.empty() || matches_path(queue, message.queue)) &&
           (path.empty() || matches_path(path, message.path())) && message.cause.contains(cause) &&
           (exact_cause.empty() || message.cause == exact_cause) &&
           (response.empty() || (message.response && message.response->bytes().contains(response)));
  };
  const bool only_failed = query.flag("failing") || state == "failing" || state == "dead" || !cause.empty() ||
                           !exact_cause.empty() || !response.empty();
  // When one key is listed, the default page is large enough for all of its messages, not counting dead
  // letters.
  MessageQuery parsed{{text("key"), text("prefix"), std::string(after), *number, only_failed,
                       query.flag("repeating"), matches_filters},
                      query.get("key") && !query.get("limit") ? limits::state_list_rows : most,
                      state};
  for (const auto& [name, value] : query.parts())
    if (name != "after") parsed.parameters += name + "=" + http::percent_encode(value) + "&";
  return parsed;
}

Result<MessageChoice, api::Problem> read_message_choice(std::string_view target, std::string_view suffix) {
  std::string_view path = take_until(target, '?');
  const auto query = api::Query::parse(target);
  if (!query) return api::Problem{api::Code::bad_request, query.error()};
  if (auto problem = api::refuse_other_parameters(*query, {"receiver"})) return std::move(*problem);
  path.remove_suffix(suffix.size());
  take_prefix(path, "/v1/messages/");
  take_until(path, '/');
  return message_choice(http::percent_decode(path).value_or(""), query->get("receiver").value_or(""));
}

Result<MessageChoice, api::Problem> message_choice(std::string_view name, std::string_view receiver) {
  MessageChoice choice{.name = std::string(name), .receiver = std::string(receiver)};
  if (name.empty()) return api::Problem{api::Code::bad_request, "the message's id or name is missing"};
  std::set<keys::RepeatId> handles;
  for (const std::string& part : split(choice.name, ',')) {
    const auto id = keys::parse_repeat_id(part);
    if (!id) return choice;
    handles.insert(*id);
  }
  if (handles.size() > limits::chosen_messages)
    return api::Problem{api::Code::bad_request,
                        "one call accepts at most " + std::to_string(limits::chosen_messages) + " ids"};
  choice.handles.assign(handles.begin(), handles.end());
  return choice;
}

api::Problem no_such_message(const MessageChoice& choice) {
  return {.code = api::Code::not_found,
          .detail = "the key has no message " + quote(choice.name),
          .remedy =
              "Use the key whose outbox holds the message, which may be the sender. `ringside inspect KEY` "
              "lists both."};
}

std::string render_message_list(const store::Page<KeyedMessage>& page, const MessageQuery& parsed,
                                const MessageStates& states) {
  api::Json messages = api::Json::array();
  for (const KeyedMessage& each : page.items)
    if (parsed.state.empty() || parsed.state == state_of(*each.message, states))
      messages.push_back(message_json(each, states));
  api::Json body{{"messages", std::move(messages)}};
  if (page.last)
    body["next"] = "/v1/messages?" + parsed.parameters +
                   "after=" + std::to_string(page.last->message->number) + "-" +
                   http::percent_encode(page.last->key);
  return api::dump(body) + "\n";
}

std::string render_message_with_body(const KeyedMessage& keyed, const MessageStates& states) {
  api::Json json = message_json(keyed, states);
  if (const keys::ValuePtr& body = keyed.message->body) {
    if (!body->type().empty()) json["type"] = body->type();
    api::put_bytes(json, "body", body->bytes());
  }
  return api::dump(json) + "\n";
}

// A group's link starts at its first key, which spares a client the empty pages before a small group.
std::string render_failure_groups(std::span<const FailureGroup> groups, int most,
                                  const MessageStates& states) {
  api::Json listed = api::Json::array();
  for (const FailureGroup& group : groups | std::views::take(most)) {
    api::Json json{
        {"queue", group.queue}, {"cause", group.cause}, {"failing", group.failing}, {"dead", group.dead}};
    if (group.example) json["example"] = message_json(*group.example, states);
    json["messages"] = std::string(messages_path) + "?queue=" + http::percent_encode(group.queue) +
                       "&exact_cause=" + http::percent_encode(group.cause) + "&after=0-" +
                       http::percent_encode(group.first_key);
    listed.push_back(std::move(json));
  }
  return api::dump(api::Json{{"failures", std::move(listed)}, {"incomplete", std::ssize(groups) > most}}) +
         "\n";
}

Result<std::string, api::Problem> read_pause_pattern(std::string_view target) {
  const std::string_view path = take_until(target, '?');
  if (path.empty() && !target.empty()) {
    const auto query = api::Query::parse(target);
    if (!query) return api::Problem{api::Code::bad_request, query.error()};
    if (auto problem = api::refuse_other_parameters(*query, {"queue"})) return std::move(*problem);
    const std::string_view queue = query->get("queue").value_or("");
    if (!is_queue_pattern(queue))
      return api::Problem{api::Code::bad_request,
                          "queue must be a queue's name, or a prefix followed by *, not " + quote(queue)};
    if (queue.starts_with(own_queue_prefix))
      return api::Problem{api::Code::bad_request, "ringside's own queues cannot be paused"};
    return {boost::system::in_place_value, std::string(PausedPaths::queue_prefix).append(queue)};
  }
  if (!target.empty() || path.size() > limits::message_field_bytes || path.find('*') < path.size() - 1)
    return api::Problem{api::Code::bad_request,
                        "the path must have no query, may only have * at the end, and is limited to " +
                            std::to_string(limits::message_field_bytes) + " bytes"};
  return {boost::system::in_place_value, path};
}

Result<QueueScan, api::Problem> read_queue_query(const api::Query& query, int most) {
  if (auto problem = api::refuse_other_parameters(query, {"limit", "prefix", "after"}))
    return std::move(*problem);
  return QueueScan{std::string(query.get("prefix").value_or("")),
                   std::string(query.get("after").value_or("")), most};
}

// A queue is listed while it has messages, and for as long after that as its last attempts count towards its rate.
std::string render_queue_list(const QueueScan& scan, const std::vector<QueueDepth>& depths,
                              const QueueActivities& activities, const QueueSettings& settings,
                              WallTime now) {
  std::map<std::string, QueueDepth> all;  // in the store's order
  for (const QueueDepth& each : depths) all.emplace(store::key_text(each.queue), each);
  for (const auto& [queue, activity] : activities)
    if (queue.starts_with(scan.prefix) && store::key_text(queue) > store::key_text(scan.after))
      all.try_emplace(store::key_text(queue), QueueDepth{queue});

  api::Json body{{"queues", api::Json::array()}};
  int count = 0;
  for (const auto& [order, depth] : all) {
    const auto found = activities.find(depth.queue);
    const QueueActivity activity = found == activities.end() ? QueueActivity() : found->second;
    api::Json json{{"name", depth.queue},
                   {"state", settings.paused.has_queue(depth.queue) ? "paused"
                             : activity.throttled > Millis::zero()  ? "throttled"
                                                                    : "active"},
                   {"due", depth.due},
                   {"scheduled", depth.scheduled},
                   {"failing", depth.failing},
                   {"dead", depth.dead},
                   {"oldest_due_seconds", depth.oldest_due / std::chrono::seconds(1)},
                   {"started_last_minute", activity.started}};
    if (activity.throttled > Millis::zero()) json["throttled_until"] = rfc3339(now + activity.throttled);
    if (const config::QueueLimit* const limit = config::find_queue_limit(settings.limits, depth.queue)) {
      if (limit->concurrency > 0) json["concurrency"] = limit->concurrency;
      if (limit->rate > 0) json["rate"] = config::print_rate(*limit);
    }
    body["queues"].push_back(std::move(json));
    if (++count < scan.most) continue;
    body["next"] = std::string(queues_path) + "?limit=" + std::to_string(scan.most) +
                   (scan.prefix.empty() ? "" : "&prefix=" + http::percent_encode(scan.prefix)) +
                   "&after=" + http::percent_encode(depth.queue);
    break;
  }
  return api::dump(body) + "\n";
}

std::string render_paused_paths(const PausedPaths& paused) {
  return api::dump(api::Json{{"paths", paused.paths()}, {"queues", paused.queues()}}) + "\n";
}

}  // namespace ringside::messages

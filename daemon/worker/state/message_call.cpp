#include "daemon/worker/state/message_call.hpp"

#include "daemon/api/api.hpp"
#include "daemon/api/messages.hpp"
#include "daemon/base/assert.hpp"
#include "daemon/base/text.hpp"
#include "daemon/calendar/cron.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/state/adapter.hpp"
#include "daemon/worker/state/stored_response.hpp"

namespace ringside::worker {
namespace {

api::Problem bad_call(std::string detail) {
  return {api::Code::bad_request, std::move(detail)};
}

// Returns what follows the key in /v1/send/{key}...
std::string_view after_key(std::string_view target) {
  return target.substr(std::min(target.find_first_of("/?", send_prefix.size() + 1), target.size()));
}

std::optional<api::Problem> objection_to_field(const http::RequestHead& head, std::string_view name) {
  const auto is_it = [name](const http::Field& field) { return http::equals_ignore_case(field.name, name); };
  const auto field = std::ranges::find_if(head.fields, is_it);
  if (field == head.fields.end() ||
      (std::ranges::count_if(head.fields, is_it) == 1 && !field->value.empty() &&
       field->value.size() <= limits::message_field_bytes))
    return std::nullopt;
  return bad_call(std::string(name) + " must be there once, with 1 to " +
                  std::to_string(limits::message_field_bytes) + " bytes");
}

}  // namespace

void inherit_trace_context(keys::MessageOptions& options, const http::RequestHead& head) {
  const auto inherit = [&head](std::string& list, std::string_view name) {
    if (!list.empty()) return;
    for (const http::Field& field : head.fields)
      if (http::equals_ignore_case(field.name, name))
        list.append(list.empty() ? "" : ",").append(field.value);
  };
  inherit(options.tracestate, "tracestate");
  inherit(options.baggage, "baggage");
}

std::string_view MessageCall::outbox_key() const {
  return scope_.ticket != 0 ? scope_.key : std::string_view(request().key);
}

void MessageCall::start(const IncomingRequest& call, bool end) {
  if (!call.is_send()) return choose();
  if (auto problem = read_message(after_key(call.http().target))) return refuse(std::move(*problem));
  if (end) send();
}

void MessageCall::send_body(std::string_view) {
  if (!is_active() || !request().is_send()) return;
  if (request_body().received() > limits::message_bytes)
    return refuse({.code = api::Code::body_too_large,
                   .detail = "a message has at most " + print_size(limits::message_bytes),
                   .remedy = "Store the data as the value of a key, and send the name of that key."});
}

void MessageCall::send_end(const http::Trailers&) {
  if (is_active() && !is_replying() && request().is_send()) send();
}

void MessageCall::cancel() {
  row_.cancel();
  query_.cancel();
  message_.body.reset();
}

// --- POST /v1/send

std::optional<api::Problem> MessageCall::read_message(std::string_view target) {
  const http::RequestHead& head = request().http();
  if (head.method != "POST") return api::Problem{api::Code::method_not_allowed, "a message is sent by POST"};
  if (auto problem = objection_to_field(head, "Content-Type")) return problem;
  if (request().metadata.has_send_fields)
    for (const std::string_view name : send_fields)
      if (auto problem = objection_to_field(head, name)) return problem;
  if (http::find(head.fields, "content-encoding").value_or("identity") != "identity")
    return bad_call("a message keeps only its Content-Type; send it without Content-Encoding");
  if (http::find(head.fields, "if-match") || http::find(head.fields, "if-none-match"))
    return bad_call("a message takes neither If-Match nor If-None-Match; let its handler check the state");
  if (!request().metadata.alarm.empty() || !request().metadata.state_ttl.empty())
    return bad_call("a message takes Ringside-Delay, and neither Ringside-Alarm nor Ringside-State-TTL");

  message_ = {.id = {},
              .receiver = request().key,
              .name = std::string(http::find(head.fields, "ringside-name").value_or("")),
              .target = (target.starts_with('/') ? "" : "/") + std::string(target),
              .has_sender = scope_.ticket != 0};
  if (const auto span = caller_span(head)) trace::print_traceparent(*span, message_.trace);
  if (message_.name == keys::alarm_name)
    return bad_call("the name alarm is that of the message of Ringside-Alarm");
  if (auto problem = objection_to_target(message_.target)) return problem;
  if (context_.adapter != nullptr && context_.adapter->owns(message_.receiver))
    return api::Problem{.code = api::Code::bad_key,
                        .detail = "the key belongs to an actor, which gets no messages",
                        .remedy = "Register a reminder for the actor instead."};
  if (auto problem = read_options()) return problem;
  return read_times();
}

std::optional<api::Problem> MessageCall::objection_to_target(const std::string& target) const {
  if (target.size() > limits::message_target_bytes)
    return bad_call("the path of a message has at most " + print_size(limits::message_target_bytes));
  if (const routes::Callback* callback = routes::find_callback(context_.view->callbacks, "POST", target))
    return api::Problem{api::Code::reserved_path, callback->refusal()};
  return std::nullopt;
}

std::optional<api::Problem> MessageCall::read_options() {
  const http::RequestHead& head = request().http();
  keys::MessageOptions options{.timeout = request().metadata.response_timeout.value_or(Millis())};
  if (options.timeout == Millis(1))  // also stands for a time that has passed
    return bad_call("Ringside-Timeout leaves the handler no time; give one such as 10m");
  inherit_trace_context(options, head);
  if (const auto cron = http::find(head.fields, "ringside-cron")) options.cron = *cron;
  if (const auto text = http::find(head.fields, "ringside-max-attempts")) {
    const auto most = parse_integer(*text);
    if (!most || *most < 1)
      return bad_call("Ringside-Max-Attempts: " + quote(*text) + " is no number from 1 on");
    options.most_runs = *most;
  }
  if (const auto target = http::find(head.fields, "ringside-on-dead")) {
    const auto is_plain = [](char c) { return c > ' ' && c < 0x7f && c != '#'; };
    if (!target->starts_with('/') || !std::ranges::all_of(*target, is_plain))
      return bad_call("Ringside-On-Dead must be a percent-encoded path, such as /refund?order=7");
    options.on_dead = *target;
    if (auto problem = objection_to_target(options.on_dead)) return problem;
  }
  message_.set_options(std::move(options));
  return std::nullopt;
}

std::optional<api::Problem> MessageCall::read_times() {
  const auto delay = http::find(request().http().fields, "ringside-delay"),
             every = http::find(request().http().fields, "ringside-every");
  const WallTime now = context_.key_service->now().wall;
  auto due = delay ? parse_alarm(*delay, now) : now;
  if (!due || *due == WallTime{})
    return bad_call("Ringside-Delay: " + quote(*delay) +
                    " is neither a time from now such as 30s, nor one with a zone such as " + rfc3339(now));
  if (*due >= now + duration_max) return bad_call("Ringside-Delay must be less than 200 years");
  const auto period = every ? parse_duration(*every) : Millis::zero();
  if (!period) return bad_call("Ringside-Every: " + period.error());
  if (every && *period < limits::message_every_min)
    return bad_call("Ringside-Every must be at least " + print_duration(limits::message_every_min));
  if (const std::string& cron = message_.options().cron; !cron.empty()) {
    if (every) return bad_call("Ringside-Cron excludes Ringside-Every");
    due = calendar::next_time(cron, std::max(*due - Millis(1), now));
    if (!due) return bad_call("Ringside-Cron: " + due.error());
  }
  message_.due = *due;
  message_.every = *period;
  message_.keeps_order = !delay && !message_.repeats();
  message_.id = keys::message_id(*due, outbox_key(), context_.rng);
  return std::nullopt;
}

void MessageCall::send() {
  const http::RequestHead& head = request().http();
  RINGSIDE_ASSERT(request_body().replayable());
  message_.body = keys::Value::make(request_body().kept(),
                                    http::find(head.fields, http::Name::content_type).value_or(""));
  const keys::RepeatId repeat =
      context_.config.state.answer_ttl > Millis::zero() ? repeat_id(head, outbox_key()) : keys::RepeatId();
  row_.start(
      outbox_key(), RowEdit::Kind::change,
      [this, repeat](const keys::Seen& seen) { return add(seen, repeat); },
      [this](const RowEdit::End& end) { on_end(end); },
      {.rereads = false, .repeat = repeat, .turn = scope_.ticket, .call = call_id()});
}

// The stored response of an Idempotency-Key is a digest and the id of the first message. The digest omits the delay,
// which a caller may compute anew for each try.
std::optional<keys::Change> MessageCall::add(const keys::Seen& seen, keys::RepeatId repeat) {
  refusal_.reset();
  const std::string digest =
      repeat ? security::hex(security::sha256(to_string(repeat) + print_duration(message_.every) +
                                              message_.options().cron + "\n" + message_.name + "\n" +
                                              std::string(message_.body->bytes())))
             : "";
  if (seen.response) {
    const std::string_view stored = seen.response->response;
    if (const auto id =
            stored.starts_with(digest) ? keys::parse_repeat_id(stored.substr(digest.size())) : std::nullopt)
      sent_id_ = *id;
    else if (stored == keys::erased_response)
      refusal_ = {api::Code::answer_not_kept,
                  "the message was sent, and has been erased with the key's state"};
    else
      refusal_ = {api::Code::idempotency_mismatch,
                  "a message with this Idempotency-Key and another body, name or period was sent"};
    return std::nullopt;
  }
  sent_id_ = message_.id;
  if (message_.repeats())
    for (const keys::MessagePtr& former : keys::messages_of(seen.outbox))
      if (message_.has_schedule_of(*former)) sent_id_ = former->id;
  message_.id.low =
      sent_id_.low;  // so the id names the schedule even if the former one is gone at the commit
  keys::Change change;
  change.messages.push_back({.message = message_});
  const std::size_t factor =
      message_.has_sender && scope_.of == keys::Transaction::Of::delivery ? limits::outbox_reserve_factor : 1;
  if (!keys::has_room(seen.outbox, change.messages, factor)) {
    refusal_ = {api::Code::outbox_full,
                "the key " + quote(outbox_key()) + " can have " +
                    std::to_string(factor * limits::outbox_messages) + " messages with " +
                    print_size(static_cast<std::int64_t>(factor * limits::outbox_bytes)) + " in all"};
    return std::nullopt;
  }
  if (repeat)
    change.response = std::make_shared<const keys::StoredResponse>(
        keys::StoredResponse{repeat, digest + to_string(sent_id_),
                             context_.key_service->now().wall + context_.config.state.answer_ttl});
  return change;
}

// --- /v1/messages/{key}/{id}

void MessageCall::choose() {
  constexpr std::string_view retry = "/retry";
  const std::string_view target = request().http().target;
  if (retries() ? !target.substr(0, target.find('?')).ends_with(retry) : request().http().method != "DELETE")
    return refuse(
        {api::Code::method_not_allowed, "a message takes GET, DELETE, and POST with /retry after its id"});
  auto choice = api::read_message_choice(target, retries() ? retry : "");
  if (!choice) return refuse(choice.error());
  choice_ = std::move(*choice);
  look_for_dead();
}

// A name stands for dead messages only if no living one has it, or for a retry.
bool MessageCall::needs_dead(const keys::Seen& seen) const {
  if (!seen.outbox || seen.outbox->dead == 0) return false;
  const auto living =
      std::ranges::count_if(seen.outbox->messages, [this](const auto& each) { return choice_.has(*each); });
  return choice_.handles.empty() ? living == 0 || retries() : living < std::ssize(choice_.handles);
}

// The read ends when the store has all deaths that it has seen.
void MessageCall::look_for_dead() {
  const auto look = [this](const keys::Seen& seen) {
    lacks_dead_ = needs_dead(seen);
    return std::optional<keys::Change>();
  };
  const auto then = [this](const RowEdit::End& end) {
    if (!end) return refuse(end.error());
    if (!lacks_dead_) return change(std::nullopt);
    query_.run(
        request().key,
        [key = request().key, choice = choice_](store::Store& store) { return store.find_dead(key, choice); },
        [this](store::DeadMessages dead) { change(std::move(dead)); });
  };
  row_.start(request().key, RowEdit::Kind::read, look, then,
             {.turn = scope_.ticket, .call = {.is_repeat = call_id().is_repeat}});
}

void MessageCall::change(std::optional<store::DeadMessages> dead) {
  if (dead && dead->messages.size() > limits::chosen_messages)
    return refuse({.code = api::Code::conflict,
                   .detail = "more than " + std::to_string(limits::chosen_messages) +
                             " dead messages have this name; nothing was changed",
                   .remedy = "Use `ringside messages KEY --state dead` with --retry-all or --cancel-all."});
  row_.start(
      request().key, RowEdit::Kind::change,
      [this, dead = std::move(dead)](const keys::Seen& seen) { return change_of(seen, dead); },
      [this](const RowEdit::End& end) {
        end&& lacks_dead_ && !row_.earlier() ? look_for_dead() : on_end(end);
      },
      {.turn = scope_.ticket, .call = call_id()});
}

std::optional<keys::Change> MessageCall::change_of(const keys::Seen& seen,
                                                   const std::optional<store::DeadMessages>& dead) {
  refusal_.reset();
  const WallTime now = context_.key_service->now().wall;
  keys::Change change{.callers = request().metadata.callers};
  const bool names_alarm =
      choice_.name == keys::alarm_name || std::ranges::count(choice_.handles, keys::alarm_id(seen.alarm)) > 0;
  if (names_alarm && seen.alarm != WallTime{} && !retries()) {
    change.alarm = WallTime{};
    change.messages.push_back({.id = keys::alarm_id(seen.alarm), .aborts = true});
  }
  std::size_t due = 0;
  for (const keys::MessagePtr& each : keys::messages_of(seen.outbox)) {
    due += each->due <= now;
    if (!choice_.has(*each)) continue;
    if (!retries()) change.messages.push_back({.id = each->handle(), .aborts = true});
    if (retries() && each->failures > 0) change.messages.push_back({each->id, each->retried(now)});
  }
  auto revived = dead ? dead->messages : std::vector<keys::MessagePtr>();
  std::ranges::sort(revived, {}, &keys::Message::id);
  for (const keys::MessagePtr& each : revived)
    change.messages.push_back({.id = each->id,
                               .message = retries() ? std::optional(each->retried(now)) : std::nullopt,
                               .dead_since = dead->since});

  lacks_dead_ = dead ? !keys::has_all_removed(seen.outbox, change.messages) : needs_dead(seen);
  if (change.messages.empty()) refusal_ = api::no_such_message(choice_, retries());
  // Dead messages must not take the room that the key needs for new ones.
  if (retries() && !revived.empty() &&
      (due >= limits::outbox_messages / 4 || !keys::has_room(seen.outbox, change.messages)))
    refusal_ = no_room_for(*revived.front());
  if (lacks_dead_ || refusal_) return std::nullopt;
  return change;
}

// A client waits after `outbox_full`, which is in vain during a pause.
api::Problem MessageCall::no_room_for(const keys::Message& dead) const {
  const std::string detail = "the outbox of " + quote(request().key) + " has no room for dead messages now";
  if (context_.key_service->paused()->has(dead.path()))
    return {.code = api::Code::conflict,
            .detail = detail + ", and their path is paused",
            .remedy = "Resume the path first."};
  return {.code = api::Code::outbox_full,
          .detail = detail,
          .remedy = "Retry them when its other messages have been delivered."};
}

// --- the response

void MessageCall::on_end(const RowEdit::End& end) {
  message_.body.reset();
  if (!end) return refuse(end.error());
  if (const auto& earlier = row_.earlier())
    sent_id_ = {static_cast<std::uint64_t>(earlier->first), static_cast<std::uint64_t>(earlier->second)};
  else if (refusal_)
    return refuse(*refusal_);
  if (!request().is_send()) return reply_text(scope_.ticket != 0 ? 202 : 204);
  if (is_grpc(request().http().fields) && request().http().takes_trailers) {
    http::ResponseHead head;
    head.status = 200;
    head.fields.push_back({"Content-Type", "application/grpc", http::Name::content_type});
    return reply(std::move(head), std::string(empty_grpc_message), {{"grpc-status", "0"}});
  }
  reply_text(202, api::sent_message_body(outbox_key(), to_string(sent_id_)));
}

}  // namespace ringside::worker

#include "daemon/worker/state/message_call.hpp"

#include "daemon/api/api.hpp"
#include "daemon/base/assert.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/state/adapter.hpp"
#include "daemon/worker/state/stored_response.hpp"

namespace ringside::worker {
namespace {

api::Problem bad_call(std::string detail) {
  return {api::Code::bad_request, std::move(detail)};
}

// Returns what follows the key in /v1/send/{key}... or /v1/messages/{key}...
std::string_view after_key(std::string_view target, std::string_view prefix) {
  return target.substr(std::min(target.find_first_of("/?", prefix.size() + 1), target.size()));
}

}  // namespace

std::string_view MessageCall::outbox_key() const {
  return scope_.ticket != 0 ? scope_.key : std::string_view(request().key);
}

void MessageCall::start(const IncomingRequest& call, bool end) {
  const std::string_view target = call.http().target;
  if (!call.is_send()) return change(after_key(target, messages_prefix));
  if (auto problem = read_message(after_key(target, send_prefix))) return refuse(std::move(*problem));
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
  message_.body.reset();
}

// --- POST /v1/send

std::optional<api::Problem> MessageCall::read_message(std::string_view target) {
  const http::RequestHead& head = request().http();
  if (head.method != "POST") return api::Problem{api::Code::method_not_allowed, "a message is sent by POST"};
  for (const std::string_view name : {"Ringside-Delay", "Ringside-Every", "Ringside-Name", "Content-Type"}) {
    const auto is_it = [name](const http::Field& field) {
      return http::equals_ignore_case(field.name, name);
    };
    const auto field = std::ranges::find_if(head.fields, is_it);
    if (field != head.fields.end() &&
        (std::ranges::count_if(head.fields, is_it) > 1 || field->value.empty() ||
         field->value.size() > limits::message_field_bytes))
      return bad_call(std::string(name) + " must be there once, with 1 to " +
                      std::to_string(limits::message_field_bytes) + " bytes");
  }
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
  if (message_.target.size() > limits::message_target_bytes)
    return bad_call("the path of a message has at most " + print_size(limits::message_target_bytes));
  if (const routes::Callback* callback =
          routes::find_callback(context_.view->callbacks, "POST", message_.target))
    return api::Problem{api::Code::reserved_path, callback->refusal()};
  if (context_.adapter != nullptr && context_.adapter->owns(message_.receiver))
    return api::Problem{.code = api::Code::bad_key,
                        .detail = "the key belongs to an actor, which gets no messages",
                        .remedy = "Register a reminder for the actor instead."};
  return read_times();
}

std::optional<api::Problem> MessageCall::read_times() {
  const auto delay = http::find(request().http().fields, "ringside-delay"),
             every = http::find(request().http().fields, "ringside-every");
  const WallTime now = context_.key_service->now().wall;
  const auto due = delay ? parse_alarm(*delay, now) : now;
  if (!due || *due == WallTime{})
    return bad_call("Ringside-Delay: " + quote(*delay) +
                    " is neither a time from now such as 30s, nor one with a zone such as " + rfc3339(now));
  if (*due >= now + duration_max) return bad_call("Ringside-Delay must be less than 200 years");
  const auto period = every ? parse_duration(*every) : Millis::zero();
  if (!period) return bad_call("Ringside-Every: " + period.error());
  if (every && *period < limits::message_every_min)
    return bad_call("Ringside-Every must be at least " + print_duration(limits::message_every_min));
  message_.due = *due;
  message_.every = *period;
  message_.keeps_order = !delay && !every;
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
      repeat ? security::hex(security::sha256(to_string(repeat) + print_duration(message_.every) + "\n" +
                                              message_.name + "\n" + std::string(message_.body->bytes())))
             : "";
  if (seen.response) {
    const std::string_view stored = seen.response->response;
    if (const auto id =
            stored.starts_with(digest) ? keys::parse_repeat_id(stored.substr(digest.size())) : std::nullopt)
      message_.id = *id;
    else if (stored == keys::erased_response)
      refusal_ = {api::Code::answer_not_kept,
                  "the message was sent, and has been erased with the key's state"};
    else
      refusal_ = {api::Code::idempotency_mismatch,
                  "a message with this Idempotency-Key and another body, name or period was sent"};
    return std::nullopt;
  }
  keys::Change change;
  change.messages.push_back({.message = message_});
  const std::size_t factor = message_.has_sender && scope_.is_delivery ? limits::outbox_reserve_factor : 1;
  if (!keys::has_room(seen.outbox, change.messages, factor)) {
    refusal_ = {api::Code::outbox_full,
                "the key " + quote(outbox_key()) + " can have " +
                    std::to_string(factor * limits::outbox_messages) + " messages with " +
                    print_size(static_cast<std::int64_t>(factor * limits::outbox_bytes)) + " in all"};
    return std::nullopt;
  }
  if (repeat)
    change.response = std::make_shared<const keys::StoredResponse>(
        keys::StoredResponse{repeat, digest + to_string(message_.id),
                             context_.key_service->now().wall + context_.config.state.answer_ttl});
  return change;
}

// --- /v1/messages/{key}/{id}

void MessageCall::change(std::string_view rest) {
  const std::string_view method = request().http().method;
  rest = rest.substr(0, rest.find('?'));
  const bool retries = method == "POST" && rest.ends_with("/retry");
  if (retries) rest.remove_suffix(std::string_view("/retry").size());
  const auto which = take_prefix(rest, "/") ? http::percent_decode(rest) : std::nullopt;
  if (!retries && method != "DELETE")
    return refuse(
        {api::Code::method_not_allowed, "a message takes DELETE, and POST with /retry after its id"});
  if (!which || which->empty())
    return refuse(bad_call("the path names no message: /v1/messages/{key}/{id or name}"));

  const auto edit = [this, retries, which = *which](const keys::Seen& seen) -> std::optional<keys::Change> {
    refusal_.reset();
    const auto id = keys::parse_repeat_id(which);
    keys::MessagePtr found = keys::find_message(seen.outbox, std::string_view(which));
    for (const keys::MessagePtr& each : keys::messages_of(seen.outbox))
      if (!found && id && each->is_repetition_of(*id)) found = each;
    const bool is_alarm =
        seen.alarm != WallTime{} && (which == keys::alarm_name || id == keys::alarm_id(seen.alarm));
    if (is_alarm && !retries) return keys::Change{.alarm = WallTime{}};
    if (found && !retries) return keys::Change{.messages = {{found->id}}};
    if (found && found->failures > 0)
      return keys::Change{.messages = {{found->id, found->retried(context_.key_service->now().wall)}}};
    refusal_ = {.code = api::Code::not_found,
                .detail = "the key has no " + std::string(retries ? "failing or dead " : "") + "message " +
                          quote(which),
                .remedy = "List its messages with `ringside messages KEY`."};
    return std::nullopt;
  };
  row_.start(request().key, RowEdit::Kind::change, edit, [this](const RowEdit::End& end) { on_end(end); },
             {.turn = scope_.ticket, .call = call_id()});
}

// --- the response

void MessageCall::on_end(const RowEdit::End& end) {
  message_.body.reset();
  if (!end) return refuse(end.error());
  if (const auto& earlier = row_.earlier())
    message_.id = {static_cast<std::uint64_t>(earlier->first), static_cast<std::uint64_t>(earlier->second)};
  else if (refusal_)
    return refuse(*refusal_);
  http::ResponseHead head;
  head.status = request().is_send() || scope_.ticket != 0 ? 202 : 204;
  if (!request().is_send()) return reply(std::move(head), {});
  if (is_grpc(request().http().fields) && request().http().takes_trailers) {
    head.status = 200;
    head.fields.push_back({"Content-Type", "application/grpc", http::Name::content_type});
    return reply(std::move(head), std::string(empty_grpc_message), {{"grpc-status", "0"}});
  }
  head.fields.push_back({"Content-Type", "application/json", http::Name::content_type});
  reply(std::move(head), api::sent_message_body(outbox_key(), to_string(message_.id)));
}

}  // namespace ringside::worker

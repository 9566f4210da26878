#include "daemon/messages/message_call.hpp"

#include "daemon/base/assert.hpp"
#include "daemon/base/text.hpp"
#include "daemon/messages/wire.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/state/stored_response.hpp"

namespace ringside::messages {
namespace {

// Returns what follows the key in /v1/send/{key}...
std::string_view target_after_key(std::string_view target) {
  return target.substr(std::min(target.find_first_of("/?", send_path.size() + 1), target.size()));
}

std::optional<api::Problem> validate_send(const worker::IncomingRequest& call) {
  const http::RequestHead& head = call.http();
  if (head.method != "POST")
    return api::Problem{api::Code::method_not_allowed, "a message must be sent with POST"};
  if (http::find(head.fields, "content-encoding").value_or("identity") != "identity")
    return api::Problem{api::Code::bad_request,
                        "only a message's Content-Type is stored, so send it without Content-Encoding"};
  if (http::find(head.fields, "if-match") || http::find(head.fields, "if-none-match"))
    return api::Problem{
        api::Code::bad_request,
        "a message cannot have If-Match or If-None-Match; check the state in its handler instead"};
  if (!call.metadata.alarm.empty() || !call.metadata.state_ttl.empty())
    return api::Problem{
        api::Code::bad_request,
        "a message cannot have Ringside-Alarm or Ringside-State-TTL; use Ringside-Delay to deliver it later"};
  return std::nullopt;
}

}  // namespace

std::string_view MessageCall::outbox_key() const {
  return scope_.transaction_id != 0 ? scope_.key : std::string_view(request().key);
}

MessageEdit::Scope MessageCall::edit_scope() const {
  return {outbox_key(),
          scope_.transaction_id,
          call_id(),
          scope_.transaction_id != 0 && scope_.of == keys::Transaction::Of::delivery,
          request().metadata.callers,
          scope_.effects};
}

void MessageCall::start(const worker::IncomingRequest& call, bool end) {
  if (!is_send()) return cancel_or_retry();
  if (auto problem = validate_send(call)) return refuse(std::move(*problem));
  auto message = read_message(
      context_, {api::Arguments(call.http().fields), call.http(), call.key,
                 target_after_key(call.http().target), call.metadata.response_timeout.value_or(Millis())});
  if (!message) return refuse(message.error());
  message_ = std::move(*message);
  if (end) add_to_outbox();
}

void MessageCall::send_body(std::string_view) {
  if (!is_active() || !is_send()) return;
  if (request_body().received() > limits::message_bytes)
    return refuse({.code = api::Code::body_too_large,
                   .detail = "a message is limited to " + print_size(limits::message_bytes),
                   .remedy = "Store the data as a key's state, and send that key's name instead."});
}

void MessageCall::send_end(const http::Trailers&) {
  if (is_active() && !is_replying() && is_send()) add_to_outbox();
}

void MessageCall::add_to_outbox() {
  RINGSIDE_ASSERT(request_body().replayable());
  const http::RequestHead& head = request().http();
  const bool deduplicates = context_.config.state.idempotency_ttl > Millis::zero();
  edit_.send(edit_scope(), std::move(message_),
             keys::Value::make(request_body().kept(),
                               http::find(head.fields, http::Name::content_type).value_or("")),
             deduplicates ? worker::repeat_id(head, outbox_key()) : keys::RepeatId());
}

void MessageCall::cancel_or_retry() {
  constexpr std::string_view retry = "/retry";
  const std::string_view target = request().http().target;
  const bool retries = request().http().method == "POST";
  if (retries ? !target.substr(0, target.find('?')).ends_with(retry) : request().http().method != "DELETE")
    return refuse(
        {api::Code::method_not_allowed, "a message supports GET, DELETE, and POST with /retry after its id"});
  auto choice = read_message_choice(target, retries ? retry : "");
  if (!choice) return refuse(choice.error());
  edit_.change(edit_scope(), retries ? MessageEdit::Verb::retry : MessageEdit::Verb::cancel,
               std::move(*choice));
}

void MessageCall::on_edit_end(const MessageEdit::End& end) {
  if (!end) return refuse(end.error());
  if (!is_send()) return reply_text(scope_.transaction_id != 0 ? 202 : 204);
  if (worker::is_grpc(request().http().fields) && request().http().takes_trailers) {
    http::ResponseHead head;
    head.status = 200;
    head.fields.push_back({"Content-Type", "application/grpc", http::Name::content_type});
    return reply(std::move(head), std::string(worker::empty_grpc_message), {{"grpc-status", "0"}});
  }
  reply_text(202, api::sent_message_body(outbox_key(), to_string(*end)));
}

}  // namespace ringside::messages

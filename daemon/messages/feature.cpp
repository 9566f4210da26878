#include "daemon/messages/feature.hpp"

#include "daemon/messages/delivery_call.hpp"
#include "daemon/messages/effects.hpp"
#include "daemon/messages/message_call.hpp"
#include "daemon/messages/message_list.hpp"
#include "daemon/messages/node.hpp"
#include "daemon/messages/permit_call.hpp"

namespace ringside::messages {

namespace {

using worker::Endpoint;
using worker::make_call;

constexpr std::string_view only_on_send_error =
    "Ringside-Delay, Ringside-Every, Ringside-Cron, Ringside-Name, Ringside-Max-Attempts, Ringside-On-Dead, "
    "Ringside-Queue and Ringside-Job-Deadline are only allowed on POST /v1/send/{key}/{path}";
constexpr worker::EndpointField send_fields[] = {
    {option::delay.header, only_on_send_error},        {option::every.header, only_on_send_error},
    {option::cron.header, only_on_send_error},         {option::name.header, only_on_send_error},
    {option::max_attempts.header, only_on_send_error}, {option::on_dead.header, only_on_send_error},
    {option::queue.header, only_on_send_error},        {option::deadline.header, only_on_send_error},
};

constexpr Endpoint endpoints[] = {
    {.path = send_path,
     .make_call = make_call<MessageCall>,
     .fields = send_fields,
     .body_max = limits::message_bytes,
     .keeps_timeout = true,  // it also applies to each attempt to deliver the message
     .joins = Endpoint::Joins::any_key,
     .needs_no_app = true,
     .is_in_history = true},
    {.path = messages_path, .paths = Endpoint::Paths::exact, .make_call = make_call<MessageList>},
    {.path = messages_path,
     .methods = "GET HEAD",
     .make_call = make_call<MessageList>,
     .usage = "/{key}/{id}",
     .is_for_any_member = true},
    {.path = messages_path,
     .make_call = make_call<MessageCall>,
     .usage = "/{key}/{id}",
     .needs_no_app = true,
     .is_in_history = true},
    {.path = pauses_path, .paths = Endpoint::Paths::subtree, .make_call = make_call<MessageList>},
    {.path = queues_path, .paths = Endpoint::Paths::exact, .make_call = make_call<MessageList>},
    {.path = failures_path, .paths = Endpoint::Paths::exact, .make_call = make_call<MessageList>},
    {.path = permits_path,
     .paths = Endpoint::Paths::exact,
     .make_call = make_call<PermitCall>,
     .body_max = limits::permit_batch_bytes,
     .is_internal = true,
     .may_be_relayed = true,
     .is_continuation = true,
     .is_poll = true,
     .is_traced = false},
    {.path = "/v1/deliveries",
     .paths = Endpoint::Paths::subtree,
     .make_call = make_call<DeliveryCall>,
     .is_internal = true},
};

constexpr std::string_view usage =
    R"(POST /v1/send/{key}/{path}    store a message and deliver it to the key, with retries
GET  /v1/messages             list undelivered messages (?key=, ?state=, ?path=; GET or DELETE .../{key}/{id}, POST .../retry)
GET  /v1/queues               list the queues of messages, with their depth, age, rate and limits
GET  /v1/failures             count failing and dead-lettered messages by queue and cause
GET  /v1/pauses               list paused paths and queues (PUT and DELETE /v1/pauses/{path} or /v1/pauses?queue=)
)";

void list_effects(const keys::Operations& operations, obs::TurnLinks& out) {
  for (const MessageChange& each : operations.of<MessageChange>()) {
    const std::optional<Message>& message = each.message;
    if (!message)
      out.add({.kind = "cancel", .id = to_string(each.id)});
    else
      out.add({each.id ? "retry" : "send", message->receiver, message->path(), to_string(message->handle())});
  }
}

std::unique_ptr<worker::FeatureNode> make_node(worker::NodeSetup& setup) {
  return std::make_unique<Node>(setup.key_service, setup.metrics.state, setup.config);
}

}  // namespace

const worker::Feature& feature() {
  static const worker::Feature declaration{.tables = tables(),
                                           .start = make_node,
                                           .endpoints = endpoints,
                                           .usage = usage,
                                           .effects = effects(),
                                           .list_effects = list_effects};
  return declaration;
}

}  // namespace ringside::messages

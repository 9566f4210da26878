#include "daemon/sockets/feature.hpp"

#include "daemon/sockets/call.hpp"
#include "daemon/sockets/commands.hpp"
#include "daemon/sockets/effects.hpp"
#include "daemon/sockets/open_event.hpp"
#include "daemon/sockets/worker.hpp"
#include "daemon/streams/live_stage.hpp"

namespace ringside::sockets {

namespace {

using worker::Endpoint;

// A live broadcast is sent at once, but only while the caller's turn is running, like a live append to a stream.
constexpr worker::EndpointField app_fields[] = {{streams::live_field, streams::live_misuse, true}};

// Calls stay out of the key's history of recent requests, because a key with busy sockets would push the
// app's requests out of it.
constexpr Endpoint app_endpoint(Endpoint::Paths paths) {
  return {.path = sockets_path,
          .paths = paths,
          .make_call = worker::make_call<SocketCall>,
          .usage = "/{key}/{id}",
          .fields = app_fields,
          .body_max = limits::socket_message_bytes,
          .joins = Endpoint::Joins::only_own_key,
          .other_key_error = "a turn can reach only the sockets of its own key",
          .other_key_remedy = "Send that key a message, or add Ringside-Live: true to send immediately."};
}

constexpr Endpoint endpoints[] = {
    app_endpoint(Endpoint::Paths::exact_or_key),
    app_endpoint(Endpoint::Paths::key_segment),
    {.path = push_path,
     .paths = Endpoint::Paths::exact,
     .make_call = worker::make_call<SocketCall>,
     .body_max = limits::push_queue_bytes,
     .is_internal = true,
     .may_be_relayed = true,
     .is_continuation = true,
     .is_traced = false},
    {.path = report_path,
     .paths = Endpoint::Paths::exact,
     .make_call = worker::make_call<SocketCall>,
     .body_max = limits::socket_message_bytes,
     .is_internal = true,
     .is_continuation = true},
};

// Only the response to an open or a message goes to the member that has the client's connection, which
// enforces the socket's TTL.
bool reaches_entry_member(const worker::IncomingRequest& request, int) {
  return request.event && !request.is_delivery();
}

constexpr worker::ResponseField response_fields[] = {{ttl_field, reaches_entry_member}};

constexpr std::string_view usage =
    R"(GET  /v1/sockets              list open sockets (GET, POST or DELETE .../{key}; POST or DELETE .../{key}/{id})
)";

// The other changes are ringside's own bookkeeping.
void list_effects(const keys::Operations& operations, obs::TurnLinks& out) {
  const auto closes = [](const Payload& payload) { return payload.kind == Payload::Kind::close; };
  for (const SocketChange& each : operations.of<SocketChange>()) {
    if (const auto* const send = std::get_if<SendToSocket>(&each))
      out.add({.kind = closes(send->payload) ? "disconnect" : "send_to_socket", .id = to_string(send->id)});
    else if (const auto* const broadcast = std::get_if<Broadcast>(&each))
      out.add({closes(broadcast->payload) ? "disconnect" : "broadcast"});
    else if (const auto* const handled = std::get_if<HandleMessage>(&each);
             handled != nullptr && handled->close)
      out.add({.kind = "disconnect", .id = to_string(handled->id)});
  }
}

std::unique_ptr<worker::FeatureNode> make_node(worker::NodeSetup& setup) {
  return std::make_unique<Node>(setup);
}

}  // namespace

const worker::Feature& feature() {
  static const worker::Feature declaration{.tables = tables(),
                                           .start = make_node,
                                           .endpoints = endpoints,
                                           .usage = usage,
                                           .effects = effects(),
                                           .list_effects = list_effects,
                                           .response_fields = response_fields,
                                           .response_fields_hint =
                                               "; one that accepts a socket or a socket message can also set "
                                               "Ringside-Socket-State and Ringside-Socket-TTL",
                                           .command_line = &command_line()};
  return declaration;
}

}  // namespace ringside::sockets

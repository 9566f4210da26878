#include "daemon/streams/feature.hpp"

#include "daemon/streams/calls.hpp"
#include "daemon/streams/commands.hpp"
#include "daemon/streams/effects.hpp"
#include "daemon/streams/live_stage.hpp"
#include "daemon/streams/reads.hpp"
#include "daemon/streams/worker.hpp"

namespace ringside::streams {

namespace {

using worker::Endpoint;
using worker::make_call;

constexpr std::string_view path = stream_prefix.substr(0, stream_prefix.size() - 1);

// Returns the key in a request target, still percent-encoded.
std::string_view key_in(std::string_view target) {
  return stream_path(target).key;
}

constexpr worker::EndpointField change_fields[] = {
    {option::retention.header, "Ringside-Retention is only allowed on a call that creates a stream"},
    {live_field, live_misuse, true},
};

// Changes stay out of the key's history of recent requests, because a single streamed LLM response would push
// the app's requests out of it.
constexpr Endpoint endpoints[] = {
    {.path = path,
     .methods = "GET HEAD",
     .make_call = make_call<PageCall>,
     .is_internal = true,
     .is_poll = true,
     .is_traced = false},
    {.path = path, .methods = "GET HEAD", .serve_at_entry = serve_read, .key_in = key_in, .is_traced = false},
    {.path = path,
     .make_call = make_call<StreamCall>,
     .preflight = stream_preflight,
     .key_in = key_in,
     .fields = change_fields,
     .body_max = limits::stream_append_bytes},
    {.path = "/v1/streams", .paths = Endpoint::Paths::exact, .make_call = make_call<StreamList>},
};

constexpr worker::ResponseField response_fields[] = {
    {stream_field, may_name_stream, "it only applies to a 200 or 204 response to a GET or HEAD with a key"},
};

constexpr std::string_view usage =
    R"(ANY  /v1/stream/{key}/{name}  a key's append-only log: PUT creates, POST appends, GET reads (?offset=-1&live=sse)
GET  /v1/streams              list streams (?key=)
)";

void list_effects(const keys::Operations& operations, obs::TurnLinks& out) {
  using enum StreamChange::Kind;
  for (const StreamChange& each : operations.of<StreamChange>()) {
    if (each.kind == create) out.add({.kind = "create_stream", .name = each.name});
    if (each.kind == remove) out.add({.kind = "delete_stream", .name = each.name});
    if (each.bytes() > 0) out.add({.kind = "append", .name = each.name});
    if (each.closes) out.add({.kind = "close_stream", .name = each.name});
  }
}

std::unique_ptr<worker::FeatureNode> make_node(worker::NodeSetup&) {
  return std::make_unique<Node>();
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
                                           .response_fields_hint = " and Ringside-Stream",
                                           .command_line = &command_line()};
  return declaration;
}

}  // namespace ringside::streams

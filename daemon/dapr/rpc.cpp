#include "daemon/dapr/rpc.hpp"

#include <algorithm>
#include <array>
#include <cassert>
#include <protozero/pbf_writer.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/dapr/bodies.hpp"
#include "daemon/dapr/fields.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::dapr {
namespace {

struct Method {
  std::string_view name;
  What what;
  std::string_view verb, path_segment;  // the HTTP method, and the path segment after the actor's id
  Reply reply = Reply::empty;
};

constexpr std::array<Method, 8> methods{{
    {"GetMetadata", What::metadata, "GET", "", Reply::metadata},
    {"InvokeActor", What::call, "PUT", "method", Reply::data},
    {"GetActorState", What::state, "GET", "state", Reply::data},
    {"ExecuteActorStateTransaction", What::state, "POST", "state"},
    {"RegisterActorTimer", What::timer, "PUT", "timers"},
    {"UnregisterActorTimer", What::timer, "DELETE", "timers"},
    {"RegisterActorReminder", What::reminder, "PUT", "reminders"},
    {"UnregisterActorReminder", What::reminder, "DELETE", "reminders"},
}};

const Method* find_method(std::string_view name) {
  const auto found = std::ranges::find(methods, name, &Method::name);
  return found == methods.end() ? nullptr : &*found;
}

// Reads the first three fields of an actor request: the actor's type, its id, and a name, key or method.
std::pair<ActorName, std::string> read_actor_and_name(protozero::pbf_reader message) {
  ActorName actor;
  std::string name;
  while (message.next()) {
    if (message.tag() == 1)
      actor.type = text_of(message);
    else if (message.tag() == 2)
      actor.id = text_of(message);
    else if (message.tag() == 3 && message.wire_type() == protozero::pbf_wire_type::length_delimited)
      name = text_of(message);
    else
      message.skip();
  }
  return {std::move(actor), std::move(name)};
}

// Whether gRPC metadata with this name must not become an HTTP header, because the name is hop-by-hop or
// imitates a reserved header name.
bool is_forbidden_header(std::string_view name) {
  const http::Name known = http::name_of(name);
  return http::is_not_for_http2(known) || known == http::Name::expect || known == http::Name::trailer ||
         http::imitates_reserved_name(name);
}

// Copies InvokeActor's data and metadata to the body and headers of `rpc`. Refuses invalid HTTP headers.
Result<Rpc, Error> add_arguments(Rpc rpc, protozero::pbf_reader message) {
  std::size_t bytes = 0;
  while (message.next()) {
    if (message.tag() == 4) {
      rpc.body = text_of(message);
    } else if (message.tag() == 5) {
      std::string_view name, value;  // one item of a map of strings
      read_fields(nested_message_of(message), name, value);
      bytes += name.size() + value.size();
      if (bytes > limits::head_bytes / 2 || rpc.headers.size() == limits::fields / 2)
        return malformed_request("the metadata is limited to " + std::to_string(limits::fields / 2) +
                                 " items and " + std::to_string(limits::head_bytes / 2) + " bytes");
      if (!http::all_of(name, http::token_byte) || !(value.empty() || http::all_of(value, http::value_byte)))
        return malformed_request("the metadata " + quote(name) +
                                 " contains a character that is not allowed in an HTTP header");
      if (!is_forbidden_header(name)) rpc.headers.emplace_back(name, http::trim(value));
    } else {
      message.skip();
    }
  }
  return rpc;
}

Result<Rpc, Error> translate_to_http(const Method& method, std::string_view message) {
  Rpc rpc{.method = method.verb, .target = {.what = method.what}, .reply = method.reply};
  if (method.what == What::metadata) return rpc;
  const protozero::pbf_reader reader = reader_of(message);
  auto [actor, name] = read_actor_and_name(reader);
  if (actor.type.empty() || actor.id.empty())
    return malformed_request("the message has no actor_type or no actor_id");
  if (method.verb == "POST")
    name.clear();  // in a transaction, field 3 holds the operations, not a name
  else if (name.empty())
    return malformed_request("the message has no method, key or name");
  rpc.path = target_of(actor, method.path_segment, name);
  if (rpc.path.size() > limits::request_line_bytes)
    return malformed_request("the type, id and name are limited to " +
                             std::to_string(limits::request_line_bytes) + " bytes as a path");
  rpc.target.actor = std::move(actor);
  if (method.what == What::call) {
    rpc.target.rest = path_of(rpc.target.actor) + "/method/" + http::percent_encode(name);
    return add_arguments(std::move(rpc), reader);
  }
  rpc.target.name = std::move(name);
  if (method.verb == "POST" || method.verb == "PUT") {
    rpc.body = message;
    rpc.headers.emplace_back("Content-Type", message_type);
  }
  return rpc;
}

}  // namespace

std::optional<Error> refusal_of_rpc(std::string_view name) {
  if (find_method(name) != nullptr) return std::nullopt;
  return Error{.status = 501,
               .code = not_implemented,
               .message = "ringside does not implement the call " + std::string(name) + ": " +
                          std::string(instead_of_rpc(name))};
}

Result<Rpc, Error> read_rpc(std::string_view name, std::string_view message) {
  const Method* const method = find_method(name);
  assert(method != nullptr);
  try {
    return translate_to_http(*method, message);
  } catch (const protozero::exception& error) {
    return malformed_request(std::string("the message is malformed: ") + error.what());
  }
}

Result<std::string_view, Error> unframe(std::string_view bytes) {
  if (bytes.size() < prefix_bytes) return malformed_request("the call has no message");
  if (bytes.front() != '\0')
    return Error{
        .status = 501,
        .code = not_implemented,
        .message = "ringside does not support compressed messages; turn off compression in the client"};
  std::size_t length = 0;
  for (std::size_t i = 1; i < prefix_bytes; ++i) length = length << 8 | static_cast<unsigned char>(bytes[i]);
  if (bytes.size() != prefix_bytes + length)
    return malformed_request("the call must have exactly one message");
  return bytes.substr(prefix_bytes);
}

std::string frame(std::string_view message) {
  std::string bytes(prefix_bytes, '\0');
  for (std::size_t i = 1; i < prefix_bytes; ++i)
    bytes[i] = static_cast<char>(message.size() >> (8 * (prefix_bytes - 1 - i)));
  return bytes.append(message);
}

std::string data_message(std::string_view data) {
  std::string message;
  if (!data.empty()) protozero::pbf_writer(message).add_bytes(1, data.data(), data.size());
  return message;
}

std::string metadata_message(std::string_view app_id, std::string_view version) {
  std::string message;
  protozero::pbf_writer writer(message);
  writer.add_string(1, app_id.data(), app_id.size());
  writer.add_string(8, version.data(), version.size());
  return message;
}

}  // namespace ringside::dapr

#include "daemon/dapr/rpc.hpp"

#include <protozero/pbf_writer.hpp>

#include "daemon/dapr/bodies.hpp"
#include "daemon/dapr/fields.hpp"
#include "proto/http/message.hpp"

namespace ringside::dapr {
namespace {

constexpr std::size_t prefix_bytes = 5;

// All these messages begin with the actor's type and id, and a name, key or method.
struct Common {
  ActorName actor;
  std::string name;
};

Common read_common(protozero::pbf_reader message) {
  Common common;
  while (message.next()) {
    if (message.tag() == 1)
      common.actor.type = text_of(message);
    else if (message.tag() == 2)
      common.actor.id = text_of(message);
    else if (message.tag() == 3 && message.wire_type() == protozero::pbf_wire_type::length_delimited)
      common.name = text_of(message);
    else
      message.skip();
  }
  return common;
}

Rpc invoke(const Common& common, protozero::pbf_reader message) {
  Rpc rpc{.method = "PUT", .reply = Reply::data};
  rpc.target = {.what = What::call, .actor = common.actor};
  rpc.target.rest = path_of(common.actor) + "/method/" + http::percent_encode(common.name);
  while (message.next()) {
    if (message.tag() == 4) {
      rpc.body = text_of(message);
    } else if (message.tag() == 5) {
      auto [name, value] = entry_of(message);
      rpc.headers.emplace_back(std::move(name), std::move(value));
    } else {
      message.skip();
    }
  }
  return rpc;
}

std::optional<Rpc> translate(std::string_view name, std::string_view message) {
  if (name == "GetMetadata")
    return Rpc{.method = "GET", .target = {.what = What::metadata}, .reply = Reply::metadata};
  const protozero::pbf_reader reader(message.data(), message.size());
  Common common = read_common(reader);
  const ActorName actor = common.actor;
  if (actor.type.empty() || actor.id.empty()) return std::nullopt;
  if (name == "InvokeActor")
    return common.name.empty() ? std::nullopt : std::optional(invoke(common, reader));
  Rpc rpc;
  const auto part = [&](What what, std::string_view method, std::string_view word, bool has_body) {
    const bool named = what != What::state || method == "GET";
    rpc.method = method;
    rpc.path = target_of(actor, word, named ? common.name : "");
    rpc.target = {.what = what, .actor = actor, .name = named ? common.name : ""};
    if (!has_body) return;
    rpc.body = message;
    rpc.headers.emplace_back("Content-Type", message_type);
  };
  if (name == "GetActorState") {
    part(What::state, "GET", "state", false);
    rpc.reply = Reply::data;
  } else if (name == "ExecuteActorStateTransaction") {
    part(What::state, "POST", "state", true);
    return rpc;
  } else if (name == "RegisterActorTimer") {
    part(What::timer, "PUT", "timers", true);
  } else if (name == "UnregisterActorTimer") {
    part(What::timer, "DELETE", "timers", false);
  } else if (name == "RegisterActorReminder") {
    part(What::reminder, "PUT", "reminders", true);
  } else if (name == "UnregisterActorReminder") {
    part(What::reminder, "DELETE", "reminders", false);
  } else {
    return std::nullopt;
  }
  return common.name.empty() ? std::nullopt : std::optional(std::move(rpc));
}

}  // namespace

std::optional<Rpc> read_rpc(std::string_view name, std::string_view message) {
  try {
    return translate(name, message);
  } catch (const protozero::exception&) {
    return std::nullopt;
  }
}

Unframed unframe(std::string_view bytes) noexcept {
  if (bytes.size() < prefix_bytes || bytes.front() != '\0') return {};
  std::size_t length = 0;
  for (std::size_t i = 1; i < prefix_bytes; ++i) length = length << 8 | static_cast<unsigned char>(bytes[i]);
  if (bytes.size() != prefix_bytes + length) return {};
  return {.whole = true, .message = bytes.substr(prefix_bytes)};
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

#include "daemon/dapr/request.hpp"

#include <algorithm>
#include <array>

#include "daemon/base/text.hpp"
#include "daemon/dapr/errors.hpp"
#include "daemon/json/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::dapr {
namespace {

struct UnsupportedApi {
  std::string_view path;  // the segment after /v1.0/ or similar; empty if the API is gRPC-only
  std::string_view rpc;   // a substring of the names of this API's gRPC methods
  std::string_view instead;
};

constexpr std::string_view lock_advice =
    "use an actor or a key as the lock, since each handles one request at a time";
constexpr std::string_view crypto_advice = "use a library for your app's language";

// The Dapr APIs that ringside lacks, with advice for the user. A gRPC method gets the first matching item.
constexpr std::array<UnsupportedApi, 19> unsupported_api{{
    {"", "ActorEvents", "serve the app's actors over HTTP, at /dapr/config and /actors/"},
    {"", "GetActorReminder", "use GET /v1.0/actors/TYPE/ID/reminders/NAME on the same port"},
    {"", "ActorReminders", "keep the reminders' names in the actor's state, and access them one by one"},
    {"", "InvokeService", "use /v1.0/invoke/APP/method/PATH over HTTP on the same port"},
    {"metadata", "SetMetadata", "set labels on the member instead (`labels`)"},
    {"configuration", "Configuration", "pass settings to the app in files or environment variables"},
    {"unlock", "Unlock", lock_advice},
    {"subtlecrypto", "Subtle", crypto_advice},
    {"publish", "Publish",
     "ringside has no broker, so use your broker's own client; to notify every instance of the app, use POST "
     "/v1/scatter on listen.api"},
    {"subscribe", "Subscribe", "ringside has no broker, so use your broker's own client"},
    {"bindings", "Binding",
     "call the other system with its own client, and use a reminder for scheduled work"},
    {"secrets", "Secret", "pass secrets to the app in files or environment variables"},
    {"state", "State",
     "ringside stores actor state, and one value per key with PUT /v1/state/{key} on listen.api"},
    {"workflows", "Workflow", "use an actor with state and reminders for a long-running process"},
    {"lock", "Lock", lock_advice},
    {"jobs", "Job", "use an actor reminder, or a key's alarm (Ringside-Alarm)"},
    {"crypto", "crypt", crypto_advice},
    {"conversation", "Converse", "call the model with its own client"},
    {"shutdown", "Shutdown", "stop ringside with SIGTERM; `ringside run` stops it together with its app"},
}};

Target parse_actor_target(std::string_view target) {
  const std::string_view path = target.substr(0, target.find('?'));
  std::string_view rest = path.substr(actors_path.size());
  Target found;
  const auto type = take_until(rest, '/'), id = take_until(rest, '/'), part = take_until(rest, '/');
  if (!http::percent_decode(type, found.actor.type) || !http::percent_decode(id, found.actor.id) ||
      !http::percent_decode(rest, found.name) || found.actor.type.empty() || found.actor.id.empty())
    return {};
  if (part == "state") {
    found.what = What::state;
  } else if (!found.name.empty() && part == "method") {
    found.what = What::call;
    found.name.clear();
    found.rest = target.substr(actors_path.size() - std::string_view("/actors/").size());
  } else if (!found.name.empty() && part == "reminders") {
    found.what = What::reminder;
  } else if (!found.name.empty() && part == "timers") {
    found.what = What::timer;
  }
  return found.what == What::unknown ? Target{} : found;
}

// /v1.0/invoke/APP/method/PATH?QUERY
Target parse_invocation_target(std::string_view rest) {
  Target found;
  const auto app = take_until(rest, '/'), method = take_until(rest, '/');
  if (method != "method" || !http::percent_decode(app, found.name) || found.name.empty()) return {};
  found.what = What::invoke;
  found.rest = "/" + std::string(rest);
  return found;
}

}  // namespace

Target read_target(std::string_view target) {
  if (target.starts_with(actors_path)) return parse_actor_target(target);
  if (!target.starts_with("/v1.0")) return {};
  std::string_view rest = target.substr(1);
  take_until(rest, '/');  // v1.0, v1.0-alpha1, ...
  if (rest.starts_with("invoke/")) return parse_invocation_target(rest.substr(7));
  const auto path = rest.substr(0, rest.find('?'));
  if (path == "healthz" || path == "healthz/outbound") return {.what = What::health};
  if (path == "metadata") return {.what = What::metadata};
  const auto word = path.substr(0, path.find('/'));
  const auto part = std::ranges::find(unsupported_api, word, &UnsupportedApi::path);
  if (word.empty() || part == unsupported_api.end()) return {};
  return {.what = What::unsupported_api, .instead = part->instead};
}

std::string target_of(const ActorName& actor, std::string_view part, std::string_view name) {
  std::string target = "/v1.0" + path_of(actor) + "/" + std::string(part);
  if (!name.empty()) target += "/" + http::percent_encode(name);
  return target;
}

std::string_view error_code(What what, std::string_view method) noexcept {
  const bool reads = method == "GET" || method == "HEAD", removes = method == "DELETE";
  switch (what) {
    case What::state: return reads ? "ERR_ACTOR_STATE_GET" : save_failed;
    case What::reminder:
      return reads     ? "ERR_ACTOR_REMINDER_GET"
             : removes ? "ERR_ACTOR_REMINDER_DELETE"
                       : "ERR_ACTOR_REMINDER_CREATE";
    case What::timer: return removes ? "ERR_ACTOR_TIMER_DELETE" : "ERR_ACTOR_TIMER_CREATE";
    case What::invoke: return invocation_failed;
    default: return call_failed;
  }
}

std::string_view instead_of_rpc(std::string_view name) noexcept {
  const auto found = std::ranges::find_if(
      unsupported_api, [name](const UnsupportedApi& each) { return name.find(each.rpc) != name.npos; });
  return found == unsupported_api.end() ? "it supports actor calls, state, timers and reminders"
                                        : found->instead;
}

std::string to_json(const Error& error) {
  return R"({"errorCode":")" + std::string(error.code) + R"(","message":)" + json::quoted(error.message) +
         "}";
}

}  // namespace ringside::dapr

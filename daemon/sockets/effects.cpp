// Implements the effects `socket`, `broadcast` and `disconnect`. An effect is an action that the app requests
// in its response. A turn is a request's exclusive access to its key, and its changes are committed together.
#include "daemon/sockets/effects.hpp"

#include "daemon/sockets/wire.hpp"
#include "daemon/worker/state/turn_effects.hpp"

namespace ringside::sockets {

namespace {

// These two store no value for `true`, which stands for all sockets.
std::string read_true(std::string_view, std::string_view json, api::Effect&) {
  return json == "true" ? "" : "must be true";
}

std::string read_id_or_true(std::string_view name, std::string_view json, api::Effect& effect) {
  return json == "true" || api::read_string(name, json, effect).empty()
             ? ""
             : "must be a socket id, or true for all sockets";
}

constexpr api::Option except{"except", {}, api::read_anything};
constexpr api::Option socket_options[] = {
    {"socket", {}, api::read_string}, api::json_body, api::text_body, api::base64_body, api::content_type};
constexpr api::Option broadcast_options[] = {{"broadcast", {}, read_true},
                                             api::json_body,
                                             api::text_body,
                                             api::base64_body,
                                             except,
                                             api::content_type};
constexpr api::Option disconnect_options[] = {{"disconnect", {}, read_id_or_true},
                                              {"code", {}, api::read_anything},
                                              {"reason", {}, api::read_anything},
                                              except};

void add_to_turn(worker::TurnEffects& turn, const SocketCallArguments& arguments) {
  auto change = socket_change(arguments);
  if (!change) return turn.finish(change.error());
  turn.finish(turn.edit([&](const keys::StateSnapshot&) {
    return keys::Change{.operations = keys::just(std::move(*change))};
  }));
}

void send_effect(worker::TurnEffects& turn, api::Effect& effect) {
  add_to_turn(turn, {.id = effect.get("socket"),
                     .except = effect.get("except"),
                     .type = *effect.get("type"),
                     .body = effect.body});
}

void disconnect_effect(worker::TurnEffects& turn, api::Effect& effect) {
  add_to_turn(turn, {.closes = true,
                     .id = effect.get("disconnect"),
                     .except = effect.get("except"),
                     .code = effect.get("code"),
                     .reason = effect.get("reason")});
}

constexpr worker::EffectType effect_types[] = {
    {{.fields = socket_options, .needs_body = true}, send_effect},
    {{.fields = broadcast_options, .needs_body = true}, send_effect},
    {{.fields = disconnect_options}, disconnect_effect},
};

}  // namespace

std::span<const worker::EffectType> effects() {
  return effect_types;
}

}  // namespace ringside::sockets

// Implements the effects `append` and `close`. An effect is an action that the app requests in its response.
// A turn is a request's exclusive access to its key, and its changes are committed together.
#include "daemon/streams/effects.hpp"

#include "daemon/streams/wire.hpp"
#include "daemon/worker/state/turn_effects.hpp"

namespace ringside::streams {

namespace {

constexpr api::Option append_options[] = {{"append", {}, api::read_string},
                                          api::json_body,
                                          api::text_body,
                                          api::base64_body,
                                          {"close", {}, api::read_flag},
                                          api::content_type,
                                          option::seq,
                                          option::ttl,
                                          option::expires_at,
                                          option::retention};
constexpr api::Option close_options[] = {{"close", {}, api::read_string}};

std::optional<api::Problem> apply_append_effect(worker::TurnEffects& turn, api::Effect& effect, bool closes) {
  worker::Context& context = turn.context();
  const auto name =
      stream_name(turn.target().key, effect.subject() == "/" ? "" : http::percent_encode(effect.subject()));
  auto wanted = name ? parse_stream_effect(effect, closes) : name.error();
  if (!wanted) return wanted.error();
  wanted->name = *name;
  wanted->length_max = context.config.state.stream_max;

  const bool has_data = wanted->data != nullptr;
  const std::size_t bytes = wanted->bytes();

  bool applies = false;
  std::optional<api::Problem> refusal;
  const auto failure = turn.edit([&](const keys::StateSnapshot& snapshot) -> std::optional<keys::Change> {
    const WallTime now = context.key_service->now().wall;
    const StreamsPtr streams = streams_in(snapshot.parts);
    StreamChange change = with_stream_id(std::move(*wanted), streams, now, context.rng);
    const StreamVerdict verdict = judge_stream_change(streams, change, now);
    applies = verdict == StreamVerdict::applies;
    if (applies) return keys::Change{.operations = keys::just(std::move(change))};
    if (auto response = stream_response(change, verdict, find_stream(streams, *name), api::Spelling::effect);
        !response)
      refusal = response.error();
    return std::nullopt;
  });
  if (!failure && applies && has_data) {
    context.metrics.stream_appends.add();
    context.metrics.stream_appended_bytes.add(bytes);
  }
  return failure ? failure : refusal;
}

constexpr worker::EffectType effect_types[] = {
    {{append_options},
     [](worker::TurnEffects& turn, api::Effect& effect) {
       turn.finish(apply_append_effect(turn, effect, effect.get("close") == "true"));
     }},
    {{close_options},
     [](worker::TurnEffects& turn, api::Effect& effect) {
       turn.finish(apply_append_effect(turn, effect, true));
     }},
};

}  // namespace

std::span<const worker::EffectType> effects() {
  return effect_types;
}

}  // namespace ringside::streams

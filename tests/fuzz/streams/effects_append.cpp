// The effect `append` with a JSON body stores one line for each message.
#include "daemon/streams/wire.hpp"
#include "tests/fuzz/effects.hpp"
#include "tests/fuzz/targets.hpp"

namespace ringside::fuzz {
namespace {

void check_append(api::Effect& effect, const nlohmann::json& written) {
  if (effect.syntax->verb() != "append") return;
  const auto change = streams::parse_stream_effect(effect, effect.get("close") == "true");
  if (!change || !written.contains("json") || written.contains("type")) return;
  const nlohmann::json& body = written["json"];
  require(std::ranges::count(change->data->bytes(), '\n') == (body.is_array() ? std::ssize(body) : 1),
          "an append without one line for each message");
}

}  // namespace

void effects_append(const Input& input) {
  for_each_effect(input, check_append);
}

const FeatureTarget effects_append_target("effects_append", effects_append);

}  // namespace ringside::fuzz

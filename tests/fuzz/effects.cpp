// Ringside-Effects: any bytes are refused with a reason, or give calls that HTTP could have carried. The parts that are
// taken verbatim agree with those of a full parser.
#include "tests/fuzz/effects.hpp"

#include "daemon/json/text.hpp"
#include "proto/http/syntax.hpp"
#include "tests/fuzz/targets.hpp"
#include "tests/support/declarations.hpp"

namespace ringside::fuzz {
namespace {

nlohmann::json value_of_text(const std::string& text) {
  return nlohmann::json::parse(json::without_lone_surrogates(text).value_or(text));
}

void check_effect(api::Effect& effect, const nlohmann::json& written) {
  for (const api::Option& option : effect.syntax->fields)
    if (const auto value = effect.get(option.field);
        value && (!option.header.empty() || option.field == "max_attempts"))  // which has a reader of its own
      require(http::all_of(*value, http::value_byte), "an option that is no value of a header");
  const std::string_view path = effect.get("path").value_or("/");
  require(path.starts_with('/') && path.find_first_of(" \r\n") == path.npos, "a path that is no target");
  if (!written.contains("json")) return;
  const nlohmann::json& body = written["json"];
  require(value_of_text(effect.body) == body, "a body that differs from its JSON");
  require(value_of_text(json::in_ascii(effect.body)) == body, "escapes that change a value");
}

}  // namespace

void for_each_effect(const Input& input, void (*check)(api::Effect&, const nlohmann::json& written)) {
  const std::string text(input.payload().substr(0, 4096));  // the comparison of values is recursive
  std::vector<api::Effect> parsed;
  if (const auto result = api::parse_effects(text, test::declarations().effects, parsed); !result)
    return require(!result.error().empty(), "a refusal without a reason");
  std::size_t count = 0;
  for (const auto& list : value_of_text("[" + text + "]"))
    for (const auto& written : list) check(parsed.at(count++), written);
  require(count == parsed.size(), "an effect that was not written");
}

void effects(const Input& input) {
  for_each_effect(input, check_effect);
}

}  // namespace ringside::fuzz

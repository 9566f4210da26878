// Parses effects: actions, such as sending a message, that an app requests as JSON in the Ringside-Effects
// header of its response.
#include "daemon/api/effects.hpp"

#include <algorithm>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/json/text.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::api {
namespace {

std::string unknown_field_error(const EffectSyntax& syntax, std::string_view unknown) {
  std::vector<std::string> names;
  for (const Option& option : syntax.fields) names.emplace_back(option.field);
  const std::string suggestion = closest(unknown, names);
  return "is not a field of this kind of effect; " + (suggestion.empty()
                                                          ? "its fields are " + joined(names, ", ")
                                                          : "did you mean " + quote(suggestion) + "?");
}

}  // namespace

Result<Effect, std::string> read_effect(std::string_view text, std::span<const EffectSyntax* const> kinds,
                                        std::size_t index) {
  const json::Members members = json::members_of_validated(text).value_or(json::Members());
  const auto count = [&members](std::string_view name) {
    return std::ranges::count(members, name, &json::Members::value_type::first);
  };
  const auto kind = std::ranges::find_if(kinds, count, &EffectSyntax::verb);
  if (kind == kinds.end()) {
    std::string verbs = joined(kinds, ", ", &EffectSyntax::verb);
    if (const auto last = verbs.rfind(','); last != verbs.npos) verbs.replace(last, 1, " or");
    return "effect " + std::to_string(index + 1) + " must be an object with " + verbs;
  }

  const EffectSyntax& syntax = **kind;
  Effect effect{&syntax};
  for (const auto& [name, value] : members) {
    const auto option = std::ranges::find(syntax.fields, name, &Option::field);
    const std::string fault = count(name) > 1                 ? "appears twice"
                              : option == syntax.fields.end() ? unknown_field_error(syntax, name)
                                                              : option->read(option->field, value, effect);
    if (!fault.empty()) return name_of(effect, index) + ": " + quote(name) + " " + fault;
  }
  if (syntax.needs_body && effect.body_type.empty())
    return name_of(effect, index) + ": a body is required; add json, text or base64";
  return effect;
}

// --- fields

std::string read_string(std::string_view name, std::string_view json, Effect& effect) {
  auto text = json::string_of(json);
  if (!text) return "must be a string";
  effect.values.emplace_back(name, std::move(*text));
  return {};
}

std::string read_flag(std::string_view name, std::string_view json, Effect& effect) {
  if (json != "true" && json != "false") return "must be true or false";
  effect.values.emplace_back(name, json);
  return {};
}

std::string read_anything(std::string_view name, std::string_view json, Effect& effect) {
  if (json != "null") effect.values.emplace_back(name, json::string_of(json).value_or(std::string(json)));
  return {};
}

std::string read_header_value(std::string_view name, std::string_view json, Effect& effect) {
  if (json == "null") return {};
  const bool is_number = json.front() >= '0' && json.front() <= '9';
  auto text = is_number ? std::string(json) : json::string_of(json);
  if (!text) return "must be a string";
  if (text->empty()) return "cannot be empty";
  if (!http::all_of(*text, http::value_byte) || http::trim(*text) != *text)
    return "cannot contain control characters, or begin or end with a space";
  effect.values.emplace_back(name, std::move(*text));
  return {};
}

std::string read_body(std::string_view name, std::string_view json, Effect& effect) {
  if (!effect.body_type.empty()) return "is a second body; use only one of json, text and base64";
  if (name == json_body.field) {
    effect.body_type = "application/json";
    effect.body = json;
    return {};
  }
  auto data = json::string_of(json);
  if (!data) return "must be a string";
  if (name == base64_body.field) data = decode_base64(*data);
  if (!data) return "is not base64";
  effect.body_type = name == text_body.field ? "text/plain; charset=utf-8" : "application/octet-stream";
  effect.body = std::move(*data);
  return {};
}

std::optional<std::string_view> Effect::get(std::string_view field) const {
  for (const auto& [name, value] : values)
    if (name == field) return value;
  return field == content_type.field && !body_type.empty() ? std::optional(body_type) : std::nullopt;
}

// --- arguments

std::string option_name(Spelling spelling, const Option& option) {
  return spelling == Spelling::headers ? std::string(option.header) : quote(option.field);
}

std::optional<std::string_view> Arguments::get(const Option& option) const {
  if (effect_ != nullptr) return effect_->get(option.field);
  for (const http::Field& field : *headers_)
    if (http::equals_ignore_case(field.name, option.header)) return field.value;
  return std::nullopt;
}

std::optional<std::string> Arguments::check(const Option& option, std::size_t most) const {
  const auto value = get(option);
  const auto is_option_header = [&](const http::Field& field) {
    return http::equals_ignore_case(field.name, option.header);
  };
  if (!value || (!value->empty() && value->size() <= most &&
                 (headers_ == nullptr || std::ranges::count_if(*headers_, is_option_header) == 1)))
    return std::nullopt;
  return name_of(option) + " must be a single value of 1 to " + std::to_string(most) + " bytes";
}

// --- the header

Result<void, std::string> parse_effects(std::string_view value, std::span<const EffectSyntax* const> kinds,
                                        std::vector<Effect>& into) {
  const std::string wrapped_in_array = "[" + std::string(value) + "]";
  const auto lists = json::elements_of(wrapped_in_array);
  if (!lists) return std::string("the header is not JSON in ASCII or UTF-8");
  for (const std::string_view list : *lists) {
    if (list == "null") continue;  // Go encodes a nil slice as null
    const auto elements = json::elements_of_validated(list);
    if (!elements) return std::string("the header is not a JSON array");
    for (const std::string_view element : *elements) {
      auto effect = read_effect(element, kinds, into.size());
      if (!effect) return std::move(effect).error();
      into.push_back(std::move(*effect));
    }
  }
  return {};
}

std::string name_of(const Effect& effect, std::size_t index) {
  return "effect " + std::to_string(index + 1) + " (" + std::string(effect.syntax->verb()) + ")";
}

}  // namespace ringside::api

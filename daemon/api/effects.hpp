// Parses the Ringside-Effects header, in which an app's response lists effects: actions for ringside to
// perform, such as sending a message (proto/spec/forwarding.md, "Effects"). Pure: no clock, I/O or threads.
//
// Each effect is equivalent to an API call (decisions/0115). A feature therefore declares each of its options
// once, with both its JSON field and its header, and reads it through Arguments wherever it came from.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "daemon/base/result.hpp"
#include "proto/http/message.hpp"

namespace ringside::api {

struct Effect;

// Stores the JSON text of the field `name` in the effect. Returns the end of an error message that begins
// with the field's name, or an empty string on success.
using FieldReader = std::string(std::string_view name, std::string_view json, Effect&);
FieldReader read_string;
FieldReader read_flag;          // true or false
FieldReader read_anything;      // for code that rejects a value of the wrong type itself; null is absent
FieldReader read_header_value;  // a string or number that is legal in an HTTP header; null is absent
FieldReader read_body;          // for the fields `json`, `text` and `base64`

struct Option {
  std::string_view field;     // its name in an effect
  std::string_view header{};  // its name in the equivalent API call; empty: it is not a header there
  FieldReader* read = read_header_value;
};
inline constexpr Option json_body{"json", {}, read_body}, text_body{"text", {}, read_body},
    base64_body{"base64", {}, read_body};
inline constexpr Option content_type{"type", "Content-Type"};  // an effect with a body gets a default

// One kind of effect.
struct EffectSyntax {
  // The first field names the effect, as in {"send": KEY}. Errors list the fields in this order.
  std::span<const Option> fields;
  bool needs_body = false;

  [[nodiscard]] std::string_view verb() const { return fields.front().field; }
};

struct Effect {
  const EffectSyntax* syntax = nullptr;
  std::vector<std::pair<std::string_view, std::string>> values{};  // by Option::field
  std::string body{};
  std::string_view body_type{};  // the default for `type`; empty: there is no body

  [[nodiscard]] std::optional<std::string_view> get(std::string_view field) const;
  // The value of the field that names the effect, which says what it acts on.
  [[nodiscard]] std::string_view subject() const { return get(syntax->verb()).value_or(""); }
};

// How the user wrote the options of a call: as headers, or as the JSON fields of an effect.
enum class Spelling : bool { headers, effect };
// Returns the name that an error must use for the option, such as Ringside-Every or 'every'.
[[nodiscard]] std::string option_name(Spelling, const Option&);

// A view of the options of an API call or an effect.
class Arguments {
 public:
  explicit Arguments(const std::vector<http::Field>& headers) : headers_(&headers) {}
  explicit Arguments(const Effect& effect) : effect_(&effect) {}

  [[nodiscard]] std::optional<std::string_view> get(const Option&) const;
  // Returns an error message if the option is repeated, empty or longer than `most` bytes.
  [[nodiscard]] std::optional<std::string> check(const Option&, std::size_t most) const;
  [[nodiscard]] Spelling spelling() const {
    return effect_ != nullptr ? Spelling::effect : Spelling::headers;
  }
  [[nodiscard]] std::string name_of(const Option& option) const { return option_name(spelling(), option); }

 private:
  const std::vector<http::Field>* headers_ = nullptr;
  const Effect* effect_ = nullptr;
};

// Parses one element of a list of effects, which must be valid JSON. `index` is its position, for errors.
[[nodiscard]] Result<Effect, std::string> read_effect(std::string_view text,
                                                      std::span<const EffectSyntax* const> kinds,
                                                      std::size_t index);

// Parses one Ringside-Effects header value and appends its effects to `into`. The value may hold several JSON
// arrays separated by commas, because a server may join repeated headers (RFC 9110 5.3). If an object has the
// verbs of several `kinds`, the first one applies. An error message identifies the effect by its position in
// `into`.
[[nodiscard]] Result<void, std::string> parse_effects(std::string_view value,
                                                      std::span<const EffectSyntax* const> kinds,
                                                      std::vector<Effect>& into);

// Returns a label for error messages, such as "effect 2 (send)". The label omits the key, which could be a
// secret.
[[nodiscard]] std::string name_of(const Effect&, std::size_t index);

}  // namespace ringside::api

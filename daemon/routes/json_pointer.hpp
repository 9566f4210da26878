// Finds one value in JSON (RFC 8259) by a pointer (RFC 6901), without building the document.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::routes {

using JsonPointer = std::vector<std::string>;  // the reference tokens, decoded; at least one
[[nodiscard]] std::optional<JsonPointer> parse_json_pointer(std::string_view);

struct JsonValue {
  // A string's content, a number or boolean as written, or hash_text() of an object or array. Empty: the value
  // is absent, null or an empty string.
  std::string text{};
  bool is_twice = false;  // the pointer leads through a name that its object has twice; the search ends there
  bool has_look_alike = false;  // such an object also, or only, has the name in another case
  bool is_valid = false;        // the whole text is one JSON value
};
// A value is also found if the text is invalid or ends after it. Memory is proportional to the text.
[[nodiscard]] JsonValue find_json(std::string_view text, const JsonPointer&);

// False once the start of a text shows that it is no JSON object or array.
[[nodiscard]] bool may_be_json(std::string_view start);
// "#" and 16 hex digits of FNV-1a. Members of all versions must agree on it.
[[nodiscard]] std::string hash_text(std::string_view);

}  // namespace ringside::routes

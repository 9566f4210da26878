// Finds a single value in a JSON text (RFC 8259) by its JSON Pointer (RFC 6901), without building a document
// tree.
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
  // A string's content, a number or boolean as written, or the hash_text() of an object or array. Empty if
  // the value is absent, null or an empty string.
  std::string text{};
  // An object on the pointer's path contains the wanted name twice. The search stops there.
  bool has_duplicate_name = false;
  // An object on the pointer's path contains the wanted name in different letter case.
  bool has_look_alike = false;
  bool is_valid = false;  // the whole text is one JSON value
};
// Finds the value even if the text is invalid or cut off after it. Memory use is proportional to the text's
// size.
[[nodiscard]] JsonValue find_json(std::string_view text, const JsonPointer&);

// Returns false if the first bytes of a text already show that it is not a JSON object or array.
[[nodiscard]] bool may_be_json(std::string_view start);
// Returns "#" followed by the text's FNV-1a hash in 16 hex digits. The result must not change between
// versions, because all members have to agree on it.
[[nodiscard]] std::string hash_text(std::string_view);

}  // namespace ringside::routes

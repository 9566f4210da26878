// Extracts parts of a JSON text verbatim. State values belong to the app: parsing and serializing them again
// would lose digits of numbers and the order of keys.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace ringside::dapr {

// An object's members: the decoded name and a view of the value. nullopt: not a JSON object (RFC 8259).
using Members = std::vector<std::pair<std::string, std::string_view>>;
[[nodiscard]] std::optional<Members> members_of(std::string_view json);
// Like members_of(), but skips validation. `json` must be a result of member() or elements_of().
[[nodiscard]] std::optional<Members> members_of_part(std::string_view json);

// Returns views of an array's elements. nullopt: not a JSON array.
[[nodiscard]] std::optional<std::vector<std::string_view>> elements_of(std::string_view json);

// Returns the value of the last JSON member called `name`, ignoring case as daprd does; empty: there is none.
[[nodiscard]] std::string_view member(const Members&, std::string_view name);

// Decodes a JSON string; nullopt: the text is not a string.
[[nodiscard]] std::optional<std::string> string_of(std::string_view json);
// Encodes the text as a JSON string. Invalid UTF-8 is replaced.
[[nodiscard]] std::string to_json(std::string_view text);

}  // namespace ringside::dapr

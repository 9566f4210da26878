// Parts of a JSON text as they stand there. Values of the state are numbers and objects of others: read and written anew,
// numbers would lose digits, and keys their order.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace ringside::dapr {

// The members of an object: the decoded name, and a view of the value. nullopt: the text is no JSON (RFC 8259), or no object.
using Members = std::vector<std::pair<std::string, std::string_view>>;
[[nodiscard]] std::optional<Members> members_of(std::string_view json);

// The same for the elements of an array.
[[nodiscard]] std::optional<std::vector<std::string_view>> elements_of(std::string_view json);

// The last member of that name, in upper or lower case as daprd reads it; empty: there is none.
[[nodiscard]] std::string_view member(const Members&, std::string_view name);

// A decoded string; nullopt: the text is something else.
[[nodiscard]] std::optional<std::string> string_of(std::string_view json);
// The text as a JSON string. Bytes that are no UTF-8 are replaced.
[[nodiscard]] std::string to_json(std::string_view text);

}  // namespace ringside::dapr

// Validates JSON text (RFC 8259), and extracts parts of it verbatim. The values belong to the app, and
// parsing and reserializing them would lose the precision of numbers and the order of keys. Pure: no clock,
// I/O or threads.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace ringside::json {

// Replaces each escaped lone surrogate with the escape for U+FFFD. Returns nullopt if there is none.
// JSON.stringify emits lone surrogates and the grammar allows them, but nlohmann/json rejects them.
[[nodiscard]] std::optional<std::string> without_lone_surrogates(std::string_view json);
// Whether the text is exactly one JSON value in UTF-8, with no byte order mark and no number that overflows a
// double.
[[nodiscard]] bool is_valid(std::string_view json);
// Returns the same value with escapes for all characters above `~`. Requires is_valid().
[[nodiscard]] std::string in_ascii(std::string_view json);

// An object's members: the decoded name and a view of the value. nullopt: not a JSON object (RFC 8259).
using Members = std::vector<std::pair<std::string, std::string_view>>;
[[nodiscard]] std::optional<Members> members_of(std::string_view json);
// Like members_of(), but skips validation. `json` must be a result of member() or elements_of().
[[nodiscard]] std::optional<Members> members_of_validated(std::string_view json);

// Returns views of an array's elements. nullopt: not a JSON array.
[[nodiscard]] std::optional<std::vector<std::string_view>> elements_of(std::string_view json);
// Like elements_of(), but skips validation. `json` must be a value inside an already validated text.
[[nodiscard]] std::optional<std::vector<std::string_view>> elements_of_validated(std::string_view json);

// Validates and returns an array's elements one at a time, so that a long array can be read in steps.
class ArrayReader {
 public:
  explicit ArrayReader(std::string_view json = {}) : rest_(json) {}  // the text must outlive the reader

  // Returns an empty view at the end of the array, and nullopt if the text turns out not to be a JSON array.
  [[nodiscard]] std::optional<std::string_view> next();

 private:
  std::string_view
      rest_;  // begins with the bracket or comma before the next element, or with the last bracket
  bool has_begun_ = false;
};

// Returns the value of the last JSON member called `name`, ignoring case as Go does. Returns "" if there is
// none.
[[nodiscard]] std::string_view member(const Members&, std::string_view name);

// Decodes a JSON string, with U+FFFD for a lone surrogate; nullopt: the text is not a string.
[[nodiscard]] std::optional<std::string> string_of(std::string_view json);
// Encodes the text as a JSON string. Invalid UTF-8 is replaced.
[[nodiscard]] std::string quoted(std::string_view text);

}  // namespace ringside::json

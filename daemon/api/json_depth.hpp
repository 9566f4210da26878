// The nesting limit for external JSON. The library parses any depth, but copies and prints values
// recursively, with at least one stack frame per level. Deeper input is therefore rejected before parsing.
#pragma once

#include <cstddef>
#include <string_view>

namespace ringside::api {

inline constexpr std::size_t json_depth_max = 16;

// Counts brackets outside of strings. Invalid JSON is left for the parser to reject.
[[nodiscard]] constexpr bool nests_too_deep(std::string_view json) noexcept {
  std::size_t depth = 0;
  bool in_text = false;
  for (std::size_t i = 0; i < json.size(); ++i) {
    const char c = json[i];
    if (in_text && c == '\\')
      ++i;
    else if (c == '"')
      in_text = !in_text;
    else if (in_text)
      continue;
    else if ((c == '[' || c == '{') && ++depth > json_depth_max)
      return true;
    else if ((c == ']' || c == '}') && depth > 0)
      --depth;
  }
  return false;
}

}  // namespace ringside::api

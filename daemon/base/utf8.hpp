// Checks whether text is valid UTF-8, as required in JSON, in the log and in printed tables.
#pragma once

#include <string_view>

namespace ringside {

[[nodiscard]] bool is_utf8(std::string_view) noexcept;  // strict: no overlong forms, no surrogates

// For text that was cut off after some number of bytes: removes the last character if it is incomplete.
[[nodiscard]] inline std::string_view without_split_character(std::string_view text) noexcept {
  for (std::size_t size = 1; size <= 3 && size <= text.size(); ++size) {
    const auto first = static_cast<unsigned char>(text[text.size() - size]);
    if ((first & 0xC0) == 0x80) continue;  // a continuation byte
    const std::size_t needed = first >= 0xF0 ? 4 : first >= 0xE0 ? 3 : first >= 0xC0 ? 2 : 1;
    return needed > size ? text.substr(0, text.size() - size) : text;
  }
  return text;
}

}  // namespace ringside

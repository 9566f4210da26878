// Checks whether text is valid UTF-8, as required in JSON, in the log and in printed tables.
#pragma once

#include <string_view>

namespace ringside {

[[nodiscard]] bool is_utf8(std::string_view) noexcept;  // strict: no overlong forms, no surrogates

}  // namespace ringside

// What the benchmark programs read of an HTTP message.
#pragma once

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <string_view>

#include "tests/bench/socket.hpp"

namespace bench {

inline std::optional<std::size_t> content_length(std::string_view head) {
  constexpr std::string_view name = "content-length:";
  const auto at = std::search(head.begin(), head.end(), name.begin(), name.end(),
                              [](char a, char b) { return (a >= 'A' && a <= 'Z' ? a + 32 : a) == b; });
  if (at == head.end()) return std::nullopt;
  const auto offset = static_cast<std::size_t>(at - head.begin()) + name.size();
  return static_cast<std::size_t>(std::atoll(head.data() + offset));
}

// Head and body by Content-Length; 0 while the head is incomplete.
inline std::size_t answer_size(std::string_view input) {
  const std::size_t end = input.find("\r\n\r\n");
  if (end == std::string_view::npos) return 0;
  if (input.starts_with("HTTP/1.1 204")) return end + 4;
  const auto length = content_length(input.substr(0, end));
  if (!length) die("an answer without Content-Length");
  return end + 4 + *length;
}

}  // namespace bench

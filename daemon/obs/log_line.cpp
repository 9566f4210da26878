#include "daemon/obs/log_line.hpp"

#include <algorithm>
#include <array>
#include <boost/locale/utf.hpp>
#include <charconv>
#include <cmath>
#include <type_traits>

#include "daemon/base/hex.hpp"
#include "daemon/base/text.hpp"

namespace ringside::obs {
namespace {

struct Character {
  std::size_t bytes = 0;  // 0: not UTF-8
  char32_t code = 0;
};

// Decodes the first character of a text that is not empty. Overlong forms, surrogates and code points above
// U+10FFFF are not UTF-8.
Character first_character(std::string_view text) {
  namespace utf = boost::locale::utf;
  if (const auto lead = static_cast<unsigned char>(text.front()); lead < 0x80) return {1, lead};
  auto end = text.begin();
  const utf::code_point code = utf::utf_traits<char>::decode(end, text.end());
  if (!utf::is_valid_codepoint(code)) return {};
  return {static_cast<std::size_t>(end - text.begin()), static_cast<char32_t>(code)};
}

// True for control characters (C0, DEL, C1), line and paragraph separators, and marks that change the
// direction of text.
bool controls_terminal(char32_t code) {
  return code < 0x20 || (code >= 0x7f && code < 0xa0) || (code >= 0x2028 && code <= 0x202e) ||
         (code >= 0x2066 && code <= 0x2069) || code == 0xfeff;
}

// A value needs quotes if it is empty, needs an escape, or has a character that separates key=value pairs.
bool needs_quotes(std::string_view text) {
  if (text.empty()) return true;
  while (!text.empty()) {
    const auto [bytes, code] = first_character(text);
    if (bytes == 0 || controls_terminal(code) || code == ' ' || code == '"' || code == '\\' || code == '=')
      return true;
    text.remove_prefix(bytes);
  }
  return false;
}

template <class Value>
void append_value(std::string& out, Value value, bool json) {
  if constexpr (std::is_same_v<Value, std::string_view>) {
    if (json || needs_quotes(value)) return append_quoted(out, value);
    out += value;
  } else if constexpr (std::is_same_v<Value, bool>) {
    out += value ? "true" : "false";
  } else if (json && !std::isfinite(value)) {
    out += "null";  // JSON has no NaN or infinity
  } else {
    std::array<char, 32> text{};
    out.append(text.data(), std::to_chars(text.data(), text.data() + text.size(), value).ptr);
  }
}

}  // namespace

std::string_view to_string(Level level) noexcept {
  constexpr std::array names{"trace", "debug", "info", "warn", "error"};
  // The index is clamped, because log_level() returns a value beyond the last level if the log is off.
  return names[std::min(static_cast<std::size_t>(level), names.size() - 1)];
}

std::optional<Level> parse_level(std::string_view word) noexcept {
  for (const Level level : {Level::trace, Level::debug, Level::info, Level::warn, Level::error})
    if (word == to_string(level)) return level;
  return std::nullopt;
}

void append_quoted(std::string& out, std::string_view text) {
  out += '"';
  while (!text.empty()) {
    const auto [bytes, code] = first_character(text);
    if (bytes == 0)
      append_hex(out += R"(\\x)", static_cast<unsigned char>(text.front()), 2);
    else if (code == '"' || code == '\\')
      (out += '\\') += text.front();
    else if (code == '\n')
      out += "\\n";
    else if (code == '\r')
      out += "\\r";
    else if (code == '\t')
      out += "\\t";
    else if (controls_terminal(code))
      append_hex(out += "\\u", code, 4);
    else
      out += text.substr(0, bytes);
    text.remove_prefix(bytes == 0 ? 1 : bytes);
  }
  out += '"';
}

void append_time(std::string& out, WallTime time) {
  const TimeText text = rfc3339_text(time);
  out.append(text.data(), text.size());
}

std::string format_line(LineFormat format, WallTime time, Level level, std::string_view event,
                        std::span<const KeyValue> pairs) {
  const bool json = format == LineFormat::json;
  std::string out = json ? R"({"ts":")" : "";
  append_time(out, time);
  out += json ? R"(","level":")" : " ";
  out += to_string(level);
  out += json ? R"(","event":")" : " ";
  out += event;
  if (json) out += '"';
  for (const auto& [key, value] : pairs) {
    out += json ? R"(,")" : " ";
    out += key;
    out += json ? R"(":)" : "=";
    std::visit([&](auto each) { append_value(out, each, json); }, value);
  }
  if (json) out += '}';
  return out;
}

}  // namespace ringside::obs

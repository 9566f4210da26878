// Character classes and small grammars of RFC 9110, 9112 and 3986 that the HTTP/1 and HTTP/2 readers share.
// One table look-up classifies a byte.
#pragma once

#include <array>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace ringside::http {

enum ByteClass : std::uint8_t {
  token_byte = 1,   // tchar, RFC 9110 5.6.2
  value_byte = 2,   // HTAB, SP, VCHAR, obs-text: RFC 9110 5.5
  target_byte = 4,  // visible ASCII except '#'. This is wider than RFC 3986, because clients send { | }
                    // unescaped and the app may need them
  host_byte = 8,    // allowed in a host name (RFC 3986 3.2.2), except ',', so that a list is refused
  digit_byte = 16,
  hex_byte = 32,
};

inline constexpr std::array<std::uint8_t, 256> byte_classes = [] {
  std::array<std::uint8_t, 256> table{};
  const auto add = [&table](std::string_view bytes, ByteClass bit) {
    for (const char c : bytes) table[static_cast<unsigned char>(c)] |= bit;
  };
  for (unsigned c = 0x20; c < 256; ++c) {
    if (c != 0x7f) table[c] |= value_byte;
    if (c > 0x20 && c < 0x7f && c != '#') table[c] |= target_byte;
  }
  add("\t", value_byte);
  constexpr std::string_view digits = "0123456789";
  constexpr std::string_view letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
  for (const auto set : {digits, letters}) {
    add(set, token_byte);
    add(set, host_byte);
  }
  add("!#$%&'*+-.^_`|~", token_byte);
  add("-._~!$&'()*+;=", host_byte);
  add(digits, digit_byte);
  add(digits, hex_byte);
  add("abcdefABCDEF", hex_byte);
  return table;
}();

[[nodiscard]] constexpr bool is(char c, ByteClass bit) noexcept {
  return (byte_classes[static_cast<unsigned char>(c)] & bit) != 0;
}

// Converts an ASCII letter to lower case. Other bytes are unchanged.
[[nodiscard]] constexpr char lower(char c) noexcept {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c;
}

[[nodiscard]] constexpr bool is_letter_or_digit(char c) noexcept {
  return (lower(c) >= 'a' && lower(c) <= 'z') || is(c, digit_byte);
}

// The value of a hex digit; -1 for any other character.
[[nodiscard]] constexpr int hex_value(char c) noexcept {
  if (c >= '0' && c <= '9') return c - '0';
  const char l = lower(c);
  return l >= 'a' && l <= 'f' ? l - 'a' + 10 : -1;
}

// Whether `text` is not empty and all its bytes are of that class.
[[nodiscard]] constexpr bool all_of(std::string_view text, ByteClass bit) noexcept {
  for (const char c : text) {
    if (!is(c, bit)) return false;
  }
  return !text.empty();
}

// Returns the length of the longest prefix of `text` that consists of value_byte characters.
[[nodiscard]] inline std::size_t value_length(std::string_view text) noexcept {
  constexpr std::uint64_t each = 0x0101010101010101;
  std::size_t at = 0;
  // Values make up most of the header bytes, so skip eight bytes at a time while none of them is DEL or below
  // SP.
  for (std::uint64_t word = 0; at + sizeof word <= text.size(); at += sizeof word) {
    std::memcpy(&word, text.data() + at, sizeof word);
    const std::uint64_t borrows = (word - each * 0x20) | ((word ^ each * 0x7f) - each);
    if ((borrows & ~word & each * 0x80) != 0) break;
  }
  while (at < text.size() && is(text[at], value_byte)) ++at;
  return at;
}

// Whether the text is host [ ":" port ] (RFC 3986 3.2), with a non-empty host and no user information.
[[nodiscard]] bool is_authority(std::string_view) noexcept;

// Returns the text without surrounding SP and HTAB (OWS, RFC 9110 5.6.3).
[[nodiscard]] std::string_view trim(std::string_view) noexcept;

// Removes the first element from a comma-separated list and returns it, trimmed. The element may be empty.
[[nodiscard]] std::string_view next_element(std::string_view& list) noexcept;

// Returns the media type of a Content-Type in lower case, without its parameters (RFC 9110 8.3.1).
[[nodiscard]] std::string media_type(std::string_view content_type);

}  // namespace ringside::http

// Parsing and printing of durations, sizes and numbers, and suggestions for misspelt words. The option table,
// the API and the command line use the same functions. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"

namespace ringside {

// "200ms", "1.5s", "5m", "1h"; a plain 0 too. Exact to the millisecond, no floats. The error is one sentence.
[[nodiscard]] Result<Millis, std::string> parse_duration(std::string_view);
[[nodiscard]] std::string print_duration(Millis);  // "1.5s"; parse_duration reads it back

// A time in UTC as in RFC 3339: "2025-01-02T03:04:05.678Z". Years from 0 to 9999.
using TimeText = std::array<char, 24>;
[[nodiscard]] TimeText rfc3339_text(WallTime) noexcept;
[[nodiscard]] std::string rfc3339(WallTime);
// The same from others, who may leave out the fraction or name an offset: "2025-01-02T04:04:05+01:00".
[[nodiscard]] std::optional<WallTime> parse_rfc3339(std::string_view);
// A measured time: "0.412ms", "12.3ms", "1.5s". Exact to the microsecond below a second, else to the
// millisecond.
[[nodiscard]] std::string print_measured(std::chrono::nanoseconds);

// "64GiB", "512KiB", "100" (bytes). The error is one sentence.
[[nodiscard]] Result<std::int64_t, std::string> parse_size(std::string_view);
[[nodiscard]] std::string print_size(std::int64_t bytes);  // "64GiB"; parse_size reads it back

[[nodiscard]] Result<std::int64_t, std::string> parse_integer(std::string_view);

// Insertions, deletions, replacements and swaps of neighbours that turn one word into the other.
[[nodiscard]] std::size_t edit_distance(std::string_view, std::string_view);
// The most similar candidate: at most a third of the word (and at least one letter) may differ. Empty: none.
[[nodiscard]] std::string closest(std::string_view word, std::span<const std::string> candidates);

[[nodiscard]] std::vector<std::string> split(std::string_view text, char separator);  // "" gives nothing
// Whole words, no line over `width`; a single longer word gets its own line.
[[nodiscard]] std::vector<std::string> wrap(std::string_view text, std::size_t width);

// Base64 (RFC 4648 section 4), with or without padding. nullopt: an invalid character or length.
[[nodiscard]] std::optional<std::string> decode_base64(std::string_view);
[[nodiscard]] std::string encode_base64(std::string_view);         // without padding, as gRPC writes it
[[nodiscard]] std::string encode_padded_base64(std::string_view);  // as JSON has it for bytes

// 'text', for messages.
[[nodiscard]] inline std::string quote(std::string_view text) {
  return "'" + std::string(text) + "'";
}

}  // namespace ringside

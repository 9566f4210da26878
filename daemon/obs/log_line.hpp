// Formats a log event as one line of text. Pure; log.cpp adds the clock and the queue.
#pragma once

#include <span>
#include <string>

#include "daemon/base/time.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::obs {

void append_time(std::string& out, WallTime);  // 2026-01-31T12:00:00.000Z

// Appends a JSON string, which is one line of printable UTF-8 for any text. A byte that is not UTF-8 becomes
// a backslash, x and its two hex digits, since JSON has no escape for bytes.
void append_quoted(std::string& out, std::string_view text);

enum class LineFormat : std::uint8_t { text, json };

// Returns one line of printable UTF-8, without a line end, whatever the values are: quotes, control bytes,
// characters that control a terminal and invalid UTF-8 are escaped, so a value cannot forge a line.
std::string format_line(LineFormat, WallTime, Level, std::string_view event, std::span<const KeyValue>);

}  // namespace ringside::obs

// The access log file. Each worker passes all lines of one loop iteration in one call. A separate thread
// writes them from a bounded queue. A stalled disk loses lines, which are counted, and never delays a
// request. Thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/base/result.hpp"

namespace ringside::obs {

// Call once, before the threads start. Lines are appended to the file `path`; "-" is the standard output.
// The error is one sentence.
Result<void, std::string> start_access_log(const std::string& path);
void stop_access_log();    // writes what is queued
void reopen_access_log();  // opens `path` again; call after log rotation has renamed the file

void write_access_log(std::string_view lines);                     // `lines` lacks the final newline
[[nodiscard]] std::uint64_t access_log_writes_dropped() noexcept;  // writes whose lines were lost

}  // namespace ringside::obs

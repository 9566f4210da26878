// The limits and intervals for jobs that apps enqueue with SQL. An import moves such jobs into their key's outbox.
#pragma once

#include "daemon/base/limits.hpp"

namespace ringside::limits {

inline constexpr std::size_t import_jobs = 250;           // most jobs that one import moves
inline constexpr std::size_t import_bytes = 1024 * 1024;  // an import ends with the job that exceeds this
// Most rows of a key that one statement reads without their bodies. Only a key's first this many rows can overtake
// jobs that have no room in its outbox, and a cancellation deletes at most this many.
inline constexpr std::size_t scanned_rows = 10'000;
inline constexpr std::size_t imports_at_once = 32;  // most keys for which a member imports at a time
inline constexpr std::size_t enqueued_page = 500;   // most rows per shard that one search for keys reads
inline constexpr auto enqueued_poll = 1s;  // the interval between searches of all of a member's slices
inline constexpr auto enqueued_fast_poll =
    200ms;  // the same if apps enqueue jobs and notifications don't work
inline constexpr auto import_time = 10s;

}  // namespace ringside::limits

// The pause before another attempt. Pure.
#pragma once

#include <string_view>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"

namespace ringside {

// Adds up to a quarter, so that what has failed together does not return together.
[[nodiscard]] Millis with_jitter(Millis pause, Rng&);

// Reads Retry-After (RFC 9110 10.2.3): seconds, or a date such as "Sun, 06 Nov 1994 08:49:37 GMT". The result is at
// most limits::timeout_max. It is 0 for a past date and for any other text.
[[nodiscard]] Millis parse_retry_after(std::string_view, WallTime now);

}  // namespace ringside
